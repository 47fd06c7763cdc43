"""Tests of utilization, fragmentation and waits, with expected values derived in the tests."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from mcs.planning.estimate.autoscaler import AutoscalerSettings
from mcs.planning.estimate.comparison import compare_simulations
from mcs.planning.estimate.metrics import compute_workload_metrics
from mcs.planning.estimate.workload_simulation import PodRun, WorkloadResult, simulate_workload
from mcs.planning.statistics import Wait, compute_percentile, summarize_waits
from tests.planning.sample_workloads import GPU, cluster, node, pod, workload, workloads


def build_result(simulated, *runs, separate=False):
    """Build a simulation result from runs, each given as (pod name, target, node, start)."""
    pods = {each.name: each for each in simulated.pods}
    found = tuple(PodRun(pods[name], *where) for name, *where in runs)
    begun = {run.pod.name for run in found}
    waiting = tuple((each, {}) for each in simulated.pods if each.name not in begun)
    return WorkloadResult(workload=simulated, separate=separate, runs=found, unschedulable=waiting)


def test_average_utilization_covers_the_period_until_the_last_pod_is_placed():
    simulated = workload(pod("a", lasts=30, cpu=1000), pod("b", at=10, lasts=5, cpu=3000))

    level = compute_workload_metrics(
        build_result(simulated, ("a", "c1", "n1", 0), ("b", "c1", "n1", 20))
    ).utilization["cpu"]

    # From 0 s to 20 s, 1 of 4 cpu is used.
    assert level.used == 0.25
    assert level.peak == 0.25
    assert level.timeline == pytest.approx([0.25] * 24)


def test_average_utilization_covers_the_whole_run_if_no_pod_had_to_wait():
    simulated = workload(pod("a", lasts=10, cpu=4000), pod("b", lasts=20, cpu=0, memory=1))

    measures = compute_workload_metrics(
        build_result(simulated, ("a", "c1", "n1", 0), ("b", "c1", "n1", 0))
    )

    assert measures.utilization["cpu"].used == pytest.approx(0.5)
    assert measures.utilization["cpu"].peak == 1.0
    assert measures.utilization["cpu"].timeline == pytest.approx([1.0] * 12 + [0.0] * 12)
    assert measures.makespan_s == 20


def test_fragmentation_is_proportional_to_the_share_of_pods_that_do_not_fit():
    small, large = pod("s", cpu=1000), pod("l", cpu=4000)
    runs = [pod("r", lasts=10, cpu=1000), pod("q", lasts=10, cpu=4000)]
    simulated = workload(
        small, large, *runs, clusters=[cluster("c1", node()), cluster("c2", node())]
    )

    level = compute_workload_metrics(build_result(simulated, ("r", "c1", "n1", 0))).utilization[
        "cpu"
    ]

    # In c1, 3 of 4 cpu are free and half of the pods do not fit. In c2, all pods fit.
    assert level.fragmented == pytest.approx(3 / 8 * 0.5)
    assert level.used == pytest.approx(1 / 8)


def test_free_gpus_count_as_fragmented_if_their_node_has_too_little_cpu_for_gpu_pods():
    clusters = [cluster("c1", node(cpu=1000, **{GPU: 4}))]
    simulated = workload(pod("a", cpu=1000), pod("g", cpu=500, **{GPU: 1}), clusters=clusters)

    levels = compute_workload_metrics(build_result(simulated, ("a", "c1", "n1", 0))).utilization

    # No cpu is free, so no pod can use the GPUs.
    assert levels[GPU].fragmented == 1.0
    assert levels["cpu"].fragmented == 0.0


def test_pods_that_do_not_request_a_resource_do_not_fragment_it():
    clusters = [cluster("c1", node(cpu=1000, **{GPU: 4}))]
    simulated = workload(
        pod("a", cpu=500), pod("b", cpu=1000), pod("g", cpu=500, **{GPU: 1}), clusters=clusters
    )

    levels = compute_workload_metrics(build_result(simulated, ("a", "c1", "n1", 0))).utilization

    # Pod b does not fit, but it requests no GPU.
    assert levels[GPU].fragmented == 0.0
    assert levels["cpu"].fragmented == pytest.approx(0.5 / 3)


def test_the_capacity_of_a_node_that_matches_no_pods_selector_counts_as_fragmented():
    nodes = [node("n1"), node("n2", labels={"zone": "a"})]
    simulated = workload(
        pod("a", selector={"zone": ("a",)}, cpu=2000), clusters=[cluster("c1", *nodes)]
    )

    level = compute_workload_metrics(build_result(simulated, ("a", "c1", "n2", 0))).utilization[
        "cpu"
    ]

    # All of n1 is fragmented, because it lacks the label.
    assert level.fragmented == 0.5


def test_fragmentation_of_a_separate_cluster_considers_only_its_own_pods():
    clusters = [cluster("c1", node(cpu=2000)), cluster("c2", node(cpu=2000))]
    simulated = workload(
        pod("a", "c1", lasts=10, cpu=1000), pod("b", "c2", lasts=10, cpu=2000), clusters=clusters
    )
    runs = [("a", "c1", "n1", 0), ("b", "c2", "n1", 0)]

    together = compute_workload_metrics(build_result(simulated, *runs)).utilization["cpu"]
    apart = compute_workload_metrics(build_result(simulated, *runs, separate=True)).utilization[
        "cpu"
    ]

    # Pod b does not fit into the one free cpu of c1, which matters only in a federation.
    assert together.fragmented == pytest.approx(0.25 * 0.5)
    assert apart.fragmented == 0.0


def test_rare_pod_sizes_are_ignored_when_measuring_fragmentation():
    many = [pod(f"s{number}", cpu=40) for number in range(99)]
    simulated = workload(pod("huge", cpu=4000), *many)

    level = compute_workload_metrics(build_result(simulated, ("s0", "c1", "n1", 0))).utilization[
        "cpu"
    ]

    assert level.fragmented == 0.0


def test_wait_time_statistics_include_a_pod_that_never_ran_with_its_wait_until_the_end():
    simulated = workload(pod("a"), pod("b", at=5), pod("c", at=6))

    measures = compute_workload_metrics(
        build_result(simulated, ("a", "c1", "n1", 0), ("b", "c1", "n1", 15))
    )

    # Pod a does not wait, b waits for 10 s, and c waits from 6 s until b ends at 25 s.
    assert measures.waits.no_wait == 1 / 3
    assert measures.waits.mean_s == (10 + 19) / 3
    assert measures.waits.max_s == 19
    assert (measures.waits.still_waiting, measures.waits.lower_bound) == (1, True)
    assert (measures.pods, measures.ran, measures.unschedulable) == (3, 2, 1)


def test_more_load_does_not_shorten_the_wait_of_a_pod_that_can_never_run():
    simulated = workload(pod("huge", cpu=9000), pod("late", at=1000))

    longest_s = [
        compute_workload_metrics(simulate_workload(each, "binpack")).waits.max_s
        for each in (simulated, simulated.speed_up_arrivals(10))
    ]

    assert longest_s == [1010, 1010]


def test_separate_clusters_that_cannot_run_the_pods_do_not_look_better_than_a_federation():
    # In the federation, the five pods run one after the other in c2.
    clusters = [cluster("c1", node(cpu=1000)), cluster("c2", node(cpu=4000))]
    simulated = workload(*(pod(f"p{n}", cpu=4000) for n in range(5)), clusters=clusters)

    report = compare_simulations(
        simulated, ["binpack"], AutoscalerSettings(), separate=True, trials=0, seed=0
    )

    assert [each.measures.waits.mean_s for each in report.playbacks] == [50, 20]


def test_an_empty_workload_has_zero_metrics():
    measures = compute_workload_metrics(build_result(workload()))

    assert (measures.pods, measures.ran, measures.unschedulable, measures.makespan_s) == (
        0,
        0,
        0,
        0,
    )
    assert measures.utilization == {}


def test_percentiles_are_nearest_rank():
    # The example of en.wikipedia.org/wiki/Percentile, "The nearest-rank method".
    ordered = [15, 20, 35, 40, 50]

    assert [compute_percentile(ordered, each) for each in (5, 30, 40, 50, 100)] == [
        15,
        20,
        20,
        35,
        50,
    ]


@given(st.lists(st.integers(0, 1000), min_size=1), st.integers(1, 100))
def test_a_percentile_is_the_smallest_value_with_the_given_percentage_of_values_at_or_below_it(
    values, percent
):
    found = compute_percentile(sorted(values), percent)

    def share(limit):
        return 100 * sum(value <= limit for value in values)

    assert share(found) >= percent * len(values)
    assert all(share(value) < percent * len(values) for value in values if value < found)


@given(st.lists(st.integers(0, 1000), min_size=1))
def test_wait_percentiles_are_in_ascending_order(values):
    waits = summarize_waits([Wait(value) for value in values])

    assert 0 <= waits.p50_s <= waits.p90_s <= waits.p99_s <= waits.max_s == max(values)
    assert 0 <= waits.no_wait <= 1


@settings(max_examples=60, deadline=None)
@given(workloads(), st.booleans())
def test_used_capacity_plus_fragmented_capacity_never_exceeds_total_capacity(simulated, separate):
    for level in compute_workload_metrics(
        simulate_workload(simulated, "most-replicas", separate=separate)
    ).utilization.values():
        assert level.used >= 0 and level.fragmented >= -1e-9
        assert level.used + level.fragmented <= 1 + 1e-9
        assert level.used <= level.peak + 1e-9
        assert level.peak <= 1
        assert sum(level.timeline) / len(level.timeline) == pytest.approx(level.used)
