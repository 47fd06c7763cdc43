"""The cost of folding and deciding, measured in calls of Python and C functions.

Durations depend on the machine and its load, but call counts do not. So they can detect work that
grows with the number of clusters, nodes or waiting pods. The cost of a single call into numpy is
invisible here, and `bench/` measures it.
"""

import pytest
from msgspec.structs import replace

from bench.cycles import InMemoryScheduler
from bench.fold_cases import to_columnar_events
from bench.observation_writer import (
    ObservationWriter,
    build_pod_observed,
    build_proxy_observed,
    make_cluster_names,
)
from bench.shapes import (
    PodShape,
    build_node_observed,
    generate_shapes,
    make_cluster_labels,
    make_node_name,
)
from mcs.decisions.reservations import node_search
from mcs.events import subjects
from mcs.events.constraints import Constraints, NodeSelectorTerm, Preference, Requirement
from mcs.events.decisions import DEFAULT_POLICY, Policy
from mcs.events.observations import PodGone
from tests.support.call_counts import count_calls

# Costs within this factor count as equal. The slack is needed because a cycle's fixed cost is
# spread over its pods.
SAME = 1.1
NEARLY = 1.3
"""A cycle reads what changed in each cluster."""
DEFAULT_SETTINGS = {
    "score": DEFAULT_POLICY.score,
    "reserve_after_s": DEFAULT_POLICY.reserve_after_s,
}


def federation(clusters, nodes, **policy):
    """Build and fold a federation with the given numbers of clusters and nodes.

    The returned `fold` folds the messages that `feed` collects later.
    """
    core, inbox = InMemoryScheduler(Policy(**policy)), []
    feed = ObservationWriter(inbox.append)

    def fold():
        for stored in inbox:
            core.take(stored)
        inbox.clear()

    for place, name in enumerate(make_cluster_names(clusters)):
        labels = make_cluster_labels(place, name)
        feed.join(name)
        found = (build_node_observed(number, labels=labels) for number in range(nodes))
        feed.resync(name, subjects.CAPACITY, found)
    fold()
    core.settle()
    return core, feed, fold


