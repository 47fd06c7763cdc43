"""The checker reports changes to pods and nodes that the log does not allow (I1, I2, I7)."""

import msgspec
import pytest

from mcs.events import subjects
from mcs.events.decisions import (
    ClusterLost,
    ClusterRemoved,
    PlacementWithdrawn,
    PodPlaced,
    ProxyEvicted,
    ProxyReleased,
    TerminationCause,
)
from mcs.events.observations import Phase, ResyncStarted
from mcs.kubernetes.kinds import NODES, PODS, SECRETS
from mcs.names import PROVIDER, VIRTUAL_NODE_TAINT, format_virtual_node_name
from mcs.testing.api_server.registry import Request
from tests.log_builder import delegate
from tests.simulator.checkers.checked_world import AGENT, KEYS, CheckedWorld, container

DELEGATES = subjects.delegate_channel("c1")
PLACE = {"source": "c1", "namespace": "default", "name": "p"}


def placed(uid, attempt=1, target="c1"):
    return PodPlaced(
        placement=f"{uid}.{attempt}",
        uid=uid,
        target=target,
        delegate="d",
        digest="d1",
        node="n1",
        **PLACE,
    )


def withdrawn(uid, *, unstarted_only=False):
    return PlacementWithdrawn(
        placement=f"{uid}.1",
        uid=uid,
        target="c1",
        delegate="d",
        reason=TerminationCause.DELEGATE_DELETED,
        unstarted_only=unstarted_only,
        **PLACE,
    )


def released(uid, placement=""):
    return ProxyReleased(
        uid=uid, placement=placement, reason=TerminationCause.PROXY_DELETED, **PLACE
    )


def evicted(uid):
    return ProxyEvicted(
        uid=uid, placement=f"{uid}.1", reason=TerminationCause.DELEGATE_DELETED, **PLACE
    )


class WritesWorld(CheckedWorld):
    """A world that ignores violations by cycles, because these tests append arbitrary decisions."""

    def write_violations(self):
        return [text for text in self.found() if not text[4:].startswith("cycle ")]


async def running():
    """Create a placed proxy whose delegate is bound to a node."""
    world = WritesWorld("c1", "c2")
    await world.add_node_to_cluster()
    uid = await world.proxy()
    world.decide(placed(uid))
    await world.delegate(uid)
    return world, uid


async def create_virtual_node(world, target="c2"):
    labels = {VIRTUAL_NODE_TAINT: PROVIDER}
    manifest = {"metadata": {"name": format_virtual_node_name(target), "labels": labels}}
    await world.clusters["c1"].create(NODES, manifest)


async def test_normal_pod_lifecycle_has_no_violations():
    world, uid = await running()
    await create_virtual_node(world, "c1")
    await world.status("d", "Running")
    await world.bind("p", "mcs-c1")
    await world.status("p", "Running")
    for name in "d", "p":
        await world.status(name, "Succeeded")
    world.decide(withdrawn(uid))
    await world.delete("d")
    world.decide(released(uid))
    await world.release("p")
    await world.delete("p")

    assert world.write_violations() == []
    assert all(pod.gone for pod in world.checkers.history.pods.values())


@pytest.mark.parametrize("observed", [True, False])
async def test_i1_recreating_a_delegate_that_an_agent_already_observed_is_a_violation(observed):
    world, uid = await running()
    if observed:
        world.join("c1")
        (pod,) = world.checkers.history.delegates[uid]
        seen = msgspec.structs.replace(delegate(f"{uid}.1", node="n1"), uid=pod.uid)
        world.observe("c1", DELEGATES, ResyncStarted(), seen)
    await world.delete("d", by="")
    await world.delegate(uid, name="d2")

    found = world.write_violations()
    if not observed:
        # No agent reported the first delegate, so mcs could not know that it had existed.
        assert found == []
        return
    (text,) = found
    assert text.startswith("I1: ") and "created again" in text and f"{uid}.1" in text


