"""Tests of the search for the minimum number of nodes, on workloads with a known answer."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mcs.decisions.older_rules.rotating_cycle import MAX_CLASSES
from mcs.errors import BadSettings
from mcs.planning.estimate.minimum_nodes import (
    ClusterNode,
    bisect_node_count,
    find_minimum_nodes,
    find_pods_at_peak_demand,
)
from mcs.planning.workload import create_seeded_generator
from tests.planning.sample_workloads import GPU, cluster, gang, node, pod, workload

POLICY = "most-replicas"


def count_nodes(simulated, **options):
    return find_minimum_nodes(simulated, POLICY, seed=0, trials=3, **options)


def node_filling_pods(source, at, count):
    """Build `count` pods that each need a whole node."""
    return [pod(f"{source}-{at}-{each}", source, at=at, cpu=4000) for each in range(count)]


def clusters(*sizes):
    return [
        cluster(f"c{number}", *(node(f"n{each}") for each in range(size)))
        for number, size in enumerate(sizes, 1)
    ]


def test_peaks_at_different_times_share_nodes_only_in_a_federation():
    simulated = workload(
        *node_filling_pods("c1", 0, 3), *node_filling_pods("c2", 50, 3), clusters=clusters(4, 4)
    )

    counts = count_nodes(simulated)

    assert (counts.separate, counts.federation) == (6, 3)
    assert (counts.nodes, counts.left_out) == (8, 0)


def test_a_federation_saves_no_nodes_if_peaks_coincide():
    simulated = workload(
        *node_filling_pods("c1", 0, 3), *node_filling_pods("c2", 0, 3), clusters=clusters(4, 4)
    )

    counts = count_nodes(simulated)

    assert (counts.separate, counts.federation) == (6, 6)


def test_the_minimum_node_search_adds_copies_of_existing_nodes_if_a_cluster_is_too_small():
    simulated = workload(*node_filling_pods("c1", 0, 5), clusters=clusters(2, 4))

    counts = count_nodes(simulated)

    assert (counts.separate, counts.federation) == (5, 5)


def test_a_federation_of_one_cluster_saves_no_nodes():
    nodes = [node("a", cpu=9000), node("b"), node("c", memory=9)]
    pods = [pod("x", cpu=9000), pod("y", memory=9), *node_filling_pods("c1", 0, 3)]

    counts = count_nodes(workload(*pods, clusters=[cluster("c1", *nodes)]))

    assert counts.federation == counts.separate


def test_a_federation_needs_a_node_for_a_pod_that_fits_only_outside_its_source():
    both = [cluster("c1", node()), cluster("c2", node(**{GPU: 1}))]
    simulated = workload(pod("a", "c1", **{GPU: 1}), pod("b", "c1"), clusters=both)

    counts = count_nodes(simulated)

    assert (counts.separate, counts.left_out) == (1, 1)
    assert counts.unschedulable == 0
    only_gpu = count_nodes(workload(pod("a", "c1", **{GPU: 1}), clusters=both))
    assert only_gpu.separate == 0 < only_gpu.federation


def test_a_gang_with_a_member_that_fits_nowhere_is_counted_as_unschedulable():
    small, large = gang("train", 2)
    simulated = workload(small, replace(large, shape=pod(cpu=9000).shape), pod("other"))

    counts = count_nodes(simulated)

    assert (counts.federation, counts.left_out, counts.unschedulable) == (1, 2, 2)


def test_the_members_of_a_gang_that_outlast_the_others_count_at_a_later_peak():
    short, long = gang("train", 2, cpu=4000)
    pods = [short, replace(long, duration_s=100), *node_filling_pods("c1", 50, 2)]

    assert count_nodes(workload(*pods)).federation == 3


def test_a_federation_never_needs_more_nodes_for_a_gang_than_separate_clusters():
    counts = count_nodes(workload(*gang("train", 4, cpu=4000), clusters=clusters(4, 4, 4)))

    assert (counts.separate, counts.federation) == (4, 4)


def test_the_search_stops_before_it_exceeds_the_limit_on_nodes():
    places = [ClusterNode("c1", node())] * 50_001

    with pytest.raises(BadSettings, match=r"limit is 100,000: .* --trials 0"):
        bisect_node_count(places, lambda _: False, create_seeded_generator("x", 0), 1, max_copies=9)


def test_peak_demand_is_found_for_each_resource():
    cpu, memory = pod("cpu", at=0, cpu=4000), pod("memory", at=50, cpu=100, memory=8)
    short = pod("between", at=20, cpu=100)

    assert find_pods_at_peak_demand(workload(cpu, short, memory)) == ((cpu,), (memory,))
    assert find_pods_at_peak_demand(workload(cpu, pod("same", memory=1))) == (
        (cpu, pod("same", memory=1)),
    )


def test_the_nodes_must_suffice_for_both_the_cpu_and_the_memory_peak():
    nodes = [node("a", cpu=4000, memory=1), node("b", cpu=1000, memory=9)]
    pods = [pod("cpu", at=0, cpu=4000), pod("memory", at=50, cpu=1000, memory=9)]

    assert count_nodes(workload(*pods, clusters=[cluster("c1", *nodes)])).federation == 2


def test_a_pod_may_start_in_the_second_in_which_another_ends():
    assert find_pods_at_peak_demand(workload(pod("a", lasts=10), pod("b", at=10, lasts=10))) == (
        (pod("a"),),
    )


def test_an_empty_workload_needs_no_node():
    counts = count_nodes(workload(clusters=clusters(2, 2)))

    assert (counts.separate, counts.federation) == (0, 0)


def test_the_minimum_node_search_reports_its_progress():
    attempts = []
    simulated = workload(*node_filling_pods("c1", 0, 2), clusters=clusters(4))
    count_nodes(simulated, progress=lambda done, total: attempts.append((done, total)))

    assert len(attempts) > 3
    assert [done for done, _ in attempts] == list(range(len(attempts)))
    assert all(done < total for done, total in attempts)


def test_nodes_are_counted_for_more_kinds_of_pods_than_a_real_cycle_evaluates():
    pods = [pod(f"p{number}", cpu=1 + number) for number in range(MAX_CLASSES + 1)]
    large = cluster("c1", node(cpu=1_000_000, pods=1000))

    counts = find_minimum_nodes(workload(*pods, clusters=[large]), POLICY, seed=0, trials=1)

    assert (counts.separate, counts.federation) == (1, 1)


@given(st.integers(1, 40), st.integers(1, 60), st.integers(0, 5))
def test_bisection_finds_the_smallest_sufficient_number_of_nodes(count, needed, seed):
    places = [ClusterNode("c1", node(f"n{number}")) for number in range(count)]

    counts = bisect_node_count(
        places,
        lambda some: len(some) >= needed,
        create_seeded_generator("x", seed),
        trials=3,
        max_copies=needed,
    )

    assert counts == [needed] * 3


@given(st.sets(st.integers(0, 19), min_size=1), st.integers(0, 5))
def test_each_trial_of_the_minimum_node_search_shuffles_the_nodes(needed, seed):
    places = [ClusterNode("c1", node(f"n{number}")) for number in range(20)]
    names = {f"n{number}" for number in needed}

    counts = bisect_node_count(
        places,
        lambda some: names <= {place.node.name for place in some},
        create_seeded_generator("x", seed),
        trials=5,
        max_copies=1,
    )

    assert all(len(needed) <= each <= 20 for each in counts)


def test_pods_without_requests_need_nodes_for_their_pod_slots():
    pods = [pod("large", cpu=4000), *(pod(f"p{number}", at=50, cpu=0) for number in range(5))]

    counts = count_nodes(workload(*pods, clusters=[cluster("c1", node(pods=2))]))

    assert (counts.separate, counts.federation) == (3, 3)
