"""A gang is all or nothing even if a rule that mcs does not model stops a member."""

import pytest

from mcs.events import subjects
from mcs.events.decisions import GroupTooLarge, PlacementWithdrawn
from mcs.events.groups import Group
from mcs.events.node_pools import NodePoolObserved
from mcs.events.observations import DelegateGone, End, Phase
from mcs.text.decision_text import describe_decision
from tests.decisions.gang_world import GangWorld, all_in
from tests.log_builder import deleted, node, pod, proxy
from tests.support.delegate_reports import reject, send

ALL = "a0 a1 a2 a3"
UNSCHEDULABLE = {"phase": Phase.PENDING, "node": "", "problem": "0/2 nodes are available"}
GATED = {"phase": Phase.PENDING, "node": "", "problem": "held there by scheduling gate"}


def withdrawals(world):
    """Return whether each pod that the next cycles withdraw may also be evicted."""
    return {
        each.uid: each.gang_failure is not None and each.gang_failure.evicts
        for each in world.settle()
        if isinstance(each, PlacementWithdrawn)
    }


def delete_delegates(world, uids):
    send(world, uids, DelegateGone, end=End.DELETED)


def evict(world, uids):
    world.proxies("c1", *map(deleted, uids.split()))
    world.settle()
    delete_delegates(world, uids)
    world.remove(uids)


def end_partial_start(world):
    """Let the stuck members leave, and return the withdrawals that follow."""
    assert withdrawals(world) == all_in(False, "a2 a3")
    delete_delegates(world, "a2 a3")
    return withdrawals(world)


def start_in_part(*slots, owner="Job/a", **fields):
    """Place a gang in the largest cluster, where only a0 and a1 start."""
    world = GangWorld(*slots)
    world.create(ALL, owner, **fields)
    assert len(world.place()) == 4
    world.report("a0 a1")
    world.report("a2 a3", **UNSCHEDULABLE)
    return world


@pytest.mark.parametrize(("conflict", "expected"), [("", "c2"), ("port", "c3")])
def test_members_that_cannot_share_a_node_go_to_a_cluster_with_enough_nodes(conflict, expected):
    world = GangWorld(0)
    world.join("c2", node("n1", cpu=8000), node("n2", cpu=8000))
    world.join("c3", node("n0", cpu=4000), *(node(f"n{number}", cpu=200) for number in (1, 2, 3)))
    world.create(ALL, group={"conflict": conflict})

    assert world.place() == all_in(expected, ALL)
    if conflict:
        assert len({each.node for each in world.state.ledger.placements.values()}) == 4


@pytest.mark.parametrize("spread", [False, True])
def test_members_that_cannot_share_a_node_wait_for_enough_nodes(spread):
    world = GangWorld(0, 9, 9, 9)
    world.create(ALL, group={"conflict": "port"}, spread=spread)
    assert world.place() == {}
    assert world.reasons["a0"]["c2"] == GroupTooLarge()

    world.capacity("c2", *(node(f"more-{number}") for number in range(1 if spread else 3)))

    assert len(world.place()) == 4


def test_members_that_cannot_share_a_node_preempt_only_where_there_are_enough_nodes():
    world = GangWorld(0)
    world.join("c2", node(cpu=800), pod("low", "n1", 800, priority=-9))
    names = [f"n{number}" for number in range(4)]
    world.join("c3", *(node(name, cpu=200) for name in names))
    world.capacity("c3", *(pod(name, name, 200, priority=-1) for name in names))
    world.create(ALL, group={"conflict": "port"})

    assert world.place() == all_in("c3", ALL)


def test_members_that_cannot_share_a_node_cause_a_scale_up_for_the_missing_nodes():
    world = GangWorld(0, 9)
    world.capacity(
        "c2", NodePoolObserved(name="p", nodes=1, allocatable={"cpu": 1800, "pods": 110})
    )
    world.create(ALL, group={"conflict": "port"})

    assert world.place() == all_in("c2", ALL)
    assert [each.node for each in world.state.ledger.placements.values()].count("n1") == 1


