"""Read-only `EventLog` for a folder that `mcs export` wrote. It needs no NATS server.

The log contains the messages that the manifest listed when the log was opened, and never grows.
Segments are read on demand and verified against their digests in the manifest. Only a few of them
are cached in memory.

An export with gaps consists of several parts. Each part is opened as a separate log, because the
state before a gap cannot be folded into the state after the gap.
"""

from __future__ import annotations

import asyncio
import gzip
import logging
import zlib
from bisect import bisect_left
from collections.abc import Sequence
from functools import lru_cache, partial
from itertools import islice
from pathlib import Path
from typing import Final

from mcs.adapters.archive.format import (
    EARLIER_PART_PREFIX,
    MALFORMED_LINE_ERRORS,
    MANIFEST,
    ExportedStream,
    ExportManifest,
    ExportSegment,
    compute_sha256,
    decode_export_line,
    read_manifest,
)
from mcs.errors import BadSettings, BadSnapshot, LogLost, Unavailable
from mcs.events.checkpoints import Checkpoint
from mcs.events.subjects import matches
from mcs.ports import StoredMessage, Stream, StreamInfo

_logger = logging.getLogger(__name__)
# An export stores the log in segment files, and the cache holds this many of them, at about 5 MB
# each. That is enough for two readers per stream, plus the binary searches that find a message by
# its time.
_CACHED_SEGMENTS: Final = 16


def open_exported_log(folder: Path) -> ExportedEventLog:
    """Open the exported log in a folder. If it has gaps, open its newest part and log a warning.

    Raises:
        BadSettings: The folder does not contain an exported log.
        LogLost: The manifest is damaged.
    """
    log = _open_part(folder)
    _warn_of_gaps(log)
    if log.manifest.gaps:
        _logger.warning(
            "the result covers only the time since %s; to read earlier events, pass a folder "
            "named above to --log",
            log.manifest.gaps[-1].until,
        )
    return log


def open_export_parts(folder: Path) -> list[ExportedEventLog]:
    """Open all parts of an export, oldest first, and log a warning for each gap between them.

    A part whose folder was deleted is left out.

    Raises:
        BadSettings: A folder does not contain an exported log.
        LogLost: A manifest is damaged.
    """
    newest = _open_part(folder)
    _warn_of_gaps(newest)
    earlier = [folder / gap.folder for gap in newest.manifest.gaps if gap.folder]
    return [*(_open_part(part) for part in earlier if part.exists()), newest]


def _warn_of_gaps(log: ExportedEventLog) -> None:
    for gap in log.manifest.gaps:
        earlier = log.folder / gap.folder
        if not gap.folder:
            remark = ""
        elif earlier.exists():
            remark = f". The events before the gap are in {earlier}"
        else:
            remark = f". The folder {earlier} with the events before the gap was deleted"
        _logger.warning("%s has a gap: %s%s", log.folder, gap.describe(), remark)


def _open_part(folder: Path) -> ExportedEventLog:
    """Open the messages that a folder's manifest lists, and warn if the export is incomplete."""
    manifest = read_manifest(folder)
    if manifest is None:
        raise BadSettings(
            f"{folder} is not an exported log, because it has no {MANIFEST}: run `mcs export "
            f"{folder}` to create one"
        )
    if manifest.unexported_message_count:
        remedy = f" or is still running; run `mcs export {folder}` to complete it"
        if folder.name.startswith(EARLIER_PART_PREFIX):
            remedy = ", so results about the end of this part can be wrong"
        _logger.warning(
            "%s lacks the last %d messages, because its export was interrupted%s",
            folder,
            manifest.unexported_message_count,
            remedy,
        )
    return ExportedEventLog(folder, manifest)


