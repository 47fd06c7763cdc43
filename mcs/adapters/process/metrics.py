"""Prometheus metrics for the event log, API server writes, controllers and the scheduler's state.

Event log:
    mcs_events_appended_total{stream,event}: Events whose append the log acknowledged.
    mcs_append_seconds{stream}: Latency of an append.
    mcs_append_retries_total{subject}: Failed appends that an agent retried.
    mcs_frames_skipped_total{reason,writer}: Frames and events that could not be processed. Only
    schedulers set `writer`, the cluster that wrote them.
    mcs_frames_missing_total{stream}: Frames that a reader found to be missing.
    mcs_log_bytes{stream}: Disk usage of a stream, as reported by the active scheduler.
    mcs_log_limit_bytes: The value of --log-limit, or 0 if there is no limit.
    mcs_nats_certificate_expiration_timestamp_seconds: Expiry of the NATS client certificate.

Scheduler:
    mcs_cycle_seconds: Time from reading observations to storing the resulting decisions.
    mcs_fold_lag_seconds: Age of the newest observation that was folded into the state.
    mcs_pods_waiting: Pods that are waiting to be placed.
    mcs_nodes_reserved{cluster}: Nodes that are reserved for waiting pods.
    mcs_reserved_idle_accelerators{source,cluster,resource}: Reserved accelerators that no pod uses.
    mcs_team_share_ratio{source,team}: A team's dominant share of the fleet.
    mcs_team_entitlement_ratio{source,team}: The share that the weights assign to a team.
    mcs_team_pods_waiting{source,team}: A team's pods that are waiting to be placed.
    mcs_groups_recovering{state}: Pod groups that run only in part, or that restart or move.
    mcs_cluster_observation_age_seconds{cluster}: Log time since a cluster's last observation.

Agent:
    mcs_api_writes_total{verb,kind,result}: Writes to the API server. `result` is `ok` or the name
    of the error.
    mcs_workqueue_depth{queue}: Keys that are waiting in a work queue.
    mcs_workqueue_retries_total{queue}: Keys that were retried after a failure.
    mcs_kubernetes_events_dropped_total{reason}: Kubernetes Events that were not written.
    mcs_objects_skipped_total{resource}: Kubernetes objects that could not be processed.
    mcs_gateway_bytes_total{service}: Bytes forwarded between a Service and its remote pods.

Agent and relay:
    mcs_tunnel_sent_bytes_total{peer}, mcs_tunnel_received_bytes_total{peer}: Bytes of connections.
    mcs_tunnel_connections{peer}: Open connections with another cluster.
    mcs_tunnel_resets_total{peer}: Connections that broke or were aborted.
    mcs_tunnel_refusals_total{peer}: Connections that this process refused.
    mcs_tunnel_limit_refusals_total{peer}: Connections that were refused because of a limit.
    mcs_tunnel_lost_connections_total{peer}: Connections that broke because of mcs or NATS.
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
from mcs.events.groups import GroupState
from mcs.kubernetes.kinds import Kind
from mcs.ports import Clock, Cluster, EventLog, Reader, StoredMessage, Stream

# Importing `State` at run time would load numpy, which costs 16 MiB and which agents do not need.
if TYPE_CHECKING:
    from mcs.projections.state import State

_BUCKETS: Final = (0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0)
_WRITE_VERBS: Final = ("create", "patch", "delete")
# The cycle duration metric measures the time from reading observations to appending decisions. It
# ignores this event type, because an idle scheduler appends a heartbeat several seconds after it
# last read observations.
_HEARTBEAT: Final = "scheduler.heartbeat"
# This maps each counter in `mcs.runtime.counters` to its metric name, label and help text.
_SERVICE_COUNTERS: Final = {
    "append_retries": (
        "mcs_append_retries",
        "subject",
        "Number of failed appends that were retried",
    ),
    "workqueue_retries": (
        "mcs_workqueue_retries",
        "queue",
        "Number of work queue keys that were retried after a failure",
    ),
    "events_dropped": (
        "mcs_kubernetes_events_dropped",
        "reason",
        "Number of Kubernetes Events that were dropped instead of written",
    ),
    "objects_skipped": (
        "mcs_objects_skipped",
        "resource",
        "Number of Kubernetes objects that the agent could not process",
    ),
    "frames_skipped": (
        "mcs_frames_skipped",
        "reason",
        "Number of frames and events that were skipped because they could not be processed",
    ),
    "frames_missing": (
        "mcs_frames_missing",
        "stream",
        "Number of frames that a reader found to be missing from the log",
    ),
    "service_connections_refused": (
        "mcs_service_connections_refused",
        "reason",
        "Number of connections to the Services of a source that the relay refused or ended",
    ),
    "dns_queries": (
        "mcs_dns_queries",
        "result",
        "Number of queries that remote pods sent to the relay's DNS server",
    ),
    "gateway_bytes": (
        "mcs_gateway_bytes",
        "service",
        "Bytes that the gateway forwarded to and from remote pods",
    ),
    "tunnel_sent_bytes": (
        "mcs_tunnel_sent_bytes",
        "peer",
        "Bytes that connections through the tunnel sent to another cluster",
    ),
    "tunnel_received_bytes": (
        "mcs_tunnel_received_bytes",
        "peer",
        "Bytes that connections through the tunnel received from another cluster",
    ),
    "tunnel_connections": (
        "mcs_tunnel_connections",
        "peer",
        "Number of open connections through the tunnel",
    ),
    "tunnel_resets": (
        "mcs_tunnel_resets",
        "peer",
        "Number of connections through the tunnel that broke or were aborted",
    ),
    "tunnel_refusals": (
        "mcs_tunnel_refusals",
        "peer",
        "Number of connections through the tunnel that this process refused",
    ),
    "tunnel_limit_refusals": (
        "mcs_tunnel_limit_refusals",
        "peer",
        "Number of connections through the tunnel that this process refused because of a limit",
    ),
    "tunnel_lost_connections": (
        "mcs_tunnel_lost_connections",
        "peer",
        "Number of open connections that broke because the peer process stopped or was unreachable",
    ),
}
# These counts can decrease, so they are exported as gauges.
_GAUGES: Final = {"tunnel_connections"}


class _EventTag(msgspec.Struct):
    """The type of an event, decoded without its other fields."""

    type: str = ""


class _FrameTags(msgspec.Struct):
    """The event types in a frame."""

    events: list[_EventTag] = []


_tag_decoder = msgspec.json.Decoder(_FrameTags)


def register_certificate_expiry_metric(
    expires_s: Callable[[], float], registry: CollectorRegistry
) -> None:
    """Register a gauge for the expiry of the NATS client certificate.

    Args:
        expires_s: A function that returns the expiry as a Unix time. It is called on each scrape.
        registry: The registry to add the gauge to.
    """
    Gauge(
        "mcs_nats_certificate_expiration_timestamp_seconds",
        "Unix time at which the NATS client certificate expires",
        registry=registry,
    ).set_function(expires_s)


def instrument_api_client(cluster: Cluster, registry: CollectorRegistry) -> Cluster:
    """Wrap an API server client so that its writes are counted."""
    return cast("Cluster", _MeteredCluster(cluster, registry))


class _MeteredCluster:
    """A wrapper around a `Cluster` that counts writes and forwards every call."""

    def __init__(self, cluster: Cluster, registry: CollectorRegistry) -> None:
        self._cluster = cluster
        self._writes = Counter(
            "mcs_api_writes",
            "Number of write requests to the API server",
            ["verb", "kind", "result"],
            registry=registry,
        )

    def __getattr__(self, name: str) -> Any:
        method = getattr(self._cluster, name)
        return self._count_calls(name, method) if name in _WRITE_VERBS else method

    def _count_calls(self, verb: str, write: Callable[..., Awaitable[Any]]) -> Callable[..., Any]:
        async def counted(
            kind: Kind[Any], *args: Any, subresource: str = "", **options: Any
        ) -> Any:
            resource, result = kind.plural, "ok"
            if subresource:
                resource, options["subresource"] = f"{resource}/{subresource}", subresource
            try:
                return await write(kind, *args, **options)
            except McsError as error:
                result = type(error).__name__
                raise
            finally:
                self._writes.labels(verb, resource, result).inc()

        return counted


def instrument_event_log(log: EventLog, clock: Clock, registry: CollectorRegistry) -> EventLog:
    """Wrap an event log so that its appends are counted and timed."""
    return cast("EventLog", _MeteredLog(log, clock, registry))


class _MeteredLog:
    """A wrapper around an `EventLog` that measures appends and forwards every call."""

    def __init__(self, log: EventLog, clock: Clock, registry: CollectorRegistry) -> None:
        self._log = log
        self._clock = clock
        # This is the time of the latest read of observations, or None if no observations were read
        # since the last cycle.
        self._observed_s: float | None = None
        self._events = Counter(
            "mcs_events_appended",
            "Number of events appended to the log",
            ["stream", "event"],
            registry=registry,
        )
        self._append = Histogram(
            "mcs_append_seconds",
            "Latency of an append to the log, in seconds",
            ["stream"],
            buckets=_BUCKETS,
            registry=registry,
        )
        self._cycle = Histogram(
            "mcs_cycle_seconds",
            "Seconds from reading the newest observations to storing the resulting decisions",
            buckets=_BUCKETS,
            registry=registry,
        )

    def __getattr__(self, name: str) -> Any:
        return getattr(self._log, name)

    async def append(
        self, messages: Sequence[tuple[str, bytes]], *, expected_last: int | None = None
    ) -> int:
        """Append messages to the log, and record the latency and the event types."""
        stream = Stream.of(messages[0][0])
        started_s = self._clock.monotonic()
        sequence = await self._log.append(messages, expected_last=expected_last)
        ended_s = self._clock.monotonic()
        self._append.labels(stream).observe(ended_s - started_s)
        tags = [event.type for _, data in messages for event in _tag_decoder.decode(data).events]
        for tag in tags:
            self._events.labels(stream, tag).inc()
        if stream is Stream.DECISIONS and self._observed_s is not None and tags != [_HEARTBEAT]:
            self._cycle.observe(ended_s - self._observed_s)
            self._observed_s = None
        return sequence

    async def read(self, stream: Stream, *, after: int = 0, subject: str = "") -> Reader:
        """Return a reader for a stream. Reading observations starts timing a scheduler cycle."""
        reader = await self._log.read(stream, after=after, subject=subject)
        if stream is Stream.DECISIONS:
            return reader
        return cast("Reader", _MeteredReader(reader, self))

    def start_cycle_timer(self) -> None:
        """Start timing a scheduler cycle, which ends when the next decisions are stored."""
        self._observed_s = self._clock.monotonic()


class _MeteredReader:
    """A wrapper around a `Reader` of observations that starts timing a scheduler cycle."""

    def __init__(self, reader: Reader, log: _MeteredLog) -> None:
        self._reader = reader
        self._log = log

    def __getattr__(self, name: str) -> Any:
        return getattr(self._reader, name)

    async def next(
        self, *, limit: int = 1000, timeout_s: float | None = None
    ) -> list[StoredMessage]:
        """Return the next messages, and start timing a scheduler cycle if there are any."""
        messages = await self._reader.next(limit=limit, timeout_s=timeout_s)
        if messages:
            self._log.start_cycle_timer()
        return messages


class _CallbackCollector(Collector):
    """A Prometheus collector that computes its metrics on each scrape."""

    def __init__(
        self, compute: Callable[[], Iterator[Metric]], registry: CollectorRegistry
    ) -> None:
        self._compute = compute
        registry.register(self)

    def collect(self) -> Iterator[Metric]:
        """Return the current values of the metrics."""
        return self._compute()


class MeteredQueue(Protocol):
    """The part of a work queue's interface that metrics need."""

    @property
    def depth(self) -> int:
        """The number of keys that are waiting to be processed."""


