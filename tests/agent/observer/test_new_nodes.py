"""A new node is published once the pods that waited for it are bound."""

import pytest

from mcs.agent.observer.new_nodes import MAX_HOLD_S, NewNodeBuffer, PendingPod
from mcs.agent.observer.usage import NodeRequestTotals
from mcs.events.constraints import Constraints, NodeSelectorTerm, Requirement, Taint, Toleration
from tests.log_builder import node
from tests.support.clocks import HandClock, turns
from tests.support.members import running

BIG, SMALL = {"cpu": 800}, {"cpu": 100}
GPU_TAINT = Taint(key="gpu", effect="NoSchedule")
IN_ZONE_B = NodeSelectorTerm(labels=(Requirement(key="zone", operator="In", values=("b",)),))


def pending(requests, **constraints):
    return PendingPod(requests, Constraints(**constraints))


@pytest.fixture
def usage():
    return NodeRequestTotals()


@pytest.fixture
def published():
    return []


@pytest.fixture
def clock():
    return HandClock()


@pytest.fixture
def new(clock, usage, published):
    return NewNodeBuffer(clock, usage, published.append)


def test_a_new_node_is_published_without_delay_if_no_pods_are_pending(new):
    assert not new.hold_for_pending_pods(None, node())


def test_a_new_node_is_not_published_until_the_pending_pod_that_fits_on_it_is_bound(
    new, usage, published
):
    new.set_pending_pod("u", pending(BIG))
    assert new.hold_for_pending_pods(None, node())
    usage.add_pod("n1", BIG)
    new.set_pending_pod("u", None)

    assert published == [node()]
    assert not new.hold_for_pending_pods(node(), node())


def test_a_new_node_is_not_published_until_all_pending_pods_that_fit_on_it_are_bound(
    new, usage, published
):
    for uid in ("a", "b"):
        new.set_pending_pod(uid, pending(SMALL))
    new.set_pending_pod("elsewhere", pending({"gpu": 1}))
    assert new.hold_for_pending_pods(None, node())
    usage.add_pod("n1", SMALL)
    new.set_pending_pod("a", None)
    assert published == []
    usage.add_pod("n1", SMALL)
    new.set_pending_pod("b", None)

    assert published == [node()]


def test_publishing_a_node_update_is_delayed_only_if_the_update_increases_capacity(new, published):
    new.set_pending_pod("u", pending(BIG))

    assert not new.hold_for_pending_pods(node(), node(labels={"a": "b"}))
    assert not new.hold_for_pending_pods(node(), node(ready=False))
    assert not new.hold_for_pending_pods(node(), node(cpu=900)), "it has less"
    leaves = Taint(key="ToBeDeletedByClusterAutoscaler", effect="NoSchedule")
    assert not new.hold_for_pending_pods(node(), node(taints=(leaves,))), "it takes no more pods"
    assert new.hold_for_pending_pods(node(taints=(leaves,)), node())
    new.forget("n1")
    assert new.hold_for_pending_pods(node(ready=False), node())
    assert new.hold_for_pending_pods(node(), node(labels={"a": "b"})), "it is still awaited"
    assert new.hold_for_pending_pods(node(), node(ready=False)), "and published at once"
    assert published == [node(ready=False)]


def test_a_delayed_node_is_published_once_no_pending_pod_fits_on_it_anymore(new, usage, published):
    new.set_pending_pod("u", pending(BIG))
    new.hold_for_pending_pods(None, node())
    # Another pod takes the capacity.
    usage.add_pod("n1", BIG)

    assert new.hold_for_pending_pods(node(), node())
    assert published == [node()]


@pytest.mark.parametrize(
    ("constraints", "is_held"),
    [
        ({"selector": {"zone": "a"}}, True),
        ({"selector": {"disk": "none"}}, False),
        ({"affinity": (IN_ZONE_B,)}, False),
        ({"tolerations": ()}, False),
    ],
)
def test_a_new_node_is_held_back_only_for_a_pod_that_may_run_on_it(new, constraints, is_held):
    tolerations = (Toleration(key="gpu", operator="Exists"),)
    new.set_pending_pod("u", pending(SMALL, **{"tolerations": tolerations, **constraints}))
    added = node(labels={"zone": "a"}, taints=(GPU_TAINT,))

    assert new.hold_for_pending_pods(None, added) == is_held


@pytest.mark.parametrize(
    "starting",
    [node(labels={"zone": "a"}, taints=(Taint(key="cni", effect="NoExecute"),)), node()],
    ids=["startup taint", "late label"],
)
def test_a_new_node_is_held_back_from_the_moment_that_its_pod_fits(new, starting):
    new.set_pending_pod("u", pending(BIG, selector={"zone": "a"}))
    # This pod fits all along, but something that mcs does not model keeps it Pending.
    new.set_pending_pod("blocked", pending(SMALL, tolerations=(Toleration(operator="Exists"),)))

    assert new.hold_for_pending_pods(starting, node(labels={"zone": "a"}))


def test_a_node_at_its_pod_limit_is_published_without_delay(new, usage):
    new.set_pending_pod("u", pending(SMALL))
    usage.add_pod("n1", {})

    assert not new.hold_for_pending_pods(None, node(pods=1))


def test_a_new_node_that_is_deleted_while_its_publication_is_delayed_is_never_published(
    new, published
):
    new.set_pending_pod("u", pending(BIG))
    new.hold_for_pending_pods(None, node())
    new.forget("n1")
    new.set_pending_pod("u", None)

    assert published == []


async def test_a_new_node_is_published_after_a_timeout_even_if_pods_are_still_pending(
    new, clock, published
):
    async with running(new):
        await turns()
        new.set_pending_pod("u", pending(BIG))
        new.hold_for_pending_pods(None, node())
        await clock.advance(MAX_HOLD_S - 1)
        assert published == []
        await clock.advance(1)

    assert published == [node()]
