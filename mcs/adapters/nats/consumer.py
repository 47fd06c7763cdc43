"""A JetStream pull consumer that detects lost messages.

The `fetch` and `async for` APIs of nats-py read only 30,000 messages per second, and its push
consumers drop messages when a queue is full. This consumer therefore uses a core NATS subscription
with a callback and sends its own pull requests. It keeps several requests open, for as many
messages as fit in the reader's buffer.

Lost messages appear as gaps. The server numbers the messages that it delivers to a consumer, and
repeats the last number in an idle heartbeat every second. Without a subject filter, the stream
sequences must also be consecutive.

After any error the consumer is *broken*. It delivers no more messages, and the reader creates a new
consumer at its own position. Error handling here therefore only records a reason to log.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Final

import msgspec
from nats.aio.msg import Msg
from nats.aio.subscription import Subscription

from mcs.adapters.nats.connection import NatsConnection
from mcs.adapters.nats.consumer_api import (
    NS_PER_S,
    create_consumer,
    delete_consumer,
    generate_consumer_name,
    parse_delivery_metadata,
)
from mcs.adapters.nats.pull_requests import PullRequestTracker
from mcs.errors import Unavailable
from mcs.ports import StoredMessage, Stream

WINDOW: Final = 3000
"""The maximum number of messages that are requested or buffered at the same time."""
HEARTBEAT_S: Final = 1.0
"""The interval at which the server sends heartbeats while a pull request is idle."""
_PULL: Final = WINDOW // 3
"""The maximum number of messages in one pull request."""
_PULL_BYTES: Final = 4 * 1024 * 1024
"""The maximum number of bytes in one pull request.

A connection has a few readers with three open requests each. Their total must stay below 64 MiB, at
which the server disconnects a client as a slow consumer.
"""
_BUFFER_BYTES: Final = 8 * 1024 * 1024
"""The size of the reader's buffer above which no more messages are requested."""
_PULL_EXPIRY_S: Final = 60.0


