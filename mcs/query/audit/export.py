"""Exports the log to an archive incrementally, for `mcs export`.

Before anything is written, a sample of the archive's messages is compared with the log, to make
sure that the archive is a copy of the same log.

The two streams refer to each other. Decisions refer to the observations that they are based on, and
heartbeats refer to the last decision that an agent has read. The ends of both streams are therefore
read while no new decision arrives. Observations are copied first, so that even an interrupted
export has the observations of each of its decisions.

If the scheduler has trimmed messages that the archive lacks, the archive cannot be extended.
`find_restart_point` detects this case, and returns the point at which a new part of the archive can
begin.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping

import msgspec

from mcs.errors import BadSnapshot, LogLost, NewerFormat, Unavailable
from mcs.events.frames import digest
from mcs.log.positions import read_timestamp_ns
from mcs.log.snapshot_format import decode_snapshot_header
from mcs.log.snapshots import (
    check_snapshot_matches_log,
    format_snapshot_name,
    parse_snapshot_sequence,
)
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
# This many messages of each stream are compared with the archive, so that the number of requests
# does not grow with the log. A log that was restored from a backup differs in all later messages.
_MAX_COMPARED_MESSAGES = 16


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


class ExportRestartPoint(msgspec.Struct, frozen=True, kw_only=True):
    """The beginning of a trimmed log, at which an export continues after a gap.

    Attributes:
        streams: The range of each stream.
        time_ns: The Unix time of the first decision.
        base: The name of the snapshot that replaces the trimmed messages.
        base_data: The content of that snapshot.
    """

    streams: dict[Stream, StreamInfo]
    time_ns: int
    base: str
    base_data: bytes


async def find_restart_point(
    log: EventLog, archive: Archive, snapshots: Snapshots | None
) -> ExportRestartPoint | None:
    """Return the beginning of the log if the scheduler has trimmed data that the archive lacks.

    That data is either messages, or the base snapshot from which the archive starts.

    Raises:
        LogLost: The archive is a copy of another log, is longer than the log or differs from it, or
            messages that the archive lacks were deleted by something other than the scheduler.
        Unavailable: The log or its snapshots cannot be read.
    """
    decisions = archive.archived(Stream.DECISIONS)
    if decisions is None or snapshots is None:
        return None
    ends = await _read_ends(log)
    first = ends[Stream.DECISIONS].first
    missing = _describe_missing_messages(ends, archive)
    has_lost_base = not archive.base and 1 < decisions.info.first < first
    if not missing and not has_lost_base:
        return None
    await _check_same_log(log, ends, archive)
    base = format_snapshot_name(first - 1, base=True)
    try:
        data = await _load_base(log, ends, snapshots, base)
    except (BadSnapshot, Unavailable) as error:
        if not missing:
            # The messages can still be exported, and `_add_base` warns about the snapshot.
            return None
        if isinstance(error, Unavailable):
            raise
        raise LogLost(
            f"{missing} are lost in NATS: they were deleted before they were exported, and the "
            f"scheduler has no snapshot that replaces them ({error}); {_format_advice(archive)}"
        ) from error
    time_ns = await read_timestamp_ns(log, Stream.DECISIONS, first)
    return ExportRestartPoint(streams=ends, time_ns=time_ns, base=base, base_data=data)


async def _load_base(
    log: EventLog, ends: Mapping[Stream, StreamInfo], snapshots: Snapshots, name: str
) -> bytes:
    """Load a base snapshot, and check that the log continues from it.

    Raises:
        BadSnapshot: The snapshot is missing or does not match the log.
        Unavailable: The snapshot or the log cannot be read.
    """
    if name not in await snapshots.names():
        raise BadSnapshot(f"{name} does not exist")
    data = await snapshots.load(name)
    try:
        header = decode_snapshot_header(data)
    except NewerFormat:
        # An export must not stop because the scheduler was upgraded before this program. The
        # version of mcs that reads the export validates the snapshot.
        return data
    await check_snapshot_matches_log(header, log, ends)
    return data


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
    await _check_same_log(log, ends, archive)
    if missing := _describe_missing_messages(ends, archive):
        raise LogLost(
            f"{missing} were trimmed before they were exported; {_format_advice(archive)}"
        )
    await archive.begin(ends)
    await _add_base(archive, snapshots)
    copied = []
    for stream, info in ends.items():
        copied.append(await _copy(log, archive, stream, info, progress))
    if snapshots is not None:
        await _add_recent_snapshot(archive, snapshots, ends[Stream.DECISIONS])
    return tuple(copied)


async def _add_recent_snapshot(
    archive: Archive, snapshots: Snapshots, decisions: StreamInfo
) -> None:
    """Copy the newest snapshot, so that queries about the export's end need not fold all of it."""
    try:
        # A reader validates a snapshot against the next decision, which must be in the archive.
        sequences = {name: parse_snapshot_sequence(name) for name in await snapshots.names()}
        usable = [name for name in sequences if decisions.first <= sequences[name] < decisions.last]
        if usable:
            newest = max(usable, key=sequences.__getitem__)
            name = format_snapshot_name(sequences[newest], base=False)
            await archive.replace_recent_snapshot(name, await snapshots.load(newest))
    except (BadSnapshot, Unavailable) as error:
        _logger.warning(
            "the newest snapshot could not be copied to %s (%s), so queries on the export are "
            "slower until the next export",
            archive.place,
            error,
        )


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
            "Run the export again",
            archive.place,
            archived.info.first,
            name,
            error,
        )


