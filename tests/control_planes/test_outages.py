"""An outage of mcs deletes and evicts no pod, and work continues afterwards.

Each outage lasts until Kubernetes has evicted a canary, which is a plain pod on a node whose
kubelet was stopped. By then, every timeout of Kubernetes has expired.
"""

import asyncio
import contextlib

import pytest

from tests.control_planes.conftest import opt_in
from tests.control_planes.invariants import check_log, check_pods, unfinished
from tests.control_planes.pod_recorder import PodRecorder
from tests.control_planes.pods import path, plain, pod, template
from tools.cluster.commands import Options
from tools.federation import Federation

pytestmark = pytest.mark.kubernetes

OPTIONS = Options(
    # The grace period must exceed the 10 s at which an agent renews its virtual nodes' Leases.
    node_monitor_grace_period_s=18,
    default_not_ready_toleration_s=2,
    default_unreachable_toleration_s=2,
)
# This is the name of the canary's node.
CANARY = "canary"
LOST_AFTER_S = 10
OUTAGES = (
    pytest.param("nats killed", marks=pytest.mark.soak),
    *("nats frozen", "scheduler killed", "source agent killed"),
)


@pytest.fixture(scope="module")
def federation():
    federation = Federation(
        "c1",
        "c2",
        options=OPTIONS,
        policy={"lost-after": LOST_AFTER_S},
        environment={"MCS_HEARTBEAT": "1"},
    )

    async def start():
        await federation.start()
        # If more than 55 % of a small cluster's nodes are not ready, Kubernetes evicts no pods.
        await federation.planes["c1"].add_nodes(5)
        await federation.planes["c2"].add_nodes(2)
        await federation.planes["c1"].add_nodes(1, prefix=CANARY)

    asyncio.run(start())
    yield federation
    federation.close()


@pytest.fixture
def recorder(federation):
    recorder = PodRecorder(federation.planes)
    recorder.begin()
    yield recorder
    recorder.end()


@contextlib.asynccontextmanager
async def outage(federation, which):
    """Kill or pause a process inside the block."""
    part, how = which.rsplit(" ", 1)
    process = {
        "nats": federation.nats,
        "scheduler": federation.scheduler,
        "source agent": federation.agents["c1"],
    }[part]
    if how == "frozen":
        process.pause()
    else:
        process.kill()
    try:
        yield
    finally:
        if how == "frozen":
            process.resume()
        else:
            await process.start()


async def outlast_kubernetes(federation, namespace):
    """Stop the canary node's heartbeats, and wait until Kubernetes has evicted its pod."""
    plane = federation.planes["c1"]
    await plane.silence(f"{CANARY}-0")
    await plane.api.wait_gone(path(namespace, "canary"), 180)


async def replace_canary(federation):
    plane = federation.planes["c1"]
    await plane.revive(f"{CANARY}-0")
    await plane.api.wait(f"/api/v1/nodes/{CANARY}-0", lambda node: not tainted(node), 90)


def tainted(node):
    return [each for each in node["spec"].get("taints", ()) if "NoExecute" in each["effect"]]


@pytest.mark.parametrize("which", OUTAGES)
async def test_an_outage_deletes_no_pod_and_work_continues_afterwards(federation, recorder, which):
    source = federation.planes["c1"]
    namespace = which.replace(" ", "-")
    await opt_in(federation, namespace)
    # A failed test may have left the canary node unresponsive.
    await replace_canary(federation)
    canary = plain("canary", namespace, nodeName=f"{CANARY}-0", terminationGracePeriodSeconds=0)
    deployment = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "d", "namespace": namespace},
        "spec": {
            "replicas": 2,
            "selector": {"matchLabels": {"app": "test"}},
            "template": template(cluster="c2"),
        },
    }
    bare = [
        pod("here", namespace=namespace, cluster="c1"),
        pod("there", namespace=namespace, cluster="c2"),
        pod("doomed", namespace=namespace, cluster="c2"),
    ]
    await source.apply([canary, deployment, *bare])

    def running():
        records = recorder.proxies(namespace)
        return records if len(records) == 5 and all(on_node(record) for record in records) else None

    before = await federation.wait("all running", running, 90)
    uids = {record.uid for record in before}
    doomed = next(record for record in before if record.name == "doomed")
    lost = await losses(federation)

    async with outage(federation, which):
        # Without the agent, the webhook would not respond.
        if "agent" not in which:
            await source.apply([pod("new", namespace=namespace, cluster="c2", run_for="1s")])
        await source.kubectl("delete", "pod", "doomed", "-n", namespace, "--wait=false")
        await outlast_kubernetes(federation, namespace)
        if "agent" in which:
            # Kubernetes taints one node every ten seconds, so this node may be tainted after the
            # canary.
            await source.api.wait("/api/v1/nodes/mcs-c2", tainted, 60)
            await asyncio.sleep(OPTIONS.default_unreachable_toleration_s + 1)

    if "agent" in which:
        await source.apply([pod("new", namespace=namespace, cluster="c2", run_for="1s")])
    await source.api.wait_pod("new", "Succeeded", namespace=namespace, timeout_s=90)
    await source.api.wait_gone(path(namespace, "doomed"), 90)
    for target in "c1", "c2":
        await source.api.wait(f"/api/v1/nodes/mcs-{target}", is_ready, 90)
    for record in before:
        if record is not doomed:
            item = await source.api.wait(path(namespace, record.name), is_ready, 90)
            assert item["metadata"]["uid"] == record.uid
    await federation.wait("all settled", lambda: not unfinished(recorder, namespace), 90)
    audit = await check_log(federation)
    check_pods(recorder, audit, namespace=namespace, deleted={doomed.uid})
    survivors = [record for record in recorder.proxies(namespace) if record.uid in uids]
    assert [record for record in survivors if record.deleting or record.gone] == [doomed]
    evicted = [
        record for record in recorder.delegates() if record.proxy_uid in uids and record.deleting
    ]
    assert [record.proxy_uid for record in evicted] == [doomed.uid]
    # A source whose agent is down is also lost as a target. No other cluster may be lost.
    assert await losses(federation) - lost <= ({"c1"} if "agent" in which else set())

    await replace_canary(federation)
    for plane in federation.planes.values():
        await plane.kubectl("delete", "namespace", namespace, "--wait=false")


def on_node(record):
    return record.phase == "Running" and record.node


def is_ready(item):
    return any(
        condition["type"] == "Ready" and condition["status"] == "True"
        for condition in item["status"].get("conditions", ())
    )


async def losses(federation):
    """Return the clusters that have ever been lost."""
    found = [each["event"] for each in await federation.events()]
    return {event["cluster"] for event in found if event["type"] == "cluster.lost"}