class ExportedEventLog:
    """A read-only implementation of `mcs.ports.EventLog` for an export folder."""

    def __init__(self, folder: Path, manifest: ExportManifest) -> None:
        self.folder = folder
        self.manifest = manifest
        self.snapshots = ExportedSnapshotStore(folder, manifest.base)
        self.closed = False
        # The `EventLog` protocol requires this counter, although a folder has no connection.
        self.disconnects = 0
        self.messages = lru_cache(_CACHED_SEGMENTS)(partial(read_segment, folder))
        """A cached function that returns the messages of a segment, or raises `LogLost`."""
        self._readers: list[ExportedStreamReader] = []

    @property
    def checkpoint(self) -> Checkpoint | None:
        """The checkpoint in the manifest, or None if the manifest has no checkpoint.

        Raises:
            LogLost: The checkpoint is malformed.
        """
        text = self.manifest.checkpoint
        try:
            return Checkpoint.parse(text) if text else None
        except BadSettings as error:
            path = self.folder / MANIFEST
            raise LogLost(f"{path} is damaged: {text!r} is not a checkpoint") from error

    async def append(
        self, messages: Sequence[tuple[str, bytes]], *, expected_last: int | None = None
    ) -> int:
        """Raise `Unavailable`, because an exported log is read-only."""
        del messages, expected_last
        raise Unavailable(
            f"{self.folder} is an exported log and cannot be changed: use the live log (--nats)"
        )

    async def read(
        self, stream: Stream, *, after: int = 0, subject: str = ""
    ) -> ExportedStreamReader:
        """Return a reader that starts after sequence `after`, optionally filtered by subject."""
        reader = ExportedStreamReader(self, stream, after=after, subject=subject)
        self._readers.append(reader)
        return reader

    async def info(self, stream: Stream) -> StreamInfo:
        """Return the identity and the exported sequence range of a stream."""
        exported = self.get_exported_stream(stream)
        return StreamInfo(first=exported.first, last=exported.last, identity=exported.identity)

    async def get(self, stream: Stream, sequence: int, subject: str = "") -> StoredMessage | None:
        """Return message number `sequence`, or None if it is missing or on another subject."""
        exported = self.get_exported_stream(stream)
        if not exported.first <= sequence <= exported.last:
            return None
        segment = find_export_segment(exported, sequence)
        message = self.messages(segment)[sequence - segment.first]
        return message if matches(subject, message.subject) else None

    async def last(self, stream: Stream, subject: str) -> StoredMessage | None:
        """Return the last message that matches a subject, or None if no message matches."""
        for segment in reversed(self.get_exported_stream(stream).segments):
            for stored in reversed(self.messages(segment)):
                if matches(subject, stored.subject):
                    return stored
        return None

    async def list_subjects(self, stream: Stream, pattern: str) -> list[str]:
        """Return the sorted subjects that match a pattern and have a stored message."""
        segments = self.get_exported_stream(stream).segments
        stored = {message.subject for segment in segments for message in self.messages(segment)}
        return sorted(subject for subject in stored if matches(pattern, subject))

    async def close(self) -> None:
        """Close the log and its readers."""
        self.closed = True
        self.messages.cache_clear()
        for reader in self._readers:
            await reader.close()

    def get_exported_stream(self, stream: Stream) -> ExportedStream:
        """Return the manifest entry of a stream.

        Raises:
            LogLost: The manifest has no entry for the stream.
            Unavailable: The log was closed.
        """
        if self.closed:
            raise Unavailable("the log was closed")
        exported = self.manifest.streams.get(stream)
        if exported is None:
            raise LogLost(
                f"stream {stream} is missing in {self.folder}, because the first export was "
                "interrupted; run `mcs export` again"
            )
        return exported


class ExportedSnapshotStore:
    """A read-only implementation of `mcs.ports.Snapshots` for an export folder.

    It holds the base from which the export of a trimmed log starts, and a recent snapshot. The
    manifest does not list the recent snapshot, because readers validate it against the log.
    """

    name_index = None

    def __init__(self, folder: Path, base: str) -> None:
        self._folder = folder
        self._base = base

    async def names(self) -> list[str]:
        """Return the names of the recent snapshot and of the base, if the export has them."""
        return [*list_recent_snapshots(self._folder), *([self._base] if self._base else [])]

    async def load(self, name: str) -> bytes:
        """Read and decompress a snapshot.

        Raises:
            BadSnapshot: The file is missing or damaged.
        """
        path = self._folder / f"{name}.gz"
        try:
            return gzip.decompress(path.read_bytes())
        except (OSError, EOFError, zlib.error) as error:
            raise BadSnapshot(
                f"cannot read the snapshot ({error}): restore the file {path}"
            ) from error

    async def save(self, name: str, data: bytes) -> None:
        """Raise `Unavailable`, because an exported log is read-only."""
        del name, data
        raise Unavailable(f"{self._folder} is an exported log and cannot be changed")

    async def delete(self, name: str) -> None:
        """Raise `Unavailable`, because an exported log is read-only."""
        await self.save(name, b"")


