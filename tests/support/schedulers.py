"""Runs schedulers on an in-memory log, and reads their decisions."""

import asyncio
import contextlib

from mcs.adapters.process.clock import SystemClock
from mcs.events import codec
from mcs.ports import Stream
from mcs.scheduler.scheduler import Scheduler
from mcs.settings import SchedulerSettings
from tests.log_builder import World

QUICK = SchedulerSettings(silence_s=0.05, mark_s=0.02, rest_s=0.02, retry_s=0.01)


class Agents(World):
    """Writes observations into a broker instead of a list of its own."""

    def __init__(self, broker):
        self.broker = broker
        super().__init__()

    def _append(self, events):
        # The schedulers under test append the decisions.
        pass

    def store(self, subject, data):
        return self.broker.store([(subject, data)])


def scheduler(broker, name="s1", settings=QUICK):
    connection = broker.connect()
    ids = iter(f"{name}-{i}" for i in range(100))
    return Scheduler(
        connection, connection, SystemClock(), settings, draw_id=lambda: next(ids)
    ), connection


@contextlib.asynccontextmanager
async def running(*schedulers):
    tasks = [asyncio.create_task(s.run()) for s in schedulers]
    try:
        yield tasks
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


def decided(broker):
    """Return every stored decision with its sequence."""
    frames = [
        (m.sequence, codec.decode_decision(m.subject, m.data)[0])
        for m in broker.streams[Stream.DECISIONS].messages
    ]
    return [(sequence, event) for sequence, frame in frames for event in frame.events]


def of(broker, kind):
    return [event for _, event in decided(broker) if isinstance(event, kind)]
