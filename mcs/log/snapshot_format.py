"""Encodes and decodes scheduler snapshots.

A snapshot consists of a checksum of the remaining bytes, a space, a JSON header, a newline and a
JSON body. `mcs.projections.serialization` defines the body.

Every version must read the snapshots of all earlier versions, because a trimmed log starts with a
snapshot. A new state field therefore needs a default, and a field whose meaning changes needs a new
name. For any other change, increment `FORMAT` and convert the older format in `decode_snapshot`.
`tests/histories` contains snapshots from released versions.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import Final, TypeVar

import msgspec

import mcs
from mcs.errors import BadSnapshot, NewerFormat
from mcs.events.event import LogPosition
from mcs.events.frames import SCHEMA
from mcs.events.held_schemas import HOLDABLE_SCHEMAS
from mcs.ports import Stream, StreamInfo
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.projections.state import RULES, State

N = TypeVar("N", bound="_Versions")

FORMAT: Final = 1
"""The version of the snapshot format. It has been 1 since mcs 0.1.0 (commit 5ecdc32)."""


class _Versions(msgspec.Struct, kw_only=True):
    """The version numbers in a snapshot header, which every version of mcs can read."""

    format: int
    schema: int = 0
    rules: int = 0
    version: str = ""


class SnapshotHeader(_Versions, kw_only=True):
    """The metadata at the start of a snapshot. The field names are part of the stored format.

    Attributes:
        taken_s: The Unix time at which the snapshot was taken.
        decided: The position of the last folded decision.
        observed: The position of the last folded observation, with the running digest.
        state: The digest of the state.
        streams: The identity of each stream, which changes if the stream is recreated.
    """

    taken_s: float
    decided: LogPosition
    observed: LogPosition
    state: str
    streams: dict[str, str]


def encode_snapshot(
    state: State,
    stream_infos: Mapping[Stream, StreamInfo],
    taken_s: float,
    build: str = mcs.__version__,
) -> bytes:
    """Encode a state as a snapshot. The state must be between two cycles.

    The header names the active schema, so that the release of a held schema accepts the snapshot.
    That release ignores the newer fields of the state, which have their defaults in such a log.
    """
    head = SnapshotHeader(
        format=FORMAT,
        schema=state.schema if state.schema in HOLDABLE_SCHEMAS else SCHEMA,
        rules=RULES,
        version=build,
        taken_s=taken_s,
        decided=state.decided,
        observed=state.observed,
        state=state.digest(),
        streams={stream.value: info.identity for stream, info in stream_infos.items()},
    )
    rest = msgspec.json.encode(head) + b"\n" + serialize_state(state)
    return _compute_checksum(rest) + b" " + rest


def decode_snapshot(data: bytes) -> tuple[SnapshotHeader, State]:
    """Decode the header and the state of a snapshot, without validating them against the log.

    Raises:
        BadSnapshot: The snapshot is damaged.
        NewerFormat: A newer version of mcs wrote the snapshot.
    """
    checksum, _, rest = data.partition(b" ")
    line, _, body = rest.partition(b"\n")
    # Check the version first, because a newer format may compute its checksum differently.
    _check_version(line)
    if _compute_checksum(rest) != checksum:
        raise BadSnapshot("the snapshot is damaged: its checksum does not match")
    head = _decode_header(line, SnapshotHeader)
    state = deserialize_state(body)
    if (state.decided, state.observed) != (head.decided, head.observed):
        raise BadSnapshot(
            "the snapshot is damaged: the log position in its body differs from its header"
        )
    # State digests are comparable only if the same version of the folding logic (`RULES`) computed
    # them.
    if head.rules == RULES and (digest := state.digest()) != head.state:
        raise BadSnapshot(
            f"the snapshot is damaged: its state has the digest {digest}, "
            f"but its header says {head.state}"
        )
    return head, state


def decode_snapshot_header(data: bytes) -> SnapshotHeader:
    """Decode only the header of a snapshot, without verifying the checksum.

    Raises:
        BadSnapshot: The header is damaged.
        NewerFormat: A newer version of mcs wrote the snapshot.
    """
    line = data.partition(b" ")[2].partition(b"\n")[0]
    _check_version(line)
    return _decode_header(line, SnapshotHeader)


def _decode_header(line: bytes, type: type[N]) -> N:
    try:
        return msgspec.json.decode(line, type=type)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise BadSnapshot(f"the snapshot's header is damaged: {error}") from error


def _check_version(line: bytes) -> None:
    """Raise `NewerFormat` if a snapshot header was written by a newer, incompatible mcs.

    The versions of the snapshot format, the event schema and the rules are compared.
    """
    versions = _decode_header(line, _Versions)
    if versions.format > FORMAT or versions.schema > SCHEMA or versions.rules > RULES:
        raise NewerFormat(
            f"written by a newer mcs: format {versions.format}, schema {versions.schema}, rules "
            f"{versions.rules}; use mcs {versions.version or 'of that version'} or later"
        )


def _compute_checksum(rest: bytes) -> bytes:
    return hashlib.blake2b(rest, digest_size=16).hexdigest().encode()
