"""One odd pod or node stops neither the scheduler nor an agent, even across restarts."""

import asyncio

import pytest

from mcs.errors import Forbidden
from mcs.events.decisions import Policy
from mcs.events.frames import FRAME_BYTES
from mcs.kubernetes.kinds import NODES, PODS
from mcs.testing.nodes import add_node
from tests.support.local_wait_federation import Federation
from tests.support.members import KEYS
from tests.support.oversized import invent_resources

LONG_DOMAIN = ".".join(["a" * 19] * 12)
OWNER = {"apiVersion": "batch/v1", "kind": "Job", "name": "j" * 600_000, "uid": "u" * 500_000}


def odd_pod(*, requests=None, metadata=None, annotations=None, **spec):
    async def add(federation):
        amounts = {"cpu": "1", **(requests or {})}
        resources = {"requests": amounts, "limits": amounts}
        is_plain = "nodeName" in spec
        notes = {} if is_plain else {KEYS.elect_annotation: "", **(annotations or {})}
        manifest = {
            "metadata": {"name": "odd", "annotations": notes, **(metadata or {})},
            "spec": {
                "containers": [{"name": "main", "image": "busybox", "resources": resources}],
                **spec,
            },
        }
        cluster = federation.target if is_plain else federation.source
        await cluster.create(PODS, manifest, namespace="default")

    return add


def odd_node(resources=None, labels=None):
    async def add(federation):
        size = {"cpu": "1m", "memory": "1Gi", "pods": "110", **(resources or {})}
        await add_node(federation.target, "odd", size, clock=federation.clock)
        await federation.target.patch(NODES, "odd", {"metadata": {"labels": labels or {}}})

    return add


def odd_status(length):
    async def add(federation):
        await odd_pod()(federation)
        await asyncio.sleep(5)
        patch = {"status": {"phase": "Failed", "message": "x" * length}}
        await federation.target.patch(
            PODS, "c1-default-odd", patch, namespace="default", subresource="status"
        )
        await asyncio.sleep(5)
        status = (await federation.source.get(PODS, "odd", namespace="default")).status
        assert (status.phase, status.message[-4:]) == ("Failed", "x...")

    return add


async def submit_many_tolerations(federation):
    tolerations = [{"key": f"k{number}", "operator": "Exists"} for number in range(20_000)]
    with pytest.raises(Forbidden, match="the limit is 32768"):
        await odd_pod(tolerations=tolerations)(federation)


CASES = {
    "long name": odd_pod(metadata={"name": "a" * 253}),
    "long cluster name": odd_pod(annotations={KEYS.clustername_annotation: "c" * 30_000}),
    "wildcards in a cluster name": odd_pod(annotations={KEYS.clustername_annotation: "a.*.> b\n"}),
    "huge request": odd_pod(requests={"cpu": "9e18"}),
    "extreme priority and deadline": odd_pod(priority=-(2**31), activeDeadlineSeconds=2**31 - 1),
    "long grace period": odd_pod(terminationGracePeriodSeconds=2**63 - 1, activeDeadlineSeconds=9),
    "huge owner": odd_pod(metadata={"ownerReferences": [OWNER | {"controller": True}]}),
    "many tolerations": submit_many_tolerations,
    "huge gang": odd_pod(annotations={KEYS.key("group"): "g", KEYS.group_size_annotation: "10000"}),
    "many empty requests": odd_pod(requests=invent_resources(900, "0")),
    "plain pod with many requests": odd_pod(
        requests=invent_resources(4400, "1", LONG_DOMAIN), nodeName="n1"
    ),
    "status above the message size": odd_status(1_100_000),
    "status just below the message size": odd_status(1_046_000),
    "node with huge memory": odd_node({"memory": "8Ei"}),
    "node with many labels": odd_node(labels=invent_resources(4400, "v", LONG_DOMAIN)),
    "node with many resources": odd_node(invent_resources(2200, "1", LONG_DOMAIN)),
}


@pytest.mark.parametrize("case", CASES)
async def test_an_ordinary_pod_runs_after_an_odd_object_was_created(case, caplog):
    async with Federation(Policy(compact_every_s=30)).running() as federation:
        await asyncio.sleep(5)
        await CASES[case](federation)
        await asyncio.sleep(35)
        for name in "c1", "c2", "scheduler":
            assert not federation.tasks[name].done()
            await federation.kill(name)
            federation.start(name)
        await federation.submit()
        await federation.wait_for(lambda pod: pod.status.phase == "Running")

    streams = federation.broker.streams.values()
    assert max(len(each.data) for stream in streams for each in stream.messages) < 2 * FRAME_BYTES
    assert "compaction.completed" in federation.log()
    assert "dropped an event" not in caplog.text
