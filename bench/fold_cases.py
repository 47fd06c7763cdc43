"""The in-memory logs that `bench.fold` folds, each dominated by one kind of event.

Observations are written in the format of the agents, and decisions come from the real scheduling
code.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any, Final, NamedTuple

import msgspec

from bench.cycles import InMemoryScheduler
from bench.observation_writer import (
    ObservationWriter,
    build_pod_observed,
    build_proxy_observed,
    make_cluster_names,
    make_uid,
    split_into_chunks,
)
from bench.recorded import Recording, load_recording
from bench.shapes import build_node_observed, generate_shapes, make_node_name
from mcs.events import subjects
from mcs.events.decisions import PodPlaced
from mcs.events.frames import DecisionFrame
from mcs.events.observations import (
    DelegateGone,
    DelegateObserved,
    End,
    Observation,
    Phase,
    PodGone,
    PodObserved,
    PodsObserved,
    ProxyGone,
)
from mcs.ports import StoredMessage, Stream

_decisions = msgspec.json.Decoder(DecisionFrame)
_STATUS: Final = msgspec.Raw(
    b'{"phase":"Running","conditions":[{"type":"PodScheduled","status":"True"},{"type":"Ready",'
    b'"status":"True"}],"containerStatuses":[{"name":"main","ready":true,"restartCount":0,'
    b'"state":{"running":{"startedAt":"2026-01-01T00:00:01Z"}}}]}'
)
# A columnar event with this many pods fills a frame of 256 KiB.
_PODS_PER_EVENT: Final = 4000


class FoldCase(NamedTuple):
    """A log to fold in one benchmark case.

    Attributes:
        name: The name of the case in the results.
        messages: The messages of both streams, in fold order.
        before: The number of leading messages that only set up the state and are not timed.
        events: The number of events in the timed messages.
    """

    name: str
    messages: Sequence[StoredMessage]
    before: int
    events: int


class LogBuilder:
    """A builder that collects the messages of both streams in one list, in fold order."""

    def __init__(self) -> None:
        self.messages: list[StoredMessage] = []
        self.core = InMemoryScheduler()
        self.messages += [stored for stored, _ in self.core.written]
        self.feed = ObservationWriter(self._append)
        self._begun = (0, 0)

    def begin(self) -> None:
        """Mark the start of the timed messages."""
        self._begun = (len(self.messages), self.feed.events)

    def run_cycle(self) -> list[PodPlaced]:
        """Run a scheduling cycle, append its decisions, and return its placements."""
        placed = self.core.cycle().placed
        self.messages += [stored for stored, _ in self.core.written]
        return placed

    def to_case(self, name: str, decisions: int = 0) -> FoldCase:
        """Return the log as a benchmark case in which the messages since `begin` are timed."""
        before, events = self._begun
        return FoldCase(name, self.messages, before, self.feed.events - events + decisions)

    def _append(self, stored: StoredMessage) -> None:
        self.messages.append(stored)
        self.core.take(stored)


def join_clusters(log: LogBuilder, clusters: int) -> list[str]:
    """Join this many clusters to the federation, and return their names."""
    names = make_cluster_names(clusters)
    for name in names:
        log.feed.join(name)
    return names


def build_node_resync(clusters: int, count: int) -> FoldCase:
    """Return a log with a full resync of the nodes of each cluster."""
    log = LogBuilder()
    names = join_clusters(log, clusters)
    log.begin()
    for name in names:
        log.feed.resync(
            name, subjects.CAPACITY, (build_node_observed(number) for number in range(count))
        )
    return log.to_case("full resync of nodes")


def build_pod_resync(clusters: int, count: int, pods: int, *, columns: bool) -> FoldCase:
    """Return a log with a full resync of nodes and pods, in which only the pods are timed."""
    log = LogBuilder()
    names = join_clusters(log, clusters)
    per_cluster = pods // clusters
    for name in names:
        log.feed.resync(
            name, subjects.CAPACITY, (build_node_observed(number) for number in range(count))
        )
    log.begin()
    for index, name in enumerate(names):
        observed = (
            build_pod_observed(index * per_cluster + number, make_node_name(number % count))
            for number in range(per_cluster)
        )
        batch = to_columnar_events(observed) if columns else observed
        log.feed.resync(name, subjects.CAPACITY, batch)
    case = log.to_case(f"full resync of pods{', as columns' if columns else ''}")
    return case._replace(events=per_cluster * clusters)


def to_columnar_events(pods: Iterator[PodObserved]) -> Iterator[Observation]:
    """Convert pod observations into columnar `PodsObserved` events.

    Such an event stores each distinct value once, and an index into those values for each pod.
    """
    for batch in split_into_chunks(pods, _PODS_PER_EVENT):
        nodes, node = _index_values([pod.node for pod in batch])
        namespaces, namespace = _index_values([pod.namespace for pod in batch])
        texts, request_indices = _index_values([msgspec.json.encode(pod.requests) for pod in batch])
        yield PodsObserved(
            nodes=nodes,
            namespaces=namespaces,
            requests=tuple(msgspec.json.decode(text) for text in texts),
            uid=tuple(pod.uid for pod in batch),
            name=tuple(pod.name for pod in batch),
            namespace=namespace,
            node=node,
            request=request_indices,
        )


def _index_values(values: list[Any]) -> tuple[tuple[Any, ...], tuple[int, ...]]:
    """Return the distinct values, and for each input value its index among them."""
    distinct = tuple(dict.fromkeys(values))
    numbers = {value: number for number, value in enumerate(distinct)}
    return distinct, tuple(numbers[value] for value in values)


def build_steady_changes(clusters: int, count: int, events: int) -> FoldCase:
    """Return a log of steady churn: small frames with pod and node changes, and heartbeats."""
    log, rng = LogBuilder(), random.Random(5)
    names = join_clusters(log, clusters)
    running: dict[str, list[str]] = {}
    serial = 0
    for name in names:
        log.feed.resync(
            name, subjects.CAPACITY, (build_node_observed(number) for number in range(count))
        )
        initial_pods = [
            build_pod_observed(serial + number, make_node_name(number % count))
            for number in range(count)
        ]
        serial += count
        log.feed.observe(name, subjects.CAPACITY, *initial_pods)
        running[name] = [pod.uid for pod in initial_pods]
    log.begin()
    begun = log.feed.events
    while log.feed.events < begun + events:
        for name in names:
            batch: list[Observation] = []
            for _ in range(rng.choice((1, 2, 6))):
                serial += 1
                batch.append(build_pod_observed(serial, make_node_name(rng.randrange(count))))
                at = rng.randrange(len(running[name]))
                batch.append(PodGone(uid=running[name][at]))
                running[name][at] = make_uid(serial)
            if rng.random() < 0.2:
                batch.append(build_node_observed(rng.randrange(count), generation=serial))
            log.feed.observe(name, subjects.CAPACITY, *batch)
        if rng.random() < 0.05:
            log.feed.heartbeats()
    return log.to_case("steady changes")


def build_pod_lifecycles(clusters: int, count: int, events: int) -> FoldCase:
    """Return a log with the complete lifecycles of elected pods, including the decisions."""
    log = LogBuilder()
    names = join_clusters(log, clusters)
    for name in names:
        log.feed.resync(
            name, subjects.CAPACITY, (build_node_observed(number) for number in range(count))
        )
    pod_shapes, serial, decisions = generate_shapes(32), 0, 0
    log.begin()
    begun = log.feed.events
    while log.feed.events + decisions < begun + events:
        for source in names[:4]:
            batch = [
                build_proxy_observed(serial + number, pod_shapes[number]) for number in range(32)
            ]
            serial += 32
            log.feed.observe(source, subjects.PROXY, *batch)
        placed = log.run_cycle()
        decisions += len(placed)
        for phase, bound in (
            (Phase.PENDING, False),
            (Phase.PENDING, True),
            (Phase.RUNNING, True),
            (Phase.SUCCEEDED, True),
        ):
            write_delegate_events(
                log.feed, placed, partial(build_delegate_observed, phase=phase, bound=bound)
            )
        for placement in placed:
            named = {"namespace": placement.namespace, "name": placement.name}
            log.feed.observe(
                placement.source, subjects.PROXY, ProxyGone(uid=placement.uid, **named)
            )
        write_delegate_events(log.feed, placed, build_delegate_gone)
    return log.to_case("lives of elected pods", decisions)


def write_delegate_events(
    feed: ObservationWriter, placed: list[PodPlaced], event: Callable[[PodPlaced], Observation]
) -> None:
    """Write one delegate observation for each placement, as the agent of its target would."""
    channels: dict[tuple[str, str], list[Observation]] = {}
    for placement in placed:
        channels.setdefault((placement.target, placement.source), []).append(event(placement))
    for (target, source), events in channels.items():
        feed.observe(target, subjects.delegate_channel(source), *events)


def build_delegate_observed(placed: PodPlaced, *, phase: Phase, bound: bool) -> DelegateObserved:
    """Return the observation that a placement's delegate is in the given phase."""
    return DelegateObserved(
        placement=placed.placement,
        namespace=placed.namespace,
        name=placed.delegate,
        uid=f"d-{placed.uid}",
        phase=phase,
        node=placed.node if bound else "",
        requests=placed.requests,
        started=phase is not Phase.PENDING,
        status=_STATUS,
    )


def build_delegate_gone(placed: PodPlaced) -> DelegateGone:
    """Return the observation that a placement's delegate has succeeded and was deleted."""
    return DelegateGone(
        placement=placed.placement,
        namespace=placed.namespace,
        name=placed.delegate,
        end=End.SUCCEEDED,
    )


def build_mixed_case(events: int) -> FoldCase:
    """Return the log of `bench.recorded`, which mixes all kinds of events."""
    recording = load_recording(events)
    return FoldCase("mixed", list(merge_streams(recording)), 0, recording.events)


def merge_streams(recording: Recording) -> Iterator[StoredMessage]:
    """Yield the messages of both streams, each decision after the observations it is based on."""
    observed = iter(recording.messages[Stream.OBSERVATIONS])
    sequence = 0
    for stored in recording.messages[Stream.DECISIONS]:
        while sequence < _decisions.decode(stored.data).based_on:
            observation = next(observed)
            sequence = observation.sequence
            yield observation
        yield stored
    yield from observed
