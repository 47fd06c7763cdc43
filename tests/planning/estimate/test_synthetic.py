"""Tests of the synthetic workload models."""

import pytest

from mcs.planning.estimate.synthetic import LOAD, MODELS, WorkloadSize, generate_workload

SIZE = WorkloadSize(clusters=3, nodes=4, pods=600)


@pytest.mark.parametrize("model", MODELS)
def test_a_seed_gives_the_same_workload_again(model):
    assert generate_workload(model, SIZE, 7) == generate_workload(model, SIZE, 7)
    assert generate_workload(model, SIZE, 7) != generate_workload(model, SIZE, 8)


@pytest.mark.parametrize("model", MODELS)
def test_a_workload_has_the_given_size(model):
    workload = generate_workload(model, SIZE, 1)

    assert [len(cluster.nodes) for cluster in workload.clusters] == [4, 4, 4]
    assert len({pod.name for pod in workload.pods}) == 600
    assert {pod.source for pod in workload.pods} == {cluster.name for cluster in workload.clusters}
    assert list(workload.pods) == sorted(workload.pods, key=lambda pod: pod.arrival_s)
    assert all(pod.duration_s >= 1 for pod in workload.pods)


@pytest.mark.parametrize("model", MODELS)
def test_cpu_demand_matches_the_configured_load(model):
    workload = generate_workload(model, SIZE, 1)

    work = sum(pod.shape.requests["cpu"] * pod.duration_s for pod in workload.pods)
    assert work / workload.sum_capacity("cpu") / workload.arrival_span_s == pytest.approx(
        LOAD, rel=0.1
    )


@pytest.mark.parametrize("model", MODELS)
def test_every_pod_fits_an_empty_node(model):
    workload = generate_workload(model, SIZE, 1)
    node = workload.clusters[0].nodes[0]

    assert all(pod.shape.fits(node.allocatable) for pod in workload.pods)


def test_in_the_bursts_workload_many_pods_share_the_same_arrival_time_and_source():
    pods = generate_workload("bursts", SIZE, 1).pods

    moments = {(pod.arrival_s, pod.source) for pod in pods}
    assert len(moments) < len(pods) / 5


def test_diurnal_clusters_peak_at_different_times():
    workload = generate_workload("diurnal", WorkloadSize(clusters=2, nodes=4, pods=4000), 1)
    day_s = workload.arrival_span_s / 3

    def by_day(source):
        """Return the fraction of a cluster's pods that arrive in the first half of a day."""
        times = [pod.arrival_s % day_s < day_s / 2 for pod in workload.pods if pod.source == source]
        return sum(times) / len(times)

    assert by_day("cluster1") > 0.7
    assert by_day("cluster2") < 0.3


def test_in_the_heavy_tail_workload_a_few_pods_make_up_most_of_the_demand():
    workload = generate_workload("heavy-tail", SIZE, 1)

    work = sorted(
        (pod.shape.requests["cpu"] * pod.duration_s for pod in workload.pods), reverse=True
    )
    assert sum(work[: len(work) // 10]) > 0.5 * sum(work)
