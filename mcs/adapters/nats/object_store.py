"""Scheduler snapshots in a NATS object store, which tools such as ``nats object ls`` can read.

The layout is that of ADR-20: the chunks of an object on a subject of their own, then a metadata
message with their number and digest. So an object is complete or does not exist.

This does not use the object store of nats-py: it reads with a push consumer, waits without limit
for missing chunks, and sends after a reconnect what its caller gave up before. Snapshots are
compressed (zlib) in a thread, which takes longer than everything else.
"""

from __future__ import annotations

import asyncio
import base64
import hashlib
import uuid
import zlib
from typing import Final

import msgspec

from mcs.adapters.nats.connection import Connection, Headers
from mcs.adapters.nats.jetstream_api import (
    STREAM_NOT_FOUND,
    ApiError,
    ApiResponse,
    PubAck,
    call_api,
    decode_response,
    get_message,
    stream_info,
)
from mcs.errors import BadSnapshot, LogError, NoStream, Unavailable
from mcs.ports import Stored

BUCKET: Final = "mcs-snapshots"
STREAM: Final = f"OBJ_{BUCKET}"
CHUNKS: Final = f"$O.{BUCKET}.C."
METAS: Final = f"$O.{BUCKET}.M."

_NO_STORE: Final = f"there is no object store {BUCKET}; `mcs streams apply` creates it"
_CHUNK_BYTES: Final = 128 * 1024
_LEVEL: Final = 1  # of zlib: a third more bytes than level 9, in a tenth of the time
_ORPHAN_AGE_NS: Final = 600 * 1_000_000_000  # younger chunks may be of a save in progress


class _Meta(msgspec.Struct, kw_only=True):
    """Metadata of an object (ADR-20)."""

    name: str
    bucket: str = BUCKET
    nuid: str
    size: int
    chunks: int
    digest: str
    description: str = "state of the mcs scheduler; zlib"
    deleted: bool = False


class JetStreamSnapshots:
    """``Snapshots`` of ``mcs.ports`` over a connection to NATS."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection

    async def names(self) -> list[str]:
        """See ``mcs.ports.Snapshots.names``."""
        messages = [await self._last(subject) for subject in await self._subjects(METAS)]
        metas = [(message.sequence, _decode(message)) for message in messages if message]
        present = [(sequence, meta) for sequence, meta in metas if meta and not meta.deleted]
        return [meta.name for _, meta in sorted(present, key=lambda item: item[0], reverse=True)]

    async def load(self, name: str) -> bytes:
        """See ``mcs.ports.Snapshots.load``."""
        meta = await self._meta(name)
        if meta is None or meta.deleted:
            raise BadSnapshot(f"there is no snapshot {name}")
        chunks: list[bytes] = []
        sequence = 0
        for number in range(1, meta.chunks + 1):
            request = {"seq": sequence + 1, "next_by_subj": CHUNKS + meta.nuid}
            chunk = await self._get(request)
            if chunk is None:
                raise BadSnapshot(f"snapshot {name}: chunk {number} of {meta.chunks} is missing")
            sequence = chunk.sequence
            chunks.append(chunk.data)
        return await asyncio.to_thread(_decompress, meta, chunks)

    async def save(self, name: str, data: bytes) -> None:
        """See ``mcs.ports.Snapshots.save``."""
        packed = await asyncio.to_thread(zlib.compress, data, _LEVEL)
        nuid = uuid.uuid4().hex
        replaced = await self._meta(name)
        chunks = [packed[at : at + _CHUNK_BYTES] for at in range(0, len(packed), _CHUNK_BYTES)]
        try:
            for chunk in chunks:
                await self._publish(CHUNKS + nuid, chunk)
            digest = await asyncio.to_thread(_digest, chunks)
            meta = _Meta(name=name, nuid=nuid, size=len(packed), chunks=len(chunks), digest=digest)
            encoded = msgspec.json.encode(meta)
            await self._publish(_meta_subject(name), encoded, {"Nats-Rollup": "sub"})
        except LogError as error:
            raise Unavailable(f"snapshot {name} was not saved: {error}") from error
        if replaced is not None:
            await self._purge(CHUNKS + replaced.nuid)
        await self._purge_orphans(name)

    async def delete(self, name: str) -> None:
        """See ``mcs.ports.Snapshots.delete``."""
        meta = await self._meta(name)
        if meta is not None:
            await self._purge(_meta_subject(name))  # first, so that no reader finds half an object
            await self._purge(CHUNKS + meta.nuid)

    async def _purge_orphans(self, saved: str) -> None:
        """Purge chunks without metadata: their save was interrupted. ``saved`` is a recent object,
        whose time serves as the present: the server's clock sets it.
        """
        newest = await self._last(_meta_subject(saved))
        if newest is None:
            return
        messages = [await self._last(subject) for subject in await self._subjects(METAS)]
        known = [meta.nuid for message in messages if message and (meta := _decode(message))]
        for subject in await self._subjects(CHUNKS):
            if subject.removeprefix(CHUNKS) in known:
                continue
            last = await self._last(subject)
            if last is not None and last.time_ns < newest.time_ns - _ORPHAN_AGE_NS:
                await self._purge(subject)

    async def _meta(self, name: str) -> _Meta | None:
        message = await self._last(_meta_subject(name))
        return _decode(message) if message is not None else None

    async def _subjects(self, prefix: str) -> list[str]:
        try:
            response = await stream_info(self._connection, STREAM, subjects=prefix + ">")
        except NoStream as error:
            raise Unavailable(_NO_STORE) from error
        return sorted(response.state.subjects or {})

    async def _last(self, subject: str) -> Stored | None:
        return await self._get({"last_by_subj": subject})

    async def _get(self, request: dict[str, object]) -> Stored | None:
        try:
            return await get_message(self._connection, STREAM, request)
        except NoStream as error:
            raise Unavailable(_NO_STORE) from error

    async def _publish(self, subject: str, data: bytes, headers: Headers | None = None) -> None:
        reply = await self._connection.request(subject, data, headers=headers)
        _check(decode_response(reply, PubAck).error)

    async def _purge(self, subject: str) -> None:
        endpoint = f"STREAM.PURGE.{STREAM}"
        response = await call_api(self._connection, endpoint, ApiResponse, {"filter": subject})
        _check(response.error)


def _meta_subject(name: str) -> str:
    return METAS + base64.urlsafe_b64encode(name.encode()).decode()


def _digest(chunks: list[bytes]) -> str:
    hashed = hashlib.sha256()
    for chunk in chunks:
        hashed.update(chunk)
    return "SHA-256=" + base64.urlsafe_b64encode(hashed.digest()).decode()


def _decompress(meta: _Meta, chunks: list[bytes]) -> bytes:
    if _digest(chunks) != meta.digest:
        raise BadSnapshot(f"snapshot {meta.name}: its data is damaged")
    try:
        return zlib.decompress(b"".join(chunks))
    except zlib.error as error:
        raise BadSnapshot(f"snapshot {meta.name}: {error}") from error


def _decode(message: Stored) -> _Meta | None:
    """Decode a metadata message; None if it is not one that mcs wrote."""
    try:
        return msgspec.json.decode(message.data, type=_Meta)
    except msgspec.DecodeError:
        return None


def _check(error: ApiError | None) -> None:
    if error is None:
        return
    if error.err_code == STREAM_NOT_FOUND:
        raise Unavailable(_NO_STORE)
    raise Unavailable(f"{STREAM}: {error.description} ({error.err_code})")
