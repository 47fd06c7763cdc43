"""Prometheus metrics: what passes the ports, what services count, and a scheduler's state.

mcs_events_appended_total{stream,event}     events that the log confirmed
mcs_append_seconds{stream}                  one append, from the call to the answer
mcs_append_retries_total{subject}           appends of an agent that failed and were retried
mcs_cycle_seconds                           from the newest observations to their decisions
mcs_api_writes_total{verb,kind,result}      writes to the API server; result ok or the error
mcs_workqueue_depth{queue}                  keys of a work queue that wait for their turn
mcs_workqueue_retries_total{queue}          keys of a work queue that failed and were retried
mcs_kubernetes_events_dropped_total{reason} Kubernetes Events that were not written
mcs_objects_skipped_total{resource}         Kubernetes objects that could not be handled
mcs_frames_skipped_total{reason,writer}     frames and events that could not be used; schedulers
                                            show which cluster wrote them
mcs_frames_missing_total{stream}            frames that a reader found missing
mcs_gateway_bytes_total{service}            bytes between a Service and its pods elsewhere
mcs_fold_lag_seconds                        age of the newest observation folded
mcs_pods_waiting                            pods that wait for a cluster
mcs_log_bytes{stream}                       what the log takes on disk (active scheduler)
mcs_log_limit_bytes                         what it may take (--log-limit); 0: no limit
mcs_cluster_observation_age_seconds{cluster}          log time since a cluster's last observation
mcs_nats_certificate_expiration_timestamp_seconds     when the certificate for NATS expires
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final, Protocol, cast

import msgspec
from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from mcs.errors import McsError
from mcs.kubernetes.kinds import Kind
from mcs.ports import Clock, Cluster, EventLog, Reader, Stored, Stream

if TYPE_CHECKING:  # agents import this module and need no numpy: 16 MiB
    from mcs.projections.state import State

_BUCKETS: Final = (0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0)
_WRITES: Final = ("create", "patch", "delete")
_HEARTBEAT: Final = "scheduler.heartbeat"  # an idle scheduler appends it, seconds later
_SERVICE_COUNTERS: Final = {  # name in ``mcs.runtime.counters`` → metric, its label, meaning
    "append_retries": ("mcs_append_retries", "subject", "Appends retried"),
    "workqueue_retries": ("mcs_workqueue_retries", "queue", "Keys of a work queue retried"),
    "events_dropped": ("mcs_kubernetes_events_dropped", "reason", "Kubernetes Events not written"),
    "objects_skipped": ("mcs_objects_skipped", "resource", "Kubernetes objects not handled"),
    "frames_skipped": ("mcs_frames_skipped", "reason", "Frames and events that could not be used"),
    "frames_missing": ("mcs_frames_missing", "stream", "Frames that a reader found missing"),
    "gateway_bytes": ("mcs_gateway_bytes", "service", "Bytes to and from pods elsewhere"),
}


class _Tag(msgspec.Struct):
    type: str = ""


class _Tags(msgspec.Struct):
    events: list[_Tag] = []


_tags = msgspec.json.Decoder(_Tags)


def meter_expiration(expires_s: Callable[[], float], registry: CollectorRegistry) -> None:
    """Report when the certificate for NATS expires (Unix)."""
    Gauge(
        "mcs_nats_certificate_expiration_timestamp_seconds",
        "When the certificate for NATS expires",
        registry=registry,
    ).set_function(expires_s)


def metered_cluster(cluster: Cluster, registry: CollectorRegistry) -> Cluster:
    """``cluster``, with its writes counted."""
    return cast("Cluster", _MeteredCluster(cluster, registry))


class _MeteredCluster:
    """Counts writes, and passes every call on."""

    def __init__(self, cluster: Cluster, registry: CollectorRegistry) -> None:
        self._cluster = cluster
        self._writes = Counter(
            "mcs_api_writes",
            "Writes to the API server",
            ["verb", "kind", "result"],
            registry=registry,
        )

    def __getattr__(self, name: str) -> Any:
        method = getattr(self._cluster, name)
        return self._counted(name, method) if name in _WRITES else method

    def _counted(self, verb: str, write: Callable[..., Awaitable[Any]]) -> Callable[..., Any]:
        async def counted(
            kind: Kind[Any], *args: Any, subresource: str = "", **options: Any
        ) -> Any:
            what, result = kind.plural, "ok"
            if subresource:
                what, options["subresource"] = f"{what}/{subresource}", subresource
            try:
                return await write(kind, *args, **options)
            except McsError as error:
                result = type(error).__name__
                raise
            finally:
                self._writes.labels(verb, what, result).inc()

        return counted


def metered_log(log: EventLog, clock: Clock, registry: CollectorRegistry) -> EventLog:
    """``log``, with its appends counted and timed."""
    return cast("EventLog", _MeteredLog(log, clock, registry))


class _MeteredLog:
    """Counts and times appends, and passes every call on."""

    def __init__(self, log: EventLog, clock: Clock, registry: CollectorRegistry) -> None:
        self._log = log
        self._clock = clock
        self._observed_s: float | None = None  # when observations were read, since the last append
        self._events = Counter(
            "mcs_events_appended", "Events stored", ["stream", "event"], registry=registry
        )
        self._append = Histogram(
            "mcs_append_seconds",
            "One append, from the call to the answer",
            ["stream"],
            buckets=_BUCKETS,
            registry=registry,
        )
        self._cycle = Histogram(
            "mcs_cycle_seconds",
            "From the newest observations until the decisions on them are stored",
            buckets=_BUCKETS,
            registry=registry,
        )

    def __getattr__(self, name: str) -> Any:
        return getattr(self._log, name)

    async def append(
        self, messages: Sequence[tuple[str, bytes]], *, expected_last: int | None = None
    ) -> int:
        """See ``EventLog.append``."""
        stream = Stream.of(messages[0][0])
        begun_s = self._clock.monotonic()
        sequence = await self._log.append(messages, expected_last=expected_last)
        ended_s = self._clock.monotonic()
        self._append.labels(stream).observe(ended_s - begun_s)
        tags = [event.type for _, data in messages for event in _tags.decode(data).events]
        for tag in tags:
            self._events.labels(stream, tag).inc()
        if stream is Stream.DECISIONS and self._observed_s is not None and tags != [_HEARTBEAT]:
            self._cycle.observe(ended_s - self._observed_s)
            self._observed_s = None
        return sequence

    async def read(self, stream: Stream, *, after: int = 0, subject: str = "") -> Reader:
        """See ``EventLog.read``."""
        reader = await self._log.read(stream, after=after, subject=subject)
        if stream is Stream.DECISIONS:
            return reader
        return cast("Reader", _MeteredReader(reader, self))

    def observed(self) -> None:
        """Observations were read: the next decisions answer them."""
        self._observed_s = self._clock.monotonic()


class _MeteredReader:
    """Notes when observations are read, and passes every call on."""

    def __init__(self, reader: Reader, log: _MeteredLog) -> None:
        self._reader = reader
        self._log = log

    def __getattr__(self, name: str) -> Any:
        return getattr(self._reader, name)

    async def next(self, *, limit: int = 1000, timeout_s: float | None = None) -> list[Stored]:
        """See ``Reader.next``."""
        messages = await self._reader.next(limit=limit, timeout_s=timeout_s)
        if messages:
            self._log.observed()
        return messages


class _Collected(Collector):
    """Metrics that are made anew whenever somebody asks for them."""

    def __init__(self, make: Callable[[], Iterator[Metric]], registry: CollectorRegistry) -> None:
        self._make = make
        registry.register(self)

    def collect(self) -> Iterator[Metric]:
        """The numbers of now."""
        return self._make()


class Queue(Protocol):
    """What is shown of a work queue."""

    @property
    def depth(self) -> int:
        """How many keys wait for their turn."""


def meter_services(
    counters: Mapping[tuple[Any, str], int],
    queues: Mapping[str, Queue],
    registry: CollectorRegistry,
) -> None:
    """Show the counters of ``mcs.runtime.counters``, and the work queues, by name."""

    def collect() -> Iterator[Metric]:
        depth = GaugeMetricFamily(
            "mcs_workqueue_depth", "Keys of a work queue that wait for their turn", labels=["queue"]
        )
        for queue, found in sorted(queues.items()):
            depth.add_metric([queue], found.depth)
        yield depth
        counted = sorted(counters.items())
        for name, (metric, label, meaning) in _SERVICE_COUNTERS.items():
            family = CounterMetricFamily(metric, meaning, labels=[label])
            for (counter, value), count in counted:
                if counter == name:
                    family.add_metric([value], count)
            yield family

    _Collected(collect, registry)


def meter_log_bytes(
    used: Callable[[], Mapping[Stream, int]], limit: int, registry: CollectorRegistry
) -> None:
    """Show what each stream takes on disk, and the limit for both."""

    def collect() -> Iterator[Metric]:
        meaning = "Bytes that the log may take on disk; 0: no limit"
        yield GaugeMetricFamily("mcs_log_limit_bytes", meaning, value=limit)
        family = GaugeMetricFamily("mcs_log_bytes", "Bytes of a stream on disk", labels=["stream"])
        for stream, size in sorted(used().items()):
            family.add_metric([stream], size)
        yield family

    _Collected(collect, registry)


def meter_state(state: Callable[[], State], clock: Clock, registry: CollectorRegistry) -> None:
    """Show a scheduler's state."""
    _Collected(lambda: _metrics_of(state(), clock.now()), registry)


def _metrics_of(state: State, now_s: float) -> Iterator[Metric]:
    lag_s = max(0.0, now_s - state.now_ns / 1e9) if state.now_ns else 0.0
    lag = "Seconds since the newest observation folded was stored"
    yield GaugeMetricFamily("mcs_fold_lag_seconds", lag, value=lag_s)
    waiting = state.backlog.queue.count
    yield GaugeMetricFamily("mcs_pods_waiting", "Pods that wait for a cluster", value=waiting)
    skipped = CounterMetricFamily(
        "mcs_frames_skipped",
        "Frames and events that could not be used",
        labels=["reason", "writer"],
    )
    for reason, entry in sorted(state.skipped.items()):
        for writer, count in sorted(entry.writers.items()):
            skipped.add_metric([reason, writer], count)
    yield skipped
    age = GaugeMetricFamily(
        "mcs_cluster_observation_age_seconds",
        "Log time since a cluster's last observation",
        labels=["cluster"],
    )
    for name, member in sorted(state.membership.members.items()):
        if not member.removed:
            age.add_metric([name], (state.elapsed_ms - member.last_seen_ms) / 1000 + lag_s)
    yield age
