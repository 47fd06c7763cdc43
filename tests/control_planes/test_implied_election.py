"""A real API server elects pods by their namespace or their owner, and their groups stay together.

The source c1 has one node with 4 CPUs, and c2 has three. The scheduler prefers the source.
"""

import asyncio
import json
import os

import pytest

from mcs.names import GATE
from tests.control_planes.conftest import opt_in
from tests.control_planes.pods import CLUSTERNAME, DOMAIN, ELECT, path, plain, pod
from tools.cluster.api import ApiError
from tools.cluster.controlplane import KubectlFailed
from tools.federation import Federation, keep_stopped
from tools.installation.python_tools import locate_python
from tools.servers.object_store import BUCKET, ObjectStore

pytestmark = pytest.mark.kubernetes

DAEMON_SET = {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "d", "uid": "1"}
OPT_OUT = {"annotations": {ELECT: "false"}}
JOB = {"restartPolicy": "Never"}


@pytest.fixture(scope="module")
def federation():
    made = Federation("c1", "c2", policy={"score": "prefer-home"})

    async def start():
        await made.start()
        source = made.planes["c1"]
        await asyncio.gather(source.add_nodes(1), made.planes["c2"].add_nodes(3))
        for scope in ("jobs", "all"):
            await opt_in(made, scope)
            # In c2, the label shows that the webhooks leave delegates alone.
            for plane in made.planes.values():
                await plane.kubectl("label", "namespace", scope, f"{ELECT}={scope}")
        await made.wait("the election of the namespace", lambda: is_elected(source, "all"))
        await source.api.wait("/api/v1/nodes/mcs-c1", lambda _: True)

    try:
        asyncio.run(start())
        yield made
    finally:
        made.close()


async def is_elected(plane, namespace, metadata=None, **fields):
    manifest = plain("probe", namespace, **fields)
    manifest["metadata"] |= metadata or {}
    admitted = await plane.api.create(f"{path(namespace)}?dryRun=All", manifest)
    return {"name": GATE} in admitted["spec"].get("schedulingGates", ())


async def wait_for_node(federation, namespace, name):
    async def get_node():
        return (await federation.planes["c1"].api.get(path(namespace, name)))["spec"].get(
            "nodeName"
        )

    return await federation.wait(f"a node for pod {name}", get_node)


@pytest.mark.parametrize(
    ("namespace", "fields", "expected"),
    [
        ("default", JOB, False),
        ("jobs", JOB, True),
        ("jobs", {"restartPolicy": "OnFailure"}, True),
        ("jobs", {}, False),
        ("jobs", {"metadata": {"annotations": {ELECT: ""}}}, True),
        ("all", {}, True),
        ("all", {"metadata": OPT_OUT}, False),
        ("all", {"nodeName": "node-0"}, False),
        ("all", {"metadata": {"ownerReferences": [{**DAEMON_SET, "controller": True}]}}, False),
    ],
)
async def test_the_label_of_a_namespace_decides_which_pods_are_elected(
    federation, namespace, fields, expected
):
    assert await is_elected(federation.planes["c1"], namespace, **fields) == expected


async def test_a_pod_without_annotations_runs_in_another_cluster_and_can_be_applied_again(
    federation,
):
    source = federation.planes["c1"]
    manifest = plain("far", "jobs", container={"resources": {"limits": {"cpu": "3"}}}, **JOB)
    await source.apply([plain("filler", "default", cpu="2")])
    await wait_for_node(federation, "default", "filler")
    await source.kubectl("apply", "-f", "-", stdin=json.dumps(manifest))

    assert await wait_for_node(federation, "jobs", "far") == "mcs-c2"
    manifest["metadata"]["labels"] = {"version": "2"}
    await source.kubectl("apply", "-f", "-", stdin=json.dumps(manifest))
    [delegate] = await federation.planes["c2"].api.items(path("jobs"))
    assert ELECT not in delegate["metadata"]["annotations"]


@pytest.mark.parametrize(
    ("metadata", "warning"),
    [
        ({"labels": {ELECT: "true", "multicluster-scheduler": "enabled"}}, "Use jobs for"),
        ({"annotations": {ELECT: "jobs"}}, "does nothing on a Namespace"),
        ({"labels": {ELECT: "jobs"}}, "until the namespace is enabled"),
    ],
)
async def test_a_setting_that_elects_nothing_gives_a_warning(federation, metadata, warning):
    manifest = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "x", **metadata}}
    create = ("create", "-f", "-", "--dry-run=server", "--warnings-as-errors")

    with pytest.raises(KubectlFailed, match=warning):
        await federation.planes["c1"].kubectl(*create, stdin=json.dumps(manifest))


