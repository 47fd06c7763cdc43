"""Crash-safe writing of an exported log to a folder.

Each segment is written to a temporary file, synced and renamed. Then the manifest is replaced in
the same way, so it lists only complete segments. Unlisted segments were replaced, or are left over
from an interrupted run. They are removed only by a later run, so that a reader with the previous
manifest can keep using them.

If the last segment is small, a run replaces it with a longer one instead of starting a new segment.
This keeps frequent small exports from creating many small files.

After a gap, the files move to a subfolder, and the export starts again from a base snapshot. The
files are linked into the subfolder before the manifest is replaced, and unlinked afterwards. The
manifest on disk therefore describes a readable export at every moment.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import gzip
import os
import re
import zlib
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec

import mcs
from mcs.adapters.archive.format import (
    EARLIER_PART_PREFIX,
    MALFORMED_LINE_ERRORS,
    MANIFEST,
    ExportedStream,
    ExportGap,
    ExportManifest,
    MissingMessages,
    decode_export_line,
    encode_manifest,
    format_utc,
    read_manifest,
)
from mcs.adapters.archive.reader import find_export_segment, list_recent_snapshots, read_segment
from mcs.adapters.archive.segment import ExportSegmentBuffer
from mcs.durations import SECOND_NS
from mcs.errors import BadSettings, LogLost
from mcs.events.checkpoints import Checkpoint
from mcs.events.event import LogPosition
from mcs.ports import (
    ArchivedStreamSummary,
    Clock,
    MessageFingerprint,
    StoredMessage,
    Stream,
    StreamInfo,
)

SEGMENT_BYTES: Final = 4 * 1024 * 1024
SEGMENT_MESSAGES: Final = 20_000
TEMPORARY_SUFFIX: Final = ".part"
_SEGMENT_NAME: Final = re.compile(r"(observations|decisions)-\d{12,}-\d{12,}\.jsonl\.gz")
_DATA_FILE_NAME: Final = re.compile(rf"{_SEGMENT_NAME.pattern}|base-\d{{12,}}\.gz")
_TEMPORARY_NAME: Final = re.compile(rf"({_DATA_FILE_NAME.pattern}|decision-\d{{12,}}\.gz)\.part")
LOCK_FILE: Final = "lock"
# The manifest grows with the age of the export. During a run, it is therefore saved only after one
# new segment for every this many listed segments, which keeps the cost of a segment constant. A
# killed run loses at most the segments that it has not listed yet, and the next run writes them.
_LISTED_PER_UNLISTED_SEGMENT: Final = 500


@contextlib.contextmanager
def open_archive(
    folder: Path,
    clock: Clock,
    *,
    segment_bytes: int = SEGMENT_BYTES,
    segment_messages: int = SEGMENT_MESSAGES,
) -> Iterator[ExportFolderWriter]:
    """Open and lock a folder for an export, creating the folder if necessary.

    Raises:
        BadSettings: The folder is not writable, contains other files, or is in use by another
            export.
        LogLost: The manifest is damaged, or a segment is missing.
    """
    with contextlib.ExitStack() as stack:
        with translate_write_errors(folder):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            manifest = read_manifest(folder)
            names = {path.name for path in folder.iterdir()}
            if manifest is None and (
                foreign := sorted(names - {LOCK_FILE, MANIFEST + TEMPORARY_SUFFIX})
            ):
                raise BadSettings(
                    f"{folder} contains files ({', '.join(foreign[:3])}) but no {MANIFEST}: use an "
                    "empty folder"
                )
            stack.enter_context(lock_folder(folder))
            # Read the manifest again, because another export might have changed it before this
            # process got the lock.
            manifest = read_manifest(folder) or ExportManifest()
            archive = ExportFolderWriter(folder, clock, manifest, segment_bytes, segment_messages)
            archive.check_segment_files()
            archive.remove_leftover_files()
        yield archive


class ExportFolderWriter:
    """An implementation of `mcs.ports.Archive` that exports the log to files in a folder."""

    def __init__(
        self,
        folder: Path,
        clock: Clock,
        manifest: ExportManifest,
        segment_bytes: int,
        segment_messages: int,
    ) -> None:
        self.folder = folder
        self.manifest = manifest
        self._clock = clock
        self._segment_bytes = segment_bytes
        self._segment_messages = segment_messages
        self._buffers: dict[Stream, ExportSegmentBuffer] = {}
        self._unlisted_segments = 0

    @property
    def place(self) -> str:
        """The path of the export folder, for use in error messages."""
        return str(self.folder)

    def archived(self, stream: Stream) -> ArchivedStreamSummary | None:
        """Return the part of a stream that is already exported, or None for an unknown stream.

        A stream is unknown until `begin` has added it to the manifest.
        """
        exported = self.manifest.streams.get(stream)
        if exported is None:
            return None
        info = StreamInfo(first=exported.first, last=exported.last, identity=exported.identity)
        marks = (
            MessageFingerprint(segment.last, segment.last_time_ns, segment.last_digest)
            for segment in exported.segments
        )
        return ArchivedStreamSummary(info, tuple(marks))

    @property
    def base(self) -> str:
        """The name of the snapshot from which the export starts, or an empty string."""
        return self.manifest.base

    async def begin(self, streams: Mapping[Stream, StreamInfo]) -> None:
        """Start an export by recording in the manifest where each stream currently ends.

        Streams that the manifest does not list yet are added to it.
        """
        ends = {stream: info.last for stream, info in streams.items()}
        new = {
            stream: _build_empty_stream(info)
            for stream, info in streams.items()
            if stream not in self.manifest.streams
        }
        if new or ends != self.manifest.ends:
            with translate_write_errors(self.folder):
                self._write_manifest(streams=self.manifest.streams | new, ends=ends)

    async def begin_after_gap(
        self, streams: Mapping[Stream, StreamInfo], *, time_ns: int, base: str, base_data: bytes
    ) -> ExportGap:
        """Move the exported files to a subfolder, and start again where the log now begins.

        Args:
            streams: The current range of each stream of the log.
            time_ns: The Unix time at which the log now begins.
            base: The name of the snapshot from which the log now starts.
            base_data: The content of that snapshot.

        Returns:
            The gap that was recorded in the manifest.

        Raises:
            BadSettings: The folder cannot be written.
        """
        gap = _build_gap(self.manifest, streams, time_ns)
        packed = await asyncio.to_thread(gzip.compress, base_data)
        with translate_write_errors(self.folder):
            if gap.folder:
                await asyncio.to_thread(self._link_into_subfolder, gap.folder)
            self._write(f"{base}.gz", packed)
            self._write_manifest(
                streams={stream: _build_empty_stream(info) for stream, info in streams.items()},
                ends={stream: info.last for stream, info in streams.items()},
                base=base,
                gaps=(*self.manifest.gaps, gap),
            )
            await asyncio.to_thread(self.remove_leftover_files)
        return gap

    async def add_base(self, name: str, data: bytes) -> None:
        """Write the snapshot from which the export of a trimmed log starts."""
        packed = await asyncio.to_thread(gzip.compress, data)
        with translate_write_errors(self.folder):
            self._write(f"{name}.gz", packed)
            self._write_manifest(base=name)

    async def replace_recent_snapshot(self, name: str, data: bytes) -> None:
        """Write a snapshot from near the end of the export, and remove the previous one."""
        packed = await asyncio.to_thread(gzip.compress, data)
        with translate_write_errors(self.folder):
            self._write(f"{name}.gz", packed)
            for previous in set(list_recent_snapshots(self.folder)) - {name}:
                (self.folder / f"{previous}.gz").unlink()

    async def add(self, stream: Stream, messages: Sequence[StoredMessage]) -> None:
        """Buffer the next messages of a stream, and write a file whenever the buffer is full."""
        segment = self._buffers.get(stream) or self._open_segment(stream)
        for stored in messages:
            segment.add(stored)
            if segment.size >= self._segment_bytes or len(segment.lines) >= self._segment_messages:
                await self._write_buffer(stream)
                listed = sum(len(each.segments) for each in self.manifest.streams.values())
                if self._unlisted_segments * _LISTED_PER_UNLISTED_SEGMENT >= listed:
                    await self._list_new_segments()
                segment = self._open_segment(stream)

    async def finish(self, stream: Stream) -> None:
        """Write the buffered messages of a stream to disk, and list them in the manifest."""
        await self._write_buffer(stream)
        await self._list_new_segments()

    async def _list_new_segments(self) -> None:
        if self._unlisted_segments:
            with translate_write_errors(self.folder):
                await asyncio.to_thread(self._write_manifest)

    async def _write_buffer(self, stream: Stream) -> None:
        segment = self._buffers.pop(stream, None)
        if segment is not None and segment.unsaved:
            # Write in a thread, so that the event loop keeps the NATS connection alive.
            await asyncio.to_thread(self._save, stream, segment)

    def check_segment_files(self) -> None:
        """Check that every segment file exists and has the size that the manifest records.

        Raises:
            LogLost: A file is missing or has a different size, so the export cannot be continued.
        """
        for exported in self.manifest.streams.values():
            for segment in exported.segments:
                path = self.folder / segment.file
                size = path.stat().st_size if path.exists() else None
                if size != segment.file_bytes:
                    problem = "is missing"
                    if size is not None:
                        problem = f"has {size} bytes instead of {segment.file_bytes}"
                    raise LogLost(
                        f"{path} {problem}: restore the file, or export to another folder"
                    )

    def remove_leftover_files(self) -> None:
        """Remove temporary files, and segment files that the manifest has replaced with others.

        A segment file counts as replaced if the manifest does not list it, but the export contains
        its messages. Files that have moved to the subfolder before the last gap are removed too.

        Unlisted segments that belong to a different log are kept.
        """
        streams = self.manifest.streams.values()
        listed = {segment.file for exported in streams for segment in exported.segments}
        listed.add(f"{self.manifest.base}.gz")
        for path in self.folder.iterdir():
            if path.name not in listed and self._is_leftover(path):
                path.unlink()

    def _is_leftover(self, path: Path) -> bool:
        """Return whether a file that the manifest does not list can be removed."""
        if not _DATA_FILE_NAME.fullmatch(path.name):
            return bool(_TEMPORARY_NAME.fullmatch(path.name))
        segment = _SEGMENT_NAME.fullmatch(path.name)
        if gaps := self.manifest.gaps:
            has_moved = gaps[-1].folder and (self.folder / gaps[-1].folder / path.name).exists()
            # A base snapshot is useless without the messages that follow it.
            if has_moved or not segment:
                return True
        return segment is not None and self._contains_messages_of(path, segment[1])

    def _link_into_subfolder(self, name: str) -> None:
        """Create an export without gaps in a subfolder, from the files of the newest part."""
        subfolder = self.folder / name
        subfolder.mkdir(mode=0o700, exist_ok=True)
        for path in self.folder.iterdir():
            if not _DATA_FILE_NAME.fullmatch(path.name):
                continue
            # The link exists already if an earlier run was killed before it recorded the gap.
            (subfolder / path.name).unlink(missing_ok=True)
            try:
                (subfolder / path.name).hardlink_to(path)
            except OSError:
                # Some file systems, such as mounted object stores, have no hard links.
                self._write(f"{name}/{path.name}", path.read_bytes())
        without_gaps = msgspec.structs.replace(self.manifest, gaps=())
        self._write(f"{name}/{MANIFEST}", encode_manifest(without_gaps))

    def _contains_messages_of(self, path: Path, stream: str) -> bool:
        """Return whether the export contains the first and the last message of a segment file."""
        exported = self.manifest.streams.get(Stream(stream.upper()))
        try:
            lines = gzip.decompress(path.read_bytes()).splitlines()
            ends = [decode_export_line(line) for line in (lines[0], lines[-1])]
        except (OSError, EOFError, zlib.error, IndexError, *MALFORMED_LINE_ERRORS):
            return False
        return exported is not None and all(
            exported.first <= end.sequence <= exported.last
            and end in read_segment(self.folder, find_export_segment(exported, end.sequence))
            for end in ends
        )

    def _open_segment(self, stream: Stream) -> ExportSegmentBuffer:
        """Return a buffer for a stream's next file, or for its last file if under half full."""
        exported = self.manifest.streams[stream]
        last = exported.segments[-1] if exported.segments else None
        if (
            last
            and last.uncompressed_bytes * 2 < self._segment_bytes
            and (last.last - last.first) * 2 < self._segment_messages
        ):
            buffer = ExportSegmentBuffer(exported.segments[:-1])
            for stored in read_segment(self.folder, last):
                buffer.add(stored)
            buffer.unsaved = False
        else:
            buffer = ExportSegmentBuffer(exported.segments)
        self._buffers[stream] = buffer
        return buffer

    def _save(self, stream: Stream, buffer: ExportSegmentBuffer) -> None:
        exported = self.manifest.streams[stream]
        segment, data = buffer.encode(stream, exported)
        segments = (*buffer.previous, segment)
        grown = msgspec.structs.replace(exported, last=segment.last, segments=segments)
        with translate_write_errors(self.folder):
            self._write(segment.file, data)
        streams = self.manifest.streams | {stream: grown}
        self.manifest = msgspec.structs.replace(self.manifest, streams=streams)
        self._unlisted_segments += 1

    def _write_manifest(self, **changed_fields: object) -> None:
        changed = msgspec.structs.replace(self.manifest, **changed_fields)
        manifest = msgspec.structs.replace(
            changed,
            mcs=mcs.__version__,
            written=format_utc(int(self._clock.now())),
            checkpoint=str(_build_checkpoint(changed.streams)),
        )
        self._write(MANIFEST, encode_manifest(manifest))
        self.manifest = manifest
        self._unlisted_segments = 0

    def _write(self, name: str, data: bytes) -> None:
        """Write a file atomically, and sync it to disk so that it survives a power failure."""
        path = self.folder / name
        part = self.folder / f"{name}{TEMPORARY_SUFFIX}"
        # Only the owner may read the file, because the log contains names, status messages and
        # annotations of pods.
        with open(part, "wb", opener=open_owner_only_file) as file:
            file.write(data)
            file.flush()
            os.fsync(file.fileno())
        part.replace(path)
        # The rename is durable only after the folder itself has been synced.
        descriptor = os.open(path.parent, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)


