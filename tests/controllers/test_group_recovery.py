"""The groups of the real KubeRay and JobSet controllers end up whole in a cluster that fits them.

KWOK simulates the nodes. The source `c1` has no GPUs.
"""

import asyncio
import itertools
import re
import shlex

import pytest

from mcs.lifecycle.local_wait import FOLLOW_GROUP_S, UNGATE_AFTER_S
from tests.control_planes.conftest import opt_in, remove
from tests.control_planes.pods import DOMAIN, condition, path, plain, pods_of, template
from tools.federation import Federation
from tools.polling import WaitTimeout
from tools.third_party.jobset import JobSet
from tools.third_party.kuberay import KubeRay

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("helm", "jobset", "kuberay"),
]

GPU = "nvidia.com/gpu"
GANG = {f"{DOMAIN}/group": "train", f"{DOMAIN}/group-size": "4"}
IGNORE_EVICTIONS = {
    "backoffLimit": 0,
    "podFailurePolicy": {
        "rules": [
            {
                "action": "Ignore",
                "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}],
            }
        ]
    },
}
# The Job controller delays each replacement, for 40 seconds after the third failed pod.
LIMIT_S = 180.0
_numbers = itertools.count(1)


@pytest.fixture(scope="module")
def federation():
    made, controllers = Federation("c1", "c2", "c3", policy={"restart-after": 10}), []

    async def start():
        await made.start()
        for kind in KubeRay, JobSet:
            controllers.append(kind(made.planes["c1"]))
            await controllers[-1].__aenter__()

    try:
        asyncio.run(start())
        yield made
    finally:
        for controller in controllers:
            controller.close()
        made.close()


@pytest.fixture
def scene(federation):
    made = Scene(federation)
    asyncio.run(made.set_up())
    yield made
    asyncio.run(remove(federation, made.namespace))


class Scene:
    """A namespace, and the nodes that only the pods of this namespace select."""

    def __init__(self, federation):
        self.federation, self.source = federation, federation.planes["c1"]
        self.namespace = f"recovery-{next(_numbers)}"
        self.labels = {"example.com/scene": self.namespace}

    async def set_up(self):
        await opt_in(self.federation, self.namespace)
        await self.add_nodes("c1", 1, gpus=0)

    async def add_nodes(self, cluster, count, *, gpus):
        return await self.federation.planes[cluster].add_nodes(
            count,
            prefix=self.namespace,
            labels=self.labels,
            extended={GPU: str(gpus)} if gpus else {},
        )

    def describe_pod(self, gpus):
        """Return the arguments of `template` for a pod that needs a number of GPUs."""
        limits = {"cpu": "100m", "memory": "1Gi"} | ({GPU: str(gpus)} if gpus else {})
        return {"nodeSelector": self.labels, "container": {"resources": {"limits": limits}}}

    async def apply(self, api, kind, spec):
        metadata = {"name": "train", "namespace": self.namespace}
        await self.source.apply(
            [{"apiVersion": api, "kind": kind, "metadata": metadata, "spec": spec}]
        )

    async def apply_ray_cluster(self, workers):
        head, worker = (
            {"rayStartParams": {}, "template": template(**self.describe_pod(gpus))}
            for gpus in (0, 1)
        )
        worker |= {"groupName": "gpu", "replicas": workers, "minReplicas": 0, "maxReplicas": 3}
        await self.apply(
            "ray.io/v1", "RayCluster", {"headGroupSpec": head, "workerGroupSpecs": [worker]}
        )

    async def break_node_of_jobset(self, annotations, job_fields, **fields):
        """Run a JobSet on four nodes of `c2`, add four nodes to `c3`, and break a node of `c2`."""
        nodes = await self.add_nodes("c2", 4, gpus=1)
        pods = template(annotations=annotations, restartPolicy="Never", **self.describe_pod(1))
        job = {"parallelism": 2, "completions": 2, "template": pods, **job_fields}
        workers = {"name": "workers", "replicas": 2, "template": {"spec": job}}
        await self.apply(
            "jobset.x-k8s.io/v1alpha2", "JobSet", {"replicatedJobs": [workers], **fields}
        )
        await self.wait_until_running(["mcs-c2"] * 4)
        await self.add_nodes("c3", 4, gpus=1)
        await self.federation.planes["c2"].kubectl(
            "taint", "node", nodes[0], "broken=gpu:NoExecute"
        )

    async def list_running(self):
        """Return the node in the source of each running pod."""
        pods = await pods_of(self.source, self.namespace)
        return [pod["spec"]["nodeName"] for pod in pods if pod["status"]["phase"] == "Running"]

    async def list_messages(self):
        pods = await pods_of(self.source, self.namespace)
        return [condition(pod, "PodScheduled").get("message", "") for pod in pods]

    async def wait_until_running(self, nodes):
        async def is_running():
            return await self.list_running() == nodes

        try:
            await self.federation.wait(f"pods on {nodes}", is_running, LIMIT_S)
        except WaitTimeout as error:
            error.add_note(f"running: {await self.list_running()}, {await self.list_messages()}")
            raise


