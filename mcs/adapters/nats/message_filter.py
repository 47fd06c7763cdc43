"""A shortcut around nats-py for the messages that carry the tunnel's frames.

nats-py copies a received message six times, and passes it through two tasks. That takes more CPU
time than all other work of a relay. `MessageFilter` therefore takes these messages out of the byte
stream, and leaves everything else to nats-py.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import socket
from collections.abc import Callable
from typing import Final

from nats.aio.msg import Msg

_logger = logging.getLogger(__name__)

_LINE_END: Final = b"\r\n"
# The buffer has room for the largest message so far, and for this many further bytes.
_SPARE_BYTES: Final = 32 * 1024
# The TLS library may already have read this many bytes from the socket without delivering them.
# It buffers one incomplete record of up to 17 KiB, or two records behind an HTTPS proxy.
_HELD_BACK_BYTES: Final = 2 * 17 * 1024


class ImmediateReceiver:
    """The receiver of a subscription that needs only the subject and the data, and never waits.

    Subscribe with `receive_queued` as the callback. `ResilientNatsClient` recognizes that method,
    and instead calls `receive` as soon as a message arrives. The data is valid only during the
    call.
    """

    def __init__(self, receive: Callable[[str, bytes | memoryview], None]) -> None:
        self._receive = receive

    async def receive_queued(self, message: Msg) -> None:
        """Receive a message from a subscription's queue."""
        self.receive(message.subject, message.data)

    def receive(self, subject: str, data: bytes | memoryview) -> None:
        """Call the function. Log its errors, which would otherwise break the connection to NATS."""
        try:
            self._receive(subject, data)
        except Exception:
            _logger.exception("handling a message on subject %s failed", subject)


class MessageFilter(asyncio.BufferedProtocol):
    """A protocol that delivers the messages of `ImmediateReceiver` subscriptions itself.

    It must be installed between two operations of the NATS protocol.

    Args:
        inner: The protocol that receives all other operations, and the events of the transport.
        find_receiver: Called with the subscription ID of each message. It returns None if the
            message is for `inner`.
        tcp_socket: The socket from which the transport reads.
    """

    def __init__(
        self,
        inner: asyncio.Protocol,
        find_receiver: Callable[[int], ImmediateReceiver | None],
        tcp_socket: socket.socket | None = None,
    ) -> None:
        # The socket of a uvloop transport is only a wrapper, whose `setsockopt` is slow.
        self._socket = None
        with contextlib.suppress(OSError):
            self._socket = tcp_socket and tcp_socket.dup()
        self._wake_bytes = 1
        self._inner = inner
        self._find_receiver = find_receiver
        self._buffer = bytearray(_SPARE_BYTES)
        self._view = memoryview(self._buffer)
        # The buffer starts with the bytes of an incomplete operation. They are parsed again when
        # their number reaches `_needed_bytes`.
        self._filled_bytes = self._needed_bytes = 0

    def get_buffer(self, sizehint: int) -> memoryview:  # noqa: ARG002 (asyncio's signature)
        """Return the free part of the buffer, into which the transport reads."""
        return self._view[self._filled_bytes :]

    def buffer_updated(self, nbytes: int) -> None:
        """Deliver the operations that are complete, and keep the rest."""
        self._filled_bytes += nbytes
        if self._filled_bytes >= self._needed_bytes:
            self._deliver_operations()
        # A large message arrives in dozens of packets. Let the kernel collect most of them,
        # instead of waking this process for each packet.
        wake_bytes = max(1, self._needed_bytes - self._filled_bytes - _HELD_BACK_BYTES)
        if self._socket is not None and wake_bytes != self._wake_bytes:
            self._wake_bytes = wake_bytes
            with contextlib.suppress(OSError):
                self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT, wake_bytes)

    def _deliver_operations(self) -> None:
        start = 0
        while (end := self._deliver_operation(start)) <= self._filled_bytes:
            start = end
        rest = self._view[start : self._filled_bytes]
        self._filled_bytes, self._needed_bytes = len(rest), end - start
        if self._needed_bytes > len(self._buffer):
            self._buffer = bytearray(self._needed_bytes + _SPARE_BYTES)
            self._view = memoryview(self._buffer)
        self._view[: len(rest)] = rest

    def eof_received(self) -> bool | None:
        """Forward the end of the stream."""
        return self._inner.eof_received()

    def connection_lost(self, exc: Exception | None) -> None:
        """Forward the end of the connection."""
        if self._socket is not None:
            self._socket.close()
        self._inner.connection_lost(exc)

    def pause_writing(self) -> None:
        """Forward that the send buffer is full."""
        self._inner.pause_writing()

    def resume_writing(self) -> None:
        """Forward that the send buffer has room again."""
        self._inner.resume_writing()

    def _deliver_operation(self, start: int) -> int:
        """Deliver the operation at `start` if it is complete, and return its least possible end."""
        line_end = self._buffer.find(_LINE_END, start, self._filled_bytes)
        if line_end < 0:
            return self._filled_bytes + 1
        content_start = end = line_end + len(_LINE_END)
        # The line of a message is `MSG subject sid [reply] size` or, if the content starts with
        # headers, `HMSG subject sid [reply] header_size size`.
        kind, *fields = bytes(self._view[start:line_end]).split(b" ")
        if kind in (b"MSG", b"HMSG"):
            content_end = content_start + int(fields[-1])
            end = content_end + len(_LINE_END)
            if end > self._filled_bytes:
                return end
            if receiver := self._find_receiver(int(fields[1])):
                header_bytes = int(fields[-2]) if kind == b"HMSG" else 0
                data = self._view[content_start + header_bytes : content_end]
                receiver.receive(fields[0].decode(errors="replace"), data)
                return end
        self._inner.data_received(bytes(self._view[start:end]))
        return end
