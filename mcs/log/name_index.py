"""The name index, with which a search skips the parts of the log that lack a pod's name.

The index divides OBSERVATIONS into segments, and has a hashed entry for each pod name and workload
name in a segment. The entries are spread over a fixed number of shards by name, so a search loads
only one shard. Each shard is valid by itself.

The index is only a cache (decision 0071). It can claim that a segment has a name although the
segment does not, but never the opposite. `mcs.scheduler.name_indexer` writes it.
"""

from __future__ import annotations

import hashlib
import struct
from collections.abc import Iterator, Sequence
from itertools import accumulate
from typing import Final, NamedTuple

import msgspec

from mcs.errors import Unavailable
from mcs.events.codec import UNREADABLE
from mcs.events.frames import digest
from mcs.events.observations import ProxyDeleting, ProxyGone, ProxyObserved
from mcs.ports import EventLog, MessageFingerprint, Snapshots, Stream

FORMAT: Final = 1
"""The version of the encoding, the hashes, the number of shards, and the names that are indexed."""
SHARDS: Final = 32
_CHECKSUM_BYTES: Final = 16
# Kubernetes allows no longer names. The limit bounds the number of prefixes of an invalid name.
_MAX_NAME_LENGTH: Final = 253
# An entry has the hashes of a name, a namespace and a source, and says whether the name is a pod's.
_ENTRY: Final = struct.Struct("4s2s2s?")


class IndexedSegment(msgspec.Struct, frozen=True, array_like=True):
    """The entries of one shard for the observations from sequence `after + 1` to `upto`.

    Attributes:
        is_readable: Whether the indexer could decode every event. If not, the segment may contain
            any name, because the reader may be a newer version that can decode more.
    """

    after: int
    upto: int
    is_readable: bool
    entries: bytes


class IndexShard(msgspec.Struct, frozen=True, kw_only=True):
    """One shard of the name index.

    Attributes:
        identity: The identity of the stream OBSERVATIONS.
        last: The last observation that is indexed. A log that was restored from a backup and has
            grown again has another message at this sequence.
        segments: The segments, oldest first.
    """

    format: int
    number: int
    identity: str
    last: MessageFingerprint
    segments: list[IndexedSegment]


class NameUse(NamedTuple):
    """The use of a name for a pod or for a workload. Empty texts match any namespace or source."""

    is_pod: bool
    namespace: str = ""
    source: str = ""


ANY_USE: Final = (NameUse(is_pod=True), NameUse(is_pod=False))


class NameLocations:
    """The result of looking up one name in the index."""

    def __init__(self, name: str, segments: Sequence[IndexedSegment]) -> None:
        self._name_hash = _hash_name(name)[1]
        self._segments = segments

    def list_ranges_without(self, uses: Sequence[NameUse]) -> list[range]:
        """Return the sorted ranges of observations in which the name has none of these uses."""
        ranges: list[range] = []
        for segment in self._segments:
            if any(self._may_have(segment, use) for use in uses):
                continue
            start = segment.after + 1
            if ranges and ranges[-1].stop == start:
                start = ranges.pop().start
            ranges.append(range(start, segment.upto + 1))
        return ranges

    def _may_have(self, segment: IndexedSegment, use: NameUse) -> bool:
        if not segment.is_readable:
            return True
        # Searching the bytes is much faster than unpacking the entries.
        if self._name_hash not in segment.entries:
            return False
        return any(
            (name_hash, is_pod) == (self._name_hash, use.is_pod)
            and (not use.namespace or namespace_hash == _hash(use.namespace, 2))
            and (not use.source or source_hash == _hash(use.source, 2))
            for name_hash, namespace_hash, source_hash, is_pod in _ENTRY.iter_unpack(
                segment.entries
            )
        )


async def look_up_name(
    log: EventLog, snapshots: Snapshots | None, name: str
) -> NameLocations | None:
    """Look up a name with three requests, or return None if the log has no usable index."""
    if snapshots is None or snapshots.name_index is None or "/" in name:
        return None
    number = _hash_name(name)[0]
    try:
        shard = decode_shard(await snapshots.name_index.load(number), number)
    except Unavailable:
        return None
    if shard is None or shard.last != await read_fingerprint(log, shard.last.sequence):
        return None
    if shard.identity != (await log.info(Stream.OBSERVATIONS)).identity:
        return None
    return NameLocations(name, shard.segments)


async def is_name_absent(
    log: EventLog, snapshots: Snapshots | None, name: str, use: NameUse, *, upto: int
) -> bool:
    """Return whether the index proves that no observation up to `upto` has this use of a name."""
    locations = await look_up_name(log, snapshots, name)
    if locations is None:
        return False
    first = (await log.info(Stream.OBSERVATIONS)).first
    return any(first in each and upto in each for each in locations.list_ranges_without([use]))


async def read_fingerprint(log: EventLog, sequence: int) -> MessageFingerprint | None:
    """Return the fingerprint of an observation, or None if the log lacks that observation."""
    stored = await log.get(Stream.OBSERVATIONS, sequence)
    if stored is None:
        return None
    return MessageFingerprint(sequence, stored.time_ns, digest(stored.subject, stored.data))


def build_entries(
    event: ProxyObserved | ProxyDeleting | ProxyGone, source: str
) -> Iterator[tuple[int, bytes]]:
    """Yield the entries for an event, each with the number of its shard."""
    scope = _hash(event.namespace, 2), _hash(source, 2)
    names = [(event.name, True), *((each, False) for each in _list_workload_names(event))]
    for name, is_pod in names:
        shard, name_hash = _hash_name(name)
        yield shard, _ENTRY.pack(name_hash, *scope, is_pod)


def encode_shard(shard: IndexShard) -> bytes:
    """Encode a shard as a checksum, followed by MessagePack."""
    body = msgspec.msgpack.encode(shard)
    return _compute_checksum(body) + body


def decode_shard(data: bytes, number: int) -> IndexShard | None:
    """Decode the shard with a number, or return None if it is damaged or has another format."""
    body = data[_CHECKSUM_BYTES:]
    if data[:_CHECKSUM_BYTES] != _compute_checksum(body):
        return None
    try:
        shard = msgspec.msgpack.decode(body, type=IndexShard)
    except UNREADABLE:
        return None
    return shard if (shard.format, shard.number) == (FORMAT, number) else None


def _list_workload_names(event: ProxyObserved | ProxyDeleting | ProxyGone) -> set[str]:
    """Return every name with which a query can refer to the pod's workload.

    A workload can be named by the start of a pod's name, as `belongs_to_workload` describes. If
    that function starts to accept other names, add them here and increase `FORMAT`.
    """
    texts = [event.name.rpartition("-")[0]]
    if isinstance(event, ProxyObserved):
        texts.append(event.workload.rpartition("/")[2])
        texts.append(event.group.name.partition("/")[2] if event.group else "")
    names: set[str] = set()
    for part in "/".join(texts).split("/"):
        words = part[:_MAX_NAME_LENGTH].split("-")
        names.update(accumulate(words, lambda prefix, word: f"{prefix}-{word}"))
    return names - {""}


def _hash_name(name: str) -> tuple[int, bytes]:
    """Return the number of a name's shard, and the hash that identifies the name in that shard."""
    hashed = _hash(name[:_MAX_NAME_LENGTH], 5)
    return hashed[0] % SHARDS, hashed[1:]


def _hash(text: str, size: int) -> bytes:
    return hashlib.blake2b(text.encode(errors="replace"), digest_size=size).digest()


def _compute_checksum(body: bytes) -> bytes:
    return hashlib.blake2b(body, digest_size=_CHECKSUM_BYTES).digest()
