"""A pod that cannot start moves to another cluster if it fits there."""

import pytest

from mcs.events import subjects
from mcs.events.decisions import (
    GroupChanged,
    PlacementRestated,
    PlacementWithdrawn,
    PodPlaced,
    Policy,
    PolicyActivated,
    TerminationCause,
)
from mcs.events.groups import Group
from mcs.events.observations import DelegateDelayed, End, Phase
from mcs.names import format_virtual_node_name
from mcs.projections.decision_folds import fold_decision
from mcs.projections.ledger import Ledger
from mcs.projections.state import RULES
from tests.log_builder import World, delegate, node, proxy
from tests.support.delegate_reports import gone

NOT_FOUND = 'FailedMount: configmap "x" not found'


def placed(world, *pods):
    """Place pods, and return the cycle's decisions."""
    world.proxies("c1", *pods)
    return world.cycle()


def stuck(world, *placements, target="c2", **fields):
    """Report that delegates cannot start, and advance time until they are overdue."""
    events = [delegate(id, problem=NOT_FOUND, node="n1", **fields) for id in placements]
    world.delegates(target, "c1", *events)
    world.tick(31)
    return world.cycle()


@pytest.fixture
def world():
    """c1 has 4 cores, c2 has 8."""
    world = World(Policy(stuck_after_s=30, max_gap_s=100, lost_after_s=1000))
    world.join("c1", node("n1", cpu=4000))
    world.join("c2", node("n1", cpu=8000))
    return world


def test_a_bound_delegate_that_cannot_start_is_withdrawn(world):
    placed(world, proxy())

    (withdrawal,) = stuck(world, "u1.1")

    assert isinstance(withdrawal, PlacementWithdrawn)
    assert (withdrawal.reason, withdrawal.unstarted_only) == (TerminationCause.CANNOT_START, True)


def test_a_pod_that_starts_slowly_but_reports_no_problem_is_not_moved(world):
    placed(world, proxy())
    world.delegates("c2", "c1", delegate("u1.1", node="n1"))
    world.tick(90, times=10)

    assert world.cycle() == ()


def test_the_relocation_timeout_runs_only_while_the_delegate_has_a_problem(world):
    placed(world, proxy())
    world.delegates("c2", "c1", delegate("u1.1", node="n1"))
    world.tick(60)
    world.delegates("c2", "c1", delegate("u1.1", node="n1", problem=NOT_FOUND))
    world.tick(20)
    world.delegates("c2", "c1", delegate("u1.1", node="n1"))
    world.tick(20)
    world.delegates("c2", "c1", delegate("u1.1", node="n1", problem=NOT_FOUND))
    world.tick(20)

    assert world.cycle() == ()


def test_a_pod_stays_if_no_other_cluster_takes_it(world):
    placed(world, proxy(pinned_to="c2"))

    assert stuck(world, "u1.1") == ()

    world.proxies("c1", proxy())
    assert len(world.cycle()) == 1


def test_the_scheduler_withdraws_only_as_many_stuck_pods_as_fit_in_other_clusters(world):
    pods = [proxy(f"u{number}", cpu=1500) for number in range(1, 5)]
    placed_in = {event.uid: event.target for event in placed(world, *pods)}
    there = sorted(uid for uid, target in placed_in.items() if target == "c2")
    assert len(there) > 2  # c1 takes two of them

    moving = stuck(world, *(f"{uid}.1" for uid in there))

    assert len(moving) == 2 - (len(pods) - len(there))
    assert world.cycle() == ()


def test_a_deferral_shows_why_the_pod_could_not_start_in_its_previous_target(world):
    placed(world, proxy())
    stuck(world, "u1.1")
    world.observe("c1", "capacity", node("n1", cpu=0))

    world.delegates("c2", "c1", gone("u1.1", End.DELETED))

    (deferral,) = world.cycle()
    assert deferral.reasons["c2"].detail == NOT_FOUND


