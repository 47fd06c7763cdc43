"""The NATS implementation of the event log, and of request-reply between mcs processes.

An append of one message is a publish that waits for its acknowledgement. An append of several
messages is an atomic batch publish (NATS ADR-50). All messages of a batch are sent at once, the
first one carries the expected last sequence, and the server acknowledges the first and the last.

This module does not use the JetStream client of nats-py. Its asynchronous publish does not report a
rejected message, and its stream update resets omitted fields. Nothing is ever sent twice, so a
caller that gets `Uncertain` must decide whether to retry.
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

from mcs.adapters.nats.append_limits import validate_messages_to_append
from mcs.adapters.nats.connection import Headers, NatsConnection
from mcs.adapters.nats.consumer_api import get_last_message_on_subject, get_message_on_subject
from mcs.adapters.nats.credentials import (
    NatsCredentials,
    build_connect_options,
    redact_url,
    reload_tls_context,
)
from mcs.adapters.nats.jetstream_api import (
    REJECTED_CODES,
    ApiError,
    ApiResponse,
    PubAck,
    call_jetstream_api,
    decode_response,
    fetch_stream_info,
    find_stream_gap_error,
    get_message,
    parse_last_sequence,
    to_append_error,
    to_read_error,
)
from mcs.adapters.nats.message_filter import ImmediateReceiver
from mcs.adapters.nats.object_store import JetStreamSnapshots
from mcs.adapters.nats.reader import JetStreamReader
from mcs.adapters.nats.request_reply import NatsRequestResponder, request, subscribe_to_messages
from mcs.adapters.nats.tls import explain_tls_error
from mcs.adapters.nats.tolerant_client import ResilientNatsClient, cancel_until_done
from mcs.adapters.nats.transports import describe_connection_error
from mcs.deployment.nats_accounts import INBOX_PREFIX
from mcs.errors import AppendRejected, BadSettings, LogError, Unavailable, Uncertain
from mcs.events.subjects import to_outgoing_request_subject
from mcs.ports import BorrowingReceiver, StoredMessage, Stream, StreamInfo

logger = logging.getLogger(__name__)

# nats-server sends this text when an account has reached its connection limit.
_CONNECTION_LIMIT_ERROR: Final = "maximum account active connections exceeded"
_EXPECTED_LAST: Final = "Nats-Expected-Last-Sequence"
# The client considers the connection broken after two unanswered pings at this interval.
_PING_S: Final = 3
_RECONNECT_S: Final = 0.5
# `publish` waits while this many bytes have not been written to the connection.
_MAX_UNSENT_BYTES: Final = 2 * 1024 * 1024
_UNSENT_POLL_S: Final = 0.005


async def connect(
    url: str,
    *,
    credentials: NatsCredentials = NatsCredentials(),  # noqa: B008 (frozen)
    name: str = "mcs",
    timeout_s: float = 5.0,
    request_timeout_s: float = 5.0,
) -> JetStream:
    """Connect to NATS, and return the event log.

    Args:
        url: The URL of a server, or several URLs separated by commas.
        credentials: The credentials and TLS files.
        name: The name of the connection in the monitoring endpoints of NATS.
        timeout_s: The timeout for the first connection. Afterwards, the client reconnects
            indefinitely.
        request_timeout_s: The timeout for each request, including appends.

    Raises:
        BadSettings: The URL is invalid, the server rejects the credentials, or the TLS handshake
            fails.
        Unavailable: No connection was established within `timeout_s`.
    """
    options, public_key = build_connect_options(credentials)
    client = ResilientNatsClient()
    if public_key:
        client._public_nkey = public_key  # noqa: SLF001 (no public API without the nkeys extra)
    connection = NatsConnection(client, redact_url(url), request_timeout_s=request_timeout_s)
    guard = _FirstConnectGuard(connection)
    attempt = asyncio.create_task(
        client.connect(
            servers=[part.strip() for part in url.split(",")],
            name=name,
            inbox_prefix=INBOX_PREFIX,
            error_cb=guard.on_error,
            disconnected_cb=connection.on_disconnected,
            reconnected_cb=connection.on_reconnected,
            max_reconnect_attempts=-1,
            reconnect_time_wait=_RECONNECT_S,  # type: ignore[arg-type]  # nats-py also accepts a float
            ping_interval=_PING_S,
            # Do not buffer messages while disconnected.
            pending_size=0,
            **options,
        )
    )
    await guard.wait(attempt, timeout_s)
    if "tls" in options:
        client.read_tls = functools.partial(reload_tls_context, credentials)
    # Keep the list of NATS servers in order, so that a reconnecting client tries all other servers
    # before the one that it just lost.
    client.options["dont_randomize"] = True
    if is_remote_server_without_auth(client):
        logger.warning(
            "NATS at %s does not require authentication, so anyone who can reach it can run pods "
            "in every cluster. Run `mcs nats init` to create accounts and certificates for it",
            connection.redacted_url,
        )
    await connection.subscribe_inbox()
    return JetStream(connection)


class CredentialsRejected(BadSettings):
    """The NATS server does not accept the credentials of this connection."""


class JetStream:
    """An implementation of the `EventLog`, `Storage` and `MessageBus` ports on NATS."""

    def __init__(self, connection: NatsConnection) -> None:
        self.connection = connection
        self.snapshots = JetStreamSnapshots(connection)
        self._publishing = asyncio.Lock()
        self._readers: list[JetStreamReader] = []
        self._responders: set[NatsRequestResponder] = set()

    @property
    def disconnects(self) -> int:
        """The number of times that the connection to NATS has broken."""
        return self.connection.disconnects

    async def append(
        self, messages: Sequence[tuple[str, bytes]], *, expected_last: int | None = None
    ) -> int:
        """Append messages to one stream atomically, and return the sequence of the last one.

        If `expected_last` is given, the append succeeds only if the stream ends at that sequence.
        `mcs.ports.EventLog.append` lists the exceptions.
        """
        stream = validate_messages_to_append(messages, self.connection.max_payload)
        fence = {} if expected_last is None else {_EXPECTED_LAST: str(expected_last)}
        if len(messages) == 1:
            subject, data = messages[0]
            reply = await self.connection.request(subject, data, headers=fence or None)
            ack = _decode_ack(reply)
        else:
            ack = await self._append_batch(messages, fence)
        if ack.error is not None:
            raise await self._translate_append_error(ack.error, stream, expected_last)
        if ack.stream != stream:
            raise Uncertain(
                f"the append to stream {stream} was acknowledged by the wrong stream, "
                f"{ack.stream!r}: check which stream is configured for its subjects"
            )
        return ack.seq

    async def read(self, stream: Stream, *, after: int = 0, subject: str = "") -> JetStreamReader:
        """Return a reader that starts after sequence `after`, optionally filtered by subject.

        This returns immediately, and the reader connects in the background.
        """
        self._readers = [reader for reader in self._readers if not reader.closed]
        reader = JetStreamReader(self.connection, stream, after=after, subject=subject)
        self._readers.append(reader)
        return reader

    async def info(self, stream: Stream) -> StreamInfo:
        """Return the identity and the sequence range of a stream, as its leader reports them."""
        info = await fetch_stream_info(self.connection, stream)
        if (lost := find_stream_gap_error(info.state, stream)) is not None:
            raise lost
        last = info.state.last_seq
        first = info.state.first_seq if last else 1
        return StreamInfo(first=first, last=last, identity=info.config.identity)

    async def get_seconds_since_append(self, stream: Stream) -> float:
        """Return the seconds since the last append to a stream, measured by the server's clock.

        Raises:
            LogLost: The stream does not exist.
            Unavailable: The stream leader did not respond.
        """
        return (await fetch_stream_info(self.connection, stream)).seconds_since_last_message

    async def get(self, stream: Stream, sequence: int, subject: str = "") -> StoredMessage | None:
        """Return message number `sequence`, or None if it is missing or on another subject."""
        if sequence <= 0:
            return None
        if subject:
            return await get_message_on_subject(self.connection, stream, sequence, subject)
        return await get_message(self.connection, stream, {"seq": sequence})

    async def last(self, stream: Stream, subject: str) -> StoredMessage | None:
        """Return the last message that matches a subject, or None if no message matches."""
        return await get_last_message_on_subject(self.connection, stream, subject)

    async def list_subjects(self, stream: Stream, pattern: str) -> list[str]:
        """Return the sorted subjects that match a pattern and have a stored message."""
        info = await fetch_stream_info(self.connection, stream, subjects=pattern)
        return sorted(info.state.subjects or ())

    async def trim(self, stream: Stream, first: int) -> None:
        """Remove the messages before sequence `first` from a stream."""
        response = await call_jetstream_api(
            self.connection, f"STREAM.PURGE.{stream}", ApiResponse, {"seq": first}
        )
        if response.error is not None:
            raise to_read_error(response.error, stream)

    async def used(self, stream: Stream) -> int:
        """Return the number of bytes that a stream's messages take on disk."""
        return (await fetch_stream_info(self.connection, stream)).state.bytes

    async def ask(self, subject: str, data: bytes = b"", *, timeout_s: float = 2.0) -> bytes:
        """Send a request to another mcs process, and return its response."""
        return await request(self.connection, subject, data, timeout_s)

    async def answer(
        self, subject: str, reply: Callable[[str, bytes], Awaitable[bytes]]
    ) -> Callable[[], Awaitable[None]]:
        """Start handling requests on a subject with `reply`, and return a function to stop."""
        responder = NatsRequestResponder(self.connection, reply)

        async def stop() -> None:
            # The responder's handler can reference all the state that this process built up as the
            # leader. Remove the responder from the set, so that this state can be garbage
            # collected.
            self._responders.discard(responder)
            await responder.stop()

        self._responders.add(responder)
        try:
            await responder.start(subject)
        except BaseException:
            # `start` might have subscribed to the subject before it failed. The caller does not
            # receive the `stop` function in that case, so stop the responder now.
            await stop()
            raise
        return stop

    async def publish(self, subject: str, data: bytes) -> None:
        """Send a message to another mcs process, without waiting for a response."""
        # nats-py buffers any amount of data in front of a slow connection, and has no event for
        # the buffer becoming empty. The lock makes the waiting senders take turns.
        client = self.connection.client
        if not client.pending_data_size and not self._publishing.locked():
            await self.connection.publish(subject, data)
            return
        async with self._publishing:
            while client.is_connected and client.pending_data_size > _MAX_UNSENT_BYTES:  # noqa: ASYNC110 (see above)
                await asyncio.sleep(_UNSENT_POLL_S)
            await self.connection.publish(subject, data)

    async def subscribe(
        self, subject: str, receive: Callable[[str, bytes], None]
    ) -> Callable[[], Awaitable[None]]:
        """Call `receive` for each message on a subject, and return a function to stop."""

        def deliver(incoming: str, data: bytes | memoryview) -> None:
            if isinstance(receive, BorrowingReceiver):
                receive.function(to_outgoing_request_subject(incoming), data)
            else:
                receive(to_outgoing_request_subject(incoming), bytes(data))

        receiver = ImmediateReceiver(deliver)
        return await subscribe_to_messages(self.connection, subject, receiver.receive_queued)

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
                # If this call fails, the batch's final (commit) message is never sent. The server
                # then discards the earlier messages of the batch, so no cleanup is needed.
                await self.connection.publish(subject, data, reply=reply, headers=headers)
            ack = _decode_ack(await self.connection.wait_for_reply(commit_ack, messages[-1][0]))
            if ack.error is not None and first_ack.done():
                first = first_ack.result()
                # If the server rejected the first message of the batch, that rejection explains the
                # failure better than the error for the final (commit) message.
                if first is not None and first.data:
                    return _decode_ack(first)
            return ack

    async def _translate_append_error(
        self, error: ApiError, stream: Stream, expected_last: int | None
    ) -> LogError:
        if error.err_code not in REJECTED_CODES or expected_last is None:
            return to_append_error(error, stream)
        actual = parse_last_sequence(error)
        if actual is not None and actual >= expected_last:
            return AppendRejected(expected_last, actual)
        try:
            last = (await fetch_stream_info(self.connection, stream)).state.last_seq
        except LogError:
            last = None
        # The server rejected the append and reported that the stream is shorter than expected. That
        # normally means that the stream lost messages. However, the server might be a former stream
        # leader with outdated data, and the current leader might have stored the append. Report an
        # uncertain outcome unless the current leader also reports a shorter stream.
        if actual is not None and (last is None or last >= expected_last):
            return Uncertain(
                f"{stream}: a server reports that the stream ends at {actual}, "
                "but the leader does not confirm that"
            )
        return AppendRejected(expected_last, last)


