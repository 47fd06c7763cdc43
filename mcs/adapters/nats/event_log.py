"""The event log and request-reply between agents, over one NATS connection.

An append of one message is a publish that waits for its acknowledgement. An append of several is an
atomic batch publish (ADR-50): all messages are sent at once, the server acknowledges the first and
the last, and the first one carries the expected last sequence.

This does not use the JetStream client of nats-py: its asynchronous publish does not report a
rejected message, and its stream update resets the fields that are not given. Nothing is sent twice:
a caller that gets ``Uncertain`` decides whether to retry.
"""

from __future__ import annotations

import asyncio
import functools
import ipaddress
import logging
import ssl
import uuid
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from nats.aio.client import Client
from nats.aio.msg import Msg
from nats.errors import SecureConnWantedError

from mcs.adapters.nats.append_limits import check_append
from mcs.adapters.nats.connection import Connection, Headers
from mcs.adapters.nats.consumer_api import get_on_subject, last_on_subject
from mcs.adapters.nats.credentials import Credentials, connect_options, read_tls, redacted
from mcs.adapters.nats.jetstream_api import (
    REJECTED,
    ApiError,
    ApiResponse,
    PubAck,
    actual_last,
    append_error,
    call_api,
    decode_response,
    find_gap,
    get_message,
    read_error,
    stream_info,
)
from mcs.adapters.nats.object_store import JetStreamSnapshots
from mcs.adapters.nats.reader import JetStreamReader
from mcs.adapters.nats.request_reply import Responder, request
from mcs.adapters.nats.tls import explain
from mcs.adapters.nats.tolerant_client import TolerantClient, end_task
from mcs.errors import AppendRejected, BadSettings, LogError, Unavailable, Uncertain
from mcs.ports import Stored, Stream, StreamInfo

logger = logging.getLogger(__name__)

_NO_ROOM: Final = "maximum account active connections exceeded"
_EXPECTED_LAST: Final = "Nats-Expected-Last-Sequence"
_PING_S: Final = 3  # after two pings without an answer, the connection is broken
_RECONNECT_S: Final = 0.5


async def connect(
    url: str,
    *,
    credentials: Credentials = Credentials(),  # noqa: B008 (frozen)
    name: str = "mcs",
    timeout_s: float = 5.0,
    request_timeout_s: float = 5.0,
) -> JetStream:
    """Connect to NATS at ``url``, one URL or several separated by commas.

    ``timeout_s`` limits the first connect; later the client reconnects without limit.
    ``request_timeout_s`` limits each request, appends included.

    Raises:
        BadSettings: not a NATS URL, the server rejects the credentials, or TLS fails.
        Unavailable: no connection within ``timeout_s``.
    """
    options, public_key = connect_options(credentials)
    client = TolerantClient()
    if public_key:
        client._public_nkey = public_key  # noqa: SLF001 (nats-py sets it only through its nkeys extra)
    connection = Connection(client, redacted(url), request_timeout_s=request_timeout_s)
    first = _FirstConnect(connection)
    attempt = asyncio.create_task(
        client.connect(
            servers=[part.strip() for part in url.split(",")],
            name=name,
            error_cb=first.on_error,
            disconnected_cb=connection.on_disconnected,
            reconnected_cb=connection.on_reconnected,
            max_reconnect_attempts=-1,
            reconnect_time_wait=_RECONNECT_S,  # type: ignore[arg-type]  # nats-py only sleeps for it
            ping_interval=_PING_S,
            pending_size=0,  # no buffer while disconnected
            **options,
        )
    )
    await first.wait(attempt, timeout_s)
    if "tls" in options:
        client.read_tls = functools.partial(read_tls, credentials)
    client.options["dont_randomize"] = True  # it connects again to another server first
    if is_open(client):
        logger.warning(
            "%s needs no login: anyone who reaches it can run pods in every cluster. "
            "`mcs nats init` makes accounts and certificates for it",
            connection.redacted_url,
        )
    await connection.subscribe_inbox()
    return JetStream(connection)