def open_owner_only_file(path: str, flags: int) -> int:
    """Open a file with mode 0600. Pass this function as the `opener` argument of `open`."""
    return os.open(path, flags, 0o600)


def _build_empty_stream(info: StreamInfo) -> ExportedStream:
    return ExportedStream(identity=info.identity, first=info.first, last=info.first - 1)


def _build_gap(
    manifest: ExportManifest, streams: Mapping[Stream, StreamInfo], until_ns: int
) -> ExportGap:
    """Describe the gap between the end of an export and the beginning of the log."""
    missing = {}
    last_times = []
    part_begins = manifest.gaps[-1].until if manifest.gaps else ""
    for stream, exported in manifest.streams.items():
        if streams[stream].first <= exported.last + 1:
            continue
        missing[stream] = MissingMessages(exported.last + 1, streams[stream].first - 1)
        if exported.segments:
            last_times.append(format_utc(exported.segments[-1].last_time_ns // SECOND_NS))
        else:
            last_times.append(part_begins)
    has_messages = any(exported.segments for exported in manifest.streams.values())
    return ExportGap(
        folder=f"{EARLIER_PART_PREFIX}{len(manifest.gaps) + 1}" if has_messages else "",
        missing=missing,
        since=min(last_times, default=""),
        until=format_utc(until_ns // SECOND_NS),
    )


def _build_checkpoint(streams: Mapping[Stream, ExportedStream]) -> Checkpoint:
    observed = decided = LogPosition()
    for stream, exported in streams.items():
        if not exported.segments:
            continue
        last = exported.segments[-1]
        if stream is Stream.DECISIONS:
            decided = LogPosition(sequence=last.last, digest=last.last_digest)
        elif last.running_digest:
            observed = LogPosition(sequence=last.last, digest=last.running_digest)
    return Checkpoint(decided=decided, observed=observed)


@contextlib.contextmanager
def lock_folder(folder: Path) -> Iterator[None]:
    """Lock a folder against other `mcs export` processes while the context is open.

    Raises:
        BadSettings: Another export holds the lock.
    """
    descriptor = os.open(folder / LOCK_FILE, os.O_CREAT | os.O_RDWR, 0o600)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise BadSettings(
                f"another `mcs export` is writing to {folder}: wait until it ends"
            ) from None
        yield
    finally:
        os.close(descriptor)


@contextlib.contextmanager
def translate_write_errors(folder: Path) -> Iterator[None]:
    """Convert an `OSError` in the context to a `BadSettings` error that names the folder."""
    try:
        yield
    except OSError as error:
        raise BadSettings(f"cannot write to {folder}: {error}") from error