def test_mcs_log_says_why_a_member_is_evicted():
    world = start_in_part(0, 30, 4)
    world.wait(31)
    world.settle()
    delete_delegates(world, "a2 a3")

    text = str(describe_decision(world.settle()[-1]))

    assert "to be evicted (pod pod-a2 of its gang cannot start: 0/2 nodes" in text


def test_a_member_without_the_conflict_can_share_a_node():
    world = GangWorld(0)
    world.join("c2", node("n1"), node("n2"), node("n3"))
    world.create("a0")
    world.create("a1 a2 a3", group={"conflict": "port"})

    assert world.place() == all_in("c2", ALL)


def test_a_rejected_member_withdraws_the_whole_gang_which_then_tries_every_cluster():
    world = GangWorld(0, 30, 20, 10)
    world.create(ALL)
    for cluster in ("c2", "c3", "c4", "c2", "c3"):
        assert world.place() == all_in(cluster, ALL)
        world.report("a0 a1 a2", **GATED)
        reject(world, "a3")
        assert withdrawals(world) == all_in(False, "a0 a1 a2")
        delete_delegates(world, "a0 a1 a2")
        world.wait(60)

    reason = world.state.backlog.proxies["a0"].backoff["c2"].reason
    assert reason == "pod pod-a3 of its gang cannot start: exceeded quota"


def test_the_replacement_of_a_member_that_was_deleted_before_the_start_does_not_start_alone():
    world = GangWorld(0, 9)
    world.create(ALL, "Job/a")
    world.place()
    world.report("a0 a1 a2", **GATED)
    world.proxies("c1", deleted("a3"))
    world.create("r3", "Job/a")

    assert withdrawals(world) == all_in(False, ALL)
    assert world.state.ledger.get_latest_placement("r3") is None


def test_a_rejected_member_of_a_spread_gang_moves_on_its_own():
    world = GangWorld(0, 30, 4)
    world.create(ALL, spread=True)
    assert world.place() == all_in("c2", ALL)
    reject(world, "a3")

    assert [(each.uid, each.target) for each in world.settle()] == [("a3", "c3")]


@pytest.mark.parametrize("local", [False, True])
def test_a_partial_start_is_ended_and_the_replacements_go_elsewhere_together(local):
    world = start_in_part(*((30, 0) if local else (0, 30)), 4, may_stay=True)
    world.wait(29)
    assert withdrawals(world) == {}
    world.wait(2)

    assert withdrawals(world) == all_in(False, "a2 a3")
    delete_delegates(world, "a2")
    assert withdrawals(world) == {}
    delete_delegates(world, "a3")
    assert withdrawals(world) == all_in(True, "a0 a1")
    due = [each.uid for each in world.state.ledger.placements.values() if each.is_due_for_eviction]
    assert due == ["a0", "a1"]
    if local:
        # The source does not report the deletion of a local pod as that of a proxy.
        world.report("a0 a1", deleting=True)
    else:
        evict(world, "a0 a1")
    world.wait(60)
    world.create("r0", "Job/a", may_stay=True)
    assert world.place() == {}
    world.create("r1", "Job/a", may_stay=True)
    assert world.place() == all_in("c3", "a2 a3 r0 r1")
    assert world.replay().digest() == world.state.digest()


@pytest.mark.parametrize(("after_s", "expected"), [(1, "c3"), (600, "c3"), (3700, "c2")])
def test_a_gang_whose_pods_are_all_replaced_avoids_the_failed_cluster_for_an_hour(
    after_s, expected
):
    world = start_in_part(0, 30, 4, owner="JobSet/a/0")
    world.wait(31)
    end_partial_start(world)
    evict(world, "a0 a1")
    world.remove("a2 a3")
    world.restore_snapshot()
    world.wait(after_s)
    world.create("r0 r1 r2 r3", "JobSet/a/1")

    assert world.place() == all_in(expected, "r0 r1 r2 r3")