class JetStream:
    """``EventLog`` and ``Requests`` of ``mcs.ports`` over one NATS connection."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self.snapshots = JetStreamSnapshots(connection)
        self._readers: list[JetStreamReader] = []
        self._responders: set[Responder] = set()

    @property
    def disconnects(self) -> int:
        """See ``mcs.ports.EventLog.disconnects``."""
        return self.connection.disconnects

    async def append(
        self, messages: Sequence[tuple[str, bytes]], *, expected_last: int | None = None
    ) -> int:
        """See ``mcs.ports.EventLog.append``."""
        stream = check_append(messages, self.connection.max_payload)
        fence = {} if expected_last is None else {_EXPECTED_LAST: str(expected_last)}
        if len(messages) == 1:
            subject, data = messages[0]
            reply = await self.connection.request(subject, data, headers=fence or None)
            ack = _pub_ack(reply)
        else:
            ack = await self._append_batch(messages, fence)
        if ack.error is not None:
            raise await self._append_error(ack.error, stream, expected_last)
        if ack.stream != stream:
            raise Uncertain(f"stream {ack.stream!r} stored messages of {stream}")
        return ack.seq

    async def read(self, stream: Stream, *, after: int = 0, subject: str = "") -> JetStreamReader:
        """See ``mcs.ports.EventLog.read``. Returns at once; the reader connects in the
        background.
        """
        self._readers = [reader for reader in self._readers if not reader.closed]
        reader = JetStreamReader(self.connection, stream, after=after, subject=subject)
        self._readers.append(reader)
        return reader

    async def info(self, stream: Stream) -> StreamInfo:
        """See ``mcs.ports.EventLog.info``."""
        info = await stream_info(self.connection, stream)
        if (lost := find_gap(info.state, stream)) is not None:
            raise lost
        last = info.state.last_seq
        first = info.state.first_seq if last else 1
        return StreamInfo(first=first, last=last, identity=info.config.identity)

    async def quiet_s(self, stream: Stream) -> float:
        """Seconds since the last append, by the server's clock. Raises LogLost, Unavailable."""
        return (await stream_info(self.connection, stream)).quiet_s

    async def get(self, stream: Stream, sequence: int, subject: str = "") -> Stored | None:
        """See ``mcs.ports.EventLog.get``."""
        if sequence <= 0:
            return None
        if subject:
            return await get_on_subject(self.connection, stream, sequence, subject)
        return await get_message(self.connection, stream, {"seq": sequence})

    async def last(self, stream: Stream, subject: str) -> Stored | None:
        """See ``mcs.ports.EventLog.last``."""
        return await last_on_subject(self.connection, stream, subject)

    async def trim(self, stream: Stream, first: int) -> None:
        """See ``mcs.ports.Storage.trim``."""
        response = await call_api(
            self.connection, f"STREAM.PURGE.{stream}", ApiResponse, {"seq": first}
        )
        if response.error is not None:
            raise read_error(response.error, stream)

    async def used(self, stream: Stream) -> int:
        """See ``mcs.ports.Storage.used``."""
        return (await stream_info(self.connection, stream)).state.bytes

    async def ask(self, subject: str, data: bytes = b"", *, timeout_s: float = 2.0) -> bytes:
        """See ``mcs.ports.Requests.ask``."""
        return await request(self.connection, subject, data, timeout_s)

    async def answer(
        self, subject: str, reply: Callable[[str, bytes], Awaitable[bytes]]
    ) -> Callable[[], Awaitable[None]]:
        """See ``mcs.ports.Requests.answer``."""
        responder = Responder(self.connection, reply)

        async def stop() -> None:
            # The responder refers to its handler, and through it to all state of a leader term.
            self._responders.discard(responder)
            await responder.stop()

        self._responders.add(responder)
        try:
            await responder.start(subject)
        except BaseException:
            # The caller cannot stop a responder that has subscribed but failed to start.
            await stop()
            raise
        return stop

    async def close(self) -> None:
        """Close readers, responders and the connection."""
        for reader in self._readers:
            await reader.close()
        while self._responders:
            await self._responders.pop().stop()
        await self.connection.close()

    async def _append_batch(self, messages: Sequence[tuple[str, bytes]], fence: Headers) -> PubAck:
        batch = uuid.uuid4().hex
        last = len(messages)
        with (
            self.connection.expect_reply() as (first_reply, first_ack),
            self.connection.expect_reply() as (commit_reply, commit_ack),
        ):
            for number, (subject, data) in enumerate(messages, start=1):
                headers = {"Nats-Batch-Id": batch, "Nats-Batch-Sequence": str(number)}
                reply = ""
                if number == 1:
                    headers |= fence
                    reply = first_reply
                elif number == last:
                    headers["Nats-Batch-Commit"] = "1"
                    reply = commit_reply
                # If this fails, the commit was not sent, and the server stores nothing.
                await self.connection.publish(subject, data, reply=reply, headers=headers)
            ack = _pub_ack(await self.connection.wait_for_reply(commit_ack, messages[-1][0]))
            if ack.error is not None and first_ack.done():
                first = first_ack.result()
                if first is not None and first.data:  # it has the cause of the failed commit
                    return _pub_ack(first)
            return ack

    async def _append_error(
        self, error: ApiError, stream: Stream, expected_last: int | None
    ) -> LogError:
        if error.err_code not in REJECTED or expected_last is None:
            return append_error(error, stream)
        actual = actual_last(error)
        if actual is not None and actual >= expected_last:
            return AppendRejected(expected_last, actual)
        try:
            last = (await stream_info(self.connection, stream)).state.last_seq
        except LogError:
            last = None
        # A stream that ends too early has lost messages, unless a deposed leader sent the
        # rejection. In that case, the present leader may have stored the messages.
        if actual is not None and (last is None or last >= expected_last):
            return Uncertain(
                f"{stream}: a server reports that the stream ends at {actual}, "
                "but the leader does not confirm that"
            )
        return AppendRejected(expected_last, last)