@pytest.mark.parametrize("deleting", [False, True])
async def test_i1_two_delegates_that_could_both_run_are_a_violation(deleting):
    world, uid = await running()
    await world.status("d", "Running")
    if deleting:
        await world.clusters["c1"].delete(PODS, "d", namespace="default", grace_s=30)
    world.decide(placed(uid, 2, target="c2"))
    await world.add_node_to_cluster(cluster="c2")
    await world.delegate(uid, attempt=2, cluster="c2", node="")

    (text,) = world.write_violations()
    assert text.startswith("I1: ") and "could run (Running on n1)" in text


@pytest.mark.parametrize("ended", [False, True])
async def test_i1_binding_a_proxy_to_a_real_node_while_its_delegate_runs_is_a_violation(ended):
    world, _ = await running()
    if ended:
        await world.status("d", "Failed")
    await world.bind("p", "n1")

    found = world.write_violations()
    if ended:
        assert found == []
        return
    (text,) = found
    assert text.startswith("I1: ") and "was bound to node n1" in text


async def test_new_delegate_is_allowed_after_the_first_has_failed():
    world, uid = await running()
    await world.status("d", "Failed")
    world.decide(placed(uid, 2, target="c2"))
    await world.delegate(uid, attempt=2, cluster="c2", node="")

    assert world.write_violations() == []


async def test_i7_creating_a_delegate_without_a_placement_is_a_violation():
    world = WritesWorld("c1")
    uid = await world.proxy()
    await world.delegate(uid, node="")

    (text,) = world.write_violations()
    assert text.startswith("I7: ") and "without a placement" in text


async def test_i7_deleting_a_delegate_without_a_withdrawal_is_a_violation():
    world, uid = await running()
    world.decide(evicted(uid))
    await world.delete("d")

    (text,) = world.write_violations()
    assert text.startswith("I7: ") and "without a withdrawal" in text and AGENT in text


async def test_user_may_delete_a_delegate():
    world, _ = await running()
    await world.delete("d", by="")

    assert world.write_violations() == []


async def test_i7_deleting_a_started_delegate_after_a_conditional_withdrawal_is_a_violation():
    world, uid = await running()
    await world.status("d", "Running")
    world.decide(withdrawn(uid, unstarted_only=True))
    await world.delete("d")

    (text,) = world.write_violations()
    assert text.startswith("I7: ") and "only applied before it started" in text


async def test_i7_deleting_a_proxy_without_an_eviction_is_a_violation():
    world, uid = await running()
    world.decide(withdrawn(uid))
    await world.delete("p")

    (text,) = world.write_violations()
    assert text.startswith("I7: ") and "without an eviction or release" in text


async def test_an_evicted_proxy_may_be_deleted():
    world, uid = await running()
    world.decide(evicted(uid))
    await world.delete("p")

    assert world.write_violations() == []


@pytest.mark.parametrize("ended", [True, False])
async def test_i7_removing_the_finalizer_before_the_delegate_ends_is_a_violation(ended):
    world, uid = await running()
    if ended:
        world.join("c1")
        seen = delegate(f"{uid}.1", phase=Phase.SUCCEEDED)
        world.observe("c1", DELEGATES, ResyncStarted(), seen)
    await world.release("p")

    if ended:
        assert world.write_violations() == []
    else:
        (text,) = world.write_violations()
        assert text.startswith("I7: ") and f"{uid}.1 may run" in text


async def test_i7_deleting_an_unrelated_pod_or_secret_is_a_violation():
    world, _ = await running()
    cluster = world.clusters["c1"]
    manifest = {"metadata": {"name": "x"}, "spec": {"containers": [{"name": "m", "image": "i"}]}}
    await cluster.create(PODS, manifest, namespace="default")
    await cluster.create(SECRETS, {"metadata": {"name": "s"}}, namespace="default")
    await world.delete("x")
    await cluster.delete(SECRETS, "s", namespace="default")
    world.checkers.on_object_write(AGENT, "c1", Request("delete", SECRETS, "default", "s"))

    pods, secrets = world.write_violations()
    assert pods.startswith("I7: ") and "not a delegate" in pods
    assert secrets.startswith("I7: ") and "Secret default/s" in secrets


