"""Injection of a plan's faults into the simulated federation."""

from __future__ import annotations

import asyncio
from typing import Final, TypeVar, assert_never

import msgspec

from mcs.errors import BadFrame as BadFrameError
from mcs.events import codec, subjects
from mcs.events.decisions import ClusterRemoved, Decision, PodPlaced
from mcs.events.event import LogPosition
from mcs.events.frames import ObservationFrame, digest
from mcs.events.observations import OperatorAction, ResyncStarted, Ticked
from mcs.ports import Stream
from mcs.testing.event_log import MemoryBroker
from simulator import hostile_member
from simulator.checkers.journal import INJECTED_STATE_DIGEST
from simulator.fault_phase import FaultPhase
from simulator.hostile_member import HostileMember
from simulator.losses import MessageLoss
from simulator.plan import (
    FORGED_KINDS,
    ApiDown,
    ApiErrors,
    BadAppends,
    BadFrame,
    BadRequests,
    BreakWatches,
    Fault,
    Hostile,
    Kill,
    LateWrites,
    LoseTail,
    LossyConnection,
    LostRequests,
    NatsDown,
    NoPods,
    Partition,
    Pause,
    Silence,
    SlowDelivery,
    StrayDecision,
)
from simulator.world import World

T = TypeVar("T")

SILENCE_TIMEOUT_S: Final = 9.0
"""Time without any traffic after which a process closes its connection to NATS."""


class FaultInjector:
    """An injector that applies faults to a `World`, and ends them by the end of the fault phase.

    Attributes:
        losses: The losses of acknowledged messages that have been injected so far.
    """

    def __init__(self, world: World, fault_phase: FaultPhase) -> None:
        self.losses: list[MessageLoss] = []
        self._world, self._fault_phase = world, fault_phase

    async def inject(self, item: Fault) -> None:
        """Start a fault, wait for its duration, and end it."""
        world, faults = self._world, self._world.faults
        faults.counts[type(item).__name__] += 1
        match item:
            case Kill():
                world.processes[item.process].kill(calls=item.calls, down_s=item.down_s)
            case Pause():
                world.pause(item.process)
                await self._fault_phase.wait(item.for_s)
                world.resume(item.process)
            case Partition() | NatsDown():
                await self._partition(item.who if isinstance(item, Partition) else "", item.for_s)
            case Silence():
                await self._drop_traffic(item)
            case LoseTail():
                await self._lose_tail(item)
            case BadAppends():
                await self._set_temporarily(faults.appends, item.process, item.rate, item.for_s)
            case SlowDelivery():
                await self._set_temporarily(
                    faults.delivery_s, item.process, item.delay_s, item.for_s
                )
            case LossyConnection():
                await self._set_temporarily(faults.losses, item.process, item.rate, item.for_s)
            case LostRequests():
                await self._set_temporarily(faults.lost_requests, item.process, True, item.for_s)
            case BadRequests():
                faults.requests = item.rate
                await self._fault_phase.wait(item.for_s)
                faults.requests = 0
            case BadFrame() | StrayDecision():
                store_invalid_message(item, world.broker)
            case ApiErrors() | LateWrites() | NoPods() | ApiDown():
                await self._fail_requests(item)
            case BreakWatches():
                cluster = world.clusters[item.cluster].api
                if item.compact:
                    cluster.compact()
                cluster.break_watches()
            case Hostile():
                await self._run_hostile_member(item)
            case _:
                assert_never(item)

    async def _run_hostile_member(self, item: Hostile) -> None:
        """Run a malicious cluster for the duration of the fault, and then remove the cluster."""
        world = self._world
        member = HostileMember(world.broker, sorted(world.clusters), world.create_random("hostile"))
        task = asyncio.create_task(member.run())
        await self._fault_phase.wait(item.for_s)
        task.cancel()
        await asyncio.wait({task})
        world.append_command(OperatorAction.REMOVE, hostile_member.NAME)

    async def _partition(self, target: str, for_s: float) -> None:
        self._world.disconnect(target)
        await self._fault_phase.wait(for_s)
        self._world.reconnect(target)

    async def _drop_traffic(self, item: Silence) -> None:
        """Drop a process's NATS traffic, and disconnect the process once it would detect that."""
        loop, until = asyncio.get_running_loop(), self._world.faults.silent_until
        until[item.process] = loop.time() + min(item.for_s, SILENCE_TIMEOUT_S)
        await self._fault_phase.wait(min(item.for_s, SILENCE_TIMEOUT_S))
        if item.for_s > SILENCE_TIMEOUT_S:
            await self._partition(item.process, item.for_s - SILENCE_TIMEOUT_S)

    async def _fail_requests(self, item: ApiErrors | LateWrites | NoPods | ApiDown) -> None:
        """Make an API server fail some or all requests for the duration of the fault."""
        faults, cluster = self._world.faults, self._world.clusters[item.cluster].api
        match item:
            case ApiErrors():
                await self._set_temporarily(faults.api, item.cluster, item.rate, item.for_s)
            case LateWrites():
                await self._set_temporarily(
                    faults.late_writes_s, item.cluster, item.delay_s, item.for_s
                )
            case NoPods():
                await self._set_temporarily(faults.no_pods, item.cluster, item.stored, item.for_s)
            case ApiDown():
                cluster.stop()
                await self._fault_phase.wait(item.for_s)
                cluster.start()

    async def _lose_tail(self, item: LoseTail) -> None:
        """Stop NATS, remove the last messages of a stream, and start NATS again."""
        world, name = self._world, Stream(item.stream)
        world.disconnect("")
        await self._fault_phase.wait(item.for_s / 2)
        last = max(0, world.broker.streams[name].last - item.count)
        # Record the evidence of the loss while the lost messages are still in the stream.
        self.losses.append(MessageLoss(world, name, last))
        world.mark_ahead_of_log(name, last)
        world.broker.lose_tail(name, last)
        await self._fault_phase.wait(item.for_s / 2)
        world.reconnect("")

    async def _set_temporarily(self, rates: dict[str, T], key: str, value: T, for_s: float) -> None:
        """Set `rates[key]` to `value` for `for_s` seconds."""
        rates[key] = value
        await self._fault_phase.wait(for_s)
        rates.pop(key, None)


