"""Storage of scheduler snapshots in a NATS object store, readable by tools like `nats object ls`.

The layout follows NATS ADR-20. The chunks of an object are written to their own subject, followed
by a metadata message with their count and digest. An object is therefore either complete or absent.

This module does not use the object store client of nats-py. That client reads with a push consumer,
waits indefinitely for missing chunks, and sends abandoned writes after a reconnect. Compression
with zlib is the slowest step, so it runs in a thread.
"""

from __future__ import annotations

import asyncio
import base64
import hashlib
import uuid
import zlib
from typing import Final

import msgspec

from mcs.adapters.nats.connection import Headers, NatsConnection
from mcs.adapters.nats.jetstream_api import (
    STREAM_NOT_FOUND,
    ApiError,
    ApiResponse,
    PubAck,
    call_jetstream_api,
    decode_response,
    fetch_stream_info,
    get_message,
)
from mcs.errors import BadSnapshot, LogError, NoStream, Unavailable
from mcs.ports import StoredMessage

BUCKET: Final = "mcs-snapshots"
STREAM: Final = f"OBJ_{BUCKET}"
CHUNK_PREFIX: Final = f"$O.{BUCKET}.C."
METADATA_PREFIX: Final = f"$O.{BUCKET}.M."
# The shards of the name index are chunks without a metadata message. Earlier releases therefore do
# not mistake them for snapshots, and purge them after a rollback (decision 0071).
_NAME_INDEX_PREFIX: Final = f"{CHUNK_PREFIX}name-index."

_NO_STORE: Final = (
    f"there is no object store {BUCKET} in NATS; run `mcs streams apply` to create it"
)
# This header makes a message replace all earlier messages on its subject.
_REPLACE_EARLIER: Final = {"Nats-Rollup": "sub"}
_HEADER_BYTES: Final = 64
_CHUNK_BYTES: Final = 128 * 1024
# This zlib level is ten times as fast as level 9, and its output is a third larger.
_ZLIB_LEVEL: Final = 1
# An upload stores the chunks of a snapshot first and its metadata message last. Chunks without
# metadata are purged only at this age, because newer chunks might belong to an upload that is still
# in progress.
_ORPHAN_AGE_NS: Final = 600 * 1_000_000_000


class _ObjectMetadata(msgspec.Struct, kw_only=True):
    """The metadata message of an object, as defined by NATS ADR-20."""

    name: str
    bucket: str = BUCKET
    nuid: str
    size: int
    chunks: int
    digest: str
    description: str = "state of the mcs scheduler; zlib"
    deleted: bool = False


class JetStreamNameIndexStore:
    """An implementation of `mcs.ports.NameIndexStore` that stores each shard in one message."""

    def __init__(self, connection: NatsConnection) -> None:
        self._connection = connection

    async def load(self, shard: int) -> bytes:
        """Return the content of a shard, or empty bytes if the shard does not exist."""
        stored = await _get(self._connection, {"last_by_subj": f"{_NAME_INDEX_PREFIX}{shard}"})
        return stored.data if stored else b""

    async def save(self, shard: int, data: bytes) -> None:
        """Save or replace a shard."""
        # The server closes the connection if a message exceeds its limit, which includes headers.
        if len(data) + _HEADER_BYTES > self._connection.max_payload:
            raise Unavailable(f"shard {shard} of the name index exceeds max_payload of NATS")
        try:
            await _publish(self._connection, f"{_NAME_INDEX_PREFIX}{shard}", data, _REPLACE_EARLIER)
        except LogError as error:
            raise Unavailable(f"shard {shard} of the name index was not saved: {error}") from error

    async def clear(self) -> None:
        """Delete all shards."""
        await _purge(self._connection, f"{_NAME_INDEX_PREFIX}>")