@pytest.mark.parametrize("limit_s", [UNGATE_AFTER_S, FOLLOW_GROUP_S], ids=["short", "long"])
async def test_a_ray_cluster_waits_as_a_whole_for_busy_remote_gpus(scene, limit_s):
    target = scene.federation.planes["c2"]
    await scene.add_nodes("c2", 1, gpus=4)
    await target.apply([plain("other", scene.namespace, **scene.describe_pod(4))])
    await target.api.wait_pod("other", "Running", namespace=scene.namespace)
    await scene.apply_ray_cluster(3)

    # The head must not start in the source when one of the agent's time limits expires.
    await asyncio.sleep(limit_s + 30)
    assert await scene.list_running() == []
    await target.api.delete(path(scene.namespace, "other"))

    await scene.wait_until_running(["mcs-c2"] * 4)


async def test_a_ray_head_leaves_a_source_that_cannot_run_its_workers(scene):
    await scene.apply_ray_cluster(0)
    await scene.wait_until_running([f"{scene.namespace}-0"])
    await scene.add_nodes("c2", 1, gpus=4)

    await scene.apply_ray_cluster(3)

    await scene.wait_until_running(["mcs-c2"] * 4)


@pytest.mark.parametrize("annotations", [{}, GANG], ids=["inferred", "gang"])
@pytest.mark.parametrize(
    ("job_fields", "fields"),
    [
        ({}, {}),
        (IGNORE_EVICTIONS, {}),
        ({"backoffLimit": 0}, {"failurePolicy": {"maxRestarts": 3}}),
    ],
    ids=["retries", "ignores-evictions", "restarts"],
)
async def test_a_jobset_that_loses_a_node_restarts_in_another_cluster(
    scene, annotations, job_fields, fields
):
    await scene.break_node_of_jobset(annotations, job_fields, **fields)

    await scene.wait_until_running(["mcs-c3"] * 4)


@pytest.mark.parametrize("remedy", ["advice", "limit"])
async def test_a_jobset_without_retries_restarts_only_after_a_person_acts(scene, remedy):
    async def find_advice():
        return re.search(r"run `(kubectl .*?)`", "\n".join(await scene.list_messages()))

    await scene.break_node_of_jobset(GANG, {"backoffLimit": 1})
    advice = await scene.federation.wait("a command in a pod's condition", find_advice, LIMIT_S)
    assert await scene.list_running() == ["mcs-c2"] * 3

    if remedy == "advice":
        for command in advice[1].split(" && "):
            await scene.source.kubectl(*shlex.split(command)[1:])
    else:
        for name in "train-workers-0", "train-workers-1":
            job = path(scene.namespace, name, "jobs")
            await scene.source.api.merge(job, {"spec": {"backoffLimit": 9}})

    await scene.wait_until_running(["mcs-c3"] * 4)
