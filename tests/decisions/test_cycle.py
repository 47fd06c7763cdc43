"""Scheduling cycles on a small log: placements, reasons for waiting, ends of pods."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from mcs.decisions.cycle import compute_cycle_decisions
from mcs.events.decisions import (
    ClusterLost,
    ClusterRecovered,
    ClusterRemoved,
    Insufficient,
    PlacementWithdrawn,
    PodDeferred,
    PodPlaced,
    Policy,
    ProxyEvicted,
    ProxyReleased,
)
from mcs.events.observations import (
    ClusterLeft,
    End,
    OperatorAction,
    Phase,
    ProxyGone,
    VirtualNodeObserved,
)
from tests.log_builder import World, delegate, deleted, excluded, node, pod, proxy
from tests.support.delegate_reports import gone, rejected


def two_clusters(**policy):
    """Return two clusters of three 940m nodes, in which 3 and 4 pods of 200m fit."""
    world = World(Policy(**policy))
    for cluster, used in (("c1", (600, 600, 640)), ("c2", (480, 620, 640))):
        nodes = [node(f"n{i}", cpu=940) for i in (1, 2, 3)]
        pods = [pod(f"{cluster}-s{i}", f"n{i}", cpu) for i, cpu in enumerate(used, 1)]
        world.join(cluster, *nodes, *pods)
    return world


def placed(events):
    return {e.name: (e.target, e.node) for e in events if isinstance(e, PodPlaced)}


def running(world, uid="u1"):
    """Return a world in which a proxy was placed on c2 and runs there."""
    world.proxies("c1", proxy(uid))
    world.cycle()
    world.delegates("c2", "c1", delegate(f"{uid}.1", node="n1", phase=Phase.RUNNING))


def test_a_pod_is_placed_where_most_replicas_fit():
    world = two_clusters()
    world.proxies("c1", proxy())

    assert placed(world.cycle()) == {"pod-u1": ("c2", "n1")}


def test_a_burst_is_placed_only_where_capacity_is_free_i5():
    world = two_clusters()
    world.proxies("c1", *[proxy(f"u{i}") for i in range(10)])
    events = world.cycle()

    targets = [target for target, _ in placed(events).values()]
    assert (targets.count("c1"), targets.count("c2")) == (3, 4)
    waiting = [e for e in events if isinstance(e, PodDeferred)]
    assert [e.reasons for e in waiting] == [
        {"c1": Insufficient(resource="cpu"), "c2": Insufficient(resource="cpu")}
    ] * 3


def test_a_tie_is_decided_by_the_clusters_names():
    world = World()
    world.join("b", node())
    world.join("a", node())
    world.proxies("b", proxy())

    assert placed(world.cycle())["pod-u1"][0] == "a"


def test_a_pinned_pod_runs_in_its_cluster_or_waits():
    world = two_clusters()
    world.proxies("c1", proxy("u1", pinned_to="c1"), proxy("u2", pinned_to="c9"))
    events = world.cycle()

    assert placed(events)["pod-u1"][0] == "c1"
    deferral = events[-1]
    assert deferral.reasons["c1"] == excluded("pinned-elsewhere", "c9")
    assert deferral.reasons["c9"] == excluded("no-such-target-cluster")


def test_pods_are_ordered_by_priority_then_by_arrival():
    world = World()
    world.join("c1", node(cpu=200))
    early, late = "2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z"
    world.proxies(
        "c1",
        proxy("b", created=early),
        proxy("a", created=late),
        proxy("c", created=late, priority=10),
    )

    assert list(placed(world.cycle())) == ["pod-c"]


def test_a_waiting_pod_gets_a_new_deferral_decision_only_when_its_reasons_for_waiting_change():
    world = World()
    world.join("c1", node(cpu=100))
    world.proxies("c1", proxy())

    assert [type(e) for e in world.cycle()] == [PodDeferred]
    assert world.cycle() == ()

    world.capacity("c1", node(cpu=1000, cordoned=True))
    assert world.cycle()[0].reasons == {"c1": excluded("node-cordoned")}


@pytest.mark.parametrize("gates", [(), ("kueue.x-k8s.io/admission",)])
def test_a_gated_proxy_is_not_queued(gates):
    world = two_clusters()
    world.proxies("c1", proxy(gates=gates))

    assert len(world.cycle()) == (0 if gates else 1)


def test_a_cordoned_lost_stopped_or_unsynced_cluster_gets_no_pods():
    world = World()
    world.join("c1", node())
    world.join("c2", node())
    world.join("c3", node(), roles=("source",))
    world.command(id="1", verb=OperatorAction.CORDON, cluster="c1")
    world.observe("c2", "cluster", ClusterLeft())
    world.proxies("c3", proxy())

    reasons = world.cycle()[0].reasons

    assert reasons == {
        "c1": excluded("cluster-cordoned"),
        "c2": excluded("agent-stopped"),
    }

    world.command(id="2", verb=OperatorAction.UNCORDON, cluster="c1")
    assert placed(world.cycle())["pod-u1"][0] == "c1"


def test_operator_commands_with_the_same_id_are_applied_only_once():
    world = World()
    world.join("c1", node())
    for verb in (OperatorAction.CORDON, OperatorAction.UNCORDON, OperatorAction.CORDON):
        world.command(id="same", verb=verb, cluster="c1")

    assert world.state.membership.members["c1"].cordoned


def test_cordoning_a_virtual_node_affects_only_pods_of_that_source():
    world = two_clusters()
    world.proxies("c1", VirtualNodeObserved(target="c2", cordoned=True), proxy("u1"))
    world.proxies("c2", proxy("u2"))

    where = placed(world.cycle())
    assert (where["pod-u1"][0], where["pod-u2"][0]) == ("c1", "c2")


def test_a_pod_that_one_target_rejects_is_placed_in_another_cluster():
    world = two_clusters(backoff_s=10, max_gap_s=100)
    world.proxies("c1", proxy())
    world.cycle()
    world.delegates("c2", "c1", rejected("u1.1"))

    second = world.cycle()[0]
    assert (second.placement, second.target) == ("u1.2", "c1")

    world.delegates("c1", "c1", rejected("u1.2"))
    reasons = world.cycle()[0].reasons
    assert reasons["c2"] == excluded("backing-off", "QuotaExceeded")

    world.tick(11)
    assert world.cycle()[0].placement == "u1.3"


def test_a_delegate_that_cannot_start_within_the_relocation_timeout_is_withdrawn():
    world = two_clusters(stuck_after_s=30, max_gap_s=100, lost_after_s=1000)
    world.proxies("c1", proxy())
    world.cycle()
    world.delegates("c2", "c1", delegate("u1.1", problem="0/3 nodes"))
    world.tick(29)
    assert world.cycle() == ()

    world.tick(2)
    (withdrawal,) = world.cycle()

    assert isinstance(withdrawal, PlacementWithdrawn)
    assert withdrawal.unstarted_only
    assert world.cycle() == ()


def test_a_pod_is_placed_again_only_after_its_withdrawn_delegate_is_gone_i1():
    world = two_clusters(stuck_after_s=30, max_gap_s=100, lost_after_s=1000)
    world.proxies("c1", proxy())
    world.cycle()
    world.delegates("c2", "c1", delegate("u1.1", problem="0/3 nodes"))
    world.tick(31)
    world.cycle()
    world.delegates("c2", "c1", delegate("u1.1", deleting=True))
    assert world.cycle() == ()

    world.delegates("c2", "c1", gone("u1.1"))

    assert world.cycle()[0].target == "c1"


def test_a_delegate_keeps_running_if_it_starts_before_its_withdrawal_takes_effect():
    world = two_clusters(stuck_after_s=30, max_gap_s=100, lost_after_s=1000)
    world.proxies("c1", proxy())
    world.cycle()
    world.delegates("c2", "c1", delegate("u1.1", problem="0/3 nodes"))
    world.tick(31)
    world.cycle()
    world.delegates("c2", "c1", delegate("u1.1", node="n1", phase=Phase.RUNNING))

    assert world.cycle() == ()
    assert world.state.ledger.placements["u1.1"].should_delegate_run

    world.delegates("c2", "c1", gone("u1.1", End.UNKNOWN))
    assert world.cycle() == ()  # it ran: never placed again


def test_deleting_a_proxy_first_withdraws_its_placement_and_then_releases_the_proxy():
    world = two_clusters()
    running(world)
    world.proxies("c1", deleted(grace_s=7))

    (withdrawal,) = world.cycle()
    assert (withdrawal.grace_s, withdrawal.unstarted_only) == (7, False)
    assert world.cycle() == ()

    world.delegates("c2", "c1", delegate("u1.1", node="n1", deleting=True), gone("u1.1"))
    (release,) = world.cycle()
    assert isinstance(release, ProxyReleased)
    assert (release.placement, release.target) == ("u1.1", "c2")

    world.proxies("c1", ProxyGone(uid="u1", namespace="default", name="pod-u1"))
    assert world.cycle() == ()
    assert world.state.backlog.proxies == {}
    assert world.state.ledger.placements == {}
    assert world.state.inventory.get_used("c2", "n1")["cpu"] == 480


def test_a_shortened_grace_period_is_passed_to_the_delegate_once():
    world = two_clusters()
    running(world)
    world.proxies("c1", deleted(grace_s=30))
    world.cycle()
    world.proxies("c1", deleted(grace_s=0))

    (withdrawal,) = world.cycle()

    assert withdrawal.grace_s == 0
    assert world.cycle() == ()


def test_deleting_an_unbound_proxy_does_not_override_the_grace_period_of_its_delegate():
    world = two_clusters()
    running(world)
    world.proxies("c1", deleted(grace_s=None))

    (withdrawal,) = world.cycle()

    assert withdrawal.grace_s is None
    assert world.cycle() == ()


def test_a_deleted_proxy_without_a_placement_is_released_at_once():
    world = World()
    world.join("c1", node(cpu=1))
    world.proxies("c1", proxy(), deleted())

    (release,) = world.cycle()

    assert isinstance(release, ProxyReleased)
    assert release.placement == ""


def test_a_placement_is_withdrawn_if_its_proxy_is_missing_from_a_full_resync():
    world = two_clusters()
    running(world)
    world.resync("c1", "proxy")

    (withdrawal,) = world.cycle()
    assert withdrawal.reason == "proxy-gone"

    world.delegates("c2", "c1", gone("u1.1"))
    assert world.cycle() == ()
    assert world.state.ledger.placements == {}


def test_a_proxy_is_evicted_once_if_its_delegate_is_deleted_outside_of_mcs():
    world = two_clusters()
    running(world)
    world.delegates("c2", "c1", delegate("u1.1", node="n1", deleting=True))

    (eviction,) = world.cycle()
    assert isinstance(eviction, ProxyEvicted)
    assert world.cycle() == ()

    world.delegates("c2", "c1", gone("u1.1"))
    assert world.cycle() == ()  # never placed again: its controller replaces it
    world.proxies("c1", deleted())
    assert [type(e) for e in world.cycle()] == [ProxyReleased]


def test_a_proxy_is_evicted_if_its_running_delegate_is_reported_as_deleted():
    world = two_clusters()
    running(world)
    world.delegates("c2", "c1", gone("u1.1"))

    assert [type(e) for e in world.cycle()] == [ProxyEvicted]
    assert world.cycle() == ()


def test_a_finished_delegate_frees_its_capacity_and_keeps_its_placement():
    world = two_clusters()
    running(world)
    world.delegates("c2", "c1", delegate("u1.1", node="n1", phase=Phase.SUCCEEDED))

    assert world.state.inventory.get_used("c2", "n1")["cpu"] == 480
    assert world.cycle() == ()
    assert world.state.ledger.get_live_placement("u1") is not None


def test_a_cluster_is_lost_without_heartbeats_and_recovers_with_them():
    world = two_clusters(lost_after_s=40, max_gap_s=5)
    world.proxies("c1", proxy("u0", pinned_to="c2"))
    world.cycle()
    for _ in range(9):
        world.tick(5)
        world.heartbeat("c1")

    assert world.cycle() == (ClusterLost(cluster="c2"),)
    assert world.cycle() == ()

    world.heartbeat("c2")
    assert world.cycle() == (ClusterRecovered(cluster="c2"),)


def test_no_cluster_is_marked_as_lost_because_of_an_outage_of_the_event_log_i8():
    world = two_clusters(lost_after_s=40, max_gap_s=5)
    world.tick(80_000)

    assert world.cycle() == ()


def test_removing_a_cluster_ends_all_placements_that_have_it_as_their_source_or_target():
    world = two_clusters()
    running(world, "u1")
    world.proxies("c2", proxy("u2", pinned_to="c1"))
    world.cycle()
    world.command(id="1", verb=OperatorAction.REMOVE, cluster="c2")

    events = world.cycle() + world.cycle()

    assert ClusterRemoved(cluster="c2") in events
    assert [e.placement for e in events if isinstance(e, ProxyReleased)] == ["u1.1"]
    assert [e.placement for e in events if isinstance(e, PlacementWithdrawn)] == ["u2.1"]
    assert world.cycle() == ()


def test_proxies_placed_in_a_removed_cluster_are_released_even_if_that_cluster_rejoins_i2():
    world = World(Policy(cycle_frames=2))
    world.join("c1", roles=("source",))
    world.join("c2", node())
    for number in range(5):
        running(world, f"u{number}")
    world.command(id="1", verb=OperatorAction.REMOVE, cluster="c2")
    events = list(world.cycle())

    world.join("c2", node(), id="again")
    world.proxies("c1", proxy("new"))
    while decided := world.cycle():
        events += decided

    released = [event.placement for event in events if isinstance(event, ProxyReleased)]
    assert released == [f"u{number}.1" for number in range(5)]
    assert [(event.uid, event.target) for event in events if isinstance(event, PodPlaced)] == [
        ("new", "c2")
    ]
    assert world.replay().digest() == world.state.digest()


def test_a_cycle_that_removes_a_cluster_places_nothing_there():
    world = two_clusters()
    world.proxies("c1", proxy("u1"), proxy("u2", pinned_to="c2"))
    world.proxies("c2", proxy("u3"))
    world.command(id="1", verb=OperatorAction.REMOVE, cluster="c2")

    events = world.cycle()

    assert ClusterRemoved(cluster="c2") in events
    assert [(e.uid, e.target) for e in events if isinstance(e, PodPlaced)] == [("u1", "c1")]
    assert [e.reasons for e in events if isinstance(e, PodDeferred)] == [
        {
            "c1": excluded("pinned-elsewhere", "c2"),
            "c2": excluded("cluster-removed"),
        }
    ]
    (deferred,) = world.cycle()
    assert deferred.reasons["c2"] == excluded("no-such-target-cluster")
    assert world.cycle() == ()


def test_pods_from_a_removed_source_are_not_placed_again_when_that_source_rejoins_i1():
    world = two_clusters()
    world.proxies("c2", proxy("placed", pinned_to="c1"), proxy("home", pinned_to="c2"))
    world.cycle()
    world.delegates("c1", "c2", delegate("placed.1", node="n1", phase=Phase.RUNNING))
    world.command(id="1", verb=OperatorAction.REMOVE, cluster="c2")
    world.cycle()
    world.cycle()
    world.delegates("c1", "c2", gone("placed.1"))
    (released,) = world.cycle()
    assert (released.uid, released.reason) == ("placed", "cluster-removed")

    named = proxy("placed", pinned_to="c1"), proxy("home", pinned_to="c2"), proxy("new")
    world.join("c2", node(), id="again", proxies=named)

    assert [each.uid for each in world.cycle()] == ["new"]
    assert world.replay().digest() == world.state.digest()
    world.proxies(
        "c2", *(ProxyGone(uid=u, namespace="default", name=u) for u in ("placed", "home"))
    )
    assert (
        world.state.ledger.list_attempts("placed") == world.state.ledger.list_attempts("home") == []
    )
    assert set(world.state.backlog.proxies) == {"new"}


def test_a_proxy_is_forgotten_if_its_removed_source_rejoins_without_reporting_that_proxy():
    world = two_clusters()
    world.proxies("c2", proxy("u2", pinned_to="c1"))
    world.cycle()
    world.command(id="1", verb=OperatorAction.REMOVE, cluster="c2")
    world.cycle()
    world.cycle()
    world.delegates("c1", "c2", gone("u2.1"))
    world.cycle()

    world.join("c2", node(), id="again")

    assert "u2" not in world.state.backlog.proxies
    assert world.state.ledger.list_attempts("u2") == []


def test_mcs_release_takes_effect_only_once_the_proxy_is_being_deleted():
    world = two_clusters()
    running(world)
    world.command(
        id="1", verb=OperatorAction.RELEASE, cluster="c1", namespace="default", name="pod-u1"
    )
    assert world.cycle() == ()

    world.proxies("c1", deleted())
    (release,) = world.cycle()

    assert (release.reason, release.placement) == ("operator", "u1.1")
    assert not world.state.ledger.placements["u1.1"].live


def test_a_second_pod_with_the_same_name_gets_another_delegate_name():
    world = two_clusters()
    running(world)
    world.proxies("c1", deleted(), proxy("u2", name="pod-u1", pinned_to="c2"))

    names = [e.delegate for e in world.cycle() if isinstance(e, PodPlaced)]

    assert names[0].startswith("c1-default-pod-u1-")


def test_decisions_that_exceed_the_size_limit_of_a_cycle_are_made_in_the_next_cycle():
    world = two_clusters(cycle_bytes=1)
    world.proxies("c1", proxy("u1"), proxy("u2"))

    assert [len(world.cycle()) for _ in range(3)] == [1, 1, 0]


POD = st.tuples(
    st.sampled_from((50, 200, 500, 950)), st.integers(0, 2), st.sampled_from(("", "c1"))
)


@settings(max_examples=60, deadline=None)
@given(st.lists(POD, max_size=12))
def test_scheduling_is_deterministic_and_a_second_cycle_without_new_events_decides_nothing(pods):
    world = two_clusters()
    world.proxies(
        "c2", *[proxy(f"u{i}", cpu=c, priority=p, pinned_to=w) for i, (c, p, w) in enumerate(pods)]
    )
    assert compute_cycle_decisions(world.state) == compute_cycle_decisions(world.state)
    before = world.state.decided

    world.cycle()

    assert compute_cycle_decisions(world.state) == ()
    for cluster, nodes in world.state.inventory.nodes.items():
        for name, state in nodes.items():
            used = world.state.inventory.get_used(cluster, name)
            assert used.get("cpu", 0) <= state.allocatable["cpu"], "I5"
    assert world.replay().digest() == world.state.digest(), "I3"
    assert before.sequence < world.state.decided.sequence or not pods