class JetStreamSnapshots:
    """An implementation of `mcs.ports.Snapshots` that uses a NATS object store."""

    def __init__(self, connection: NatsConnection) -> None:
        self._connection = connection
        self.name_index = JetStreamNameIndexStore(connection)

    async def names(self) -> list[str]:
        """Return the names of all snapshots, most recently saved first."""
        subjects = await self._list_subjects(METADATA_PREFIX)
        messages = await asyncio.gather(*map(self._get_last, subjects))
        metas = [(message.sequence, _decode(message)) for message in messages if message]
        present = [(sequence, meta) for sequence, meta in metas if meta and not meta.deleted]
        return [meta.name for _, meta in sorted(present, key=lambda item: item[0], reverse=True)]

    async def load(self, name: str) -> bytes:
        """Download, verify and decompress a snapshot.

        Raises:
            BadSnapshot: The snapshot does not exist, or is incomplete or damaged.
            Unavailable: NATS did not respond, or the object store does not exist.
        """
        meta = await self._get_metadata(name)
        if meta is None or meta.deleted:
            raise BadSnapshot(f"there is no snapshot {name}")
        chunks: list[bytes] = []
        sequence = 0
        for number in range(1, meta.chunks + 1):
            request = {"seq": sequence + 1, "next_by_subj": CHUNK_PREFIX + meta.nuid}
            chunk = await _get(self._connection, request)
            if chunk is None:
                raise BadSnapshot(f"snapshot {name}: chunk {number} of {meta.chunks} is missing")
            sequence = chunk.sequence
            chunks.append(chunk.data)
        return await asyncio.to_thread(_decompress, meta, chunks)

    async def save(self, name: str, data: bytes) -> None:
        """Compress and upload a snapshot, replacing any snapshot with the same name.

        Raises:
            Unavailable: NATS did not respond or could not store the snapshot.
        """
        compressed = await asyncio.to_thread(zlib.compress, data, _ZLIB_LEVEL)
        nuid = uuid.uuid4().hex
        replaced = await self._get_metadata(name)
        chunks = [
            compressed[offset : offset + _CHUNK_BYTES]
            for offset in range(0, len(compressed), _CHUNK_BYTES)
        ]
        try:
            for chunk in chunks:
                await _publish(self._connection, CHUNK_PREFIX + nuid, chunk)
            digest = await asyncio.to_thread(_compute_digest, chunks)
            meta = _ObjectMetadata(
                name=name, nuid=nuid, size=len(compressed), chunks=len(chunks), digest=digest
            )
            encoded = msgspec.json.encode(meta)
            await _publish(self._connection, _build_meta_subject(name), encoded, _REPLACE_EARLIER)
        except LogError as error:
            raise Unavailable(f"snapshot {name} was not saved: {error}") from error
        if replaced is not None:
            await _purge(self._connection, CHUNK_PREFIX + replaced.nuid)
        await self._purge_orphans(name)

    async def delete(self, name: str) -> None:
        """Delete a snapshot if it exists."""
        meta = await self._get_metadata(name)
        if meta is not None:
            # Purge the metadata first, so that no reader finds an object with missing chunks.
            await _purge(self._connection, _build_meta_subject(name))
            await _purge(self._connection, CHUNK_PREFIX + meta.nuid)

    async def _purge_orphans(self, saved: str) -> None:
        """Delete old snapshot chunks that an interrupted upload left without a metadata message.

        `saved` names the snapshot that was just saved. Its timestamp serves as the current time, so
        that only the server's clock is used.
        """
        newest = await self._get_last(_build_meta_subject(saved))
        if newest is None:
            return
        messages = [
            await self._get_last(subject) for subject in await self._list_subjects(METADATA_PREFIX)
        ]
        referenced = [meta.nuid for message in messages if message and (meta := _decode(message))]
        for subject in await self._list_subjects(CHUNK_PREFIX):
            if subject.removeprefix(CHUNK_PREFIX) in referenced:
                continue
            if subject.startswith(_NAME_INDEX_PREFIX):
                continue
            last = await self._get_last(subject)
            if last is not None and last.time_ns < newest.time_ns - _ORPHAN_AGE_NS:
                await _purge(self._connection, subject)

    async def _get_metadata(self, name: str) -> _ObjectMetadata | None:
        message = await self._get_last(_build_meta_subject(name))
        return _decode(message) if message is not None else None

    async def _list_subjects(self, prefix: str) -> list[str]:
        try:
            response = await fetch_stream_info(self._connection, STREAM, subjects=prefix + ">")
        except NoStream as error:
            raise Unavailable(_NO_STORE) from error
        return sorted(response.state.subjects or {})

    async def _get_last(self, subject: str) -> StoredMessage | None:
        return await _get(self._connection, {"last_by_subj": subject})


async def _get(connection: NatsConnection, request: dict[str, object]) -> StoredMessage | None:
    try:
        return await get_message(connection, STREAM, request)
    except NoStream as error:
        raise Unavailable(_NO_STORE) from error


async def _publish(
    connection: NatsConnection, subject: str, data: bytes, headers: Headers | None = None
) -> None:
    reply = await connection.request(subject, data, headers=headers)
    _raise_for_error(decode_response(reply, PubAck).error)


async def _purge(connection: NatsConnection, subject: str) -> None:
    endpoint = f"STREAM.PURGE.{STREAM}"
    response = await call_jetstream_api(connection, endpoint, ApiResponse, {"filter": subject})
    _raise_for_error(response.error)


def _build_meta_subject(name: str) -> str:
    return METADATA_PREFIX + base64.urlsafe_b64encode(name.encode()).decode()


def _compute_digest(chunks: list[bytes]) -> str:
    hashed = hashlib.sha256()
    for chunk in chunks:
        hashed.update(chunk)
    return "SHA-256=" + base64.urlsafe_b64encode(hashed.digest()).decode()


def _decompress(meta: _ObjectMetadata, chunks: list[bytes]) -> bytes:
    if _compute_digest(chunks) != meta.digest:
        raise BadSnapshot(f"snapshot {meta.name}: its data is damaged")
    try:
        return zlib.decompress(b"".join(chunks))
    except zlib.error as error:
        raise BadSnapshot(f"cannot decompress snapshot {meta.name}: {error}") from error


def _decode(message: StoredMessage) -> _ObjectMetadata | None:
    """Decode a metadata message, or return None if mcs did not write it."""
    try:
        return msgspec.json.decode(message.data, type=_ObjectMetadata)
    except msgspec.DecodeError:
        return None


def _raise_for_error(error: ApiError | None) -> None:
    if error is None:
        return
    if error.err_code == STREAM_NOT_FOUND:
        raise Unavailable(_NO_STORE)
    raise Unavailable(
        f"a request to the snapshot store {STREAM} failed: {error.description} "
        f"(JetStream error {error.err_code})"
    )