def test_the_relocation_timeout_doubles_with_each_attempt_in_the_same_cluster(world):
    placed(world, proxy())
    for attempt, target, following in ("u1.1", "c2", "c1"), ("u1.2", "c1", "c2"):
        assert len(stuck(world, attempt, target=target)) == 1
        world.delegates(target, "c1", gone(attempt, End.DELETED))
        assert world.cycle()[0].target == following
    world.tick(30)

    assert stuck(world, "u1.3") == ()
    world.tick(30)
    assert len(world.cycle()) == 1


def test_a_pod_is_not_placed_again_if_its_withdrawn_delegate_had_already_started_i1(world):
    placed(world, proxy())
    stuck(world, "u1.1")
    ended = delegate("u1.1", node="n1", phase=Phase.FAILED, deleting=True)

    world.delegates("c2", "c1", ended, gone("u1.1", End.FAILED))

    assert world.cycle() == ()
    assert world.state.backlog.proxies["u1"].ended


def test_a_pod_is_placed_again_if_a_kubelet_refuses_to_admit_its_delegate(world):
    placed(world, proxy())
    refused = {"phase": Phase.FAILED, "started": False, "problem": "OutOfcpu", "requests": {}}
    world.delegates("c2", "c1", delegate("u1.1", node="n1", **refused))
    assert world.state.inventory.get_used("c2", "n1").get("cpu", 0) == 0

    (withdrawal,) = world.cycle()
    assert withdrawal.unstarted_only
    world.delegates("c2", "c1", delegate("u1.1", node="n1", deleting=True, **refused), gone("u1.1"))

    (again,) = world.cycle()
    assert (type(again), again.target) == (PodPlaced, "c1")


def test_all_members_of_a_pod_group_are_withdrawn_when_one_member_cannot_start(world):
    group = Group(name="g", size=2)
    first = placed(world, proxy(cpu=1000, group=group), proxy("u2", cpu=1000, group=group))
    assert {event.target for event in first} == {"c2"}

    assert {event.uid for event in stuck(world, "u1.1")} == {"u1", "u2"}


def test_a_stuck_group_member_is_not_moved_if_another_member_has_started(world):
    group = Group(name="g", size=2)
    placed(world, proxy(group=group), proxy("u2", group=group))
    world.delegates("c2", "c1", delegate("u2.1", node="n1", phase=Phase.RUNNING))

    assert [type(each) for each in stuck(world, "u1.1")] == [GroupChanged]


REFUSED = 'failed calling webhook "gone.policy.example"'


def activate(world, schema):
    """Make a scheduler of this schema the active one."""
    activated = PolicyActivated(rules=RULES, schema=schema, version="t", policy=world.state.policy)
    fold_decision(world.state, activated, world.state.decided.sequence)


def delayed(world, *placements, target="c2", message=REFUSED):
    said = {"namespace": "default", "name": "d", "message": message}
    events = [DelegateDelayed(placement=id, **said) for id in placements]
    world.delegates(target, "c1", *events)


def targets(events):
    return [event.target for event in events if isinstance(event, PodPlaced)]


def test_a_pod_whose_creation_is_delayed_moves_only_after_the_target_confirms_it_does_not_exist(
    world,
):
    placed(world, proxy())
    delayed(world, "u1.1")
    assert world.cycle() == ()
    world.tick(31)

    (withdrawal,) = world.cycle()

    assert isinstance(withdrawal, PlacementWithdrawn)
    assert withdrawal.unstarted_only  # it may be created at this moment
    assert world.cycle() == ()  # I1: and then it runs there
    world.delegates("c2", "c1", gone("u1.1", End.NEVER_CREATED))
    assert targets(world.cycle()) == ["c1"]


def test_a_pinned_pod_is_not_withdrawn_when_the_creation_of_its_delegate_is_delayed(world):
    placed(world, proxy(pinned_to="c2"))
    delayed(world, "u1.1")
    world.tick(60)

    assert world.cycle() == ()


