"""The checker reports decisions that have no cause in the log (I1, I7)."""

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
from mcs.events.observations import (
    DelegateGone,
    DelegateRejected,
    End,
    OperatorAction,
    ResyncCompleted,
    ResyncStarted,
)
from tests.log_builder import delegate, deleted, node, proxy
from tests.simulator.checkers.checked_world import CheckedWorld

DELEGATES = subjects.delegate_channel("c1")
PLACE = {"uid": "u1", "source": "c1", "namespace": "default", "name": "pod-u1"}


class PlacedWorld(CheckedWorld):
    """A log with one proxy that has been placed once."""

    def __init__(self):
        super().__init__()
        self.join("c1", node(), proxies=(proxy(),))
        self.cycle()
        self.observe("c1", DELEGATES, ResyncStarted())

    def observe_delegate(self, **fields):
        self.observe("c1", DELEGATES, delegate("u1.1", **fields))

    def observe_gone(self, end):
        event = DelegateGone(placement="u1.1", namespace="default", name="d", end=end)
        self.observe("c1", DELEGATES, event)

    def find_violations(self, fragment):
        return [text for text in self.found() if fragment in text]


def withdrawn(**fields):
    names = {"placement": "u1.1", "target": "c1", "delegate": "d"}
    return PlacementWithdrawn(**PLACE, **names, reason=TerminationCause.PROXY_DELETED, **fields)


def released(**fields):
    return ProxyReleased(
        **PLACE, placement="u1.1", target="c1", reason=TerminationCause.PROXY_DELETED, **fields
    )


def evicted():
    return ProxyEvicted(**PLACE, placement="u1.1", reason=TerminationCause.DELEGATE_DELETED)


def placed_again():
    return PodPlaced(**PLACE, placement="u1.2", target="c1", delegate="d", digest="d1", node="n1")


@pytest.mark.parametrize("caused", [True, False])
def test_i7_withdrawing_a_placement_whose_proxy_was_not_deleted_is_a_violation(caused):
    world = PlacedWorld()
    if caused:
        world.observe("c1", subjects.PROXY, deleted())
    world.decide(withdrawn())

    found = world.find_violations(
        "I7: cycle 3 withdraws u1.1 (default/pod-u1), but its proxy was not deleted"
    )
    assert bool(found) is not caused


def test_proxy_missing_from_a_resync_counts_as_deleted():
    world = PlacedWorld()
    started = world.observe("c1", subjects.PROXY, ResyncStarted())
    world.observe("c1", subjects.PROXY, ResyncCompleted(started=started))
    world.decide(withdrawn())

    assert world.find_violations("I7") == []


@pytest.mark.parametrize(
    ("seen", "caused"),
    [({"problem": "no"}, True), ({}, False), ({"started": True, "problem": "no"}, False)],
)
def test_i7_withdrawing_a_delegate_for_failing_to_start_is_a_violation_unless_it_is_stuck(
    seen, caused
):
    world = PlacedWorld()
    world.observe_delegate(**seen)
    world.decide(withdrawn(unstarted_only=True))

    assert bool(world.find_violations("I7: cycle 3 withdraws u1.1")) is not caused


@pytest.mark.parametrize(
    ("how", "caused"), [("seen", True), ("gone", True), ("ours", False), ("not", False)]
)
def test_i7_evicting_a_proxy_is_a_violation_unless_a_user_deleted_its_delegate(how, caused):
    world = PlacedWorld()
    if how == "ours":
        world.observe("c1", subjects.PROXY, deleted())
        world.decide(withdrawn())
    if how in {"seen", "ours"}:
        world.observe_delegate(node="n1", deleting=True)
    if how == "gone":
        world.observe_gone(End.DELETED)
    world.decide(evicted())

    assert (
        bool(world.find_violations("evicts default/pod-u1, but no user deleted u1.1")) is not caused
    )


@pytest.mark.parametrize(
    ("how", "fragment"),
    [
        ("over", ""),
        ("commanded", ""),
        ("dead", ""),
        ("alive", "while u1.1 may run"),
        ("kept", "but it was not deleted"),
    ],
)
def test_i7_releasing_a_proxy_requires_that_its_delegate_ended_or_an_operator_requested_it(
    how, fragment
):
    world = PlacedWorld()
    if how not in {"kept", "dead"}:
        world.observe("c1", subjects.PROXY, deleted())
    if how in {"over", "kept"}:
        world.observe_gone(End.SUCCEEDED)
    if how in {"commanded", "dead"}:
        verb = OperatorAction.RELEASE if how == "commanded" else OperatorAction.REMOVE
        names = {"namespace": "default", "name": "pod-u1"} if how == "commanded" else {}
        world.command(id="x", verb=verb, cluster="c1", **names)
    if how == "dead":
        world.decide(ClusterRemoved(cluster="c1"))
    world.decide(released())

    found = world.find_violations("releases default/pod-u1")
    assert bool(found) is bool(fragment)
    assert all(fragment in text and "I7: " in text for text in found)


def test_i7_cluster_removal_without_an_operator_command_is_a_violation():
    world = PlacedWorld()
    world.decide(ClusterRemoved(cluster="c1"))

    assert world.find_violations("I7: cycle 3 removes c1 without an operator's command")


def test_i7_marking_a_cluster_lost_before_the_timeout_is_a_violation():
    world = PlacedWorld()
    world.tick(seconds=4, times=2)
    world.decide(ClusterLost(cluster="c1"))

    assert world.find_violations("I7: cycle 3 reports c1 as lost only 8.0 s after its last frame")


def test_marking_a_cluster_lost_after_the_timeout_is_allowed():
    world = PlacedWorld()
    world.tick(seconds=4, times=11)
    world.decide(ClusterLost(cluster="c1"))

    assert world.find_violations("I7") == []


@pytest.mark.parametrize(
    ("how", "caused"),
    [
        ("rejected", True),
        ("never", True),
        ("unstarted", True),
        ("unknown", False),
        ("started", False),
        ("withdrawn", False),
    ],
)
def test_i1_a_pod_may_be_placed_again_only_if_its_last_delegate_never_ran(how, caused):
    world = PlacedWorld()
    if how == "rejected":
        rejection = DelegateRejected(placement="u1.1", namespace="default", name="d", reason="r")
        world.observe("c1", DELEGATES, rejection)
    if how in {"unstarted", "started"}:
        world.observe_delegate(problem="no")
        world.decide(withdrawn(unstarted_only=True))
    if how == "started":
        world.observe_delegate(started=True)
    if how == "withdrawn":
        world.decide(withdrawn())
    if how != "rejected":
        world.observe_gone(End.NEVER_CREATED if how == "never" else End.UNKNOWN)
    world.decide(placed_again())

    assert bool(world.find_violations("places u1.2, though u1.1 may have run")) is not caused
