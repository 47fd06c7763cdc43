"""A NATS connection that never sends a message after its caller has given up.

nats-py buffers messages that are published while it is disconnected, and sends them after it
reconnects. The decisions of a scheduler that has lost its leadership would then arrive late. This
connection therefore buffers nothing:

- Publishing fails while the client is disconnected.
- Data that has not been written when the connection breaks is dropped.
- Requests in flight fail immediately with `Uncertain`.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

import nats.errors
from nats.aio.client import Client
from nats.aio.msg import Msg
from nats.aio.subscription import Subscription

from mcs.errors import NoResponders, TooLarge, Unavailable, Uncertain

logger = logging.getLogger(__name__)

SEQUENCE_HEADER: Final = "Nats-Sequence"
"""The header that the server adds to a message that it reads directly from a stream."""
_NO_RESPONDERS: Final = "503"
# The NATS server itself responds to requests on subjects with these prefixes, so a timeout
# indicates a problem with that server. A timeout on another subject might just mean that the agent
# or scheduler that should respond is down.
_JETSTREAM_PREFIXES: Final = ("$JS.API", "mcs.obs", "mcs.dec")
# Two JetStream request timeouts within this period cause a switch to another NATS server, even if
# other requests succeed in between.
_TIMEOUT_WINDOW_S: Final = 30.0
# This is the minimum interval between two switches to another server.
_SWITCH_INTERVAL_S: Final = 10.0
_NO_LEADER_ERROR: Final = b'"err_code":10008,'
"""The error code in the response of a server that knows no JetStream leader."""
# To detect JetStream's "no leader" error cheaply, only this many bytes at the start of each
# response are searched.
_ERROR_SEARCH_BYTES: Final = 200
Headers = dict[str, str]


class NatsConnection:
    """A NATS connection that reconnects indefinitely and tracks its requests in flight."""

    def __init__(self, client: Client, redacted_url: str, *, request_timeout_s: float) -> None:
        self.client = client
        self.redacted_url = redacted_url
        """The server's URL without credentials, for use in messages."""
        self.request_timeout_s = request_timeout_s
        self.connected = asyncio.Event()
        self.disconnects = 0
        self.on_change: list[Callable[[], None]] = []
        """Callbacks that run in order whenever the connection is lost, restored or closed."""
        self._inbox = ""
        self._reply_numbers = itertools.count(1)
        self._replies: dict[str, asyncio.Future[Msg | None]] = {}
        self._last_error = ""
        # This maps a subject prefix to the time at which a request on it timed out.
        self._timeouts: dict[str, float] = {}
        # This is the time at which the client last switched servers on purpose.
        self._switched_s = -_SWITCH_INTERVAL_S
        self._closing = False

    async def subscribe_inbox(self) -> None:
        """Subscribe to the NATS subject for replies. Call this once after connecting."""
        self._inbox = self.client.new_inbox()
        await self.client.subscribe(f"{self._inbox}.*", cb=self._receive_reply)
        self.connected.set()

    @property
    def unavailable_reason(self) -> str:
        """An error message while NATS is unreachable, or an empty string while connected."""
        return "" if self.connected.is_set() else f"NATS at {self.redacted_url} is unreachable"

    @property
    def fatal_reason(self) -> str:
        """An error message if the client has stopped reconnecting, or else an empty string."""
        reconnecting = self.client._reconnection_task  # noqa: SLF001 (no public way)
        if (
            self._closing
            or not self.unavailable_reason
            or (reconnecting and not reconnecting.done())
        ):
            return ""
        return f"{self.unavailable_reason}, and the client has stopped reconnecting"

    @property
    def max_payload(self) -> int:
        """The maximum size of a message that the server accepts, in bytes and including headers."""
        return self.client.max_payload

    async def publish(
        self, subject: str, data: bytes, *, reply: str = "", headers: Headers | None = None
    ) -> None:
        """Publish a message immediately. It is never buffered for a later connection.

        Raises:
            Unavailable: The client is not connected, so nothing was sent.
            TooLarge: The message exceeds `max_payload`.
        """
        if not self.client.is_connected:
            raise Unavailable(f"not connected to NATS at {self.redacted_url}")
        try:
            await self.client.publish(subject, data, reply=reply, headers=headers)
        except nats.errors.MaxPayloadError as error:
            raise TooLarge(
                f"the message has {len(data)} bytes, which exceeds max_payload of the NATS server"
            ) from error
        except (
            nats.errors.OutboundBufferLimitError,
            nats.errors.ConnectionClosedError,
            nats.errors.ConnectionDrainingError,
        ) as error:
            raise Unavailable(f"not connected to NATS at {self.redacted_url}") from error

    @contextmanager
    def expect_reply(self) -> Iterator[tuple[str, asyncio.Future[Msg | None]]]:
        """Register a unique reply subject while the context is open.

        Yields:
            The subject and a future for the reply. The future's result is None if the connection is
            lost.
        """
        token = str(next(self._reply_numbers))
        future: asyncio.Future[Msg | None] = asyncio.get_running_loop().create_future()
        self._replies[token] = future
        try:
            yield f"{self._inbox}.{token}", future
        finally:
            del self._replies[token]

    async def request(
        self,
        subject: str,
        data: bytes = b"",
        *,
        headers: Headers | None = None,
        timeout_s: float | None = None,
    ) -> Msg:
        """Send a request and return its reply.

        Raises:
            Unavailable: Nothing was sent, or the subject has no responders.
            Uncertain: The request was sent, but it timed out or the connection was lost.
            TooLarge: The message exceeds `max_payload`.
        """
        with self.expect_reply() as (reply, future):
            await self.publish(subject, data, reply=reply, headers=headers)
            return await self.wait_for_reply(future, subject, timeout_s)

    async def flush(self) -> None:
        """Wait until the server has processed everything that was sent so far.

        Raises:
            Unavailable: The client is not connected.
            Uncertain: The server did not confirm in time, or the connection was lost.
        """
        with self.expect_reply() as (reply, future):
            # Send an empty message to this client's own inbox, and wait for it to arrive. The
            # server handles a client's messages in order, so the arrival proves that the server has
            # processed all earlier messages.
            await self.publish(reply, b"")
            await self.wait_for_reply(future, reply)

    async def wait_for_reply(
        self, future: asyncio.Future[Msg | None], subject: str, timeout_s: float | None = None
    ) -> Msg:
        """Wait for a future from `expect_reply`, and return the reply.

        Raises:
            NoResponders: No process subscribes to the subject.
            Uncertain: No reply arrived in time, or the connection was lost.
        """
        limit_s = self.request_timeout_s if timeout_s is None else timeout_s
        try:
            async with asyncio.timeout(limit_s):
                message = await future
        except TimeoutError:
            await self._record_timeout(subject)
            raise Uncertain(f"no reply on {subject} within {limit_s:g} s") from None
        if message is None:
            raise Uncertain(f"the connection to {self.redacted_url} broke before the reply")
        if _NO_LEADER_ERROR in message.data[:_ERROR_SEARCH_BYTES]:
            await self._record_timeout(subject)
        if get_status_code(message) == _NO_RESPONDERS:
            raise NoResponders(f"{subject} has no responders at {self.redacted_url}")
        return message

    async def _record_timeout(self, subject: str) -> None:
        """Record a JetStream request timeout, and switch NATS servers if it is the second one.

        Successful requests in between do not reset the count, because a server that has lost only
        one of its peers still responds to some requests.
        """
        prefix, now_s = _get_subject_prefix(subject), asyncio.get_running_loop().time()
        if prefix not in _JETSTREAM_PREFIXES:
            return
        if now_s < self._timeouts.get(prefix, -_TIMEOUT_WINDOW_S) + _TIMEOUT_WINDOW_S:
            await self.switch_server(f"repeated timeouts on {prefix}")
        else:
            self._timeouts[prefix] = now_s

    async def switch_server(self, reason: str) -> None:
        """Reconnect to another NATS server, because the current one may have lost its peers.

        This does nothing if there is no other server or if the client switched recently. During an
        election, all servers are briefly without a leader, and switching would not help.
        """
        self._timeouts.clear()
        now_s = asyncio.get_running_loop().time()
        if len(self.client.servers) > 1 and now_s >= self._switched_s + _SWITCH_INTERVAL_S:
            self._switched_s = now_s
            logger.warning("NATS at %s: %s; trying another server", self.redacted_url, reason)
            await self.client.force_reconnect()

    async def subscribe(
        self, subject: str, callback: Callable[[Msg], Awaitable[None]], *, queue: str = ""
    ) -> Subscription:
        """Subscribe to a subject, and call `callback` for each message.

        The number of pending messages is unlimited, because nats-py drops messages beyond a limit.

        Raises:
            Unavailable: The client is not connected, or the subscription failed.
        """
        if not self.client.is_connected:
            raise Unavailable(f"not connected to NATS at {self.redacted_url}")
        try:
            return await self.client.subscribe(
                subject, queue=queue, cb=callback, pending_msgs_limit=0, pending_bytes_limit=0
            )
        except nats.errors.Error as error:
            raise Unavailable(f"cannot subscribe to {subject}: {error}") from error

    async def unsubscribe(self, subscription: Subscription) -> None:
        """End a subscription. This does nothing if its connection is already closed."""
        with suppress(nats.errors.Error):
            await subscription.unsubscribe()

    async def close(self) -> None:
        """Close the connection permanently."""
        self._closing = True
        # nats-py writes to the socket while closing, even if the connection is broken.
        with suppress(OSError):
            await self.client.close()
        self._connection_lost()

    async def on_error(self, error: Exception) -> None:
        """Log a background error of the client, unless it repeats the previous error.

        Each failed attempt to reconnect reports the same error. Errors after `close` are only noise
        from the TLS shutdown, and are ignored.
        """
        if self._closing:
            return
        text = f"{type(error).__name__}: {str(error) or 'no response'}"
        # Repeated request timeouts make the client switch to another NATS server. This error might
        # be a permissions violation, which also makes a request time out although the server is
        # healthy. Clear the recorded timeouts to avoid a needless switch.
        self._timeouts.clear()
        if text != self._last_error:
            logger.warning("NATS at %s: %s", self.redacted_url, text)
        self._last_error = text

    async def on_disconnected(self) -> None:
        """Fail the requests in flight and drop unsent data, because the connection broke."""
        self.disconnects += 1
        # Discard the unsent data, because nats-py would otherwise send it after reconnecting, when
        # the caller has already given up.
        self.client._pending.clear()  # noqa: SLF001 (no public API; a test guards this)
        self.client._pending_data_size = 0  # noqa: SLF001 (as above)
        if self.connected.is_set() and not self._closing:
            logger.warning("NATS at %s: the connection broke; reconnecting", self.redacted_url)
        self._connection_lost()

    async def on_reconnected(self) -> None:
        """Mark the connection as restored, and run the `on_change` callbacks."""
        logger.warning("NATS at %s: reconnected", self.redacted_url)
        self._last_error = ""
        self.connected.set()
        for notify in list(self.on_change):
            notify()

    def _connection_lost(self) -> None:
        self.connected.clear()
        for future in self._replies.values():
            if not future.done():
                future.set_result(None)
        for notify in list(self.on_change):
            notify()

    async def _receive_reply(self, message: Msg) -> None:
        future = self._replies.get(message.subject.rpartition(".")[2])
        if future is not None and not future.done():
            future.set_result(message)


def _get_subject_prefix(subject: str) -> str:
    """Return the first two tokens of a NATS subject, such as `$JS.API` or `mcs.obs`."""
    return ".".join(subject.split(".", 2)[:2])


def get_status_code(message: Msg) -> str:
    """Return the code of a NATS status message, such as 503, or "" for any other message.

    A stored message has the headers of its writer, who could forge a status header. Such a message
    is recognized by the sequence header that the server adds.
    """
    if message.headers is None or message.data or SEQUENCE_HEADER in message.headers:
        return ""
    return message.headers.get("Status", "")
