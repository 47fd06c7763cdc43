"""An in-memory JetStream pull consumer without acknowledgements (NATS ADR-9 and ADR-13).

Like a real consumer, it numbers its messages, sends heartbeats while a pull request is idle, ends
expired pull requests, and is deleted after a period of inactivity.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

from mcs.events.subjects import matches
from mcs.ports import StoredMessage, Stream
from mcs.testing.stream import MemoryStream

# The server module imports this module, so a runtime import would be circular.
if TYPE_CHECKING:
    from simulator.nats.server import MemoryNats

_NS_PER_S: Final = 1_000_000_000
TIMEOUT: Final = {"Status": "408", "Description": "Request Timeout"}
NO_MESSAGES: Final = {"Status": "404", "Description": "No Messages"}
DELETED: Final = {"Status": "409", "Description": "Consumer Deleted"}


class _OpenPull:
    """An open pull request, with its remaining message count, reply inbox and expiry time."""

    def __init__(self, request: dict[str, Any], inbox: str, now_s: float) -> None:
        self.remaining: int = request["batch"]
        self.inbox = inbox
        self.expires_s = now_s + request["expires"] / _NS_PER_S
        self.heartbeat_s: float = request.get("idle_heartbeat", request["expires"]) / _NS_PER_S


class MemoryConsumer:
    """A pull consumer that delivers the messages of a stream that match its subject filter."""

    def __init__(
        self,
        stream: MemoryStream,
        name: str,
        config: dict[str, Any],
        *,
        server: MemoryNats,
        forget: Callable[[], None],
    ) -> None:
        self.stream: Stream = stream.name
        self._messages, self._name, self._server, self._forget = stream, name, server, forget
        self._subject: str = config.get("filter_subject", "")
        self._inactive_s: float = config["inactive_threshold"] / _NS_PER_S
        self._next: int = config["opt_start_seq"]
        self._sent = 0
        self._pending = self._count_pending()
        self._pulls: deque[_OpenPull] = deque()
        self._loop = asyncio.get_running_loop()
        self._sent_s = self._loop.time()
        self._timer = self._loop.call_later(self._inactive_s, self._check)

    def pull(self, request: dict[str, Any], inbox: str) -> None:
        """Accept a pull request from a client, and deliver the available messages to `inbox`."""
        if request.get("no_wait"):
            if not self._count_pending():
                self._server.send(inbox, b"", headers=NO_MESSAGES)
                return
            request = request | {"expires": _NS_PER_S}
        pull = _OpenPull(request, inbox, self._loop.time())
        self._pulls.append(pull)
        self._schedule_check(pull.heartbeat_s)
        self._serve()

    def stored(self, message: StoredMessage) -> None:
        """Count a message that was added to the stream, and serve the open pull requests."""
        self._pending += matches(self._subject, message.subject)
        self._serve()

    def trimmed(self) -> None:
        """Recount the pending messages after the start of the stream was removed."""
        self._pending = self._count_pending()

    def end(self) -> None:
        """Delete the consumer, and notify the clients that have open pull requests."""
        for pull in self._pulls:
            self._server.send(pull.inbox, b"", headers=DELETED)
        self._pulls.clear()
        self._timer.cancel()
        self._forget()

    def _serve(self) -> None:
        """Deliver pending messages to the open pull requests, oldest request first."""
        while self._pulls and (message := self._take_next()) is not None:
            pull = self._pulls[0]
            pull.remaining -= 1
            if not pull.remaining:
                self._pulls.popleft()
            self._sent += 1
            self._sent_s = self._loop.time()
            # JetStream encodes the metadata in the reply subject: the stream sequence, the consumer
            # sequence, the timestamp, and the number of pending messages.
            metadata = f"{message.sequence}.{self._sent}.{message.time_ns}.{self._pending}"
            self._server.send(
                pull.inbox,
                message.data,
                subject=message.subject,
                reply=f"$JS.ACK.{self.stream}.{self._name}.1.{metadata}",
            )

    def _count_pending(self) -> int:
        stream = self._messages
        unsent = stream.messages[max(0, self._next - stream.first) :]
        return sum(matches(self._subject, message.subject) for message in unsent)

    def _take_next(self) -> StoredMessage | None:
        """Advance to the next matching message and return it, skipping trimmed and missing ones."""
        stream = self._messages
        self._next = max(self._next, stream.first)
        while self._next <= stream.last:
            message = stream.get(self._next)
            self._next += 1
            if message is not None and matches(self._subject, message.subject):
                self._pending -= 1
                return message
        return None

    def _check(self) -> None:
        """End expired pull requests, send a heartbeat if due, and delete an inactive consumer."""
        now_s = self._loop.time()
        if self._pulls and not self._server.has_subscriber(self._pulls[0].inbox):
            self._pulls.clear()
        while self._pulls and self._pulls[0].expires_s <= now_s:
            pull = self._pulls.popleft()
            remaining = {"Nats-Pending-Messages": str(pull.remaining), "Nats-Pending-Bytes": "0"}
            self._server.send(pull.inbox, b"", headers=TIMEOUT | remaining)
        if not self._pulls:
            if now_s - self._sent_s >= self._inactive_s:
                self._forget()
            else:
                self._schedule_check(self._inactive_s)
            return
        pull = self._pulls[0]
        idle_s = now_s - self._sent_s
        if idle_s >= pull.heartbeat_s:
            self._sent_s, idle_s = now_s, 0.0
            position = {
                "Nats-Last-Consumer": str(self._sent),
                "Nats-Last-Stream": str(self._next - 1),
            }
            self._server.send(pull.inbox, b"", headers={"Status": "100"} | position)
        # The minimum delay prevents an endless loop when rounding leaves a delay of almost 0.
        self._schedule_check(max(pull.heartbeat_s - idle_s, 0.01))

    def _schedule_check(self, seconds: float) -> None:
        self._timer.cancel()
        self._timer = self._loop.call_later(seconds, self._check)
