"""Deterministic generator for the log of a busy federation, with real scheduler decisions.

There are eight clusters with forty nodes each. Each simulated second contains heartbeats, ordinary
pods that are created and deleted, and proxies that arrive, are placed by `schedule`, run and end.
Events are grouped into frames as an agent's publisher groups them, so a burst shares one frame.

The log is cached as an export, which every command can read, such as `mcs verify --log FOLDER`.
"""

from __future__ import annotations

import asyncio
import json
import random
import shutil
import tempfile
from collections import deque
from pathlib import Path
from typing import Final

import msgspec

from bench.observation_writer import ObservationWriter
from bench.report import print_progress
from bench.shapes import GIB
from mcs.adapters.archive.reader import open_exported_log
from mcs.adapters.archive.writer import open_archive
from mcs.adapters.process.clock import SystemClock
from mcs.decisions.cycle import compute_cycle_decisions
from mcs.decisions.cycle_frames import build_cycle_frames
from mcs.events import subjects
from mcs.events.decisions import (
    Decision,
    PlacementWithdrawn,
    PodPlaced,
    Policy,
    PolicyActivated,
    SchedulerClaimed,
    SchedulerHeartbeat,
)
from mcs.events.frames import SCHEMA
from mcs.events.observations import (
    ClusterHeartbeat,
    DelegateGone,
    DelegateObserved,
    End,
    NodeObserved,
    Observation,
    Phase,
    PodGone,
    PodObserved,
    ProxyGone,
    ProxyObserved,
)
from mcs.ports import StoredMessage, Stream
from mcs.projections.state import RULES, State
from mcs.query.audit.export import copy_log_to_archive
from mcs.testing.event_log import MemoryBroker

# This number is part of the cache key. Increase it whenever the generator's output changes.
GENERATION: Final = 6
_CLUSTERS: Final = tuple(f"c{number}" for number in range(1, 9))
_NODES: Final = 40
_NS_PER_S: Final = 1_000_000_000
_STATUS: Final = msgspec.Raw(
    json.dumps(
        {
            "phase": "Running",
            "conditions": [
                {"type": kind, "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"}
                for kind in ("PodScheduled", "Initialized", "ContainersReady", "Ready")
            ],
            "containerStatuses": [
                {
                    "name": "main",
                    "ready": True,
                    "restartCount": 0,
                    "state": {"running": {"startedAt": "2026-01-01T00:00:01Z"}},
                }
            ],
            "startTime": "2026-01-01T00:00:00Z",
        },
        separators=(",", ":"),
    ).encode()
)


class Recording:
    """The messages of both streams, and the number of events in them."""

    def __init__(self) -> None:
        self.messages: dict[Stream, list[StoredMessage]] = {stream: [] for stream in Stream}
        self.events = 0

    def to_broker(self) -> MemoryBroker:
        """Return a new in-memory broker that contains the recorded messages."""
        broker = MemoryBroker(SystemClock())
        for stream, messages in self.messages.items():
            for stored in messages:
                broker.streams[stream].add(stored.subject, stored.data, stored.time_ns)
        return broker


class _RecordingWriter(ObservationWriter):
    """A writer that records observations, and runs the scheduler's core on them."""

    def __init__(self, seed: int) -> None:
        super().__init__(self._fold_observation)
        self.recording = Recording()
        self.rng = random.Random(seed)
        self.state = State()
        activated = PolicyActivated(rules=RULES, schema=SCHEMA, version="bench", policy=Policy())
        self._append((SchedulerClaimed(term=1, id="bench"), activated))

    def cycle(self) -> tuple[Decision, ...]:
        """Run a scheduling cycle, and return its decisions. An empty cycle writes a heartbeat."""
        events = compute_cycle_decisions(self.state)
        self._append(events or (SchedulerHeartbeat(),))
        return events

    def _append(self, events: tuple[Decision, ...]) -> None:
        cycle = build_cycle_frames(self.state, max(1, self.state.term), events)
        pairs = zip(cycle.frames, cycle.messages, strict=True)
        for sequence, (frame, (subject, data)) in enumerate(pairs, cycle.after + 1):
            self.events += len(frame.events)
            self._record(StoredMessage(sequence, subject, self.now_ns, data))
            self.state.fold_decision_frame(sequence, subject, data, frame)

    def _fold_observation(self, stored: StoredMessage) -> None:
        self.state.observe(stored.sequence, stored.subject, stored.time_ns, stored.data)
        self._record(stored)

    def _record(self, stored: StoredMessage) -> None:
        self.recording.messages[Stream.of(stored.subject)].append(stored)
        self.recording.events = self.events


