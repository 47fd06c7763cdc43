"""Test helpers that build in-memory logs and export them."""

from mcs.adapters.archive.reader import open_exported_log
from mcs.adapters.archive.writer import open_archive
from mcs.adapters.process.clock import SystemClock
from mcs.ports import Stream
from mcs.query.audit.export import copy_log_to_archive
from mcs.testing.event_log import MemoryBroker

OBS, DEC = Stream.OBSERVATIONS, Stream.DECISIONS


def create_broker(observations=0, decisions=0, *, identity="test"):
    """Create an in-memory log with the given number of messages in each stream."""
    memory_log = MemoryBroker(SystemClock(), identity=identity)
    fill(memory_log, observations, decisions)
    return memory_log


def fill(memory_log, observations=0, decisions=0):
    """Append the given number of messages to each stream."""
    for _ in range(observations):
        number = memory_log.streams[OBS].last + 1
        memory_log.store([(f"mcs.obs.c{number % 3}.cluster", b'{"number":%d}' % number)])
    for _ in range(decisions):
        number = memory_log.streams[DEC].last + 1
        memory_log.store([("mcs.dec._._", b"decision %d" % number)])


async def export_to_folder(memory_log, folder, *, segment_messages=3, **limits):
    """Export an in-memory log to a folder, and return what was copied."""
    log = memory_log.connect()
    try:
        with open_archive(
            folder, SystemClock(), segment_messages=segment_messages, **limits
        ) as archive:
            return await copy_log_to_archive(log, archive)
    finally:
        await log.close()


async def read_all(folder):
    """Return all messages of an exported log, by stream."""
    log = open_exported_log(folder)
    try:
        return {stream: await all_of(log, stream) for stream in Stream}
    finally:
        await log.close()


async def all_of(log, stream):
    info = await log.info(stream)
    reader = await log.read(stream, after=info.first - 1)
    messages = []
    while len(messages) < info.last - info.first + 1:
        messages += await reader.next(limit=7, timeout_s=1)
    return messages


def get_stored_messages(memory_log):
    return {stream: list(memory_log.streams[stream].messages) for stream in Stream}
