"""Environments for the contract of logs: connections, and damage to streams."""

from __future__ import annotations

from contextlib import AsyncExitStack
from pathlib import Path
from typing import Self

from mcs.adapters.archive.reader import ExportedEventLog, open_exported_log
from mcs.adapters.archive.writer import open_archive
from mcs.adapters.nats.event_log import JetStream, connect
from mcs.adapters.nats.jetstream_api import ApiResponse, call_jetstream_api
from mcs.adapters.nats.object_store import CHUNK_PREFIX, STREAM, JetStreamSnapshots
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.adapters.process.clock import SystemClock
from mcs.errors import Unavailable
from mcs.ports import StoredMessage, Stream, StreamInfo
from mcs.query.audit.export import copy_log_to_archive
from mcs.testing.event_log import MemoryBroker, MemoryLog
from mcs.testing.snapshots import MemorySnapshots
from simulator.nats.server import MemoryNats
from tools.polling import eventually, retry

# A server that takes longer than this is considered broken.
SOON_S = 60.0


class MemoryWorld:
    """An in-memory log."""

    async def __aenter__(self) -> Self:
        self._broker = MemoryBroker(SystemClock())
        self._bucket: dict[str, bytes] = {}
        self._open = AsyncExitStack()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._open.aclose()

    async def connect(self) -> MemoryLog:
        log = self._broker.connect()
        self._open.push_async_callback(log.close)
        return log

    async def snapshots(self) -> MemorySnapshots:
        return MemorySnapshots(self._bucket)

    async def lose_snapshots(self) -> None:
        self._bucket.clear()

    async def trim(self, stream: Stream, first: int) -> None:
        self._broker.trim(stream, first)

    async def shorten(self, stream: Stream, last: int) -> None:
        self._broker.lose_tail(stream, last)

    async def rewrite(self, stream: Stream, last: int, messages: list[tuple[str, bytes]]) -> None:
        self._broker.rewrite_tail(stream, last, messages)

    async def damage(self, stream: Stream, last: int) -> None:
        self._broker.damage(stream, last)

    async def replace(self, stream: Stream) -> None:
        self._broker.replace(stream, "another")

    async def remove(self, stream: Stream) -> None:
        self._broker.remove(stream)

    async def break_connections(self) -> None:
        for connection in self._broker.connections:
            connection.cut()
            connection.mend()


class WireWorld(MemoryWorld):
    """An in-memory log behind the NATS adapter."""

    async def __aenter__(self) -> Self:
        await super().__aenter__()
        self._nats = MemoryNats(self._broker)
        return self

    async def connect(self) -> JetStream:  # type: ignore[override]  # it has the same methods
        connection = self._nats.create_client().connect(request_timeout_s=SOON_S)
        await connection.connected.wait()
        log = JetStream(connection)
        self._open.push_async_callback(log.close)
        return log

    async def rewrite(self, stream: Stream, last: int, messages: list[tuple[str, bytes]]) -> None:
        await super().rewrite(stream, last, messages)
        self._nats.jetstream.forget_consumers()

    async def damage(self, stream: Stream, last: int) -> None:
        await super().damage(stream, last)
        self._nats.jetstream.forget_consumers()

    async def break_connections(self) -> None:
        for client in self._nats.clients:
            client.cut()
            client.mend()


