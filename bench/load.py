"""A load generator that sends the frames of many agents to a real nats-server.

It also reads the decisions, to wait until the submitted pods are placed. Optionally, it acts as the
target clusters too. It then reports each new delegate as bound immediately, so that the scheduler's
reservations end as they normally would.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Iterator
from functools import partial
from typing import Final

import msgspec

from bench.fold_cases import build_delegate_observed, write_delegate_events
from bench.observation_writer import (
    ObservationWriter,
    build_proxy_observed,
    make_cluster_names,
    split_into_chunks,
)
from bench.shapes import build_node_observed, generate_shapes
from mcs.adapters.nats.event_log import JetStream
from mcs.events import subjects
from mcs.events.decisions import PodPlaced
from mcs.events.frames import DecisionFrame
from mcs.events.observations import Phase
from mcs.ports import StoredMessage, Stream

SOURCES: Final = 8
PODS_PER_FRAME: Final = 64
_HEARTBEAT_S: Final = 5.0
_decisions = msgspec.json.Decoder(DecisionFrame)


class LoadGenerator:
    """A load generator that simulates eight source agents and reads the decisions for their pods.

    Attributes:
        names: The names of all clusters.
        submitted: The number of pods submitted so far.
        placed: The number of pods placed so far.
        decided: All DECISIONS messages read so far.
    """

    def __init__(
        self, log: JetStream, clusters: int, *, mark: bytes, simulate_targets: bool
    ) -> None:
        """Create the generator without sending anything.

        Args:
            log: The connection to NATS.
            clusters: The number of clusters.
            mark: The bytes that occur in a DECISIONS message once for each placed pod.
            simulate_targets: Whether to report a running delegate for each placement.
        """
        self.names = make_cluster_names(clusters)
        self.placed = self.submitted = 0
        self.decided: list[StoredMessage] = []
        self._log, self._mark, self._simulate_targets = log, mark, simulate_targets
        self._outbox: deque[StoredMessage] = deque()
        self.feed = ObservationWriter(self._outbox.append)
        self._shapes = generate_shapes(32)
        self._progress = asyncio.Event()

    async def set_up(self, nodes: int) -> None:
        """Join all clusters and write their full resyncs, before the load starts."""
        for name in self.names:
            self.feed.join(name)
            self.feed.resync(name, subjects.CAPACITY, map(build_node_observed, range(nodes)))
            self.feed.resync(name, subjects.PROXY, ())
            if self._simulate_targets:
                for source in self.names[:SOURCES]:
                    self.feed.resync(name, subjects.delegate_channel(source), ())
        await self.flush()

    async def flush(self) -> None:
        """Send all buffered messages, in order."""
        while self._outbox:
            stored = self._outbox.popleft()
            await self._log.append([(stored.subject, stored.data)])

    async def read_decisions(self) -> None:
        """Read decisions until cancelled, and report their delegates if targets are simulated."""
        reader = await self._log.read(Stream.DECISIONS)
        while True:
            arrived = await reader.next()
            self.decided += arrived
            self.placed += sum(stored.data.count(self._mark) for stored in arrived)
            if self._simulate_targets:
                for stored in arrived:
                    await self._report_delegates(stored)
            self._progress.set()

    async def send_heartbeats(self) -> None:
        """Send heartbeats for all clusters until cancelled."""
        while True:
            await asyncio.sleep(_HEARTBEAT_S)
            self.feed.heartbeats()
            await self.flush()

    async def wait_until_placed(self, timeout_s: float = 600) -> None:
        """Wait until all submitted pods are placed."""
        async with asyncio.timeout(timeout_s):
            while self.placed < self.submitted:
                self._progress.clear()
                await self._progress.wait()

    def generate_frames(self, pods: int, size: int) -> Iterator[StoredMessage]:
        """Yield frames that submit `pods` pods, `size` per frame, cycling through the sources."""
        for number, batch in enumerate(split_into_chunks(range(pods), size)):
            events = [
                build_proxy_observed(
                    self.submitted + offset, self._shapes[(self.submitted + offset) % 32]
                )
                for offset in range(len(batch))
            ]
            self.submitted += len(batch)
            self.feed.observe(self.names[number % SOURCES], subjects.PROXY, *events)
            yield self._outbox.pop()

    async def submit_at_rate(self, per_s: int, seconds: float) -> set[str]:
        """Submit single pods at a fixed rate, wait until they are placed, and return their UIDs."""
        first = self.submitted
        frames = list(self.generate_frames(round(per_s * seconds), 1))
        began, sending = time.perf_counter(), set()
        for number, stored in enumerate(frames):
            await asyncio.sleep(max(0.0, began + number / per_s - time.perf_counter()))
            task = asyncio.create_task(self._log.append([(stored.subject, stored.data)]))
            sending.add(task)
            task.add_done_callback(sending.discard)
        await asyncio.gather(*sending)
        await self.wait_until_placed()
        return {
            build_proxy_observed(number, self._shapes[0]).uid
            for number in range(first, self.submitted)
        }

    async def submit_burst(self, pods: int) -> float:
        """Submit pods as fast as possible, and return the placements per second in server time."""
        last = (await self._log.info(Stream.OBSERVATIONS)).last
        queues: dict[str, deque[StoredMessage]] = {}
        for stored in list(self.generate_frames(pods, PODS_PER_FRAME)):
            queues.setdefault(stored.subject, deque()).append(stored)

        async def agent(queue: deque[StoredMessage]) -> None:
            for stored in queue:
                await self._log.append([(stored.subject, stored.data)])

        await asyncio.gather(*map(agent, queues.values()))
        await self.wait_until_placed()
        first = await self._log.get(Stream.OBSERVATIONS, last + 1)
        assert first is not None
        return pods / ((self.decided[-1].time_ns - first.time_ns) / 1e9)

    async def _report_delegates(self, stored: StoredMessage) -> None:
        placed = [e for e in _decisions.decode(stored.data).events if isinstance(e, PodPlaced)]
        write_delegate_events(
            self.feed, placed, partial(build_delegate_observed, phase=Phase.RUNNING, bound=True)
        )
        await self.flush()
