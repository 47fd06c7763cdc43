"""Each change that can help a parked pod gives that pod a turn."""

import gc
import weakref

import pytest
from msgspec.structs import replace

from mcs.decisions.cycle import decide
from mcs.decisions.placement.placer import Placer
from mcs.events.constraints import Constraints, Dependency, TopologyRule
from mcs.events.groups import Group
from mcs.events.observations import (
    NodeGone,
    ObjectObserved,
    OperatorAction,
    Phase,
    PodGone,
)
from mcs.projections import changes
from mcs.quantities import MAX_AMOUNT
from tests.log_builder import delegate, namespace, node, pod, proxy
from tests.support.parked_fleet import (
    FULL,
    LIMIT,
    PAIR,
    START,
    START_S,
    Fleet,
    create_half_full_fleet,
    on_disk,
    pool,
)
from tests.support.priorities import classes, urgent


@pytest.fixture
def tried(monkeypatch):
    """Record the UID of each pod that a cycle evaluates."""
    uids, try_pod = [], Placer.try_pod

    def record(placer, turn):
        uids.append(turn.uid)
        return try_pod(placer, turn)

    monkeypatch.setattr(Placer, "try_pod", record)
    return uids


# -- Nodes ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("change", [PodGone(uid="plain"), node("n2"), node(cpu=2000), pool(1000)])
def test_new_room_goes_to_the_first_parked_pod_that_fits(change):
    fleet = Fleet(*FULL)
    fleet.park(proxy("a", cpu=5000), proxy("b", cpu=900), proxy("c", cpu=800))

    fleet.capacity("t", change)

    assert fleet.place() == ["b"]


def test_the_other_candidates_are_dismissed_once_the_room_is_gone(tried):
    fleet = Fleet(*FULL)
    fleet.park(*(proxy(f"a{n}", cpu=900 - n) for n in range(9)), proxy("b", cpu=100))
    fleet.free()
    tried.clear()

    fleet.cycle()

    assert tried == ["a0", "a1", "b"]


def test_a_larger_node_pool_wakes_a_pod():
    fleet = Fleet(*FULL, pool(100))
    fleet.park(proxy("a"))

    fleet.capacity("t", pool(1000))

    assert fleet.place() == ["a"]


def test_a_pod_wakes_when_it_is_old_enough_for_a_scale_up():
    fleet = Fleet(*FULL, pool(1000), grow_after_s=60)
    fleet.park(proxy("a", created=START))

    fleet.tick(61)

    assert fleet.place() == ["a"]


def test_the_end_of_an_overcommitment_wakes_a_pod_that_fits_on_another_node():
    fleet = Fleet(node("n1"))
    fleet.start(proxy("a", cpu=1000))
    fleet.capacity("t", pod("plain", "n1", 1000), node("n2"))
    fleet.park(proxy("b", cpu=1000))

    fleet.free()

    assert fleet.place() == ["b"]


def test_the_first_victim_in_a_cluster_wakes_a_pod_that_fits_on_another_node():
    fleet = Fleet(node("n1"), *classes())
    fleet.start(urgent("a", 1000))
    fleet.capacity("t", *FULL, node("n2"), node("n3", cpu=10))
    fleet.park(urgent("b", 1000))

    fleet.capacity("t", pod("victim", "n3", 10))

    assert fleet.place() == ["b"]


def test_a_pod_wakes_when_it_can_preempt_on_a_changed_node():
    fleet = Fleet(node(), pod("plain", "n1", 500, 5000), pod("victim", "n1", 500), *classes())
    fleet.park(urgent("a", 1000))

    fleet.free()

    assert fleet.place() == ["a"]


def test_victims_whose_requests_overflow_do_not_hide_a_changed_node():
    huge = (pod(f"huge-{n}", "n1", MAX_AMOUNT) for n in range(2))
    fleet = Fleet(*FULL, *classes(), *huge)
    fleet.park(urgent("a", 1001))

    fleet.free()

    # The node's usage has wrapped around to -2, which every scheduler must treat alike.
    assert fleet.place() == ["a"]


def test_a_preemption_does_not_overflow_into_room():
    fleet = Fleet(node(), pod("huge", "n1", MAX_AMOUNT), pod("victim", "n1", 900), *classes())
    fleet.park(proxy("b", cpu=5000))

    fleet.proxies("s", urgent("a", 500))

    assert "b" not in fleet.place()


def test_a_cycle_that_ends_early_leaves_the_changed_nodes_to_the_next_cycle(monkeypatch):
    monkeypatch.setattr("mcs.decisions.placement.shares.PLACING_BYTES", 1)
    fleet = Fleet(*FULL)
    fleet.park(proxy("a"), proxy("b", cpu=300))

    fleet.free()

    assert [fleet.place(), fleet.place()] == [["a"], ["b"]]