class PullConsumer:
    """An ephemeral JetStream pull consumer, which a reader replaces after any failure.

    Args:
        connection: The connection to NATS.
        stream: The stream to read.
        subject: The subject filter, or an empty string to read all messages.
        after: The sequence after which to start.
        verified: The initial value of `verified`.
        on_message: Called with each message, in order.
        on_change: Called when a pull request ends or the consumer breaks.
    """

    def __init__(
        self,
        connection: NatsConnection,
        stream: Stream,
        subject: str,
        *,
        after: int,
        verified: int,
        on_message: Callable[[StoredMessage], None],
        on_change: Callable[[], None],
    ) -> None:
        self.position = after
        """The sequence up to which all matching messages have been delivered."""
        self.broken = ""
        """The reason why the consumer stopped, or an empty string while it works."""
        self.gap = False
        """Whether the consumer stopped because the server skipped a stream sequence."""
        self.received = 0
        """The number of messages and statuses received, from which the reader detects a stall."""
        self.pulls = PullRequestTracker()
        self.pending = 1
        """The number of undelivered messages that the server reported with the latest message."""
        self.claimed_last = 0
        """The last sequence that a damaged stream reports, or 0 if the stream is intact.

        A damaged stream reports sequences for which it has no messages.
        """
        self.verified = verified
        """The sequence up to which no matching message was trimmed before it was delivered."""
        self.behind = True
        """Whether messages have waited in the stream since the last trim check.

        A trim may have removed such messages unnoticed, so `verified` does not advance.
        """
        self.checking_trim = False
        """Whether the reader is requesting the stream's first sequence.

        Messages that arrive in the meantime do not prove that nothing was trimmed before them.
        """
        self._connection = connection
        self._stream = stream
        self._subject = subject
        self._on_message = on_message
        self._on_change = on_change
        self._delivered = 0
        self._name = generate_consumer_name()
        self.server = ""
        """The name of the server that hosts the consumer, or empty if NATS is not clustered."""
        self._inbox = ""
        self._subscription: Subscription | None = None

    async def open(self) -> None:
        """Create the consumer on the server. Messages arrive only after the first `pull`.

        Raises:
            LogError: The consumer could not be created.
        """
        self._inbox = self._connection.client.new_inbox()
        self._subscription = await self._connection.subscribe(self._inbox, self._receive)
        self.server = await create_consumer(
            self._connection,
            self._stream,
            self._name,
            start=self.position + 1,
            subject=self._subject,
        )

    async def pull(self, buffered_count: int, buffered_bytes: int) -> None:
        """Request as many messages as fit in the reader's buffer.

        Args:
            buffered_count: The number of messages that the reader has buffered.
            buffered_bytes: The total size of these messages.
        """
        free_slots = WINDOW - buffered_count - self.pulls.outstanding_message_count
        # Request nothing if the consumer is broken or the reader's buffer lacks room for a full
        # batch of messages. Waiting for that room avoids many small pull requests.
        if (
            self.broken
            or free_slots < min(_PULL, WINDOW - buffered_count)
            or buffered_bytes > _BUFFER_BYTES
        ):
            return
        max_bytes = max(_PULL_BYTES, 2 * self._connection.max_payload)
        while free_slots > 0 and not self.broken:
            batch = min(free_slots, _PULL)
            free_slots -= batch
            self.pulls.add(batch)
            request = {
                "batch": batch,
                "max_bytes": max_bytes,
                "expires": int(_PULL_EXPIRY_S * NS_PER_S),
                "idle_heartbeat": int(HEARTBEAT_S * NS_PER_S),
            }
            try:
                await self._connection.publish(
                    f"$JS.API.CONSUMER.MSG.NEXT.{self._stream}.{self._name}",
                    msgspec.json.encode(request),
                    reply=self._inbox,
                )
            except Unavailable as error:
                self.stop(str(error))

    def stop(self, reason: str) -> None:
        """Stop delivering messages, and store the reason in `broken` unless already stopped."""
        if not self.broken:
            self.broken = reason
            self._on_change()

    async def close(self) -> None:
        """Stop the consumer, unsubscribe, and try to delete the consumer on the server.

        If the deletion fails, the server removes the consumer after its inactive threshold.
        """
        self.stop("closed")
        if self._subscription is None:
            return
        await self._connection.unsubscribe(self._subscription)
        with suppress(Unavailable):
            await delete_consumer(self._connection, self._stream, self._name)

    @property
    def is_caught_up(self) -> bool:
        """Whether the consumer has received all messages and has a pull request open for more."""
        return self.pending == 0 and self.pulls.confirmed > 0

    async def _receive(self, message: Msg) -> None:
        if self.broken:
            return
        self.received += 1
        delivery = parse_delivery_metadata(message)
        if delivery is None:
            self._receive_status(message.headers or {})
            return
        sequence, number, time_ns, self.pending = delivery
        if number != self._delivered + 1 or sequence <= self.position:
            self.stop(f"the consumer received delivery {number} after delivery {self._delivered}")
            return
        if not self._subject and sequence != self.position + 1:
            self.gap = True
            self.stop(f"the consumer received sequence {sequence} after sequence {self.position}")
            return
        self._delivered = number
        self.position = sequence
        self.pulls.subtract_outstanding_messages()
        self.behind = self.behind or not self.is_caught_up
        self._advance_verified()
        self._on_message(StoredMessage(sequence, message.subject, time_ns, message.data))

    def _receive_status(self, headers: dict[str, str]) -> None:
        match headers.get("Status"):
            case "100":
                # Status 100 is an idle heartbeat.
                self.pulls.confirm_oldest_request()
                self._receive_heartbeat(headers)
            case "404" | "408" | "409" if "Nats-Pending-Messages" in headers:
                # The pull request has expired or reached its byte limit. Stop expecting the
                # messages that it did not deliver, and wake the reader to send the next request.
                self.pulls.subtract_outstanding_messages(int(headers["Nats-Pending-Messages"]))
                self._on_change()
            case status:
                self.stop(f"{status} {headers.get('Description', '')}")

    def _receive_heartbeat(self, headers: dict[str, str]) -> None:
        if int(headers.get("Nats-Last-Consumer", self._delivered)) != self._delivered:
            self.stop("a heartbeat reports a message that was not received")
            return
        last = int(headers.get("Nats-Last-Stream", self.position))
        if self._subject:
            # This consumer has a subject filter. The NATS heartbeat shows that the server has
            # delivered every matching message up to sequence `last`. Advance the position to
            # `last`, which skips the messages on other subjects.
            self.position = max(self.position, last)
            self._advance_verified()
        elif max(last, self.claimed_last) > self.position:
            self.gap = True
            self.stop(f"a heartbeat reports sequence {last}, but the position is {self.position}")

    def _advance_verified(self) -> None:
        if not self.behind and not self.checking_trim:
            self.verified = self.position
