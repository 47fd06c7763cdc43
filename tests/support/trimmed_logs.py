"""The log of a real scheduler on several days, each of which ends with a trim of earlier days."""

import asyncio
import copy
import functools
from typing import NamedTuple
from unittest import mock

from mcs.adapters.archive.writer import open_archive
from mcs.adapters.process.clock import SystemClock
from mcs.adapters.process.fork import ProcessFork
from mcs.app.export import export_across_gaps
from mcs.events.observations import OperatorAction, Phase
from mcs.ports import Stream
from mcs.query.history import History
from mcs.query.reader import StateReader
from mcs.testing.event_log import MemoryBroker
from mcs.testing.snapshots import MemorySnapshots
from mcs.testing.virtual_time import run_virtually
from tests.log_builder import delegate, node, proxy
from tests.scheduler.terms import Terms
from tools.polling import eventually


class LogCopy(NamedTuple):
    """The streams and the snapshots of a log at one moment."""

    streams: dict
    bucket: dict

    def restore(self):
        """Return a broker and a snapshot store that a test may change."""
        broker = MemoryBroker(SystemClock())
        broker.streams = copy.deepcopy(self.streams)
        return broker, MemorySnapshots(dict(self.bucket))


@functools.cache
def record_trimmed_logs():
    """Return copies of a log by name.

    On day N, the pod `pod-dayN` starts. The copy `dayN` is taken next, and the copy `eveningN` a
    little later. `mcs erase` then trims the log, and the next day begins. The copy `nightN` has
    all messages that this trim deletes.
    """

    async def record():
        copies = {}
        async with Terms(keep_s=1e6, trim_every_s=1e6) as terms:
            scheduler = terms.start("s1")
            await eventually(lambda: scheduler.active)
            terms.agents.join("c1", node(cpu=100_000))
            for day in (1, 2, 3):
                await start_pod(terms, f"day{day}")
                for name in (f"day{day}", f"evening{day}"):
                    await send_heartbeats(terms)
                    copies[name] = LogCopy(copy.deepcopy(terms.broker.streams), dict(terms.bucket))
                copies[f"night{day}"] = await erase(terms, day)
        return copies

    return run_virtually(record())


async def start_pod(terms, uid):
    terms.agents.proxies("c1", proxy(uid))
    await eventually(lambda: f"{uid}.1" in terms.placements)
    terms.agents.delegates("c1", "c1", delegate(f"{uid}.1", node="n1", phase=Phase.RUNNING))


async def send_heartbeats(terms):
    for _ in range(4):
        terms.agents.heartbeat("c1")
        await asyncio.sleep(3)


async def erase(terms, number):
    """Erase the history, and return a copy of the log that has only the erased messages."""
    erased = LogCopy({}, dict(terms.bucket))
    trim = terms.broker.trim

    def copy_and_trim(stream, first):
        erased.streams[stream] = copy.deepcopy(terms.broker.streams[stream])
        erased.streams[stream].lose_tail(first - 1)
        trim(stream, first)

    with mock.patch.object(terms.broker, "trim", copy_and_trim):
        terms.agents.command(id=str(number), verb=OperatorAction.ERASE, by="ann")
        await eventually(lambda: Stream.OBSERVATIONS in erased.streams)
    return erased


async def export_as_mcs_does(broker, snapshots, folder, *, segment_messages=8, **callbacks):
    """Export an in-memory log like `mcs export`, and return the manifest."""
    log = broker.connect()
    reader = StateReader(log=log, snapshots=snapshots, clock=SystemClock(), **callbacks)
    try:
        with open_archive(folder, SystemClock(), segment_messages=segment_messages) as archive:
            await export_across_gaps(History(reader, ProcessFork()), archive)
            return archive.manifest
    finally:
        await log.close()


def export_copies(folder, *names, **options):
    """Export the named copies of the log to one folder in turn, and return the last manifest."""
    for name in names:
        broker, snapshots = record_trimmed_logs()[name].restore()
        manifest = asyncio.run(export_as_mcs_does(broker, snapshots, folder, **options))
    return manifest