def test_a_target_that_cannot_create_pods_backs_off_for_longer_each_time(world):
    placed(world, proxy("u1"))
    delayed(world, "u1.1")

    assert targets(placed(world, proxy("u2"))) == ["c1"]
    assert targets(placed(world, proxy("u3", pinned_to="c2"))) == ["c2"]  # to show the reason
    world.tick(41)
    assert "c2" in targets(placed(world, proxy("u4")))
    delayed(world, "u4.1")
    world.tick(41)
    assert targets(placed(world, proxy("u5"))) == ["c1"]


def test_a_targets_back_off_ends_as_soon_as_it_creates_a_delegate_successfully(world):
    placed(world, proxy("u1"))
    delayed(world, "u1.1")
    world.delegates("c2", "c1", delegate("u1.1"))

    assert targets(placed(world, proxy("u2"))) == ["c2"]


def test_a_pod_that_waits_for_a_backed_off_cluster_shows_the_reason(world):
    placed(world, proxy("u1"))
    delayed(world, "u1.1")

    (deferred,) = placed(world, proxy("u2", cpu=5000))

    assert deferred.reasons["c2"].detail == REFUSED


def test_a_scheduler_with_an_older_schema_ignores_reports_of_delayed_creation(world):
    placed(world, proxy("u1"))
    delayed(world, "u1.1")
    activate(world, 1)
    delayed(world, "u1.1")
    world.tick(60)

    assert targets(placed(world, proxy("u2"))) == ["c2"]
    assert not world.state.ledger.attention


def at_home(world, **seen):
    """Return the decisions about an overdue local pod in c1, whose agent cannot hold pods."""
    world.observe("c1", subjects.PROXY, proxy(may_stay=True, cpu=9000), schema=6)
    world.cycle()
    world.capacity("c1", node("n1", cpu=9000))
    (placement,) = world.cycle()
    assert (placement.target, placement.delegate) == ("c1", "pod-u1")
    world.capacity("c2", node("n2", cpu=9000))
    world.delegates("c1", "c1", delegate("u1.1", problem=NOT_FOUND, **seen))
    world.tick(31)
    return world.cycle()


def test_an_older_agent_binds_a_local_pod_to_the_cluster_in_which_it_fits(world):
    (withdrawal,) = at_home(world)

    assert (withdrawal.unstarted_only, withdrawal.node) == (True, format_virtual_node_name("c2"))
    assert world.state.backlog.proxies["u1"].pinned_to == "c2"


def test_a_bound_local_pod_is_not_moved(world):
    assert at_home(world, node="n1") == ()


def test_a_local_pod_withdrawn_by_an_older_scheduler_moves_after_the_upgrade(world):
    """The older scheduler names no virtual node, so the pod stays until the upgrade."""
    at_home(world)
    placement = world.state.ledger.placements["u1.1"]
    placement.node = "n1"

    (withdrawal,) = world.cycle()

    assert withdrawal.node == format_virtual_node_name("c2")
    assert world.cycle() == ()


def test_compaction_keeps_the_destination_of_a_local_pod_that_is_moving_to_another_cluster(world):
    at_home(world)
    world.tick(100, times=900)
    while not world.state.compaction.completed:
        events = world.cycle()
        restated = [event for event in events if isinstance(event, PlacementRestated)]
        if restated:
            ledger = Ledger()
            ledger.apply(restated[0])

    assert ledger.placements["u1.1"].node == format_virtual_node_name("c2")


def test_a_group_stays_local_once_a_member_is_bound(world):
    """A bound local pod cannot move, so the other members would run without it."""
    group = Group(name="g", size=2)
    pods = [proxy(uid, may_stay=True, cpu=1500, group=group) for uid in ("u1", "u2")]
    world.capacity("c2", node("n1", cpu=0))
    placed(world, *pods)
    assert {each.target for each in world.state.ledger.placements.values()} == {"c1"}
    world.capacity("c2", node("n1", cpu=9000))
    world.delegates("c1", "c1", delegate("u2.1", node="n1"), delegate("u1.1", problem=NOT_FOUND))
    world.tick(31)

    assert world.cycle() == ()
