"""Every pod gets a first deferral, and one further deferral updates its whole class."""

import pytest
from msgspec.structs import replace

from mcs.decisions.cycle import compute_cycle_decisions
from mcs.decisions.evaluation.reserved import get_tick_s
from mcs.decisions.queue import reviews
from mcs.events import subjects
from mcs.events.decisions import (
    CompactionStarted,
    Exclusion,
    Insufficient,
    NodesReserved,
    PodDeferred,
)
from mcs.events.frames import SCHEMA
from mcs.events.observations import PodGone, ProxyGone
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.runtime.timestamps import format_metav1_time
from tests.log_builder import GIB, World, excluded, node, pod, proxy
from tests.support.cycles import SCHEMA_WITH_ROTATION, activate_schema, settle
from tests.support.priorities import POLICY

UIDS = [f"u{n}" for n in range(5)]
CORDONED, NO_CPU = excluded(Exclusion.CLUSTER_CORDONED), Insufficient(resource="cpu")
CLASS_COUNT = 40


def create_full_world(**policy):
    world = World(replace(POLICY, **policy))
    for name in "c1", "c2":
        world.join(name, node(), pod("busy", "n1", 1000))
    return world


def create_waiting_class(agent_schema=SCHEMA, **policy):
    world = create_full_world(**policy)
    world.observe("c1", subjects.PROXY, *map(proxy, UIDS), schema=agent_schema)
    assert list_deferred(world) == UIDS
    return world


def list_deferred(world):
    return [each.uid for each in settle(world, PodDeferred)]


def collect_verdicts(state, cluster="c2"):
    """Return the distinct current verdicts of one cluster on all pods."""
    backlog = state.backlog
    return {backlog.get_recorded_verdicts(each)[cluster] for each in backlog.proxies.values()}


def command(world, verb, cluster="c2"):
    """Cordon or uncordon a cluster, and return the UIDs of the pods that are deferred again."""
    world.command(id=f"command-{world.now_ns}", verb=verb, cluster=cluster)
    return list_deferred(world)


def test_one_deferral_updates_the_reasons_of_a_whole_class():
    world = create_waiting_class()

    assert command(world, "cordon") == ["u0"]
    assert collect_verdicts(world.state) == {CORDONED}


def test_a_pod_that_joins_a_class_gets_its_own_deferral_which_also_updates_the_class():
    world = create_waiting_class()
    world.proxies("c1", proxy("v"))
    assert list_deferred(world) == ["v"]

    world.proxies("c1", proxy("w"))
    assert command(world, "cordon") == ["w"]
    assert collect_verdicts(world.state) == {CORDONED}


def test_the_reasons_of_a_class_last_until_its_last_pod_is_gone():
    world = create_waiting_class()
    command(world, "cordon")

    for uid in UIDS:
        assert collect_verdicts(world.state) == {CORDONED}
        world.proxies("c1", ProxyGone(uid=uid, namespace="default", name=f"pod-{uid}"))
        assert list_deferred(world) == []

    assert world.state.backlog.class_reasons.by_class == {}


def test_an_older_agent_gets_a_deferral_for_each_pod():
    world = create_waiting_class(agent_schema=SCHEMA_WITH_ROTATION)

    assert command(world, "cordon") == UIDS
    assert world.state.backlog.class_reasons.by_class == {}


def test_a_snapshot_keeps_the_reasons_of_a_class():
    world = create_waiting_class()
    assert command(world, "cordon") == ["u0"]

    restored = deserialize_state(serialize_state(world.state))

    assert collect_verdicts(restored) == {CORDONED}
    assert restored.digest() == world.state.digest()
    assert compute_cycle_decisions(restored) == ()


def test_a_compaction_repeats_the_current_reasons_for_each_pod():
    world = create_waiting_class()
    command(world, "cordon")

    world._append((CompactionStarted(schema=SCHEMA),))

    events = settle(world, PodDeferred)
    assert [(each.uid, each.reasons["c2"]) for each in events] == [(uid, CORDONED) for uid in UIDS]
    assert command(world, "uncordon") == ["u0"]


