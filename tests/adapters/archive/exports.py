"""In-memory logs and their exports, for tests."""

from mcs.adapters.archive.reader import open_folder
from mcs.adapters.archive.writer import open_archive
from mcs.adapters.process.clock import SystemClock
from mcs.ports import Stream
from mcs.query.audit.export import export
from mcs.testing.event_log import MemoryBroker

OBS, DEC = Stream.OBSERVATIONS, Stream.DECISIONS


def broker(observations=0, decisions=0, *, identity="test"):
    """An in-memory log with this many messages in each stream."""
    made = MemoryBroker(SystemClock(), identity=identity)
    fill(made, observations, decisions)
    return made


def fill(made, observations=0, decisions=0):
    """Add messages to the streams."""
    for _ in range(observations):
        number = made.streams[OBS].last + 1
        made.store([(f"mcs.obs.c{number % 3}.cluster", b'{"number":%d}' % number)])
    for _ in range(decisions):
        number = made.streams[DEC].last + 1
        made.store([("mcs.dec._._", b"decision %d" % number)])


async def export_of(made, folder, *, segment_messages=3, **limits):
    """Export a log; returns what was copied."""
    log = made.connect()
    try:
        with open_archive(
            folder, SystemClock(), segment_messages=segment_messages, **limits
        ) as archive:
            return await export(log, archive)
    finally:
        await log.close()


async def read_all(folder):
    """All messages of an exported log, by stream."""
    log = open_folder(folder)
    try:
        return {stream: await all_of(log, stream) for stream in Stream}
    finally:
        await log.close()


async def all_of(log, stream):
    info = await log.info(stream)
    reader = await log.read(stream, after=info.first - 1)
    found = []
    while len(found) < info.last - info.first + 1:
        found += await reader.next(limit=7, timeout_s=1)
    return found


def stored(made):
    return {stream: list(made.streams[stream].messages) for stream in Stream}