async def test_a_workload_in_an_elected_namespace_may_name_a_cluster_without_a_warning(federation):
    template = plain("unused", "unused", cluster="c2", **JOB)
    metadata = {"annotations": template["metadata"]["annotations"]}
    spec = {"template": {"metadata": metadata, "spec": template["spec"]}}
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "j"}, "spec": spec}
    create = ("create", "-f", "-", "--dry-run=server", "--warnings-as-errors", "-n")

    await federation.planes["c1"].kubectl(*create, "jobs", stdin=json.dumps(job))
    with pytest.raises(KubectlFailed, match="does nothing without"):
        await federation.planes["c1"].kubectl(*create, "default", stdin=json.dumps(job))


def owned_by(owner):
    identity = {key: owner["metadata"][key] for key in ("name", "uid")}
    return {"ownerReferences": [{"apiVersion": "v1", "kind": "Pod", **identity}]}


async def test_the_child_of_a_remote_pod_follows_it(federation):
    source = federation.planes["c1"]
    remote, local = await source.apply(
        [pod("remote", namespace="default", cluster="c2"), pod("local", namespace="default")]
    )
    await wait_for_node(federation, "default", "remote")
    assert await wait_for_node(federation, "default", "local") == "node-0"
    child = plain("child", "default")
    child["metadata"] |= owned_by(remote)

    await source.apply([child])

    assert await wait_for_node(federation, "default", "child") == "mcs-c2"
    assert not await is_elected(source, "default", owned_by(local))
    assert not await is_elected(source, "default", owned_by(remote) | OPT_OUT)


async def test_a_small_head_goes_to_the_cluster_that_fits_its_workers(federation):
    cpus = {"head": "100m", "worker-1": "2500m", "worker-2": "2500m"}
    pods = [pod(name, namespace="default", cpu=cpu) for name, cpu in cpus.items()]
    for each in pods:
        each["metadata"]["labels"] = {"ray.io/cluster": "ray"}

    await federation.planes["c1"].apply(pods)

    assert {await wait_for_node(federation, "default", name) for name in cpus} == {"mcs-c2"}


@pytest.mark.needs("snakemake", "moto")
async def test_the_kubernetes_executor_of_snakemake_runs_a_job_in_another_cluster(
    federation, tmp_path
):
    """The container is simulated. Only c2 has a node of the type that the rule selects."""
    source, target = federation.planes["c1"], federation.planes["c2"]
    await opt_in(federation, "snakemake")
    await source.kubectl("label", "namespace", "snakemake", f"{ELECT}=jobs")
    await target.add_nodes(1, prefix="big", labels={"node.kubernetes.io/instance-type": "big"})
    rule = 'rule a:\n    resources: machine_type="big"\n    shell: "true"\n'
    (tmp_path / "Snakefile").write_text(rule)

    async def list_running_delegates():
        return await target.api.items(f"{path('snakemake')}?fieldSelector=status.phase=Running")

    async with ObjectStore() as store:
        child = await asyncio.create_subprocess_exec(
            *(locate_python("snakemake"), "-m", "snakemake", "--jobs=1", "--executor=kubernetes"),
            *("--kubernetes-namespace=snakemake", "--seconds-between-status-checks=1"),
            *("--default-storage-provider=s3", f"--default-storage-prefix=s3://{BUCKET}"),
            f"--storage-s3-endpoint-url=http://127.0.0.1:{store.port}",
            *("--storage-s3-access-key=any", "--storage-s3-secret-key=any"),
            cwd=tmp_path,
            env={**os.environ, "KUBECONFIG": str(source.kubeconfig), "HOME": str(tmp_path)},
        )
        try:
            [delegate] = await federation.wait("the job's delegate", list_running_delegates)
            finish = {"metadata": {"annotations": {"kwok.mcs/finish-at": "2000-01-01T00:00:00Z"}}}
            await target.api.merge(path("snakemake", delegate["metadata"]["name"]), finish)
            assert await asyncio.wait_for(child.wait(), 60) == 0
        finally:
            if child.returncode is None:
                child.kill()


async def test_the_pods_of_an_elected_namespace_stay_in_their_source_while_the_agent_is_down(
    federation,
):
    source = federation.planes["c1"]
    rules = (
        {"cluster": "c2"},
        {"annotations": {f"{DOMAIN}/group": "g", f"{DOMAIN}/group-size": "2"}},
        {"nodeSelector": {"cluster.clusterset.k8s.io": "c2"}},
    )

    async with keep_stopped(federation.agents["c1"]):
        assert not await is_elected(source, "jobs", **JOB)
        assert not await is_elected(source, "all", annotations={CLUSTERNAME: "c1"})
        for rule in rules:
            assert not await is_elected(source, "jobs", **rule)
            for namespace, fields in (("jobs", JOB), ("all", {})):
                with pytest.raises(ApiError, match="only mcs can place the pod"):
                    await is_elected(source, namespace, **rule, **fields)