def test_freed_capacity_is_used_even_if_too_many_nodes_changed_to_record_them_all(monkeypatch):
    monkeypatch.setattr(changes, "_RETAINED_CHANGES", 1)
    small = [node(f"small-{n}", cpu=1) for n in range(3)]
    fleet = Fleet(*FULL, *small)
    fleet.park(proxy("a"))

    fleet.capacity("t", PodGone(uid="plain"), *(pod(each.name, each.name, 1) for each in small))

    assert fleet.place() == ["a"]


# -- Pods ----------------------------------------------------------------------------------------


@pytest.mark.parametrize("retained", [1, 100])
def test_new_pods_get_a_turn_even_if_the_log_of_changes_was_trimmed(monkeypatch, retained):
    monkeypatch.setattr(changes, "_RETAINED_CHANGES", retained)
    fleet = Fleet(node())
    fleet.park(proxy("a", cpu=5000))

    fleet.proxies("s", proxy("b", cpu=1), proxy("c", cpu=2), proxy("d", cpu=3))

    assert fleet.place() == ["b", "c", "d"]


def test_a_pod_can_join_a_parked_class_at_its_head_while_room_becomes_free():
    fleet = Fleet(*FULL)
    fleet.park(proxy("b", cpu=900), proxy("c", cpu=800))

    fleet.proxies("s", proxy("a", cpu=800))
    fleet.free()

    assert fleet.place() == ["a"]


@pytest.mark.parametrize("is_deleted", [False, True])
def test_the_room_of_a_placement_that_was_never_stored_is_offered_again(is_deleted):
    fleet = Fleet(*FULL)
    fleet.park(proxy("a", cpu=900), proxy("b", cpu=800))
    fleet.free()
    decide(fleet.state)

    if is_deleted:
        fleet.delete("a")
    else:
        fleet.proxies("s", proxy("a", cpu=5000))

    assert fleet.place() == ["b"]


# -- Groups --------------------------------------------------------------------------------------


def test_the_last_member_wakes_the_other_classes_of_its_gang():
    fleet = Fleet(node())
    fleet.park(proxy("a", cpu=500, group=PAIR))

    fleet.proxies("s", proxy("b", cpu=900), proxy("c", cpu=400, group=PAIR))

    assert fleet.place() == ["a", "c"]


def test_a_new_member_that_has_already_ended_wakes_its_gang():
    fleet = Fleet(node())
    fleet.park(proxy("a", group=PAIR))

    fleet.proxies("s", proxy("b", group=PAIR, ended=True))

    assert fleet.place() == ["a"]


def test_a_gang_wakes_if_the_last_cycle_ended_between_its_members(monkeypatch):
    monkeypatch.setattr("mcs.decisions.placement.shares.PLACING_BYTES", 1)
    fleet = Fleet(*FULL, node("n2", cpu=200, labels={"disk": "ssd"}), node("n3", cpu=300))
    first = proxy("a", group=PAIR, constraints=on_disk("ssd"))
    fleet.proxies("s", first, proxy("c", cpu=800, group=PAIR))
    fleet.start(proxy("b", cpu=300))

    fleet.free()

    assert fleet.place() == ["a", "c"]


def test_the_deletion_of_a_member_wakes_the_other_classes_of_its_gang():
    fleet = Fleet(node())
    fleet.park(proxy("a", cpu=5000, group=PAIR), proxy("b", group=PAIR), proxy("c", group=PAIR))

    fleet.delete("a")

    assert fleet.place() == ["b", "c"]


def test_room_for_a_later_member_wakes_a_gang_in_the_turn_of_its_first_member():
    fleet = Fleet(*FULL, node("n2", cpu=200, labels={"disk": "ssd"}))
    first = proxy("a", group=PAIR, constraints=on_disk("ssd"))
    fleet.park(first, proxy("b", cpu=900), proxy("c", cpu=800, group=PAIR))

    fleet.free()

    assert fleet.place() == ["a", "c"]


@pytest.mark.parametrize("other_room", [node("n2"), pool(1000)])
def test_one_changed_node_wakes_the_gangs_that_also_need_other_nodes(other_room):
    fleet = Fleet(*FULL, other_room)
    gangs = Group(name="a", size=3), Group(name="b", size=2)
    fleet.park(*(proxy(f"{g.name}{n}", cpu=1000, group=g) for g in gangs for n in range(g.size)))

    fleet.free()

    assert fleet.place() == ["b0", "b1"]


def test_a_gang_whose_members_exceed_a_limit_only_together_is_tried_after_any_change():
    fleet = Fleet(node(cpu=4000), node("n2", cpu=300, labels={"disk": "ssd"}), LIMIT)
    fleet.start(proxy("a", cpu=300, constraints=on_disk("ssd")))
    fleet.park(proxy("b", cpu=400, group=PAIR), proxy("c", cpu=500, group=PAIR))

    fleet.finish("a")

    assert fleet.place() == ["b", "c"]