class _EventGenerator:
    """A generator of the observations that the agents of all clusters would write."""

    def __init__(self, writer: _RecordingWriter) -> None:
        self._writer, self._rng = writer, writer.rng
        self._pods: dict[str, deque[str]] = {cluster: deque() for cluster in _CLUSTERS}
        self._running: deque[PodPlaced] = deque()
        self._serial = 0
        for cluster in _CLUSTERS:
            writer.join(cluster)
            writer.resync(cluster, subjects.CAPACITY, map(_build_node_observed, range(_NODES)))
            writer.resync(cluster, subjects.PROXY, ())

    def generate_second(self) -> None:
        """Generate one second of the log, with heartbeats and four scheduling cycles."""
        for cluster in _CLUSTERS:
            self._write_heartbeat(cluster)
        for _ in range(4):
            for cluster in _CLUSTERS:
                self._churn_ordinary_pods(cluster)
            self._add_proxies(self._rng.choice(_CLUSTERS), self._rng.choice((1, 1, 4, 32)))
            self._start_delegates(self._writer.cycle())
            while len(self._running) > 600:
                self._finish_pod(self._running.popleft())
            self._writer.now_ns += _NS_PER_S // 5

    def _write_heartbeat(self, cluster: str) -> None:
        totals = {"cpu": 640_000, "memory": 40 * 64 * GIB, "pods": 4400}
        self._writer.observe(
            cluster,
            subjects.CLUSTER,
            ClusterHeartbeat(
                allocatable=totals,
                free=totals,
                kubernetes="v1.36.3",
                nodes=_NODES,
                resyncs={subjects.CAPACITY: 2, subjects.PROXY: 4},
                decision=self._writer.state.decided,
            ),
        )

    def _churn_ordinary_pods(self, cluster: str) -> None:
        """Create some ordinary pods, delete the oldest beyond 400, and sometimes report a node."""
        events: list[Observation] = []
        for _ in range(self._rng.choice((1, 2, 6))):
            self._serial += 1
            uid = f"pod-{self._serial:08d}-7d88-4aab-9e9c-5fac945d0000"
            node = f"n{self._rng.randrange(_NODES)}"
            requests = {"cpu": 100, "memory": GIB // 8}
            name = f"web-{self._serial}"
            events.append(
                PodObserved(uid=uid, namespace="shop", name=name, node=node, requests=requests)
            )
            self._pods[cluster].append(uid)
        while len(self._pods[cluster]) > 400:
            events.append(PodGone(uid=self._pods[cluster].popleft()))
        if self._rng.random() < 0.05:
            events.append(_build_node_observed(self._rng.randrange(_NODES)))
        self._writer.observe(cluster, subjects.CAPACITY, *events)

    def _add_proxies(self, source: str, count: int) -> None:
        """Report `count` new proxies in the source cluster."""
        events = []
        for _ in range(count):
            self._serial += 1
            name = f"step-{self._serial}"
            events.append(
                ProxyObserved(
                    uid=f"{self._serial:08d}-4aab-7d88-9e9c-5fac945d0000",
                    namespace="default",
                    name=name,
                    created="2026-01-01T00:00:00Z",
                    digest=f"{self._rng.getrandbits(128):032x}",
                    requests={"cpu": 250, "memory": GIB // 2},
                )
            )
        self._writer.observe(source, subjects.PROXY, *events)

    def _start_delegates(self, decided: tuple[Decision, ...]) -> None:
        """Report the delegate of each new placement as pending, then bound, then running."""
        by_channel: dict[tuple[str, str], list[PodPlaced]] = {}
        for event in decided:
            assert not isinstance(event, PlacementWithdrawn), "nothing is withdrawn in this log"
            if isinstance(event, PodPlaced):
                by_channel.setdefault((event.target, event.source), []).append(event)
                self._running.append(event)
        for placed in by_channel.values():
            self._report_delegates(placed, Phase.PENDING)
            self._report_delegates(placed, Phase.PENDING, bound=True)
            self._report_delegates(placed, Phase.RUNNING, bound=True)

    def _report_delegates(
        self, placed: list[PodPlaced], phase: Phase, *, bound: bool = False
    ) -> None:
        target, channel = placed[0].target, subjects.delegate_channel(placed[0].source)
        events = [
            _build_delegate_observed(each, phase, each.node if bound else "") for each in placed
        ]
        self._writer.observe(target, channel, *events)

    def _finish_pod(self, placed: PodPlaced) -> None:
        self._report_delegates([placed], Phase.SUCCEEDED, bound=True)
        name = {"namespace": placed.namespace, "name": placed.name}
        gone = ProxyGone(uid=placed.uid, **name)
        self._writer.observe(placed.source, subjects.PROXY, gone)
        channel = subjects.delegate_channel(placed.source)
        ended = DelegateGone(placement=placed.placement, end=End.SUCCEEDED, **name)
        self._writer.observe(placed.target, channel, ended)


def load_recording(events: int) -> Recording:
    """Return a log with at least this many events, and generate it if it is not cached."""
    folder = Path(tempfile.gettempdir()) / f"mcs-bench-log-{GENERATION}-{SCHEMA}.{RULES}-{events}"
    if not (folder / "whole").exists():
        shutil.rmtree(folder, ignore_errors=True)
        print_progress(f"generating a log of {events:,} events in {folder}")
        _write_cache(_generate(events), folder)
    print_progress(f"reading {folder}")
    return asyncio.run(_read_cache(folder))


def _generate(events: int) -> Recording:
    writer = _RecordingWriter(seed=4)
    federation = _EventGenerator(writer)
    while writer.recording.events < events:
        federation.generate_second()
    return writer.recording


def _write_cache(recording: Recording, folder: Path) -> None:
    with open_archive(folder, SystemClock()) as archive:
        asyncio.run(copy_log_to_archive(recording.to_broker().connect(), archive))
    # This marker file is written last, so an interrupted export is never used as a cache.
    (folder / "whole").write_text(f"{recording.events}\n")


async def _read_cache(folder: Path) -> Recording:
    log, recording = open_exported_log(folder), Recording()
    for stream in Stream:
        reader, last = await log.read(stream), (await log.info(stream)).last
        messages = recording.messages[stream]
        while len(messages) < last:
            messages += await reader.next(limit=1000)
    recording.events = int((folder / "whole").read_text())
    return recording


def _build_node_observed(number: int) -> NodeObserved:
    return NodeObserved(
        name=f"n{number}",
        allocatable={"cpu": 16_000, "memory": 64 * GIB, "pods": 110},
        labels={"kubernetes.io/os": "linux", "kubernetes.io/hostname": f"n{number}"},
    )


def _build_delegate_observed(placed: PodPlaced, phase: Phase, node: str) -> DelegateObserved:
    return DelegateObserved(
        placement=placed.placement,
        namespace=placed.namespace,
        name=placed.delegate,
        uid=f"d-{placed.uid}",
        phase=phase,
        node=node,
        requests=placed.requests,
        started=phase is not Phase.PENDING,
        status=_STATUS,
    )
