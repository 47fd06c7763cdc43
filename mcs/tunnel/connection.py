"""One connection through the tunnel, with credit-based flow control in each direction.

A sender may send only as many bytes as the receiver has granted. The receiver grants more as its
reader consumes them, so a slow reader stops its own sender and no other connection.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Final

from mcs.errors import Refused, Unavailable
from mcs.ports import Clock
from mcs.runtime.counters import COUNTERS
from mcs.tunnel.limits import PeerBudget
from mcs.tunnel.messages import INITIAL_WINDOW_BYTES, ProtocolViolation, Record, RecordKind
from mcs.tunnel.receive_window import ReceiveWindow

# A write returns once no more than this many bytes wait to be sent, and the peer has room for them.
_SEND_BUFFER_BYTES: Final = 16 * 1024
# Received chunks below this size are joined, because each chunk has a memory overhead.
_SMALL_CHUNK_BYTES: Final = 4096
_MAX_REFUSAL_BYTES: Final = 4096
# A closed connection is reset after this time if the peer has neither finished writing nor taken
# the last data. Such a peer may be waiting for this end to read.
_LINGER_S: Final = 60.0


class ReplicaDraining(Unavailable):
    """The peer process did not open a connection because it is shutting down."""


class TunnelConnection:
    """An implementation of `mcs.ports.DuplexConnection` whose other end is in another cluster.

    The session calls `receive` with the peer's records, and `collect` for the records to send.

    Args:
        id: The number of the connection in its session.
        budget: The limits of the peer cluster.
        clock: The source of time.
        schedule: Called when the connection has records to send, or has ended.
        opening: The record that opens the connection, or None if the peer opened it.
        tenant: The tenant whose share of the limits the connection uses.
    """

    # Without slots, attribute access is slower for an object with more than 30 attributes.
    __slots__ = (
        "_budget",
        "_clock",
        "_closed_s",
        "_count",
        "_credit",
        "_credit_to_grant",
        "_credit_to_return",
        "_ending",
        "_failure",
        "_first_record",
        "_has_finished",
        "_has_peer_finished",
        "_has_written",
        "_is_accepted",
        "_is_closed",
        "_is_outgoing",
        "_is_peer_closed",
        "_is_released",
        "_lent_bytes",
        "_loop",
        "_on_broken",
        "_peer_credit",
        "_received",
        "_schedule",
        "_tenant",
        "_unsent",
        "_unsent_bytes",
        "_usage",
        "_waiters",
        "_window",
        "id",
    )

    def __init__(
        self,
        id: int,
        budget: PeerBudget,
        clock: Clock,
        schedule: Callable[[TunnelConnection], None],
        opening: Record | None = None,
        *,
        tenant: str = "",
    ) -> None:
        self.id = id
        self._budget = budget
        self._clock = clock
        self._loop = asyncio.get_running_loop()
        self._schedule = schedule
        self._is_outgoing = opening is not None
        self._is_accepted = self._is_closed = self._is_released = False
        self._closed_s = 0.0
        self._failure: Unavailable | None = None
        self._on_broken: Callable[[], None] | None = None
        self._waiters: list[asyncio.Future[None]] = []
        # The record that opens or accepts the connection, until it is sent.
        self._first_record = opening
        # The sending direction. `_ending` is the record that follows the unsent data.
        self._unsent: deque[bytes | memoryview] = deque()
        self._unsent_bytes = 0
        self._credit = INITIAL_WINDOW_BYTES
        self._credit_to_return = 0
        self._ending: Record | None = None
        self._has_finished = self._is_peer_closed = self._has_written = False
        # The receiving direction. `_lent_bytes` is the size of the chunk that the last read
        # returned, which still counts toward the window.
        self._received: deque[bytes | bytearray] = deque()
        self._peer_credit = INITIAL_WINDOW_BYTES
        self._lent_bytes = self._credit_to_grant = 0
        self._has_peer_finished = False
        self._tenant = tenant
        self._count = budget.opened if self._is_outgoing else budget.accepted
        self._usage = self._count.add(tenant)
        self._window = ReceiveWindow(budget, self._usage, clock)
        COUNTERS["tunnel_connections", budget.cluster] += 1

    @property
    def is_answered(self) -> bool:
        """Whether the connection was accepted or has failed."""
        return self._is_accepted or self._failure is not None

    @property
    def is_established(self) -> bool:
        """Whether the connection was accepted, and has been neither closed nor broken."""
        return self._is_accepted and not self._is_closed and self._failure is None

    @property
    def has_ended(self) -> bool:
        """Whether the connection will neither send nor need any more records."""
        if self._ending is not None or self._first_record is not None or self._unsent:
            return False
        is_over = self._has_finished and (self._has_peer_finished or self._is_closed)
        return is_over or self._is_peer_closed or self._failure is not None

    @property
    def has_only_clean_ending(self) -> bool:
        """Whether a `FINISH` or `CLOSE` record is all that waits to be sent."""
        if self._ending is None or self._ending.kind not in (RecordKind.FINISH, RecordKind.CLOSE):
            return False
        return not (self._unsent or self._first_record or self._credit_to_grant)

    @property
    def _is_congested(self) -> bool:
        return self._unsent_bytes > min(self._credit, _SEND_BUFFER_BYTES)

    async def read(self) -> bytes:
        """Return the next bytes, or empty bytes once the peer has finished writing.

        Raises:
            Unavailable: The connection broke. The data that arrived earlier is returned first.
        """
        # The caller has passed the previous chunk on, so its memory is free only now.
        if self._lent_bytes:
            self._window.shrink(self._lent_bytes)
            self._lent_bytes = 0
        self._grant_credit()
        while not self._received:
            self._release_if_ended()
            if self._has_peer_finished and not self._is_closed:
                return b""
            self._check_usable()
            await self._wait()
        if self._budget.receiving.may_be_exceeded:
            await self._budget.receiving.wait_in_line(self._usage.receivers)
            if not self._received:
                return await self.read()
        data = bytes(self._received.popleft())
        self._lent_bytes = len(data)
        self._budget.receiving.count(len(data))
        self._window.count_read(len(data))
        return data

    async def write(self, data: bytes) -> None:
        """Send bytes, and wait until the peer's window has room for them.

        Raises:
            Unavailable: The connection broke, or one of its ends has closed it.
        """
        limiter = self._budget.sending
        if limiter.may_be_exceeded:
            await limiter.wait_in_line(self._usage.senders)
        limiter.count(len(data))
        if limiter.may_be_exceeded:
            await limiter.wait()
        self._check_writable()
        if self._has_finished:
            raise Unavailable("cannot write to a connection after finishing writing")
        if data:
            self._unsent.append(data)
            self._unsent_bytes += len(data)
            self._has_written = True
            self._schedule(self)
        while self._is_congested:
            await self._wait()
            self._check_writable()

    async def finish_writing(self) -> None:
        """End the sending direction after the data that was written so far.

        Raises:
            Unavailable: The connection broke.
        """
        self._check_usable()
        if not self._has_finished and not self._is_peer_closed:
            self._has_finished = True
            self._end_with(Record(RecordKind.FINISH, self.id))

    async def close(self) -> None:
        """Stop reading, and end the connection after the data that was written so far."""
        if not self._is_closed and not self.has_ended and self._failure is None:
            self._has_finished = True
            self._closed_s = self._clock.monotonic()
            self._end_with(Record(RecordKind.CLOSE, self.id))
        self._stop_reading()

    def abort(self) -> None:
        """Reset the connection, so that the peer gets an error."""
        if not self._is_closed and not self.has_ended and self._failure is None:
            # Send the data that the peer has room for, because it may explain the reset.
            if self._is_congested:
                self._discard_unsent()
            self._end_with(Record(RecordKind.RESET, self.id))
            self._fail(Unavailable("the connection was aborted"))
        self._stop_reading()

    def call_when_broken(self, callback: Callable[[], None]) -> None:
        """Set the function to call when the connection is reset, aborted or lost."""
        self._on_broken = callback
        if self._failure is not None:
            callback()

    async def wait_for_answer(self, timeout_s: float) -> bool:
        """Wait for the peer's next record, and return whether it has accepted the connection.

        Raises:
            Refused: The peer refused the connection.
            ReplicaDraining: The peer process is shutting down.
            Unavailable: The session ended.
        """
        if not self.is_answered:
            timer = self._loop.call_later(timeout_s, self._notify)
            try:
                await self._wait()
            finally:
                timer.cancel()
        if not self._is_accepted:
            self._check_usable()
        return self._is_accepted

    def accept(self) -> None:
        """Report to the peer that its connection is open."""
        if self._failure is None:
            self._is_accepted = True
            self._first_record = Record(RecordKind.ACCEPT, self.id)
            self._schedule(self)

    def refuse(self, reason: str) -> None:
        """Report to the peer why its connection was not opened."""
        if self._failure is None:
            text = reason.encode(errors="replace")[:_MAX_REFUSAL_BYTES]
            self._end_with(Record(RecordKind.REFUSE, self.id, 0, text))
            self._fail(Refused(reason))

    def break_off(self, failure: Unavailable) -> None:
        """End the connection with an error, without notifying the peer."""
        had_ended = self.has_ended
        self._discard_unsent()
        self._first_record = self._ending = None
        if self._failure is None and not had_ended:
            self._fail(failure)
        self._release_if_ended()

    def receive(self, record: Record) -> None:
        """Process a record from the peer.

        Raises:
            ProtocolViolation: The record exceeds the peer's credit, or is out of order.
        """
        cluster = self._budget.cluster
        match record.kind:
            case RecordKind.DATA:
                self._receive_data(record.data)
            case RecordKind.CREDIT:
                self._credit = min(self._credit + record.number, 2**62)
            case RecordKind.RETURN_CREDIT:
                self._spend_peer_credit(record.number)
                self._window.shrink(record.number)
            case RecordKind.ACCEPT if self._is_outgoing:
                self._is_accepted = True
            case RecordKind.FINISH | RecordKind.CLOSE if self._is_accepted:
                self._has_peer_finished = True
                if record.kind == RecordKind.CLOSE:
                    self._is_peer_closed = True
                    self._discard_unsent()
                    self._ending = None
                # The peer will never use its remaining credit.
                self._window.shrink(self._peer_credit)
                self._peer_credit = 0
            case RecordKind.REFUSE:
                self.break_off(Refused(record.data[:_MAX_REFUSAL_BYTES].decode(errors="replace")))
            case RecordKind.REDIRECT:
                self.break_off(ReplicaDraining(f"the peer in cluster {cluster} is shutting down"))
            case RecordKind.RESET:
                self.break_off(Unavailable(f"the connection was reset in cluster {cluster}"))
        if record.kind != RecordKind.CREDIT or self._unsent:
            self._notify()
        if self._unsent or self.has_ended:
            self._schedule(self)

    def collect(self, records: list[Record], max_bytes: int) -> int:
        """Append the records to send, with up to `max_bytes` of data, and return the data size."""
        size_bytes = 0
        if self._first_record is not None:
            records.append(self._first_record)
            size_bytes = len(self._first_record.data) + len(self._first_record.tenant.encode())
            self._first_record = None
        if self._credit_to_grant:
            records.append(Record(RecordKind.CREDIT, self.id, self._credit_to_grant))
        if self._credit_to_return:
            records.append(Record(RecordKind.RETURN_CREDIT, self.id, self._credit_to_return))
        self._credit_to_grant = self._credit_to_return = 0
        if self._unsent and self._credit:
            was_congested = self._is_congested
            data = self._take_unsent(min(max_bytes, self._credit))
            size_bytes += len(data)
            records.append(Record(RecordKind.DATA, self.id, 0, data))
            self._credit -= len(data)
            COUNTERS["tunnel_sent_bytes", self._budget.cluster] += len(data)
            # Only a writer can be waiting for this change. Do not wake the reader for every write.
            if was_congested and not self._is_congested:
                self._notify()
        if self._unsent and self._credit:
            self._schedule(self)
        elif not self._unsent and self._ending is not None:
            records.append(self._ending)
            size_bytes += len(self._ending.data)
            self._ending = None
        self._release_if_ended()
        return size_bytes

    def release_unused(self) -> None:
        """Give up what the connection has stopped using. The session calls this periodically."""
        is_lingering = self._is_closed and self._unsent and not self._has_peer_finished
        if is_lingering and self._clock.monotonic() - self._closed_s > _LINGER_S:
            self._discard_unsent()
            self._end_with(Record(RecordKind.RESET, self.id))
        # The peer reserves memory for this end's credit, which busy connections could use instead.
        excess = self._credit - INITIAL_WINDOW_BYTES
        if excess > 0 and not (self._has_written or self._unsent or self._has_finished):
            self._credit -= excess
            self._credit_to_return = min(self._credit_to_return + excess, 2**62)
            self._schedule(self)
        self._has_written = False

    def _receive_data(self, data: bytes) -> None:
        self._spend_peer_credit(len(data))
        COUNTERS["tunnel_received_bytes", self._budget.cluster] += len(data)
        if self._is_closed or not data:
            return
        if len(data) >= _SMALL_CHUNK_BYTES:
            self._received.append(data)
        elif self._received and isinstance(last := self._received[-1], bytearray):
            last.extend(data)
        else:
            self._received.append(bytearray(data))

    def _spend_peer_credit(self, size_bytes: int) -> None:
        if size_bytes > self._peer_credit or not self._is_accepted:
            raise ProtocolViolation("a connection sent more data than it was allowed to")
        self._peer_credit -= size_bytes

    def _grant_credit(self) -> None:
        if self._has_peer_finished or self._is_closed or self._failure is not None:
            return
        if credit := self._window.grow():
            self._peer_credit += credit
            self._credit_to_grant += credit
            self._schedule(self)

    def _take_unsent(self, max_bytes: int) -> bytes:
        parts = []
        while self._unsent and max_bytes > 0:
            part = self._unsent.popleft()
            if len(part) > max_bytes:
                part = memoryview(part)
                self._unsent.appendleft(part[max_bytes:])
                part = part[:max_bytes]
            parts.append(part)
            max_bytes -= len(part)
            self._unsent_bytes -= len(part)
        # This copies nothing if the only part is a whole chunk.
        return b"".join(parts)

    def _discard_unsent(self) -> None:
        self._unsent.clear()
        self._unsent_bytes = 0

    def _end_with(self, record: Record) -> None:
        self._ending = record
        self._schedule(self)

    def _stop_reading(self) -> None:
        self._is_closed = True
        self._received.clear()
        self._lent_bytes = 0
        self._notify()
        self._release_if_ended()

    def _fail(self, failure: Unavailable) -> None:
        self._failure = failure
        if self._is_accepted:
            COUNTERS["tunnel_resets", self._budget.cluster] += 1
        self._notify()
        if self._on_broken is not None:
            self._on_broken()

    def _release_if_ended(self) -> None:
        """Stop counting the connection against the limits once it holds no more data."""
        if not (self._is_released or self._received or self._lent_bytes) and self.has_ended:
            self._window.release()
            self._is_released = True
            self._count.remove(self._tenant)
            COUNTERS["tunnel_connections", self._budget.cluster] -= 1

    def _check_usable(self) -> None:
        if self._failure is not None:
            raise type(self._failure)(*self._failure.args)
        if self._is_closed:
            raise Unavailable("the connection is closed")

    def _check_writable(self) -> None:
        self._check_usable()
        if self._is_peer_closed:
            raise Unavailable(f"the connection was closed in cluster {self._budget.cluster}")

    def _wait(self) -> asyncio.Future[None]:
        """Return a future that is done after the next change of the connection."""
        if self._waiters:
            # A caller that was cancelled has left its future behind.
            self._waiters = [each for each in self._waiters if not each.done()]
        self._waiters.append(waiter := self._loop.create_future())
        return waiter

    def _notify(self) -> None:
        for waiter in self._waiters:
            if not waiter.done():
                waiter.set_result(None)
        self._waiters = []