def test_a_node_that_fits_no_member_does_not_let_conflicting_members_preempt():
    fleet = Fleet(node(), pod("victim", "n1", 1000), *classes())
    fleet.park(*(urgent(uid, 500, group=replace(PAIR, conflict="port")) for uid in "ab"))

    fleet.capacity("t", node("n2", cpu=1))

    assert fleet.place() == []


@pytest.mark.parametrize("cpu", [300, 400], ids=["same class", "other class"])
def test_a_member_beyond_the_size_of_its_gang_keeps_its_place_in_the_queue(cpu):
    fleet = Fleet(*FULL)
    gang = [proxy(uid, cpu=300, group=PAIR) for uid in "ab"]
    fleet.park(*gang, proxy("c", cpu=cpu, group=PAIR), proxy("d", cpu=350))

    fleet.free()

    assert fleet.place() == ["a", "b", "c"]


# -- Constraints and settings --------------------------------------------------------------------


def test_opening_a_namespace_wakes_its_pods():
    fleet = Fleet(node(), namespace(value=""))
    fleet.park(proxy("a"))

    fleet.capacity("t", namespace())

    assert fleet.place() == ["a"]


def test_a_cluster_scoped_object_wakes_all_pods():
    fleet = Fleet(node())
    fleet.park(urgent("a", 200))

    fleet.capacity("t", *classes())

    assert fleet.place() == ["a"]


def test_uncordoning_a_cluster_wakes_all_pods():
    fleet = Fleet(node())
    fleet.command(id="1", verb=OperatorAction.CORDON, cluster="t")
    fleet.park(proxy("a"))

    fleet.command(id="2", verb=OperatorAction.UNCORDON, cluster="t")

    assert fleet.place() == ["a"]


@pytest.mark.parametrize("cycles", [0, 1])
@pytest.mark.parametrize("shrinks", [False, True])
def test_a_pod_that_frees_a_limit_wakes_a_pod_that_fits_on_another_node(cycles, shrinks):
    fleet = Fleet(*FULL, node("n2", cpu=600, labels={"disk": "ssd"}), LIMIT)
    fleet.park(proxy("b", cpu=700))
    fleet.start(proxy("a0", cpu=600))
    fleet.free()
    fleet.park()
    fleet.finish("a0")
    fleet.start(proxy("a1", cpu=600, constraints=on_disk("ssd")))
    for _ in range(cycles):
        fleet.place()

    if shrinks:
        fleet.delegates("t", "s", delegate("a1.1", node="n2", phase=Phase.RUNNING))
    else:
        fleet.finish("a1")

    assert fleet.place() == ["b"]


def test_a_pod_does_not_overtake_a_replica_that_needs_the_same_zone(monkeypatch):
    monkeypatch.setattr("mcs.decisions.placement.shares.PLACING_BYTES", 2000)
    apart = Constraints(topology=(TopologyRule(kind="anti-affinity", key="zone", selector="x"),))
    large = (node(zone, cpu=20_000, labels={"zone": zone}) for zone in "ab")
    fleet = Fleet(*large, node("c", cpu=200, labels={"zone": "c", "disk": "ssd"}), namespace("n0"))
    fleet.park(*(replace(proxy(f"x{n}", cpu=50_000), namespace=f"n{n}") for n in range(20)))

    fleet.proxies("s", *(proxy(uid, constraints=apart) for uid in "abc"))
    fleet.proxies("s", replace(proxy("d", constraints=on_disk("ssd")), namespace="n0"))

    assert fleet.place() + fleet.place() == ["a", "b", "c"]


def test_the_overhead_of_a_pod_counts_when_it_overtakes_others(monkeypatch):
    monkeypatch.setattr("mcs.decisions.placement.shares.PLACING_BYTES", 2000)
    sandbox = ObjectObserved(kind="RuntimeClass", name="vm", value='{"overhead":{"cpu":9700}}')
    fleet = Fleet(node(cpu=10_000), namespace("n0"), sandbox)
    fleet.park(*(replace(proxy(f"x{n}", cpu=50_000), namespace=f"n{n}") for n in range(20)))
    heavy = proxy("c", cpu=1, dependencies=(Dependency(kind="RuntimeClass", name="vm"),))

    fleet.proxies("s", proxy("a"), proxy("b"), replace(heavy, namespace="n0"))

    assert fleet.place() + fleet.place() == ["a", "b"]


