"""Conversion of a target's Metrics API into the `/metrics/resource` page of a virtual node.

metrics-server scrapes that endpoint for `kubectl top` and for autoscalers. The Metrics API reports
CPU usage as a rate, while kubelets report a counter, so the rates are integrated over time.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Final

import msgspec

from mcs.kubernetes.kinds import CamelCaseStruct, Kind, Object
from mcs.quantities import CPU, MEMORY, parse

_LINE: Final = '{name}{{container="{container}",namespace="{namespace}",pod="{pod}"}} {value} {at}'
_DURATION_PART: Final = re.compile(r"(\d+(?:\.\d+)?)(h|m(?!s)|s|ms)")
_SECONDS: Final = {"h": 3600.0, "m": 60.0, "s": 1.0, "ms": 1e-3}


class ContainerMetrics(CamelCaseStruct, frozen=True, kw_only=True):
    """The resource usage of one container in the Metrics API: CPU in cores and memory in bytes."""

    name: str
    usage: dict[str, str] = {}


class PodMetrics(Object, frozen=True, kw_only=True):
    """A pod's usage in `metrics.k8s.io/v1beta1`, averaged over the `window` before `timestamp`."""

    timestamp: str = ""
    window: str = ""
    containers: tuple[ContainerMetrics, ...] = ()


POD_METRICS: Final = Kind(PodMetrics, "PodMetrics", "pods", api="metrics.k8s.io/v1beta1")


class ContainerUsage(msgspec.Struct, frozen=True, array_like=True):
    """The cumulative CPU time and the current memory use of a container.

    Attributes:
        container: The name of the container.
        cpu_s: The core-seconds that the container has used since `start_s`.
        memory: The memory use in bytes.
        start_s: The Unix time at which counting began.
        at_s: The Unix time of the measurement.
    """

    container: str
    cpu_s: float
    memory: int
    start_s: float
    at_s: float


class ContainerUsageCounters:
    """The cumulative usage counters of containers, by the UID of their pod."""

    def __init__(self) -> None:
        self._counters: dict[str, dict[str, ContainerUsage]] = {}

    def add(self, uid: str, metrics: PodMetrics, at_s: float) -> tuple[ContainerUsage, ...]:
        """Add a pod's metrics from the Unix time `at_s`, and return its updated counters.

        Raises:
            BadQuantity: An amount in the metrics is invalid.
        """
        window_s = sum(
            float(part[1]) * _SECONDS[part[2]] for part in _DURATION_PART.finditer(metrics.window)
        )
        previous = self._counters.get(uid, {})
        counted = {
            container.name: _accumulate(container, previous.get(container.name), at_s, window_s)
            for container in metrics.containers
        }
        self._counters[uid] = counted
        return tuple(counted.values())

    def retain_pods(self, uids: Iterable[str]) -> None:
        """Drop the counters of all pods except those with the given UIDs."""
        kept = set(uids)
        self._counters = {uid: counters for uid, counters in self._counters.items() if uid in kept}


def format_resource_metrics(
    usage_by_pod: Mapping[tuple[str, str], Iterable[ContainerUsage]],
) -> str:
    """Format container usage in the Prometheus text format, as a kubelet does.

    The keys of `usage_by_pod` are the namespace and name of each pod. The usage of the node is the
    sum over its pods.
    """
    lines, cpu_s, memory = [], 0.0, 0
    for (namespace, pod), usages in sorted(usage_by_pod.items()):
        for usage in usages:
            at, labels = round(usage.at_s * 1000), (usage.container, namespace, pod)
            cpu_s, memory = cpu_s + usage.cpu_s, memory + usage.memory
            lines += [
                _format_sample("container_cpu_usage_seconds_total", labels, usage.cpu_s, at),
                _format_sample("container_memory_working_set_bytes", labels, usage.memory, at),
                _format_sample("container_start_time_seconds", labels, usage.start_s, at),
            ]
    if lines:
        lines += [
            f"node_cpu_usage_seconds_total {cpu_s}",
            f"node_memory_working_set_bytes {memory}",
        ]
    return "".join(f"{line}\n" for line in lines)


def _format_sample(name: str, labels: tuple[str, str, str], value: float, at: int) -> str:
    container, namespace, pod = labels
    return _LINE.format(
        name=name, container=container, namespace=namespace, pod=pod, value=value, at=at
    )


def _accumulate(
    metrics: ContainerMetrics, previous: ContainerUsage | None, at_s: float, window_s: float
) -> ContainerUsage:
    """Return a container's counters after adding its current CPU rate for the elapsed time."""
    cores = parse(CPU, metrics.usage.get(CPU, "0")) / 1000
    memory = parse(MEMORY, metrics.usage.get(MEMORY, "0"))
    if previous is None:
        return ContainerUsage(metrics.name, cores * window_s, memory, at_s - window_s, at_s)
    cpu_s = previous.cpu_s + cores * max(0.0, at_s - previous.at_s)
    return ContainerUsage(metrics.name, cpu_s, memory, previous.start_s, max(at_s, previous.at_s))