async def test_i7_deleting_the_virtual_node_of_a_member_cluster_is_a_violation():
    world, _ = await running()
    await create_virtual_node(world)
    await world.delete("mcs-c2", kind=NODES)

    (text,) = world.write_violations()
    assert text.startswith("I7: ") and "not removed" in text


async def test_i7_deleting_a_virtual_node_with_a_bound_proxy_is_a_violation():
    world, _ = await running()
    await create_virtual_node(world)
    world.decide(ClusterLost(cluster="c2"))
    await world.bind("p", "mcs-c2")
    world.decide(ClusterRemoved(cluster="c2"))
    await world.delete("mcs-c2", kind=NODES)

    (text,) = world.write_violations()
    assert text.startswith("I7: ") and "bound to it: ['c1/default/p" in text


async def test_i7_deleting_a_real_node_is_a_violation():
    world, _ = await running()
    await world.delete("n1", kind=NODES)

    (text,) = world.write_violations()
    assert text.startswith("I7: ") and "not virtual" in text


async def test_i2_proxy_phase_that_moves_backwards_is_a_violation():
    world, _ = await running()
    for phase in "Failed", "Running":
        await world.status("d", phase)
    for phase in "Running", "Pending", "Failed", "Succeeded":
        await world.status("p", phase)

    back, ended, untrue = world.write_violations()
    assert back.startswith("I2: ") and "from Running to Pending" in back
    assert ended.startswith("I2: ") and "from Failed to Succeeded" in ended
    assert untrue.startswith("I2: ") and "none of its delegates succeeded" in untrue


async def test_i2_proxy_running_before_its_delegate_is_a_violation():
    world, _ = await running()
    await world.status("p", "Running")

    (text,) = world.write_violations()
    assert text.startswith("I2: ") and "none of its delegates ever ran" in text


async def test_i2_binding_a_proxy_before_its_delegate_starts_is_a_violation():
    world = WritesWorld("c1", "c2")
    uid = await world.proxy()
    world.decide(placed(uid, target="c2"))
    await world.delegate(uid, cluster="c2", node="")
    await world.bind("p", "mcs-c2")

    (text,) = world.write_violations()
    assert text.startswith("I2: ") and "was bound to mcs-c2 before" in text


async def set_metadata(world, **metadata):
    await world.clusters["c1"].patch(PODS, "p", {"metadata": metadata}, namespace="default")


async def create_waiting_proxy(*, held):
    """Return a world with a placed proxy that waits without its gate, and the proxy's UID."""
    world = CheckedWorld("c1", "c2")
    manifest = {"metadata": {"name": "p"}, "spec": {"containers": [container("200m")]}}
    uid = (await world.clusters["c1"].create(PODS, manifest, namespace="default")).metadata.uid
    await set_metadata(
        world,
        annotations={KEYS.placement_annotation: f"{uid}.waiting"},
        labels={KEYS.hold_label: f"{uid}.1"} if held else {},
    )
    world.checkers.logged.placed[f"{uid}.1"] = placed(uid, target="c2")
    return world, uid


async def test_a_delegate_must_not_be_created_for_a_waiting_proxy_that_is_not_held():
    world, uid = await create_waiting_proxy(held=False)
    await world.delegate(uid, cluster="c2", node="")

    assert "is not held while" in world.found()[0]


async def test_a_delegate_must_not_be_created_for_a_proxy_that_its_source_has_bound():
    world, uid = await create_waiting_proxy(held=False)
    await world.bind("p", "n1")
    await world.status("p", "Running")
    assert world.found() == []

    await world.delegate(uid, cluster="c2", node="")
    assert "is on node n1 while" in world.found()[0]


async def test_a_hold_must_last_until_the_delegate_is_gone():
    world, uid = await create_waiting_proxy(held=True)
    await world.delegate(uid, cluster="c2", node="")
    assert world.found() == []

    await set_metadata(world, labels={KEYS.hold_label: None})
    assert "is not held while" in world.found()[0]
