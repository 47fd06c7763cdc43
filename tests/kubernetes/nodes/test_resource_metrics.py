"""Rates from the Metrics API are converted to the counters that metrics-server expects."""

import pytest

from mcs.errors import BadQuantity
from mcs.kubernetes.kinds import Metadata
from mcs.kubernetes.nodes.resource_metrics import (
    ContainerMetrics,
    ContainerUsageCounters,
    PodMetrics,
    format_resource_metrics,
)

BEGAN_S = 1767225600


def metrics(second, cpu, memory="64Mi", window="15.5s"):
    """Return a pod's metrics and the Unix time at which they were measured."""
    found = PodMetrics(
        metadata=Metadata(name="d"),
        window=window,
        containers=(ContainerMetrics(name="main", usage={"cpu": cpu, "memory": memory}),),
    )
    return found, BEGAN_S + second


def test_cpu_rates_are_accumulated_into_counters():
    meters = ContainerUsageCounters()
    (first,) = meters.add("u", *metrics(10, "500m"))
    (second,) = meters.add("u", *metrics(30, "1500000000n"))
    (again,) = meters.add("u", *metrics(30, "1500000000n"))

    assert (first.cpu_s, first.at_s - first.start_s, first.memory) == (7.75, 15.5, 64 * 2**20)
    assert second.cpu_s == again.cpu_s == 7.75 + 30
    assert second.start_s == first.start_s


def test_the_cpu_usage_counter_of_a_pod_restarts_after_the_pod_is_no_longer_tracked():
    meters = ContainerUsageCounters()
    meters.add("u", *metrics(10, "1"))
    meters.retain_pods([])

    assert meters.add("u", *metrics(20, "1"))[0].cpu_s == 15.5


@pytest.mark.parametrize("bad", [metrics(10, "much"), metrics(10, "1Zi")])
def test_unreadable_metrics_are_refused(bad):
    with pytest.raises(BadQuantity):
        ContainerUsageCounters().add("u", *bad)


def test_the_metrics_text_has_the_format_of_a_kubelet():
    usage = ContainerUsageCounters().add("u", *metrics(10, "2", window="1m0s"))

    labels = '{container="main",namespace="default",pod="web"}'
    assert format_resource_metrics({("default", "web"): usage}).splitlines() == [
        f"container_cpu_usage_seconds_total{labels} 120.0 1767225610000",
        f"container_memory_working_set_bytes{labels} 67108864 1767225610000",
        f"container_start_time_seconds{labels} 1767225550.0 1767225610000",
        "node_cpu_usage_seconds_total 120.0",
        "node_memory_working_set_bytes 67108864",
    ]
    assert format_resource_metrics({}) == ""
