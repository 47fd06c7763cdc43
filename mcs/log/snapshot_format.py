"""The format of a scheduler snapshot.

checksum of the rest, space, head (JSON), newline, body (JSON; ``projections.serialization``)

Every version reads the snapshots of all earlier ones, since a trimmed log begins with one. So a new
field in a state has a default, and one that means something else has another name. What cannot be
said so raises ``FORMAT``, and ``unpack`` then converts the older form. ``tests/histories`` has
snapshots of released versions.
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
from mcs.ports import Stream, StreamInfo
from mcs.projections.serialization import dump, restore
from mcs.projections.state import RULES, State

N = TypeVar("N", bound="_Numbers")

FORMAT: Final = 1
"""The number of this format, 1 since mcs 0.1.0 (commit 5ecdc32)."""


class _Numbers(msgspec.Struct, kw_only=True):
    """The part of a head that every version can read."""

    format: int
    schema: int = 0
    rules: int = 0
    version: str = ""


class Head(_Numbers, kw_only=True):
    """A snapshot's metadata.

    ``decided`` and ``observed``: the last messages folded (the latter with the running digest);
    ``state``: digest of the state; ``streams``: identities; ``taken_s``: Unix time.
    """

    taken_s: float
    decided: LogPosition
    observed: LogPosition
    state: str
    streams: dict[str, str]


def pack(state: State, streams: Mapping[Stream, StreamInfo], taken_s: float) -> bytes:
    """A snapshot of ``state``, which is between two cycles, as it is stored."""
    head = Head(
        format=FORMAT,
        schema=SCHEMA,
        rules=RULES,
        version=mcs.__version__,
        taken_s=taken_s,
        decided=state.decided,
        observed=state.observed,
        state=state.digest(),
        streams={stream.value: info.identity for stream, info in streams.items()},
    )
    rest = msgspec.json.encode(head) + b"\n" + dump(state)
    return _checksum(rest) + b" " + rest


def unpack(data: bytes) -> tuple[Head, State]:
    """Decode the head and the state of a snapshot, without comparing them with the log.

    Raises:
        BadSnapshot: it is damaged.
        NewerFormat: a newer version wrote it.
    """
    checksum, _, rest = data.partition(b" ")
    line, _, body = rest.partition(b"\n")
    _check_version(line)
    if _checksum(rest) != checksum:
        raise BadSnapshot("its bytes are damaged (checksum)")
    head = _decoded(line, Head)
    state = restore(body)
    if (state.decided, state.observed) != (head.decided, head.observed):
        raise BadSnapshot("its state is not the one that its head names")
    if head.rules == RULES and (found := state.digest()) != head.state:
        raise BadSnapshot(f"its state has the digest {found}, not {head.state}")
    return head, state


def head_in(data: bytes) -> Head:
    """A snapshot's head alone. Raises BadSnapshot, NewerFormat."""
    line = data.partition(b" ")[2].partition(b"\n")[0]
    _check_version(line)
    return _decoded(line, Head)


def _decoded(line: bytes, type: type[N]) -> N:
    try:
        return msgspec.json.decode(line, type=type)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise BadSnapshot(f"its head is damaged: {error}") from error


def _check_version(line: bytes) -> None:
    """Accept numbers up to this version's. Raises BadSnapshot, NewerFormat."""
    found = _decoded(line, _Numbers)
    if found.format > FORMAT or found.schema > SCHEMA or found.rules > RULES:
        raise NewerFormat(
            f"written by a newer mcs: format {found.format}, schema {found.schema}, rules "
            f"{found.rules}; use mcs {found.version or 'of that version'} or later"
        )


def _checksum(rest: bytes) -> bytes:
    return hashlib.blake2b(rest, digest_size=16).hexdigest().encode()