def register_controller_metrics(
    counters: Mapping[tuple[Any, str], int],
    queues: Mapping[str, MeteredQueue],
    registry: CollectorRegistry,
) -> None:
    """Register metrics for the counters in `mcs.runtime.counters` and for work queue depths."""

    def collect() -> Iterator[Metric]:
        depth = GaugeMetricFamily(
            "mcs_workqueue_depth", "Number of keys waiting in a work queue", labels=["queue"]
        )
        for queue_name, queue in sorted(queues.items()):
            depth.add_metric([queue_name], queue.depth)
        yield depth
        counted = sorted(counters.items())
        for name, (metric, label, help_text) in _SERVICE_COUNTERS.items():
            family_type = GaugeMetricFamily if name in _GAUGES else CounterMetricFamily
            family = family_type(metric, help_text, labels=[label])
            for (counter, value), count in counted:
                if counter == name:
                    family.add_metric([value], count)
            yield family

    _CallbackCollector(collect, registry)


def register_log_size_metrics(
    used_bytes: Callable[[], Mapping[Stream, int]], limit: int, registry: CollectorRegistry
) -> None:
    """Register gauges for the disk usage of each stream and for their combined limit."""

    def collect() -> Iterator[Metric]:
        help_text = "Maximum disk usage of the log in bytes, or 0 if there is no limit"
        yield GaugeMetricFamily("mcs_log_limit_bytes", help_text, value=limit)
        family = GaugeMetricFamily(
            "mcs_log_bytes", "Disk usage of a stream in bytes", labels=["stream"]
        )
        for stream, size in sorted(used_bytes().items()):
            family.add_metric([stream], size)
        yield family

    _CallbackCollector(collect, registry)


