"""A real JobSet in one cluster, whose processes find each other in another one."""

import asyncio

import pytest

from tests.containers.python import with_python
from tests.containers.recipes import recipe
from tests.control_planes.pods import ELECT, condition, path
from tests.controllers.relayed import list_groups, wait_for
from tools.third_party.jobset import JobSet

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.needs("containerd", "coredns", "helm"),
    pytest.mark.needs("jobset"),
]
JOB_SETS = "/apis/jobset.x-k8s.io/v1alpha2/namespaces/default/jobsets"


@pytest.fixture(scope="module")
def federation(relayed):
    controller = JobSet(relayed.planes["source"])
    asyncio.run(controller.__aenter__())
    yield relayed
    controller.close()


def pod_template(replicated):
    return replicated["template"]["spec"]["template"]


async def completed(federation, name):
    def is_completed(found):
        return condition(found, "Completed").get("status") == "True"

    return await wait_for(federation, f"{JOB_SETS}/{name}", is_completed)


async def test_the_jobset_recipe_runs_successfully_in_another_cluster(federation):
    [job_set] = recipe("jobset")
    for each in job_set["spec"]["replicatedJobs"]:
        pod_template(each)["spec"] = with_python(pod_template(each)["spec"])
    source = federation.planes["source"]
    await source.apply([job_set])

    await completed(federation, "train")

    first = "job-name=train-workers-0,batch.kubernetes.io/job-completion-index=0"
    assert await source.kubectl("logs", "-l", first) == f"sum: {1 + 2 + 3}\n"
    assert len((await list_groups(federation))["JobSet/train"]) == 4


LEADER = """
import os, socket, sys, time
while True:
    try:
        socket.getaddrinfo("again-workers-0-0.again", None)
        sys.exit(os.environ["ATTEMPT"] == "0")
    except OSError:
        time.sleep(0.2)
"""


async def test_a_jobset_restarts_all_of_its_jobs_when_its_leader_job_fails(federation):
    """The workers keep serving until the leader has finished."""
    attempt = {"fieldRef": {"fieldPath": "metadata.labels['jobset.sigs.k8s.io/restart-attempt']"}}
    leader = {
        "name": "main",
        "image": "python",
        "command": ["python", "-c", LEADER],
        "env": [{"name": "ATTEMPT", "valueFrom": attempt}],
    }
    job_set = {
        "apiVersion": "jobset.x-k8s.io/v1alpha2",
        "kind": "JobSet",
        "metadata": {"name": "again", "namespace": "default"},
        "spec": {
            "startupPolicy": {"startupPolicyOrder": "InOrder"},
            "successPolicy": {"operator": "All", "targetReplicatedJobs": ["leader"]},
            "failurePolicy": {"maxRestarts": 1},
            "replicatedJobs": [
                replicated("leader", with_python({"containers": [leader]})),
                replicated("workers", {"containers": [{"name": "main", "image": "server"}]}),
            ],
        },
    }
    source, target = federation.planes["source"], federation.planes["target"]
    await source.apply([job_set])

    found = await completed(federation, "again")

    assert found["status"]["restarts"] == 1

    async def left():
        label = "job-name=again-workers-0"
        return not await target.api.items(f"{path('default')}?labelSelector={label}")

    await federation.wait("the end of all workers", left)


def replicated(name, spec):
    """Return a one-pod Job of the JobSet `again`."""
    template = {
        "metadata": {"annotations": {ELECT: ""}},
        "spec": {"restartPolicy": "Never", **spec},
    }
    return {"name": name, "template": {"spec": {"backoffLimit": 0, "template": template}}}