class FolderWorld(MemoryWorld):
    """An in-memory log that is exported before each read, in segments of a few messages."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    async def connect(self) -> Exported:  # type: ignore[override]  # it has the same methods
        log = Exported(await super().connect(), self._folder)
        self._open.push_async_callback(log.close)
        return log


class Exported:
    """Appends to an in-memory log; reads from a new export of it."""

    def __init__(self, log: MemoryLog, folder: Path) -> None:
        self._log, self._folder = log, folder
        self._exports: list[ExportedEventLog] = []
        self.append = log.append

    async def read(self, stream: Stream, *, after: int = 0, subject: str = "") -> object:
        return await (await self._export()).read(stream, after=after, subject=subject)

    async def info(self, stream: Stream) -> StreamInfo:
        return await (await self._export()).info(stream)

    async def get(self, stream: Stream, sequence: int, subject: str = "") -> StoredMessage | None:
        return await (await self._export()).get(stream, sequence, subject)

    async def last(self, stream: Stream, subject: str) -> StoredMessage | None:
        return await (await self._export()).last(stream, subject)

    async def list_subjects(self, stream: Stream, pattern: str) -> list[str]:
        return await (await self._export()).list_subjects(stream, pattern)

    async def close(self) -> None:
        for each in self._exports:
            await each.close()
        await self._log.close()

    async def _export(self) -> ExportedEventLog:
        folder = self._folder / f"export-{len(self._exports)}"
        ends = [(await self._log.info(stream)).last for stream in Stream]
        with open_archive(folder, SystemClock(), segment_messages=max(3, max(ends) // 16)) as made:
            await copy_log_to_archive(self._log, made)
        self._exports.append(open_exported_log(folder))
        return self._exports[-1]


class NatsWorld:
    """A real nats-server, with new streams for each test."""

    def __init__(self, url: str) -> None:
        self.url = url

    async def __aenter__(self) -> Self:
        self._open = AsyncExitStack()
        self._logs: list[JetStream] = []
        self._admin = await self.connect()
        for stream in Stream:
            # This fails harmlessly in the first test, when the stream does not exist yet.
            await self._api(f"STREAM.DELETE.{stream}")
        await self._api(f"STREAM.DELETE.{STREAM}")
        await self._make()
        return self

    async def _make(self) -> None:
        """Create the streams, retrying while the server still deletes the files of earlier ones."""
        await retry(
            lambda: create_or_validate_streams(self._admin),
            ignoring=lambda error: (
                isinstance(error, Unavailable) and "creating store" in str(error)
            ),
        )

    async def __aexit__(self, *_: object) -> None:
        await self._open.aclose()

    async def connect(self) -> JetStream:
        log = await connect(self.url)
        self._open.push_async_callback(log.close)
        self._logs.append(log)
        return log

    async def snapshots(self) -> JetStreamSnapshots:
        return JetStreamSnapshots((await self.connect()).connection)

    async def lose_snapshots(self) -> None:
        """Delete the content of all snapshots, but keep their names."""
        answer = await self._api(f"STREAM.PURGE.{STREAM}", {"filter": CHUNK_PREFIX + ">"})
        assert answer.error is None

    async def trim(self, stream: Stream, first: int) -> None:
        assert (await self._api(f"STREAM.PURGE.{stream}", {"seq": first})).error is None

    async def shorten(self, stream: Stream, last: int) -> None:
        """Remove the messages after `last` but keep the identity, as a disk failure does."""
        await self.rewrite(stream, last, [])

    async def rewrite(self, stream: Stream, last: int, messages: list[tuple[str, bytes]]) -> None:
        """Replace the messages after ``last``."""
        kept = await self._first(stream, last)
        await self._made_again(stream)
        for message in kept:
            await self._admin.append([(message.subject, message.data)])
        for each in messages:
            await self._admin.append([each])

    async def damage(self, stream: Stream, last: int) -> None:
        """Remove the messages after `last` but keep their sequences, as truncated files do."""
        end = (await self._admin.info(stream)).last
        kept = await self._first(stream, end)
        await self._made_again(stream, deny_delete=False)
        for message in kept:
            await self._admin.append([(message.subject, message.data)])
        for sequence in range(last + 1, end + 1):
            answer = await self._api(f"STREAM.MSG.DELETE.{stream}", {"seq": sequence})
            assert answer.error is None

    async def _first(self, stream: Stream, count: int) -> list[StoredMessage]:
        """Return the first `count` messages of a stream."""
        reader = await self._admin.read(stream)
        found: list[StoredMessage] = []
        while len(found) < count:
            some = await reader.next(limit=count - len(found), timeout_s=SOON_S)
            assert some, f"only {len(found)} of {count} messages came"
            found += some
        await reader.close()
        return found

    async def _made_again(self, stream: Stream, **changes: object) -> None:
        found = await call_jetstream_api(self._admin.connection, f"STREAM.INFO.{stream}", _Config)
        await self.remove(stream)

        async def create_empty() -> bool:
            # The first attempts may fail, as in ``_make``. The server can also recover the
            # messages from files that it has not deleted yet.
            if (await self._api(f"STREAM.CREATE.{stream}", {**found.config, **changes})).error:
                return False
            if has_messages := (await self._admin.info(stream)).last > 0:
                await self.remove(stream)
            return not has_messages

        await eventually(create_empty)

    async def replace(self, stream: Stream) -> None:
        await self.remove(stream)
        await self._make()

    async def remove(self, stream: Stream) -> None:
        assert (await self._api(f"STREAM.DELETE.{stream}")).error is None

    async def break_connections(self) -> None:
        for log in self._logs:
            # Close the socket abruptly, as if the server had exited.
            log.connection.client._transport.close()

    async def _api(self, what: str, request: object = None) -> ApiResponse:
        return await call_jetstream_api(self._admin.connection, what, ApiResponse, request)


class _Config(ApiResponse, frozen=True):
    config: dict[str, object] = {}