def register_state_metrics(
    state: Callable[[], State], clock: Clock, registry: CollectorRegistry
) -> None:
    """Register the metrics that are computed from the scheduler's state."""
    # This import loads numpy, which agents do not need.
    from mcs.adapters.process.team_metrics import collect_team_metrics

    _CallbackCollector(lambda: collect_team_metrics(state()), registry)
    _CallbackCollector(lambda: _collect_state_metrics(state(), clock.now()), registry)


def _collect_state_metrics(state: State, now_s: float) -> Iterator[Metric]:
    lag_s = max(0.0, now_s - state.now_ns / 1e9) if state.now_ns else 0.0
    lag_help = "Age in seconds of the newest observation that the scheduler has processed"
    yield GaugeMetricFamily("mcs_fold_lag_seconds", lag_help, value=lag_s)
    waiting = state.backlog.queue.count
    yield GaugeMetricFamily(
        "mcs_pods_waiting", "Number of pods waiting to be placed", value=waiting
    )
    skipped = CounterMetricFamily(
        "mcs_frames_skipped",
        "Number of frames and events that were skipped because they could not be processed",
        labels=["reason", "writer"],
    )
    for reason, entry in sorted(state.skipped.items()):
        for writer, count in sorted(entry.writers.items()):
            skipped.add_metric([reason, writer], count)
    yield skipped
    age = GaugeMetricFamily(
        "mcs_cluster_observation_age_seconds",
        "Seconds since a cluster's last observation was stored in the log",
        labels=["cluster"],
    )
    for name, member in sorted(state.membership.members.items()):
        if not member.removed:
            # `state.elapsed_ms` is the time of the newest observation from any cluster, not the
            # current time. Add `lag_s`, the time since that observation, to get the current age.
            age.add_metric([name], (state.elapsed_ms - member.last_seen_ms) / 1000 + lag_s)
    yield age
    yield _count_reserved_nodes(state)
    yield _count_recovering_groups(state)


def _count_recovering_groups(state: State) -> Metric:
    family = GaugeMetricFamily(
        "mcs_groups_recovering",
        "Number of pod groups that run only in part, or that restart or move",
        labels=["state"],
    )
    # Denied evictions count as blocked, so that one alert finds all groups that need manual action.
    recoveries = (each.recovery for each in state.groups.recovering.values())
    states = [GroupState.BLOCKED if each.obstacle else each.state for each in recoveries]
    for each in (GroupState.DEGRADED, GroupState.BLOCKED, GroupState.RESTARTING, GroupState.MOVING):
        family.add_metric([each.value], states.count(each))
    return family


def _count_reserved_nodes(state: State) -> Metric:
    family = GaugeMetricFamily(
        "mcs_nodes_reserved",
        "Number of nodes in a cluster that are reserved for waiting pods",
        labels=["cluster"],
    )
    # A node can be in two reservations while the holder of the first one is starting.
    nodes = {(n.cluster, n.name) for each in state.node_reservations.values() for n in each.nodes}
    for name, member in sorted(state.membership.members.items()):
        if not member.removed:
            family.add_metric([name], sum(cluster == name for cluster, _ in nodes))
    return family