@pytest.mark.parametrize(("slots", "fields"), [(3, {}), (0, {"spread": True})], ids=str)
def test_a_partial_start_gets_more_time_if_a_restart_elsewhere_is_impossible(slots, fields):
    world = start_in_part(0, 30, slots, **fields)
    world.wait(599)
    assert withdrawals(world) == {}
    world.wait(2)

    assert end_partial_start(world) == all_in(True, "a0 a1")


@pytest.mark.parametrize(
    "fields", [{"owner": ""}, {"group": {"workload": "job/a", "retries": 1}}], ids=str
)
def test_a_partial_start_evicts_no_pod_that_would_not_be_replaced(fields):
    world = start_in_part(0, 30, 4, **fields)
    world.wait(601)

    assert withdrawals(world) == {}
    recovery = world.state.groups.get_recovery(("c1", "default", "train", 0))
    assert (recovery.state, recovery.target) == ("blocked", "c3")


def test_a_member_that_is_rejected_after_the_others_have_started_ends_the_start_too():
    world = start_in_part(0, 30, 4)
    world.report("a2")
    reject(world, "a3")
    world.wait(11)
    assert world.place() == {"a3": "c2"}
    reject(world, "a3")
    world.wait(20)

    assert withdrawals(world) == all_in(True, "a0 a1 a2")


def test_a_gang_keeps_running_if_its_last_members_start_before_they_are_withdrawn():
    world = start_in_part(0, 30, 4)
    world.wait(31)
    world.settle()
    world.report("a2 a3")
    world.wait(700)

    assert withdrawals(world) == {}


def test_a_member_for_which_an_autoscaler_adds_a_node_gets_its_time():
    world = start_in_part(0, 30, 4)
    world.report("a2 a3", **UNSCHEDULABLE, awaits_node=True)
    world.wait(800)

    assert withdrawals(world) == {}


@pytest.mark.parametrize("replaced", ["", "a0"], ids=["additional", "replacement"])
def test_a_later_pod_that_cannot_start_never_ends_a_running_gang(replaced):
    world = start_in_part(0, 30, 9)
    world.report("a2 a3")
    evict(world, replaced)
    world.create("r0", "Job/a")
    assert world.place() == {"r0": "c2"}
    world.report("r0", **UNSCHEDULABLE)
    world.wait(700)

    assert withdrawals(world) == {}


def test_the_members_keep_trying_while_a_disruption_budget_blocks_the_evictions():
    world = start_in_part(0, 30, 4)
    world.wait(31)
    assert end_partial_start(world) == all_in(True, "a0 a1")
    world.wait(11)
    assert world.place() == all_in("c2", "a2 a3")
    world.report("a2 a3", **UNSCHEDULABLE)
    world.wait(700)

    assert withdrawals(world) == {}


def test_a_gang_that_is_stuck_as_a_whole_moves_without_evictions():
    world = GangWorld(0, 30, 4)
    world.create(ALL)
    world.place()
    world.report(ALL, **UNSCHEDULABLE)
    world.wait(31)
    assert withdrawals(world) == all_in(False, ALL)
    delete_delegates(world, ALL)

    assert world.place() == all_in("c3", ALL)


def test_a_group_of_size_1_that_fits_nowhere_waits_in_its_source_and_leaves_as_a_whole():
    world = GangWorld(0, 0)
    world.create("a0 a1", size=1, may_stay=True)
    assert world.place() == all_in("c1", "a0 a1")
    world.report("a0 a1", **UNSCHEDULABLE)
    world.wait(31)
    assert withdrawals(world) == {}

    world.capacity("c2", node(cpu=200))

    assert withdrawals(world) == all_in(False, "a0 a1")
    delete_delegates(world, "a0 a1")
    world.wait(11)
    assert world.place() == {"a0": "c2"}