def test_a_placement_that_lowers_the_skew_wakes_a_replica_in_the_same_cycle():
    rule = TopologyRule(kind="spread", key="zone", selector="x", min_domains=2)
    spread = Constraints(topology=(rule,))
    small = node("n2", cpu=100, labels={"zone": "b"}), pod("plain", "n2", 100)
    fleet = Fleet(node(labels={"zone": "a"}), *small)
    fleet.start(proxy("a", constraints=spread))
    fleet.park(proxy("b", cpu=100, constraints=spread), proxy("c", constraints=spread))

    fleet.free()

    assert fleet.place() == ["b", "c"]


# -- Reservations --------------------------------------------------------------------------------


def test_the_deletion_of_a_holder_wakes_the_pods_behind_it():
    fleet = create_half_full_fleet()
    fleet.reserve("a")
    fleet.park(proxy("b"))

    fleet.delete("a")

    assert fleet.place() == ["b"]


def test_a_holder_that_is_placed_elsewhere_wakes_the_pods_behind_it_in_the_same_cycle():
    fleet = create_half_full_fleet(node(labels={"disk": "ssd"}))
    fleet.reserve("a")
    fleet.park(proxy("b", constraints=on_disk("ssd")))

    fleet.capacity("t", node("n2"))

    assert fleet.place() == ["a", "b"]


def test_the_end_of_a_reservation_wakes_the_pods_that_wait_for_the_same_limit():
    limit = replace(LIMIT, value='{"limits":{"cpu":1500}}')
    fleet = create_half_full_fleet(node("n2", cpu=600), limit)
    fleet.reserve("a")
    fleet.park(proxy("b", cpu=600))

    fleet.delete("a")

    assert fleet.place() == ["b"]


def test_a_holder_that_is_placed_in_another_cluster_frees_its_limit_in_the_same_cycle():
    limit = replace(LIMIT, value='{"limits":{"cpu":1500}}')
    fleet = create_half_full_fleet(node("n2", cpu=600), limit)
    fleet.join("u")
    fleet.reserve("a")
    fleet.park(proxy("b", cpu=600, pinned_to="t"))

    fleet.capacity("u", node())

    assert fleet.place() == ["a", "b"]


def test_a_candidate_with_a_deadline_is_not_dismissed_from_a_reserved_node():
    fleet = create_half_full_fleet()
    fleet.start(proxy("other", cpu=500))
    fleet.reserve("a", start_by_s=START_S + 100)
    fleet.park(proxy("b"), proxy("c", deadline_s=10))

    fleet.finish("other")

    assert fleet.place() == ["c"]


def test_a_member_beyond_the_size_of_its_gang_honors_the_reservations_ahead_of_it():
    fleet = create_half_full_fleet()
    fleet.reserve("c")

    fleet.proxies("s", *(proxy(uid, cpu=100, group=PAIR) for uid in "abd"))

    assert fleet.place() == ["a", "b"]


def test_a_reservation_on_a_hugely_overcommitted_node_does_not_overflow_into_room():
    fleet = create_half_full_fleet(pod("huge", "n1", MAX_AMOUNT))
    fleet.park(proxy("b"))

    fleet.reserve("a")

    assert fleet.place() == []


def test_a_local_pod_is_deferred_at_once_when_a_reservation_begins_or_ends(monkeypatch):
    monkeypatch.setattr("mcs.decisions.parking.lot.ParkingLot.list_due", lambda *_, **__: [])
    fleet = create_half_full_fleet()
    fleet.park(proxy("b", cpu=900), source="t")
    backlog = fleet.state.backlog

    for change, is_reserved in (fleet.reserve, True), (fleet.delete, False):
        change("a")
        fleet.park()

        assert backlog.get_recorded_verdicts(backlog.proxies["b"])["t"].reserved == is_reserved


# -- Independence of the caches ------------------------------------------------------------------


def test_the_end_of_a_cycle_does_not_depend_on_the_rows_of_nodes_that_are_gone(monkeypatch):
    monkeypatch.setattr("mcs.decisions.placement.placement_cycle.MAX_WORK", 2)
    others = [node(f"other-{n}") for n in range(200)]
    fleet = Fleet(node(), pod("victim", "n1", 1000), *classes(), *others)
    fleet.capacity("t", *(NodeGone(name=each.name) for each in others))

    fleet.proxies("s", urgent("a", 200), urgent("b", 300))

    assert fleet.place() == ["a", "b"]


def test_an_inventory_without_caches_is_freed_without_the_garbage_collector():
    fleet = Fleet(*FULL, pool(1), *classes(), LIMIT, reserve_after_s=30)
    gc.disable()
    try:
        fleet.park(urgent("a", 500), proxy("b", group=PAIR), proxy("c", group=PAIR))
        inventory = weakref.ref(fleet.state.inventory)

        fleet.state.inventory.drop_caches()
        del fleet

        assert inventory() is None
    finally:
        gc.enable()