def test_the_reasons_stay_current_through_a_rollback_and_a_second_upgrade():
    world = create_waiting_class()
    command(world, "cordon")

    assert list_deferred(activate_schema(world, SCHEMA_WITH_ROTATION)) == UIDS[1:]
    assert collect_verdicts(world.state) == {CORDONED}
    assert world.state.backlog.class_reasons.by_class == {}

    assert list_deferred(activate_schema(world, SCHEMA)) == []
    command(world, "uncordon")
    assert collect_verdicts(world.state) == {NO_CPU}

    # The pods share their reasons again once their agent has reported them again.
    world.resync("c1", subjects.PROXY, *map(proxy, UIDS))
    settle(world)
    assert command(world, "cordon") == ["u0"]
    assert world.replay().digest() == world.state.digest()


def test_a_verdict_names_the_same_resource_for_as_long_as_that_resource_is_lacking():
    world = World(POLICY)
    world.join("c1", node(), replace(pod("base", "n1", 0), requests={"memory": 14 * GIB}))
    world.proxies("c1", proxy(requests={"cpu": 500, "memory": 4 * GIB}))
    settle(world)

    world.capacity("c1", pod("brief", "n1", 1000))
    assert list_deferred(world) == []
    assert collect_verdicts(world.state, "c1") == {Insufficient(resource="memory")}

    world.capacity("c1", PodGone(uid="base"))
    settle(world)
    assert collect_verdicts(world.state, "c1") == {NO_CPU}


@pytest.fixture
def long_queue(monkeypatch):
    """Return a world with two pods in each class, whose reviews take about two minutes."""
    monkeypatch.setattr(reviews, "VERDICTS_PER_S", 1)
    world = create_full_world(reserve_after_s=300)
    fields = {"created": format_metav1_time(world.now_ns // 10**9)}
    pods = (proxy(f"u{n:02}", cpu=1000 - n // 2, **fields) for n in range(2 * CLASS_COUNT))
    world.proxies("c1", *pods)
    assert len(list_deferred(world)) == 2 * CLASS_COUNT
    return world


def test_a_cordon_of_the_source_is_recorded_at_once_in_a_long_queue(long_queue):
    for verb, verdict in ("cordon", CORDONED), ("uncordon", NO_CPU):
        assert len(command(long_queue, verb, "c1")) == CLASS_COUNT
        assert collect_verdicts(long_queue.state, "c1") == {verdict}


def test_other_changes_are_recorded_gradually_within_one_review_period(long_queue):
    long_queue.capacity("c2", node(cordoned=True))
    counts = [len(list_deferred(long_queue))]

    for _ in range(32):
        long_queue.tick(reviews.get_review_window(long_queue.state).period_ms / 32_000)
        counts.append(len(list_deferred(long_queue)))

    assert sum(counts) == CLASS_COUNT
    assert max(counts) < CLASS_COUNT // 2
    assert collect_verdicts(long_queue.state) == {excluded(Exclusion.NODE_CORDONED)}


def test_the_oldest_pod_of_a_long_queue_reserves_nodes_within_three_ticks_of_its_time(long_queue):
    long_queue.tick(290)
    assert settle(long_queue, NodesReserved) == []

    for _ in range(10 + 3 * get_tick_s(long_queue.state)):
        long_queue.tick()
        settle(long_queue)
        long_queue.mark()

    assert long_queue.state.node_reservations.keys() == {"u00"}


def test_a_reservation_in_the_source_is_recorded_at_once_in_a_long_queue(long_queue):
    world = long_queue
    world.proxies("c1", proxy("old", cpu=1000, pinned_to="c1", created="2020-01-01T00:00:00Z"))
    for _ in range(2 * get_tick_s(world.state)):
        world.tick()
        if settle(world, NodesReserved):
            break
    backlog = world.state.backlog
    behind = (each for each in backlog.proxies.values() if each.uid != "old")
    assert all(backlog.get_recorded_verdicts(each)["c1"].reserved for each in behind)

    world.proxies("c1", ProxyGone(uid="old", namespace="default", name="pod-old"))

    assert len(list_deferred(world)) == CLASS_COUNT
    assert collect_verdicts(world.state, "c1") == {NO_CPU}
