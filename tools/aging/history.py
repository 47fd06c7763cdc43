"""Writes the history of an old federation to an empty log, with the real scheduler's decisions.

The result passes `mcs verify`, and real schedulers and agents can continue it.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable, Mapping
from contextlib import aclosing
from dataclasses import dataclass
from typing import Final

from mcs.adapters.nats.event_log import JetStream
from mcs.decisions.cycle import decide
from mcs.decisions.cycle_frames import build_cycle_frames
from mcs.decisions.upkeep.compaction import needs_base_snapshot
from mcs.events import subjects
from mcs.events.decisions import (
    DEFAULT_POLICY,
    Decision,
    PolicyActivated,
    SchedulerClaimed,
    SchedulerHeartbeat,
)
from mcs.events.frames import SCHEMA
from mcs.log.ranges import read_message_range
from mcs.log.snapshot_format import encode_snapshot
from mcs.log.snapshots import format_snapshot_name
from mcs.ports import EventLog, Snapshots, StoredMessage, Stream, StreamInfo
from mcs.projections.state import RULES, State
from tools.aging.agents import FINISHED_PREFIX, LONG_RUNNING_PREFIX, ImitatedAgents

RETENTION_HOURS: Final = 60
"""The average age of the oldest event with the default settings, which keep 48 to 72 hours."""
# The agents react to decisions only between two batches, so each stage of a pod lasts one batch.
_BATCH_S: Final = 300
_NS_PER_S: Final = 1_000_000_000

StoreMessages = Callable[[list[StoredMessage]], Awaitable[list[StoredMessage]]]
"""A function that appends messages to one stream, and returns them with their stored times."""


@dataclass(frozen=True, kw_only=True)
class LogAge:
    """The amount of history in a log.

    Attributes:
        hours: The period that the log covers.
        heartbeat_s: The interval of heartbeats and cycles. A longer one makes the log cheaper.
        pods_per_hour: The rate of pods `job-N`, which run for five minutes and are then deleted.
        long_running_pods: The number of pods `service-N`, which run from the start of the log.
        schema: The event schema of the log.
    """

    hours: float = RETENTION_HOURS
    heartbeat_s: int = 5
    pods_per_hour: int = 100
    long_running_pods: int = 0
    schema: int = SCHEMA


class HistoryWriter:
    """A writer of heartbeats, pods, decisions and snapshots that end at the time `end_s`.

    Attributes:
        state: The scheduler's state after everything that was written.
        agents: The imitated agents.
        bases: The time, and the last decision and observation, of each base snapshot.
    """

    def __init__(self, uids: Mapping[str, str], age: LogAge, *, end_s: float) -> None:
        self.state = State()
        self.bases: list[tuple[float, int, int]] = []
        self._clusters = list(uids)
        self._age = age
        self._batches = math.ceil(age.hours * 3600 / _BATCH_S)
        start_ns = int((end_s - self._batches * _BATCH_S) * _NS_PER_S)
        self.agents = ImitatedAgents(uids, schema=age.schema, now_ns=start_ns)
        self._infos: dict[Stream, StreamInfo] = {}
        self._messages: list[StoredMessage] = []
        self._decisions: list[Decision] = []
        self._snapshots: dict[str, bytes] = {}

    async def write(self, log: EventLog, snapshots: Snapshots, store: StoreMessages) -> None:
        """Write the whole history. Every pod `job-N` is gone at its end."""
        self._infos = {stream: await log.info(stream) for stream in Stream}
        assert not any(info.last for info in self._infos.values()), "the log must be empty"
        activated = PolicyActivated(
            rules=RULES, schema=self._age.schema, version="aged", policy=DEFAULT_POLICY
        )
        self._append((SchedulerClaimed(term=1, id="aged"), activated), self.agents.now_ns)
        self.agents.join()
        self.agents.create_pods(LONG_RUNNING_PREFIX, self._age.long_running_pods)
        created = 0
        for batch in range(1, self._batches + 1):
            # A pod needs four more batches to start, finish, lose its delegate and disappear.
            if batch <= self._batches - 4:
                due = batch * _BATCH_S * self._age.pods_per_hour // 3600
                self.agents.create_pods(FINISHED_PREFIX, due - created)
                created = due
            await self._write_batch(store, takes_snapshot=batch > self._batches - 3)
        for name, data in self._snapshots.items():
            await snapshots.save(name, data)

    async def _write_batch(self, store: StoreMessages, *, takes_snapshot: bool) -> None:
        self.agents.advance_pods(self._decisions)
        self._decisions = []
        for _ in range(_BATCH_S // self._age.heartbeat_s):
            self.agents.now_ns += self._age.heartbeat_s * _NS_PER_S
            self.agents.send_heartbeats(self._clusters, self.state.decided)
            self.agents.tick(self.state.decided)
        for stored in await store(self.agents.take_messages()):
            self.state.observe(stored.sequence, stored.subject, stored.time_ns, stored.data)
            if stored.subject != subjects.TICKS:
                continue
            if takes_snapshot:
                self._take_snapshot(base=False)
                takes_snapshot = False
            self._run_cycles(stored.time_ns)
        await store(self._messages)
        self._messages = []

    def _run_cycles(self, time_ns: int) -> None:
        while True:
            events, is_complete = decide(self.state)
            if any(map(needs_base_snapshot, events)):
                self._take_snapshot(base=True)
            self._append(events or (SchedulerHeartbeat(),), time_ns)
            if is_complete or not events:
                return

    def _take_snapshot(self, *, base: bool) -> None:
        state = self.state
        taken_s = state.now_ns / _NS_PER_S
        name = format_snapshot_name(state.decided.sequence, base=base)
        self._snapshots[name] = encode_snapshot(state, self._infos, taken_s)
        if base:
            self.bases.append((taken_s, state.decided.sequence, state.observed.sequence))

    def _append(self, events: tuple[Decision, ...], time_ns: int) -> None:
        cycle = build_cycle_frames(self.state, 1, events, schema=self._age.schema)
        pairs = zip(cycle.frames, cycle.messages, strict=True)
        for sequence, (frame, (subject, data)) in enumerate(pairs, cycle.after + 1):
            self._messages.append(StoredMessage(sequence, subject, time_ns, data))
            self.state.fold_decision_frame(sequence, subject, data, frame)
        self._decisions += events


async def write_history_to_nats(log: JetStream, writer: HistoryWriter) -> None:
    """Write a history to the empty streams of a NATS server.

    NATS sets the time of each message, so the log has the size of an old log, but recent
    timestamps. It therefore contains no daily compaction.
    """

    async def store(messages: list[StoredMessage]) -> list[StoredMessage]:
        *earlier, last = messages
        for message in earlier:
            await log.publish(message.subject, message.data)
        stored_as = await log.append([(last.subject, last.data)])
        assert stored_as == last.sequence, "another process has written to the log"
        stream = Stream.of(last.subject)
        if stream is Stream.DECISIONS:
            return messages
        stored = read_message_range(log, stream, after=messages[0].sequence - 1, upto=last.sequence)
        async with aclosing(stored):
            return [message async for message in stored]

    await writer.write(log, log.snapshots, store)


async def keep_clusters_alive(log: EventLog, writer: HistoryWriter, clusters: list[str]) -> None:
    """Continue the heartbeats of imitated clusters until cancelled."""
    while True:
        writer.agents.send_heartbeats(clusters, writer.state.decided)
        for message in writer.agents.take_messages():
            await log.append([(message.subject, message.data)])
        await asyncio.sleep(LogAge().heartbeat_s)
