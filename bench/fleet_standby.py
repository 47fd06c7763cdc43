"""Runs a generated full fleet with an active scheduler, a standby and a real NATS server.

Both schedulers run with their default settings while the fleet fills. Afterwards, one pod ends in
each second, and a tiny pod arrives that fits on almost any node. No process is killed during the
run, so every takeover is unnecessary.
"""

from __future__ import annotations

import asyncio
import contextlib
import tempfile
import time
from pathlib import Path
from typing import Final, NamedTuple

from bench.fleet_generator import TEAMS, FleetAgents, FleetSize
from bench.observation_writer import split_into_chunks
from bench.pipeline import run_worker
from mcs.adapters.nats.event_log import JetStream, connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.events import codec, subjects
from mcs.events.decisions import PodPlaced, SchedulerClaimed
from mcs.ports import Reader, StoredMessage, Stream
from tools.servers.nats import NatsServer

_HEARTBEAT_S: Final = 5.0
_POLL_S: Final = 0.05
_APPENDS_IN_FLIGHT: Final = 100
# A step of filling the fleet ends after this time even if the scheduler is still placing pods.
_STEP_LIMIT_S: Final = 60.0


class StandbyResult(NamedTuple):
    """The outcome of a run with two schedulers.

    Attributes:
        takeovers: The number of takeovers in the whole run, not counting the first term.
        delays_s: The time from submission to placement for each tiny pod that was placed.
        waiting: The number of waiting pods at the end.
        running: The number of running pods at the end.
    """

    takeovers: int
    delays_s: list[float]
    waiting: int
    running: int


class ConnectedFleet:
    """A generated fleet whose agents write to a real event log and follow its decisions."""

    def __init__(self, size: FleetSize, log: JetStream, decisions: Reader) -> None:
        self._log, self._decisions = log, decisions
        self._outbox: list[StoredMessage] = []
        self._agents = FleetAgents(size, self._outbox.append)
        self._agents.writer.now_ns = time.time_ns()
        self._heartbeats_sent_s = time.monotonic()
        self._last_observation = self._based_on = self._takeovers = 0
        self._placed_ns: dict[str, int] = {}

    async def join(self) -> None:
        """Report the clusters and open all channels. Call this before a scheduler starts."""
        # A resync contains the sequence number of its first message. The writer can predict that
        # number only until a scheduler starts to append clock ticks to the same stream.
        clusters = self._agents.clusters
        for cluster in clusters:
            for channel in (subjects.PROXY, *map(subjects.delegate_channel, clusters[:TEAMS])):
                self._agents.writer.resync(cluster, channel, ())
        await self._flush()

    async def measure(self, seconds: int) -> StandbyResult:
        """Fill the fleet, and then end one pod and submit one tiny pod in each second."""
        agents = self._agents
        for _ in agents.fill_in_steps():
            await self._settle()
        submitted_ns = {}
        for second in range(seconds):
            if agents.running:
                agents.end_random_pod()
            (uid,) = agents.submit(second % TEAMS, 1, requests={"cpu": 10})
            submitted_ns[uid] = time.time_ns()
            await self._follow_decisions(1.0)
        await self._settle()
        delays_s = [
            (self._placed_ns[uid] - time_ns) / 1e9
            for uid, time_ns in submitted_ns.items()
            if uid in self._placed_ns
        ]
        return StandbyResult(self._takeovers, delays_s, len(agents.waiting), len(agents.running))

    async def _settle(self) -> None:
        """Wait until a scheduler has read all reports, and a later cycle has placed no pod."""
        deadline_s = time.monotonic() + _STEP_LIMIT_S
        while time.monotonic() < deadline_s:
            # The new heartbeats ensure that the loop below waits for a new cycle.
            self._agents.writer.heartbeats()
            await self._flush()
            reported, placed = self._last_observation, len(self._placed_ns)
            while self._based_on < reported and time.monotonic() < deadline_s:
                await self._follow_decisions(1.0)
            if len(self._placed_ns) == placed:
                return

    async def _follow_decisions(self, seconds: float) -> None:
        deadline_s = time.monotonic() + seconds
        while time.monotonic() < deadline_s:
            if time.monotonic() - self._heartbeats_sent_s >= _HEARTBEAT_S:
                self._heartbeats_sent_s = time.monotonic()
                self._agents.writer.heartbeats()
            await self._flush()
            for stored in await self._decisions.next(timeout_s=_POLL_S):
                self._apply(stored)

    def _apply(self, stored: StoredMessage) -> None:
        frame, _ = codec.decode_decision(stored.subject, stored.data)
        self._based_on = frame.based_on
        self._agents.writer.now_ns = stored.time_ns
        self._agents.apply(frame.events)
        for event in frame.events:
            if isinstance(event, PodPlaced):
                self._placed_ns[event.uid] = stored.time_ns
            elif isinstance(event, SchedulerClaimed) and event.term > 1:
                self._takeovers += 1

    async def _flush(self) -> None:
        for batch in split_into_chunks(self._outbox, _APPENDS_IN_FLIGHT):
            appends = (self._log.append([(stored.subject, stored.data)]) for stored in batch)
            sequences = await asyncio.gather(*appends)
            assert sequences == sorted(sequences), "one connection keeps its messages in order"
            self._last_observation = sequences[-1]
        self._outbox.clear()


async def measure_with_standby(size: FleetSize, seconds: int) -> StandbyResult:
    """Start NATS and two schedulers, fill a fleet, and keep changing it for this many seconds.

    Raises:
        RuntimeError: A scheduler exited, so the number of takeovers would be misleading.
    """
    async with contextlib.AsyncExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="mcs-full-fleet-")))
        server = await stack.enter_async_context(NatsServer(folder / "nats"))
        log = await connect(server.url)
        stack.push_async_callback(log.close)
        await create_or_validate_streams(log)
        fleet = ConnectedFleet(size, log, await log.read(Stream.DECISIONS))
        await fleet.join()
        schedulers = [
            await stack.enter_async_context(run_worker(folder, server.url, echo=False))
            for _ in range(2)
        ]
        result = await fleet.measure(seconds)
        for scheduler in schedulers:
            if not scheduler.running:
                raise RuntimeError(f"a scheduler exited:\n{scheduler.log.read_text()}")
        return result
