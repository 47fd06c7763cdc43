"""In-memory buffer for the messages of the next segment file of an exported log."""

from __future__ import annotations

import gzip
from typing import Final

import msgspec

from mcs.adapters.archive.format import (
    ExportedStream,
    ExportSegment,
    compute_sha256,
    encode_export_line,
    format_segment_name,
)
from mcs.events.frames import digest, running_digest
from mcs.ports import StoredMessage, Stream

# This gzip level compresses three times as fast as level 6, and its output is 20 % larger.
GZIP_LEVEL: Final = 3


class ExportSegmentBuffer(msgspec.Struct):
    """A buffer for the log messages that will be written to one segment file of an export.

    Attributes:
        previous: The stream's segments before this one.
        messages: The messages of the segment.
        lines: The encoded line of each message.
        size: The total size of the lines in bytes.
        unsaved: Whether some of the messages have not been written to a file yet.
    """

    previous: tuple[ExportSegment, ...]
    messages: list[StoredMessage] = []
    lines: list[bytes] = []
    size: int = 0
    unsaved: bool = False

    def add(self, stored: StoredMessage) -> None:
        """Append a log message to the buffer."""
        self.messages.append(stored)
        self.lines.append(encode_export_line(stored))
        self.size += len(self.lines[-1])
        self.unsaved = True

    def encode(
        self, stream: Stream, exported_stream: ExportedStream
    ) -> tuple[ExportSegment, bytes]:
        """Return the manifest entry and the compressed file content for the buffered messages."""
        first, last = self.messages[0], self.messages[-1]
        before = self.previous[-1] if self.previous else None
        expected_first = before.last + 1 if before else exported_stream.first
        assert (first.sequence, last.sequence) == (
            expected_first,
            expected_first + len(self.messages) - 1,
        )
        running = before.running_digest if before else ""
        # A checkpoint includes a running digest, which is a hash of all observations from sequence
        # 1 onward. Compute this digest only if the export starts at sequence 1. An export of a
        # trimmed stream lacks the first observations.
        if stream is Stream.OBSERVATIONS and exported_stream.first == 1:
            for message in self.messages:
                running = running_digest(
                    running, message.sequence, message.subject, message.time_ns, message.data
                )
        # A fixed modification time makes the file and its digest reproducible.
        data = gzip.compress(b"".join(self.lines), GZIP_LEVEL, mtime=0)
        segment = ExportSegment(
            file=format_segment_name(stream, first.sequence, last.sequence),
            first=first.sequence,
            last=last.sequence,
            first_time_ns=first.time_ns,
            last_time_ns=last.time_ns,
            uncompressed_bytes=self.size,
            file_bytes=len(data),
            sha256=compute_sha256(data),
            last_digest=digest(last.subject, last.data),
            running_digest=running,
        )
        return segment, data