def store_invalid_message(item: BadFrame | StrayDecision, broker: MemoryBroker) -> None:
    """Store an unreadable, forged or stray message that no correct process would write."""
    if isinstance(item, BadFrame):
        broker.store([forge_frame(item, broker) or build_bad_frame(item)])
    elif messages := build_stray_decision(item, broker):
        broker.store(messages)


def build_stray_decision(item: StrayDecision, broker: MemoryBroker) -> list[tuple[str, bytes]]:
    """Build a decision that is not in the digest chain, on the subject of an earlier decision.

    The decision places the pods of the earlier decision a second time. If the earlier decision
    placed
    no pods, the new decision removes a cluster.

    Returns:
        The subject and data of the message in a list, which is empty if the log has no decisions
        yet.
    """
    decisions = broker.streams[Stream.DECISIONS].messages
    if not decisions:
        return []
    candidates = [message for message in decisions if b"pod.placed" in message.data] or decisions
    stored = candidates[item.number % len(candidates)]
    frame, _ = codec.decode_decision(stored.subject, stored.data)
    events: tuple[Decision, ...] = tuple(
        msgspec.structs.replace(event, placement=f"{event.uid}.9", delegate="stray")
        for event in frame.events
        if isinstance(event, PodPlaced)
    )
    stray_frame = msgspec.structs.replace(
        frame,
        previous="0" * 32,
        previous_on_subject=LogPosition(sequence=stored.sequence, digest="0" * 32),
        state_digest=INJECTED_STATE_DIGEST,
        events=events or (ClusterRemoved(cluster="c1"),),
    )
    return [(stored.subject, codec.encode(stray_frame))]


def build_bad_frame(item: BadFrame) -> tuple[str, bytes]:
    """Return the subject and data of a message that is malformed or has an unknown epoch."""
    # Vary the channel, because each has different readers: the scheduler, the cluster's own agent,
    # or all agents.
    channels = subjects.CAPACITY, subjects.delegate_channel(item.cluster), subjects.CLUSTER
    subject = subjects.observation(item.cluster, channels[item.kind % len(channels)])
    foreign = ObservationFrame(
        cluster=item.cluster, epoch=999_999, channel="capacity", number=7, events=(Ticked(),)
    )
    samples = (
        b"",
        b'{"schema": 1, "cluster": "',
        b'{"schema": 1, "cluster": "somebody-else", "channel": "capacity", "events": []}',
        codec.encode(foreign),
        b"\xff\xfe\x00 not even text",
        b"[" * 2000,
    )
    return subject, samples[item.kind % len(samples)]


def forge_frame(item: BadFrame, broker: MemoryBroker) -> tuple[str, bytes] | None:
    """Forge a frame on a cluster's capacity subject from the real frames in the log.

    Depending on the kind of the fault, the result is a duplicate of the cluster's last frame, that
    frame with a number that leaves a gap, or the next frame of another cluster.

    Returns:
        The subject and data, or None if the fault is not a forgery or the log has no suitable
        frame.
    """
    subject = subjects.observation(item.cluster, subjects.CAPACITY)
    last_frames: dict[str, tuple[ObservationFrame, str]] = {}
    for stored in broker.streams[Stream.OBSERVATIONS].messages:
        try:
            frame, _ = codec.decode_observation(stored.subject, stored.data)
        except BadFrameError:
            continue
        # A real epoch is the sequence of an earlier join. This excludes the injected frames that
        # have an invented epoch.
        if frame.channel == subjects.CAPACITY and frame.epoch < stored.sequence:
            last_frames[stored.subject] = frame, digest(stored.subject, stored.data)
    if item.kind not in FORGED_KINDS:
        return None
    kind = FORGED_KINDS.index(item.kind)
    last, _ = last_frames.pop(subject, (None, ""))
    if kind == 0 and last is not None:
        return subject, codec.encode(last)
    if kind == 1 and last is not None:
        # A forged frame that starts a resync can do the most harm. The checkers recognize such a
        # frame by the reason "forged".
        starts_resync = last.number % 2 == 0 or isinstance(last.events[0], ResyncStarted)
        events = (ResyncStarted(reason="forged"),) if starts_resync else last.events
        after_gap = msgspec.structs.replace(last, number=last.number + 5, events=events)
        return subject, codec.encode(after_gap)
    if kind == 2 and last_frames:
        other, previous_digest = last_frames[min(last_frames)]
        next_frame = msgspec.structs.replace(
            other,
            number=other.number + 1,
            previous=previous_digest,
            events=(ResyncStarted(reason="forged"),),
        )
        return subject, codec.encode(next_frame)
    return None
