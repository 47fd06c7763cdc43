"""Several schedulers on one log in virtual time, with kills, pauses and network failures."""

import asyncio
import inspect

from mcs.events import codec
from mcs.events.decisions import PodPlaced, SchedulerClaimed
from mcs.events.frames import digest
from mcs.ports import Stream
from mcs.projections.state import State
from mcs.scheduler.scheduler import Scheduler
from mcs.settings import SchedulerSettings
from mcs.testing.event_log import MemoryBroker
from mcs.testing.fork import InlineFork
from mcs.testing.snapshots import MemorySnapshots
from mcs.testing.virtual_time import VirtualClock
from tests.log_builder import World


class Frozen:
    """A wrapper for a port or reader whose calls do not return while its process is paused."""

    def __init__(self, port, process):
        self._port, self._process = port, process

    def __getattr__(self, name):
        attribute = getattr(self._port, name)
        if not inspect.iscoroutinefunction(attribute):
            return attribute

        async def call(*arguments, **options):
            await self._process.awake.wait()
            try:
                result = await attribute(*arguments, **options)
            finally:
                await self._process.awake.wait()
            return Frozen(result, self._process) if name == "read" else result

        return call


class Process:
    """One scheduler process."""

    def __init__(self, name, broker, bucket, settings):
        self.awake = asyncio.Event()
        self.awake.set()
        self.connection = broker.connect()
        self.snapshots = MemorySnapshots(bucket)
        ids = iter(f"{name}-{i}" for i in range(1000))
        log = Frozen(self.connection, self)
        self.scheduler = Scheduler(
            log,
            log,
            Frozen(VirtualClock(), self),
            settings,
            draw_id=lambda: next(ids),
            snapshots=Frozen(self.snapshots, self),
            fork=InlineFork(),
            storage=log,
        )
        self.task = asyncio.create_task(self.scheduler.run())

    @property
    def active(self):
        return self.scheduler.active

    def kill(self):
        """Simulate `kill -9`, after which nothing that the process sends arrives."""
        self.connection.cut()
        self.snapshots.cut()
        self.task.cancel()

    def freeze(self):
        self.awake.clear()

    def wake(self):
        self.awake.set()


class Agents(World):
    """Writes observations into a broker."""

    def __init__(self, broker):
        self.broker = broker
        super().__init__()

    def _append(self, events):
        # The schedulers under test append the decisions.
        pass

    def store(self, subject, data):
        return self.broker.store([(subject, data)])


class Terms:
    """A test federation with a log, simulated agents and several schedulers."""

    def __init__(self, **settings):
        self.broker = MemoryBroker(VirtualClock())
        self.agents = Agents(self.broker)
        self.bucket = {}
        self.settings = SchedulerSettings(**settings)
        self.processes = {}

    async def __aenter__(self):
        return self

    async def __aexit__(self, *_):
        for process in self.processes.values():
            process.wake()
            process.kill()
        tasks = [process.task for process in self.processes.values()]
        await asyncio.gather(*tasks, return_exceptions=True)

    def start(self, name, **settings):
        settings = SchedulerSettings(**settings) if settings else self.settings
        process = Process(name, self.broker, self.bucket, settings)
        self.processes[name] = process
        return process

    def decided(self, kind):
        """Return every decision of a type, in log order."""
        frames = (codec.decode_decision(m.subject, m.data)[0] for m in self.messages)
        return [event for frame in frames for event in frame.events if isinstance(event, kind)]

    @property
    def messages(self):
        return self.broker.streams[Stream.DECISIONS].messages

    @property
    def placements(self):
        return [event.placement for event in self.decided(PodPlaced)]

    @property
    def terms(self):
        return [event.term for event in self.decided(SchedulerClaimed)]

    def states(self):
        """Return the digest of the state before each decision frame, by sequence."""
        frames = ((m.sequence, codec.decode_decision(m.subject, m.data)[0]) for m in self.messages)
        return {sequence: frame.state_digest for sequence, frame in frames}

    def verify(self):
        """Replay the log, check its invariants, and return the final state.

        Each cycle must match the state that it names (I3), be chained to all earlier cycles, and
        come
        from the newest term. No pod may be placed twice (I1).
        """
        state = State()
        observations = self.broker.streams[Stream.OBSERVATIONS].messages
        for m in self.messages:
            frame, _ = codec.decode_decision(m.subject, m.data)
            while state.observed.sequence < frame.based_on:
                seen = observations[state.observed.sequence]
                state.observe(seen.sequence, seen.subject, seen.time_ns, seen.data)
            if frame.index == 0:
                assert (frame.state_digest, frame.observations_digest) == (
                    state.digest(),
                    state.observed.digest,
                )
            claims = sum(isinstance(event, SchedulerClaimed) for event in frame.events)
            assert frame.term == state.term + claims, "decided by a deposed scheduler"
            state.fold_decision_frame(m.sequence, m.subject, m.data, frame)
            assert state.decided.digest == digest(m.subject, m.data)
        assert len(self.placements) == len(set(self.placements))
        return state
