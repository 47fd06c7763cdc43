"""Exports the log to an archive incrementally, for `mcs export`.

Before anything is written, a sample of the archive's messages is compared with the log, to make
sure that the archive is a copy of the same log.

The two streams refer to each other. Decisions refer to the observations that they are based on, and
heartbeats refer to the last decision that an agent has read. The ends of both streams are therefore
read while no new decision arrives. Observations are copied first, so that even an interrupted
export has the observations of each of its decisions.
"""

from __future__ import annotations

import logging
from collections.abc import Callable

import msgspec

from mcs.errors import BadSnapshot, LogLost, Unavailable
from mcs.events.frames import digest
from mcs.log.snapshots import format_snapshot_name
from mcs.ports import (
    Archive,
    ArchivedStreamSummary,
    EventLog,
    MessageFingerprint,
    Snapshots,
    StoredMessage,
    Stream,
    StreamInfo,
)
from mcs.runtime.timestamps import format_metav1_micro_time

_logger = logging.getLogger(__name__)
_PAGE_SIZE = 1000
# An export reads the last sequence of each stream. If a decision arrives between the two reads, the
# sequences might not belong together, and the export reads them again. This is the maximum number
# of attempts.
_MAX_END_READS = 100


class ExportProgress(msgspec.Struct, frozen=True):
    """The progress of an export in one stream.

    Attributes:
        messages: The number of messages copied so far.
        bytes: The size of the copied messages.
        total: The number of messages that this export has to copy.
        last: The sequence of the last message in the archive.
    """

    stream: Stream
    messages: int
    bytes: int
    total: int
    last: int


async def copy_log_to_archive(
    log: EventLog,
    archive: Archive,
    progress: Callable[[ExportProgress], None] = lambda _: None,
    snapshots: Snapshots | None = None,
) -> tuple[ExportProgress, ...]:
    """Copy the messages that the archive lacks, up to the current end of the log.

    If the log was trimmed, the snapshot with which it begins is copied too.

    Returns:
        The amount that was copied from each stream.

    Raises:
        LogLost: The archive is a copy of another log, is longer than the log or differs from it, or
            the log was trimmed beyond the archive's end.
        BadSettings: The archive cannot be written.
        Unavailable: The log cannot be read.
    """
    ends = await _read_ends(log)
    for stream, info in ends.items():
        archived = archive.archived(stream)
        if archived is not None:
            await _check_continuity(log, stream, info, archived, archive.place)
    await archive.begin(ends)
    await _add_base(archive, snapshots)
    copied = []
    for stream, info in ends.items():
        copied.append(await _copy(log, archive, stream, info, progress))
    return tuple(copied)


async def _add_base(archive: Archive, snapshots: Snapshots | None) -> None:
    """Copy the base snapshot into an archive of a trimmed log, unless the archive has it."""
    archived = archive.archived(Stream.DECISIONS)
    assert archived is not None, "Archive.begin() must be called first"
    if snapshots is None or archived.info.first == 1 or archive.base:
        return
    name = format_snapshot_name(archived.info.first - 1, base=True)
    try:
        await archive.add_base(name, await snapshots.load(name))
    except (BadSnapshot, Unavailable) as error:
        # The snapshot could not be copied. Log a warning and continue, because an export without
        # the snapshot is still better than no export.
        _logger.warning(
            "the export in %s begins with decision %d, but the snapshot for that position could "
            "not be copied (%s: %s). Without the snapshot, only `mcs log` can read the export. "
            "Run the export again, or export to another folder",
            archive.place,
            archived.info.first,
            name,
            error,
        )


async def _read_ends(log: EventLog) -> dict[Stream, StreamInfo]:
    """Read the last sequences of both streams, retrying if a decision arrives meanwhile.

    If decisions never pause, the end of OBSERVATIONS is slightly newer than the end of DECISIONS.
    """
    decisions = await log.info(Stream.DECISIONS)
    for _ in range(_MAX_END_READS):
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
    """Append a stream's new messages to the archive, and return how much was copied."""
    archived = archive.archived(stream)
    assert archived is not None, "Archive.begin() must be called first"
    position = begun = archived.info.last
    messages = size = 0
    reader = await log.read(stream, after=position)
    try:
        while position < info.last:
            page = await reader.next(limit=min(_PAGE_SIZE, info.last - position), timeout_s=None)
            await archive.add(stream, page)
            position = page[-1].sequence
            messages += len(page)
            size += sum(len(stored.data) for stored in page)
            progress(ExportProgress(stream, messages, size, info.last - begun, position))
        await archive.finish(stream)
    finally:
        await reader.close()
    return ExportProgress(stream, messages, size, info.last - begun, position)


async def _check_continuity(
    log: EventLog, stream: Stream, info: StreamInfo, archived: ArchivedStreamSummary, place: str
) -> None:
    """Check that the log continues the archive without a gap or a difference.

    Raises:
        LogLost: The log does not continue the archive.
    """
    exported = archived.info
    advice = f"{place} was not changed; export to another folder"
    if info.identity != exported.identity:
        raise LogLost(
            f"{place} is the export of another log: its {stream} stream has the identity "
            f"{exported.identity}, but this log's has {info.identity}; {advice}"
        )
    if info.last < exported.last:
        raise LogLost(
            f"stream {stream} ends at message {info.last}, but the export in {place} ends at "
            f"message {exported.last}: messages {info.last + 1} to {exported.last}"
            f"{_describe_newest(archived)} are lost in NATS; {advice}"
        )
    if info.first > exported.last + 1:
        raise LogLost(
            f"stream {stream} now begins at message {info.first}, but the export in {place} ends "
            f"at message {exported.last}: messages {exported.last + 1} to {info.first - 1} were "
            f"trimmed before they were exported; {advice}"
        )
    last_match = max(exported.first, info.first) - 1
    for mark in archived.marks:
        if mark.sequence < info.first:
            continue
        if not _matches_mark(mark, await log.get(stream, mark.sequence)):
            raise LogLost(
                f"{stream} differs from the export at message {mark.sequence} or earlier (it "
                f"matches at message {last_match}); {advice}"
            )
        last_match = mark.sequence


def _matches_mark(mark: MessageFingerprint, stored: StoredMessage | None) -> bool:
    return (
        stored is not None
        and stored.time_ns == mark.time_ns
        and digest(stored.subject, stored.data) == mark.digest
    )


def _describe_newest(archived: ArchivedStreamSummary) -> str:
    if not archived.marks:
        return ""
    return f" (the newest is from {format_metav1_micro_time(archived.marks[-1].time_ns / 1e9)})"