def test_a_group_of_size_1_stays_in_its_source_once_a_member_has_a_node():
    world = GangWorld(1, 0)
    world.create("a0 a1", size=1, may_stay=True)
    assert world.place() == all_in("c1", "a0 a1")
    world.report("a0")
    world.report("a1", **UNSCHEDULABLE)
    world.capacity("c2", node(cpu=9000))
    world.wait(700)

    assert withdrawals(world) == {}


def test_a_group_of_size_1_gets_its_turn_in_its_source_before_other_clusters_are_retried():
    world = GangWorld(0, 9, 5)
    world.create("a0", size=1, may_stay=True)
    for cluster in ("c2", "c3", "c1", "c2"):
        assert world.place() == {"a0": cluster}
        world.report("a0", **UNSCHEDULABLE)
        world.wait(61)
        assert withdrawals(world) == {"a0": False}
        delete_delegates(world, "a0")


def test_a_group_of_size_1_that_is_stuck_in_the_only_other_cluster_returns_to_its_source():
    world = GangWorld(0, 9)
    world.create("a0", size=1, may_stay=True)
    world.place()
    world.report("a0", **UNSCHEDULABLE)
    world.wait(31)
    assert withdrawals(world) == {"a0": False}
    delete_delegates(world, "a0")

    assert world.place() == {"a0": "c1"}


def test_a_group_of_size_1_is_placed_in_its_full_source_only_after_the_scale_up_delay():
    world = GangWorld(0, 0, grow_after_s=20)
    world.create("a0", size=1, may_stay=True, created="2023-11-14T22:13:20Z")
    assert world.place() == {}
    world.wait(21)

    assert world.place() == {"a0": "c1"}


@pytest.mark.parametrize("fields", [{"size": 4}, {"size": 1, "pinned_to": "c2"}])
def test_a_gang_or_a_pinned_group_that_fits_nowhere_stays_gated(fields):
    world = GangWorld(3, 0)
    world.create(ALL, may_stay=True, **fields)

    assert world.place() == {}


def test_a_delayed_eviction_is_cancelled_once_the_gang_is_complete():
    world = start_in_part(0, 30, 4)
    world.wait(31)
    assert end_partial_start(world) == all_in(True, "a0 a1")
    world.wait(60)
    world.place()

    world.report("a2 a3")

    assert withdrawals(world) == all_in(False, "a0 a1")


@pytest.mark.parametrize("ending", ["succeeds", "is deleted"])
def test_a_gang_that_an_additional_pod_completed_is_not_evicted_when_that_pod_ends(ending):
    world = GangWorld(0, 30)
    world.create("a0 a1 a2", "Job/a", size=2)
    world.place()
    world.report("a0 a2")
    world.report("a1", **UNSCHEDULABLE)
    world.wait(1300)
    world.settle()

    if ending == "succeeds":
        world.report("a2", phase=Phase.SUCCEEDED)
    else:
        evict(world, "a2")
    world.settle()

    assert world.state.ledger.get_latest_placement("a1").gang_failure is None


def test_a_member_that_is_withdrawn_for_another_reason_is_not_evicted_in_every_cycle():
    world = start_in_part(0, 30, 4)
    world.remove("a0")
    world.settle()
    world.create("a0", "Job/a")
    world.wait(31)
    world.cycle()
    delete_delegates(world, "a2 a3")

    assert not [world.cycle() for _ in range(4)][-1]


def test_a_local_gang_of_an_older_agent_gets_no_withdrawal_that_the_agent_would_ignore():
    world = GangWorld(30, 10)
    members = [proxy(uid, group=Group(name="g", size=2), may_stay=True) for uid in ("a0", "a1")]
    world.observe("c1", subjects.PROXY, *members, schema=6)
    world.place()
    world.report("a0 a1", **UNSCHEDULABLE)

    world.remove("a1")
    delete_delegates(world, "a1")

    assert "a0" not in withdrawals(world)
