"""A subclass of the nats-py client that survives malformed messages and connection failures.

It differs from nats-py 2.17 in these ways:

- It tolerates invalid bytes, which the server allows in subjects and headers. In nats-py, a
  decoding error silently ends the read loop. A single such message would stop every reader of its
  stream, and would do so again after each restart. This client replaces invalid bytes in a subject
  and ignores an invalid status line.
- It reloads the TLS certificates for each connection, so that renewing them needs no restart.
- It connects through an HTTP proxy, or starts with the TLS handshake, where necessary.
- It always reconnects. nats-py closes permanently after most errors from the server, and stops
  reconnecting after an unexpected exception.
- It closes connections promptly. nats-py waits for an unresponsive server to confirm the close, for
  30 s with TLS, before it connects to another server.
- It bypasses the queues and buffers of nats-py for the tunnel's frames (see `message_filter`).
"""

from __future__ import annotations

import asyncio
import logging
import ssl
import time
from collections.abc import Callable
from typing import Any, Final

from nats.aio.client import Client, Srv
from nats.aio.msg import Msg
from nats.errors import Error
from nats.protocol.parser import AWAITING_CONTROL_LINE, Parser

from mcs.adapters.nats.message_filter import ImmediateReceiver
from mcs.adapters.nats.transports import (
    NatsTcpTransport,
    NatsTransport,
    close_transport,
    open_transport,
)
from mcs.errors import BadSettings

logger = logging.getLogger(__name__)

_CLOSE_S: Final = 1.0
# Above this size, copying a message costs more than sending it in TLS records of its own.
_MAX_JOINED_BYTES: Final = 16 * 1024
_HARMLESS: Final = ("permissions violation", "maximum subscriptions exceeded")
"""The server errors after which the server keeps the connection open."""

# asyncio logs this harmless warning whenever a server closes a TLS connection of nats-py.
logging.getLogger("asyncio").addFilter(lambda record: "eof_received()" not in str(record.msg))


async def cancel_until_done(task: asyncio.Task[None]) -> None:
    """Cancel a task repeatedly until it has finished.

    In Python 3.11, `wait_for` loses a cancellation if the server responds at the same instant.
    nats-py would then keep trying to connect forever.
    """
    while not task.done():
        task.cancel()
        await asyncio.wait({task}, timeout=_CLOSE_S)


class _ReportingParser(Parser):
    """A parser that calls `on_boundary` whenever its input ends with a complete operation."""

    def __init__(self, client: Client, on_boundary: Callable[[], None]) -> None:
        super().__init__(client)
        self._on_boundary = on_boundary

    async def parse(self, data: bytes = b"") -> None:
        await super().parse(data)
        if self.state == AWAITING_CONTROL_LINE and not self.buf:
            self._on_boundary()


class ResilientNatsClient(Client):
    """A nats-py client that survives malformed messages and never stops reconnecting."""

    read_tls: Callable[[], ssl.SSLContext] | None = None
    """A function that loads the TLS context for the next connection."""

    def __init__(self) -> None:
        super().__init__()
        self._ps = _ReportingParser(self, self._install_filter)
        # The filter would slow down a client that only reads the log, so the client installs it
        # after the first message for an `ImmediateReceiver`.
        self._needs_filter = False

    @property
    def ssl_context(self) -> ssl.SSLContext:
        """A freshly loaded TLS context, or the previous one if the files cannot be loaded."""
        if self.read_tls is not None:
            try:
                self.options["tls"] = self.read_tls()
            except BadSettings as error:
                logger.warning(
                    "cannot reload the TLS files for NATS, keeping the old ones: %s", error
                )
        return super().ssl_context

    async def close(self) -> None:
        """Close the connection permanently, and stop any attempt to reconnect."""
        reconnecting = self._reconnection_task
        if reconnecting is not None and reconnecting is not asyncio.current_task():
            await cancel_until_done(reconnecting)
        if isinstance(self._transport, NatsTcpTransport):
            self._transport.abort_soon()
        await super().close()

    async def _attempt_reconnect(self) -> None:
        task = asyncio.current_task()
        while task and not (task.cancelling() or self.is_closed or self.is_connected):
            try:
                await super()._attempt_reconnect()
            except Exception:
                logger.exception("reconnecting to NATS failed unexpectedly; retrying")
                await asyncio.sleep(_CLOSE_S)

    async def _process_err(self, err_msg: str) -> None:
        error = Error(f"nats: {err_msg.strip(chr(39))}")
        await self._error_cb(error)
        if not any(text in err_msg.lower() for text in _HARMLESS):
            await self._process_op_err(error)

    async def _connect_to_server(self, s: Srv) -> None:
        s.last_attempt = time.monotonic()
        if isinstance(self._transport, NatsTransport):
            await close_transport(self._transport)
        tls = self.ssl_context if self._tls_required else None
        transport = await open_transport(s.uri, tls, s.tls_name or s.uri.hostname or "")
        self._transport, self._transport_encrypted = transport, transport.is_encrypted

    async def _send_publish(
        self,
        subject: str,
        reply: str,
        payload: bytes,
        payload_size: int,
        headers: dict[str, Any] | None,
    ) -> None:
        transport = self._transport
        # Requests and appends stay with the flusher task, which writes many of them at once. The
        # flusher also keeps the order behind earlier messages, and waits for a slow connection.
        needs_flusher = reply or headers is not None or self._pending
        if needs_flusher or not (isinstance(transport, NatsTcpTransport) and transport.is_flushed):
            await super()._send_publish(subject, reply, payload, payload_size, headers)
            return
        parts = [f"PUB {subject} {payload_size}\r\n".encode(), payload, b"\r\n"]
        if payload_size <= _MAX_JOINED_BYTES:
            parts = [b"".join(parts)]
        transport.writelines(parts)  # type: ignore[no-untyped-call]

    async def _process_msg(
        self, sid: int, subject: bytes, reply: bytes, data: bytes, headers: bytes
    ) -> None:
        # Skip the subscription's queue, where later messages from the filter could overtake this
        # message.
        if receiver := self._find_receiver(sid):
            self._needs_filter = True
            receiver.receive(subject.decode(errors="replace"), data)
        else:
            await super()._process_msg(sid, subject, reply, data, headers)

    def _find_receiver(self, sid: int) -> ImmediateReceiver | None:
        """Record that a message has arrived, and return its `ImmediateReceiver` if it has one."""
        # nats-py closes the connection after too many unanswered pings, but a PONG can be delayed
        # behind large messages. Any received message proves that the connection is alive, so reset
        # the count of unanswered pings.
        self._pings_outstanding = 0
        subscription = self._subs.get(sid)
        callback = subscription._cb if subscription else None  # noqa: SLF001 (no public API)
        owner = getattr(callback, "__self__", None)
        return owner if isinstance(owner, ImmediateReceiver) else None

    def _install_filter(self) -> None:
        transport = self._transport
        if (
            self._needs_filter
            and self.is_connected
            and isinstance(transport, NatsTcpTransport)
            and not transport.is_filtered
        ):
            transport.install_filter(self._find_receiver)

    async def _process_headers(self, headers: bytes) -> dict[str, str] | None:
        try:
            return await super()._process_headers(headers)
        except Exception:  # noqa: BLE001 (any error here would end the read loop)
            return self._parse_header_lines(headers)

    def _build_message(
        self, sid: int, subject: bytes, reply: bytes, data: bytes, headers: dict[str, str] | None
    ) -> Any:
        return Msg(
            subject=subject.decode(errors="replace"),
            reply=reply.decode(errors="replace"),
            data=data,
            headers=headers,
            _client=self,
            _sid=sid,
        )
