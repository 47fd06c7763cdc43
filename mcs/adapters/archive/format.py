"""The file format of an exported log, which standard command-line tools can read.

An export is a folder with these files:

    manifest.json
        Lists all segments. It is written last, and atomically.
    base-000000004000.gz
        The scheduler's state at the start of the log. It exists only if the log was trimmed
        before the first of the segments.
    observations-000000000001-000000020000.jsonl.gz
    decisions-000000000001-000000004711.jsonl.gz
        Segments. Each holds a range of messages from one stream.
    before-gap-1/
        The part of the export before its first gap, which is itself an export without gaps. A gap
        is a period that was trimmed from the log before it was exported.

Each line of a segment is one JSON object:

    {"sequence":7,"time":"2026-11-23T20:16:31Z","time_ns":1795464991123456789,
     "subject":"mcs.obs.c1.cluster","frame":{…}}

A frame is already JSON, so `frame` holds the bytes of the message unchanged. This makes `zcat FILE
| jq .frame.events` work, and allows every digest to be recomputed. A message that is not a
single-line JSON object is stored in a `base64` field instead. `time` is for human readers, and
programs should use `time_ns`.

Running `sha256sum` on a segment prints the digest that the manifest records. A segment that the
manifest does not list is left over from an interrupted run, and is not part of the export.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import time
from functools import lru_cache
from pathlib import Path
from typing import Annotated, Final

import msgspec

from mcs.errors import BadSettings, LogLost
from mcs.ports import StoredMessage, Stream

MANIFEST: Final = "manifest.json"
FORMAT: Final = "mcs-export"
VERSION: Final = 3
"""The version of the manifest format. docs/reference/formats.md lists all versions.

Each release must read the exports of all earlier releases. A new field therefore needs a default
value, and increments this number.
"""
VERSION_WITHOUT_GAPS: Final = 2
"""The version of a manifest that records no gap, so that earlier releases can read the export."""
EARLIER_PART_PREFIX: Final = "before-gap-"

_FRAME_SEPARATOR: Final = b',"frame":'
_RAW_DECODER: Final = msgspec.json.Decoder(msgspec.Raw)


class ExportSegment(msgspec.Struct, frozen=True, kw_only=True):
    """The manifest entry for one file of an exported log, with consecutive messages of a stream.

    Attributes:
        file: The file name within the export folder.
        first: The sequence of the first message.
        last: The sequence of the last message.
        first_time_ns: The time of the first message, in Unix nanoseconds.
        last_time_ns: The time of the last message, in Unix nanoseconds.
        uncompressed_bytes: The size of the content before compression.
        file_bytes: The size of the file.
        sha256: The digest of the file.
        last_digest: The digest of the last message.
        running_digest: The digest of OBSERVATIONS up to the last message. It is empty for
            DECISIONS, whose frames form a hash chain, and if the export does not start at sequence
            1.
    """

    file: str
    first: int
    last: int
    first_time_ns: int
    last_time_ns: int
    uncompressed_bytes: int
    file_bytes: int
    sha256: str
    last_digest: str
    running_digest: str = ""


class ExportedStream(msgspec.Struct, frozen=True, kw_only=True):
    """The part of an export's manifest that describes one JetStream stream.

    Attributes:
        identity: The random ID that the stream was created with.
        first: The sequence of the first exported message, or `last + 1` if there are none.
        last: The sequence of the last exported message.
        segments: The segments that hold these messages, in order.
    """

    identity: str
    first: int
    last: int
    segments: tuple[ExportSegment, ...] = ()


class MissingMessages(msgspec.Struct, frozen=True):
    """The first and the last sequence of the messages that an export lacks in one stream."""

    first: int
    last: int


class ExportGap(msgspec.Struct, frozen=True, kw_only=True):
    """The manifest entry for a period that was trimmed from the log before it was exported.

    Attributes:
        folder: The subfolder with the part of the export between the previous gap and this gap. It
            is empty if that part has no messages.
        missing: The missing messages of each stream. It is empty if the export had to start again
            only because the earlier part lacks its base snapshot.
        since: The time from which messages are missing, or an empty string if it is unknown.
        until: The time from which the export is complete again.
    """

    folder: Annotated[str, msgspec.Meta(pattern=rf"^({EARLIER_PART_PREFIX}\d+)?$")]
    missing: dict[Stream, MissingMessages]
    since: str
    until: str

    def describe(self) -> str:
        """Return a clause that names the missing period and the missing messages."""
        if not self.missing:
            return f"the snapshot that is needed for the events before {self.until} is missing"
        ranges = " and ".join(
            f"{stream} {messages.first} to {messages.last}"
            for stream, messages in self.missing.items()
        )
        period = f"from {self.since} to" if self.since else "before"
        return f"the period {period} {self.until} is missing ({ranges})"


class ExportManifest(msgspec.Struct, frozen=True, kw_only=True):
    """The content of `manifest.json`, which describes the files of an exported log.

    Attributes:
        format: A constant that identifies the file as an mcs export.
        version: The version of the manifest format.
        mcs: The version of mcs that wrote the manifest.
        written: The time at which the manifest was written.
        checkpoint: The checkpoint at the end of the export, for `mcs verify --expect`.
        streams: The exported part of each stream.
        base: The name of the snapshot from which the export of a trimmed log starts.
        ends: For each stream, the sequence up to which the last run intended to export. An
            interrupted run did not reach it. Added in version 2.
        gaps: The gaps of the export, oldest first. All other fields describe the part of the export
            after the last gap. Added in version 3.
    """

    format: str = FORMAT
    version: int = VERSION
    mcs: str = ""
    written: str = ""
    checkpoint: str = ""
    streams: dict[Stream, ExportedStream] = {}
    base: str = ""
    ends: dict[Stream, int] = {}
    gaps: tuple[ExportGap, ...] = ()

    @property
    def unexported_message_count(self) -> int:
        """The number of log messages that an interrupted `mcs export` has left unexported."""
        exported_ends = {stream: exported.last for stream, exported in self.streams.items()}
        return sum(max(0, end - exported_ends.get(stream, 0)) for stream, end in self.ends.items())


class _Line(msgspec.Struct, frozen=True):
    """The fields of one JSON line in an exported log, except for the frame itself."""

    sequence: int
    time_ns: int
    subject: str
    base64: str = ""


_LINE_DECODER: Final = msgspec.json.Decoder(_Line)


def read_manifest(folder: Path) -> ExportManifest | None:
    """Read the manifest of an export folder, or return None if the folder has no manifest.

    Raises:
        BadSettings: The file is unreadable, is not an mcs manifest, or has an unsupported version.
        LogLost: The manifest is damaged.
    """
    path = folder / MANIFEST
    try:
        data = path.read_bytes()
    except FileNotFoundError:
        return None
    except OSError as error:
        raise BadSettings(f"cannot read {path}: {error}") from error
    try:
        # Check the format and the version of the manifest first, because its other fields might
        # have different types in other versions.
        head = msgspec.json.decode(data, type=_ManifestHeader)
        if head.format != FORMAT:
            raise BadSettings(f"{path} is not the manifest of an exported log")
        if head.version > VERSION:
            raise BadSettings(
                f"{path} was written by a newer mcs: format {head.version}; use mcs "
                f"{head.mcs or 'of that version'} or later"
            )
        if head.token is not None:
            raise BadSettings(
                f"{path} was written before mcs 0.1.0, in a format that is not supported: export "
                "the log to another folder"
            )
        return msgspec.json.decode(data, type=ExportManifest)
    except msgspec.MsgspecError as error:
        raise LogLost(f"{path} is damaged ({error}): export the log to another folder") from error


def encode_manifest(manifest: ExportManifest) -> bytes:
    """Encode a manifest in the oldest format version that can describe the export."""
    fields = msgspec.structs.asdict(manifest)
    fields["version"] = VERSION if manifest.gaps else VERSION_WITHOUT_GAPS
    if not manifest.gaps:
        del fields["gaps"]
    return msgspec.json.format(msgspec.json.encode(fields), indent=1) + b"\n"


class _ManifestHeader(msgspec.Struct):
    """The manifest fields that identify the format and its version."""

    format: str = ""
    version: int = 0
    mcs: str = ""
    # The `token` field identifies an export from a development version of mcs before 0.1.0. Such an
    # export also declares format version 1, but its manifest has different fields.
    token: str | None = None


def format_segment_name(stream: Stream, first_sequence: int, last_sequence: int) -> str:
    """Return the name of the export file that holds an inclusive range of a stream's messages."""
    return f"{stream.lower()}-{first_sequence:012}-{last_sequence:012}.jsonl.gz"