class _FirstConnect:
    """Ends the first connect after a timeout, or after an error that a retry cannot solve; nats-py
    itself would retry without limit.
    """

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._last_error: Exception | None = None
        self._fatal: asyncio.Future[BadSettings] = asyncio.get_running_loop().create_future()

    async def on_error(self, error: Exception) -> None:
        """Handle a background error of nats-py, during the first connect and later."""
        if self._connection.connected.is_set() or self._connection.client.is_connected:
            await self._connection.on_error(error)
        if _NO_ROOM not in str(self._last_error):  # else it explains what follows
            self._last_error = error
        url = self._connection.redacted_url
        if self._fatal.done():
            return
        if isinstance(error, ssl.SSLError):
            self._fatal.set_result(BadSettings(explain(error, url)))
        elif isinstance(error, SecureConnWantedError):
            remedy = (
                f"{url} offers no TLS; enable it in the server, or omit tls:// and certificates"
            )
            self._fatal.set_result(BadSettings(remedy))
        elif "authorization" in str(error).lower():  # nats-py gives only the text
            remedy = (
                f"{url} does not know this member, or its credentials: `mcs nats add` adds a "
                "cluster, and reloads the server"
            )
            self._fatal.set_result(BadSettings(remedy))

    async def wait(self, attempt: asyncio.Task[None], timeout_s: float) -> None:
        """Wait until connected. Raises BadSettings, Unavailable."""
        waiting: set[asyncio.Future[object]] = {attempt, self._fatal}  # type: ignore[arg-type]
        await asyncio.wait(waiting, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
        url = self._connection.redacted_url
        if attempt.done():
            error = attempt.exception()
            if error is not None:
                raise BadSettings(f"cannot use {url!r} as a NATS URL: {error}") from error
            return
        await end_task(attempt)
        await _abort(self._connection.client)
        if self._fatal.done():
            raise self._fatal.result()
        if _NO_ROOM in str(self._last_error):
            raise Unavailable(
                f"{url} admits no more connections of these credentials (nats-server: {_NO_ROOM}): "
                "end some, such as `mcs log --follow` of other people with the same role"
            )
        reason = f" ({self._last_error})" if self._last_error else ""
        raise Unavailable(
            f"no NATS server answers at {url} within {timeout_s:g} s{reason}; "
            "is it running, and can this machine reach it?"
        )


def is_open(client: Client) -> bool:
    """Whether the server needs no login, though it is not on this machine."""
    server = client.connected_url
    if server is None or client._server_info.get("auth_required"):  # noqa: SLF001 (no public way)
        return False
    host = server.hostname or ""
    try:
        return not ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host != "localhost"


async def _abort(client: Client) -> None:
    """Close a client whose connect was cancelled, and its socket."""
    await client.close()
    transport = client._transport  # noqa: SLF001 (close() leaves it open if the connect hung)
    if transport:
        transport.close()  # type: ignore[no-untyped-call]  # nats-py has no type for it


def _pub_ack(message: Msg) -> PubAck:
    try:
        return decode_response(message, PubAck)
    except Unavailable as error:
        raise Uncertain(str(error)) from error