class _FirstConnectGuard:
    """A guard that aborts the first connection attempt on a timeout or a permanent error.

    nats-py itself would retry indefinitely.
    """

    def __init__(self, connection: NatsConnection) -> None:
        self._connection = connection
        self._last_error: Exception | None = None
        self._fatal: asyncio.Future[BadSettings] = asyncio.get_running_loop().create_future()

    async def on_error(self, error: Exception) -> None:
        """Handle a background error of nats-py, during the first connection attempt or later."""
        if self._connection.connected.is_set() or self._connection.client.is_connected:
            await self._connection.on_error(error)
        # Never overwrite a recorded "connection limit" error, because it is the cause of the errors
        # that follow it.
        if _CONNECTION_LIMIT_ERROR not in str(self._last_error):
            self._last_error = error
        url = self._connection.redacted_url
        if self._fatal.done():
            return
        if isinstance(error, ssl.SSLError):
            self._fatal.set_result(BadSettings(explain_tls_error(error, url)))
        elif isinstance(error, SecureConnWantedError):
            remedy = (
                f"NATS at {url} does not offer TLS: enable TLS on the server, or connect without "
                "tls:// and certificates"
            )
            self._fatal.set_result(BadSettings(remedy))
        elif "authorization" in str(error).lower() and not isinstance(error, OSError):
            # The server reported an authorization error. nats-py has no exception class for this
            # error, so the condition above checks the error's text. An OSError with that text comes
            # from a network proxy, not from NATS.
            remedy = (
                f"NATS at {url} rejected the credentials: check them, or run `mcs nats add` to "
                "add this cluster and reload the server"
            )
            self._fatal.set_result(CredentialsRejected(remedy))

    async def wait(self, attempt: asyncio.Task[None], timeout_s: float) -> None:
        """Wait for the connection attempt to succeed, and abort it if it cannot.

        Raises:
            BadSettings: The URL, the credentials or the TLS settings are wrong.
            Unavailable: No server accepted the connection in time.
        """
        waiting: set[asyncio.Future[object]] = {attempt, self._fatal}  # type: ignore[arg-type]
        await asyncio.wait(waiting, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
        url = self._connection.redacted_url
        if attempt.done():
            error = attempt.exception()
            if error is not None:
                raise BadSettings(f"cannot use {url!r} as a NATS URL: {error}") from error
            return
        await cancel_until_done(attempt)
        await _abort(self._connection.client)
        if self._fatal.done():
            raise self._fatal.result()
        if _CONNECTION_LIMIT_ERROR in str(self._last_error):
            raise Unavailable(
                f"NATS at {url} accepts no more connections with these credentials (nats-server: "
                f"{_CONNECTION_LIMIT_ERROR}): close some, such as `mcs log --follow` sessions of "
                "other users with the same role"
            )
        reason = describe_connection_error(self._last_error)
        raise Unavailable(
            f"cannot connect to NATS at {url} within {timeout_s:g} s ({reason}); check that the "
            "server is running and reachable from this machine"
        )


def is_remote_server_without_auth(client: Client) -> bool:
    """Return whether the client is connected to a non-loopback server without authentication."""
    server = client.connected_url
    if server is None or client._server_info.get("auth_required"):  # noqa: SLF001 (no public way)
        return False
    host = server.hostname or ""
    try:
        return not ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host != "localhost"


async def _abort(client: Client) -> None:
    """Close a client whose connection attempt was cancelled, including its socket."""
    await client.close()
    transport = client._transport  # noqa: SLF001 (close() leaves it open if the connect hung)
    if transport:
        transport.close()  # type: ignore[no-untyped-call]  # nats-py lacks type hints here


def _decode_ack(message: Msg) -> PubAck:
    try:
        return decode_response(message, PubAck)
    except Unavailable as error:
        raise Uncertain(str(error)) from error
