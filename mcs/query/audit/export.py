"""Exports the log to an archive, incrementally.

Before anything is written, some messages of the archive are compared with the log: it must be the
same log. The streams name messages of each other (decisions the observations they were based on,
heartbeats the last decision that an agent read). So both ends are taken at a moment without a new
decision, and observations are copied first: even a killed export has the observations of each
decision.
"""

from __future__ import annotations

import logging
from collections.abc import Callable

import msgspec

from mcs.errors import BadSnapshot, LogLost, Unavailable
from mcs.events.frames import digest
from mcs.log.snapshots import name_of
from mcs.ports import (
    Archive,
    Archived,
    EventLog,
    Mark,
    Snapshots,
    Stored,
    Stream,
    StreamInfo,
)
from mcs.runtime.timestamps import format_micro_time

_logger = logging.getLogger(__name__)
_PAGE = 1000
_LOOKS = 100  # attempts to find a moment without a new decision


class ExportProgress(msgspec.Struct, frozen=True):
    """An export's progress in one stream: messages and bytes copied, of ``total`` messages to copy;
    ``last`` is the sequence reached.
    """

    stream: Stream
    messages: int
    bytes: int
    total: int
    last: int


async def export(
    log: EventLog,
    archive: Archive,
    progress: Callable[[ExportProgress], None] = lambda _: None,
    snapshots: Snapshots | None = None,
) -> tuple[ExportProgress, ...]:
    """Copy what the archive lacks, up to the present end of the log; returns what was copied. Of a
    trimmed log, that includes the snapshot with which it begins.

    Raises:
        LogLost: the archive holds another log, or one that was longer or different, or the log's
            beginning was trimmed past the archive's end.
        BadSettings: the archive cannot be written.
        Unavailable: the log cannot be read.
    """
    ends = await _ends(log)
    for stream, info in ends.items():
        archived = archive.archived(stream)
        if archived is not None:
            await _compare(log, stream, info, archived, archive.place)
    await archive.begin(ends)
    await _add_base(archive, snapshots)
    copied = []
    for stream, info in ends.items():
        copied.append(await _copy(log, archive, stream, info, progress))
    return tuple(copied)


async def _add_base(archive: Archive, snapshots: Snapshots | None) -> None:
    """Copy the snapshot with which the archive begins, if it needs one and has none."""
    archived = archive.archived(Stream.DECISIONS)
    assert archived is not None, "it was begun"
    if snapshots is None or archived.info.first == 1 or archive.base:
        return
    name = name_of(archived.info.first - 1, base=True)
    try:
        await archive.add_base(name, await snapshots.load(name))
    except (BadSnapshot, Unavailable) as error:  # the log is worth more than nothing
        _logger.warning(
            "%s begins with decision %d, and lacks the state there, without which only `mcs log` "
            "can read it (%s: %s): export again, or to another folder",
            archive.place,
            archived.info.first,
            name,
            error,
        )


async def _ends(log: EventLog) -> dict[Stream, StreamInfo]:
    """The ends of both streams at one moment; only nearly so if decisions never pause."""
    decisions = await log.info(Stream.DECISIONS)
    for _ in range(_LOOKS):
        observations = await log.info(Stream.OBSERVATIONS)
        before, decisions = decisions, await log.info(Stream.DECISIONS)
        if decisions.last == before.last:
            break
    return {Stream.OBSERVATIONS: observations, Stream.DECISIONS: before}


async def _copy(
    log: EventLog,
    archive: Archive,
    stream: Stream,
    info: StreamInfo,
    progress: Callable[[ExportProgress], None],
) -> ExportProgress:
    archived = archive.archived(stream)
    assert archived is not None, "it was begun"
    position = begun = archived.info.last
    messages = size = 0
    reader = await log.read(stream, after=position)
    try:
        while position < info.last:
            page = await reader.next(limit=min(_PAGE, info.last - position), timeout_s=None)
            await archive.add(stream, page)
            position = page[-1].sequence
            messages += len(page)
            size += sum(len(stored.data) for stored in page)
            progress(ExportProgress(stream, messages, size, info.last - begun, position))
        await archive.finish(stream)
    finally:
        await reader.close()
    return ExportProgress(stream, messages, size, info.last - begun, position)


async def _compare(
    log: EventLog, stream: Stream, info: StreamInfo, archived: Archived, place: str
) -> None:
    """Check that the log is the one that was archived, and no shorter. Raises LogLost."""
    kept = archived.info
    elsewhere = f"{place} was not changed; export to another folder"
    if info.identity != kept.identity:
        raise LogLost(
            f"{place} is the export of another log: its {stream} is {kept.identity}, this one "
            f"is {info.identity}; {elsewhere}"
        )
    if info.last < kept.last:
        raise LogLost(
            f"{stream} ends at {info.last}, but {place} has it up to {kept.last}: messages "
            f"{info.last + 1} to {kept.last}{_until(archived)} are lost in NATS; {elsewhere}"
        )
    if info.first > kept.last + 1:
        raise LogLost(
            f"{stream} now begins at {info.first}, but {place} ends at {kept.last}: messages "
            f"{kept.last + 1} to {info.first - 1} were trimmed before they were exported; "
            f"{elsewhere}"
        )
    same = max(kept.first, info.first) - 1
    for mark in archived.marks:
        if mark.sequence < info.first:
            continue
        if not _is(mark, await log.get(stream, mark.sequence)):
            raise LogLost(
                f"{stream} differs from the export at message {mark.sequence}, or earlier, after "
                f"{same}; {elsewhere}"
            )
        same = mark.sequence


def _is(mark: Mark, stored: Stored | None) -> bool:
    return (
        stored is not None
        and stored.time_ns == mark.time_ns
        and digest(stored.subject, stored.data) == mark.digest
    )


def _until(archived: Archived) -> str:
    if not archived.marks:
        return ""
    return f" (the newest of {format_micro_time(archived.marks[-1].time_ns / 1e9)})"