def changes(feed, nodes, count):
    """Create and delete pods in one cluster, with four events and one node update per frame."""
    for number in range(count // 4):
        pod = build_pod_observed(number, make_node_name(number % nodes))
        other = build_pod_observed(count + number, make_node_name(number % nodes))
        changed = build_node_observed(number % nodes, generation=number)
        feed.observe("c0001", subjects.CAPACITY, pod, other, PodGone(uid=pod.uid), changed)


def per_event(nodes, count=400):
    _, feed, fold = federation(2, nodes)
    changes(feed, nodes, count)
    return count_calls(fold) / count


def per_placement(clusters, nodes, pods=320, kind="plain", **policy):
    """Return the calls per placement, after a warm-up that places each of 32 shapes once."""
    core, feed, fold = federation(clusters, nodes, **policy)
    asked = generate_shapes(32, kind)

    def arrive(first, count):
        proxies = [
            build_proxy_observed(first + number, asked[number % 32]) for number in range(count)
        ]
        feed.observe("c0001", subjects.PROXY, *proxies)
        fold()

    arrive(0, 32)
    core.settle()
    arrive(32, pods)
    placed = []
    count = count_calls(
        lambda: placed.extend(event for cycle in core.settle() for event in cycle.placed)
    )
    assert len(placed) == pods
    return count / pods


def per_idle_cycle(waiting):
    core, feed, fold = federation(2, 10)
    too_much = PodShape({"cpu": 1_000_000})
    feed.observe(
        "c0001",
        subjects.PROXY,
        *(build_proxy_observed(number, too_much) for number in range(waiting)),
    )
    fold()
    core.settle()
    return count_calls(core.cycle)


def test_calls_of_python_and_c_functions_are_counted_exactly():
    def twice():
        len("")
        len("")

    assert count_calls(twice) - count_calls(lambda: None) == 2
    assert count_calls(twice) == count_calls(twice)


def test_folding_an_event_takes_fewer_than_30_function_calls():
    assert per_event(nodes=50) < 30


def test_function_calls_per_folded_event_do_not_grow_with_the_number_of_nodes():
    assert per_event(nodes=500) < SAME * per_event(nodes=50)


def test_folding_a_pod_of_a_full_resync_takes_fewer_than_30_function_calls():
    _, feed, fold = federation(1, 50)
    pods = [build_pod_observed(number, make_node_name(number % 50)) for number in range(1000)]
    feed.resync("c0001", subjects.CAPACITY, [*(build_node_observed(n) for n in range(50)), *pods])

    assert count_calls(fold) / 1050 < 30


def test_folding_pods_in_columnar_format_takes_fewer_function_calls_than_one_event_per_pod():
    pods = [build_pod_observed(number, make_node_name(number % 50)) for number in range(1000)]
    counts = []
    for events in ([*to_columnar_events(iter(pods))], pods, [*to_columnar_events(iter(pods))]):
        _, feed, fold = federation(1, 50)
        feed.resync("c0001", subjects.CAPACITY, events)
        counts.append(count_calls(fold))

    # The first count is discarded, because it includes the initialization of numpy.
    _, one_by_one, in_columns = counts
    assert in_columns < one_by_one


def test_placing_a_pod_takes_fewer_than_400_function_calls():
    assert per_placement(clusters=10, nodes=5) < 400


def test_function_calls_per_placement_barely_grow_with_the_number_of_nodes():
    assert per_placement(clusters=10, nodes=500) < NEARLY * per_placement(clusters=10, nodes=50)


def test_function_calls_per_placement_barely_grow_with_the_number_of_clusters():
    assert per_placement(clusters=100, nodes=50) < NEARLY * per_placement(clusters=10, nodes=50)


@pytest.mark.parametrize("score", ["most-replicas", "cheapest"])
def test_cluster_rules_add_fewer_than_10_function_calls_to_a_placement(score):
    with_rules = per_placement(clusters=10, nodes=50, kind="rules", score=score)

    assert with_rules < per_placement(clusters=10, nodes=50) + 10


def test_the_default_policy_adds_fewer_than_20_function_calls_to_a_placement():
    default = per_placement(clusters=10, nodes=50, **DEFAULT_SETTINGS)

    assert default < per_placement(clusters=10, nodes=50) + 20


def count_calls_with_overdue_pods(clusters, nodes, **policy):
    """Return the calls of a cycle after every cluster has changed, while three old pods wait.

    One pod holds a reservation, one does not fit beside the small unmanaged pods, and one is larger
    than any node.
    """
    core, feed, fold = federation(clusters, nodes, **policy)
    whole = build_node_observed(0).allocatable["cpu"]

    def add_unmanaged_pods(first, cpu):
        for name in make_cluster_names(clusters):
            pods = (build_pod_observed(first + n, make_node_name(n)) for n in range(nodes))
            feed.observe(
                name, subjects.CAPACITY, *(replace(p, requests={"cpu": cpu}) for p in pods)
            )
        fold()

    add_unmanaged_pods(0, 100)
    add_unmanaged_pods(nodes, 2000)
    for number, cpu in enumerate((whole + 1, whole, whole - 1000)):
        proxy = build_proxy_observed(number, PodShape({"cpu": cpu}))
        feed.observe("c0001", subjects.PROXY, replace(proxy, created="1960-01-01T00:00:00Z"))
    fold()
    core.settle()
    assert len(core.state.node_reservations) == bool(policy)
    for name in make_cluster_names(clusters):
        feed.observe(name, subjects.CAPACITY, PodGone(uid=build_pod_observed(1, "").uid))
        pod = replace(build_pod_observed(1, make_node_name(1)), requests={"cpu": 200})
        feed.observe(name, subjects.CAPACITY, pod)
    fold()
    return count_calls(core.cycle)


def count_calls_for_reservations(clusters, nodes):
    with_reservations = count_calls_with_overdue_pods(clusters, nodes, **DEFAULT_SETTINGS)
    return with_reservations - count_calls_with_overdue_pods(clusters, nodes)


def test_the_search_for_nodes_to_reserve_makes_no_function_calls_per_node():
    assert count_calls_for_reservations(2, 200) < SAME * count_calls_for_reservations(2, 20)


def test_the_search_for_nodes_to_reserve_examines_only_some_of_many_clusters(monkeypatch):
    monkeypatch.setattr(node_search, "MAX_EXAMINED_NODES", 5)
    monkeypatch.setattr(node_search, "MAX_NODES_WITHOUT_RESULT", 20)
    more_calls = count_calls_for_reservations(50, 5) - count_calls_for_reservations(10, 5)

    # Examining a cluster takes several hundred calls.
    assert more_calls / 40 < 120


def test_function_calls_per_idle_cycle_do_not_grow_with_the_number_of_waiting_pods():
    assert per_idle_cycle(1000) < SAME * per_idle_cycle(100)


def per_preference(nodes, pods=20):
    """Return the calls per placement in ten clusters, when each pod prefers a different node."""
    core, feed, fold = federation(10, nodes)

    def preferring(number):
        values = (make_node_name(number % nodes),)
        host = Requirement(key="kubernetes.io/hostname", operator="In", values=values)
        preferred = (Preference(weight=50, term=NodeSelectorTerm(labels=(host,))),)
        return build_proxy_observed(
            number, PodShape({"cpu": 1000}, Constraints(preferred=preferred))
        )

    feed.observe("c0001", subjects.PROXY, *map(preferring, range(pods)))
    fold()
    return count_calls(core.settle) / pods


def test_a_host_preference_costs_about_one_function_call_per_node():
    assert per_preference(nodes=500) - per_preference(nodes=50) < 1.1 * 10 * (500 - 50)
