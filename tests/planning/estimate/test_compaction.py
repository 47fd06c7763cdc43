"""Compaction, where the result is known."""

from hypothesis import given
from hypothesis import strategies as st

from mcs.planning.estimate.compaction import Place, compact, fewest, peaks
from mcs.planning.workload import seeded_random
from tests.planning.workloads import GPU, cluster, node, pod, workload

POLICY = "most-replicas"


def compacted(whole, **options):
    return compact(whole, POLICY, seed=0, trials=3, **options)


def full(source, at, count):
    """``count`` pods, each of which fills a node."""
    return [pod(f"{source}-{at}-{each}", source, at=at, cpu=4000) for each in range(count)]


def clusters(*sizes):
    return [
        cluster(f"c{number}", *(node(f"n{each}") for each in range(size)))
        for number, size in enumerate(sizes, 1)
    ]


def test_peaks_at_different_times_share_nodes_only_in_a_federation():
    whole = workload(*full("c1", 0, 3), *full("c2", 50, 3), clusters=clusters(4, 4))

    found = compacted(whole)

    assert (found.separate, found.federation) == (6, 3)
    assert (found.nodes, found.left_out) == (8, 0)


def test_peaks_at_the_same_time_save_nothing():
    whole = workload(*full("c1", 0, 3), *full("c2", 0, 3), clusters=clusters(4, 4))

    found = compacted(whole)

    assert (found.separate, found.federation) == (6, 6)


def test_a_cluster_that_is_too_small_is_cloned():
    whole = workload(*full("c1", 0, 5), clusters=clusters(2, 4))

    found = compacted(whole)

    assert (found.separate, found.federation) == (5, 5)


def test_a_single_cluster_is_no_federation():
    nodes = [node("a", cpu=9000), node("b"), node("c", memory=9)]
    pods = [pod("x", cpu=9000), pod("y", memory=9), *full("c1", 0, 3)]

    found = compacted(workload(*pods, clusters=[cluster("c1", *nodes)]))

    assert found.federation == found.separate


def test_a_pod_that_fits_on_no_node_of_its_source_is_left_out_on_both_sides():
    both = [cluster("c1", node()), cluster("c2", node(**{GPU: 1}))]
    whole = workload(pod("a", "c1", **{GPU: 1}), pod("b", "c1"), clusters=both)

    found = compacted(whole)

    assert (found.separate, found.federation, found.left_out) == (1, 1, 1)


def test_each_resource_has_a_peak():
    cpu, memory = pod("cpu", at=0, cpu=4000), pod("memory", at=50, cpu=100, memory=8)
    short = pod("between", at=20, cpu=100)

    assert peaks(workload(cpu, short, memory)) == ((cpu,), (memory,))
    assert peaks(workload(cpu, pod("same", memory=1))) == ((cpu, pod("same", memory=1)),)


def test_both_peaks_must_fit():
    nodes = [node("a", cpu=4000, memory=1), node("b", cpu=1000, memory=9)]
    pods = [pod("cpu", at=0, cpu=4000), pod("memory", at=50, cpu=1000, memory=9)]

    assert compacted(workload(*pods, clusters=[cluster("c1", *nodes)])).federation == 2


def test_a_pod_may_start_in_the_second_in_which_another_ends():
    assert peaks(workload(pod("a", lasts=10), pod("b", at=10, lasts=10))) == ((pod("a"),),)


def test_an_empty_workload_needs_no_node():
    found = compacted(workload(clusters=clusters(2, 2)))

    assert (found.separate, found.federation) == (0, 0)


def test_progress_is_reported_for_every_attempt():
    attempts = []
    whole = workload(*full("c1", 0, 2), clusters=clusters(4))
    compacted(whole, progress=lambda: attempts.append(1))

    assert len(attempts) > 3


@given(st.integers(1, 40), st.integers(1, 60), st.integers(0, 5))
def test_bisection_finds_the_smallest_number_that_is_enough(count, needed, seed):
    places = [Place("c1", node(f"n{number}")) for number in range(count)]

    found = fewest(
        places,
        lambda some: len(some) >= needed,
        seeded_random("x", seed),
        trials=3,
        copies_max=needed,
    )

    assert found == [needed] * 3


@given(st.sets(st.integers(0, 19), min_size=1), st.integers(0, 5))
def test_each_trial_shuffles_the_nodes(needed, seed):
    places = [Place("c1", node(f"n{number}")) for number in range(20)]
    names = {f"n{number}" for number in needed}

    found = fewest(
        places,
        lambda some: names <= {place.node.name for place in some},
        seeded_random("x", seed),
        trials=5,
        copies_max=1,
    )

    assert all(len(needed) <= each <= 20 for each in found)