def encode_export_line(stored: StoredMessage) -> bytes:
    """Encode a log message as one JSON line of an exported log, including the newline."""
    head = (
        f'{{"sequence":{stored.sequence},"time":"{format_utc(stored.time_ns // 1_000_000_000)}",'
        f'"time_ns":{stored.time_ns},"subject":'
    ).encode() + msgspec.json.encode(stored.subject)
    if _is_single_line_object(stored.data):
        return head + _FRAME_SEPARATOR + stored.data + b"}\n"
    return head + b',"base64":"' + base64.b64encode(stored.data) + b'"}\n'


def decode_export_line(line: bytes) -> StoredMessage:
    """Decode one JSON line of an exported log, given without its newline, into a log message.

    A malformed line raises one of the exceptions in `MALFORMED_LINE_ERRORS`.
    """
    # Split the line instead of parsing it, to keep the bytes of the frame unchanged. The subject
    # cannot contain the separator, because quotes in a JSON string are escaped.
    head, frame, data = line.partition(_FRAME_SEPARATOR)
    if frame:
        fields = _LINE_DECODER.decode(head + b"}")
        if data[-1:] != b"}":
            raise ValueError("a JSON line of the exported log is truncated")
        return StoredMessage(fields.sequence, fields.subject, fields.time_ns, data[:-1])
    fields = _LINE_DECODER.decode(line)
    return StoredMessage(
        fields.sequence,
        fields.subject,
        fields.time_ns,
        base64.b64decode(fields.base64, validate=True),
    )


def compute_sha256(data: bytes) -> str:
    """Return the SHA-256 digest of the data in hexadecimal, as `sha256sum` prints it."""
    return hashlib.sha256(data).hexdigest()


@lru_cache(maxsize=16)
def format_utc(unix_s: int) -> str:
    """Format a Unix time as an RFC 3339 timestamp in UTC."""
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(unix_s))


MALFORMED_LINE_ERRORS: Final = (ValueError, msgspec.MsgspecError, binascii.Error)
"""The exceptions that `decode_export_line` raises for a malformed line."""


def _is_single_line_object(data: bytes) -> bool:
    """Return whether the data is a single-line JSON object that any JSON parser accepts."""
    if data[:1] != b"{" or data[-1:] != b"}" or b"\n" in data or b"\r" in data:
        return False
    try:
        data.decode()
        _RAW_DECODER.decode(data)
    except (UnicodeDecodeError, msgspec.MsgspecError, RecursionError):
        return False
    return True