class ExportedStreamReader:
    """An implementation of `mcs.ports.Reader` for one stream of an exported log."""

    def __init__(self, log: ExportedEventLog, stream: Stream, *, after: int, subject: str) -> None:
        self._log = log
        self._stream = stream
        self._subject = subject
        self._position = after
        self._closed = asyncio.Event()

    @property
    def position(self) -> int:
        """The sequence up to which the reader has returned all messages that match its filter."""
        return self._position

    async def next(
        self, *, limit: int = 1000, timeout_s: float | None = None
    ) -> list[StoredMessage]:
        """Return up to `limit` of the next messages, or an empty list after the timeout.

        Raises:
            LogLost: A segment is damaged, or the position is outside the exported range. Also
                raised at the end of the log if `timeout_s` is None, because the wait would never
                end.
            Unavailable: The reader or the log was closed.
        """
        # Yield to the event loop, as a network read would, so that other tasks can run.
        await asyncio.sleep(0)
        if self._closed.is_set() or self._log.closed:
            raise Unavailable("the reader was closed")
        exported = self._log.get_exported_stream(self._stream)
        self._check_position(exported)
        while self._position < exported.last:
            if taken := self._take_messages(exported, limit):
                return taken
            await asyncio.sleep(0)
        return await self._wait_at_end(exported, timeout_s)

    async def close(self) -> None:
        """Close the reader. A pending call to `next` raises `Unavailable`."""
        self._closed.set()

    def _take_messages(self, exported: ExportedStream, limit: int) -> list[StoredMessage]:
        """Return up to `limit` messages from one export file, and advance the read position."""
        segment = find_export_segment(exported, self._position + 1)
        taken: list[StoredMessage] = []
        for stored in islice(self._log.messages(segment), self._position + 1 - segment.first, None):
            if len(taken) == limit:
                break
            self._position = stored.sequence
            if matches(self._subject, stored.subject):
                taken.append(stored)
        return taken

    def _check_position(self, exported: ExportedStream) -> None:
        if exported.last < self._position:
            text = f"ends at {exported.last}, before position {self._position}"
        elif exported.first > self._position + 1:
            text = f"begins at {exported.first}, but the reader needs message {self._position + 1}"
        else:
            return
        raise LogLost(f"{self._stream} in {self._log.folder} {text}")

    async def _wait_at_end(
        self, exported: ExportedStream, timeout_s: float | None
    ) -> list[StoredMessage]:
        if timeout_s is None:
            raise LogLost(
                f"cannot wait for more messages: {self._stream} in {self._log.folder} ends at "
                f"sequence {exported.last}, and an exported log gets no new messages"
            )
        try:
            async with asyncio.timeout(timeout_s):
                await self._closed.wait()
        except TimeoutError:
            return []
        raise Unavailable("the reader was closed")


def list_recent_snapshots(folder: Path) -> list[str]:
    """Return the names of the snapshots in an export other than its base, newest first."""
    return sorted((path.stem for path in folder.glob("decision-[0-9]*.gz")), reverse=True)


def find_export_segment(exported_stream: ExportedStream, sequence: int) -> ExportSegment:
    """Return the manifest entry of the export file that holds message number `sequence`.

    The sequence must be within the exported range.
    """
    return exported_stream.segments[
        bisect_left(exported_stream.segments, sequence, key=lambda segment: segment.last)
    ]


def read_segment(folder: Path, segment: ExportSegment) -> tuple[StoredMessage, ...]:
    """Read the messages in one file of an exported log, and verify them against the manifest.

    Raises:
        LogLost: The file is missing or unreadable, or does not match the manifest.
    """
    path = folder / segment.file
    try:
        data = path.read_bytes()
    except OSError as error:
        raise LogLost(f"cannot read {path} of the exported log: {error}") from error
    if compute_sha256(data) != segment.sha256:
        size = f"{len(data)} of {segment.file_bytes} bytes"
        raise LogLost(
            f"{path} is damaged: its SHA-256 digest differs from {segment.sha256} in the manifest "
            f"({size}); restore the file"
        )
    try:
        lines = gzip.decompress(data).splitlines()
        messages = tuple(decode_export_line(line) for line in lines)
    except (*MALFORMED_LINE_ERRORS, OSError, EOFError, zlib.error) as error:
        raise LogLost(f"{path} is damaged: {error}") from error
    if [message.sequence for message in messages] != list(range(segment.first, segment.last + 1)):
        raise LogLost(f"{path} does not contain messages {segment.first} to {segment.last}")
    return messages