async def _read_ends(log: EventLog) -> dict[Stream, StreamInfo]:
    """Read the last sequences of both streams, retrying if DECISIONS changes meanwhile.

    If decisions never pause, the end of OBSERVATIONS is slightly newer than the end of DECISIONS.
    """
    decisions = await log.info(Stream.DECISIONS)
    for _ in range(_MAX_END_READS):
        observations = await log.info(Stream.OBSERVATIONS)
        before, decisions = decisions, await log.info(Stream.DECISIONS)
        if decisions == before:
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
            limit = min(_PAGE_SIZE, info.last - position)
            try:
                page = await reader.next(limit=limit, timeout_s=None)
            except (LogLost, Unavailable):
                # Keep the messages that were read, because the log may no longer have them.
                await archive.finish(stream)
                raise
            await archive.add(stream, page)
            position = page[-1].sequence
            messages += len(page)
            size += sum(len(stored.data) for stored in page)
            progress(ExportProgress(stream, messages, size, info.last - begun, position))
        await archive.finish(stream)
    finally:
        await reader.close()
    return ExportProgress(stream, messages, size, info.last - begun, position)


def _describe_missing_messages(ends: Mapping[Stream, StreamInfo], archive: Archive) -> str:
    """Name the messages between the end of the archive and the beginning of the log, if any."""
    ranges = []
    for stream, info in ends.items():
        archived = archive.archived(stream)
        if archived is not None and info.first > archived.info.last + 1:
            ranges.append(f"{stream} messages {archived.info.last + 1} to {info.first - 1}")
    return " and ".join(ranges)


def _format_advice(archive: Archive) -> str:
    return f"{archive.place} was not changed; export to another folder"


async def _check_same_log(
    log: EventLog, ends: Mapping[Stream, StreamInfo], archive: Archive
) -> None:
    """Check that the archive is a copy of this log, and that the log has not lost its end.

    Raises:
        LogLost: The log does not continue the archive.
    """
    for stream, info in ends.items():
        await _check_same_stream(log, stream, info, archive)


async def _check_same_stream(
    log: EventLog, stream: Stream, info: StreamInfo, archive: Archive
) -> None:
    archived = archive.archived(stream)
    if archived is None:
        return
    exported = archived.info
    place = archive.place
    advice = _format_advice(archive)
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
    last_match = max(exported.first, info.first) - 1
    for mark in _sample_marks(archived, info.first):
        if not _matches_mark(mark, await log.get(stream, mark.sequence)):
            raise LogLost(
                f"{stream} differs from the export at message {mark.sequence} or earlier (it "
                f"matches at message {last_match}); {advice}"
            )
        last_match = mark.sequence


def _sample_marks(archived: ArchivedStreamSummary, first: int) -> list[MessageFingerprint]:
    """Return evenly spaced fingerprints from sequence `first` on, including the newest one."""
    marks = [mark for mark in archived.marks if mark.sequence >= first]
    step = len(marks) // _MAX_COMPARED_MESSAGES + 1
    return marks[(len(marks) - 1) % step :: step]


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
