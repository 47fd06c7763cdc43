"""The reliable and encrypted delivery of records between two processes.

NATS delivers messages in order, but loses them while a process is disconnected. A receiver
therefore accepts only the next batch of records, and a sender repeats everything from the first
lost batch (go-back-N). This module does no I/O.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from mcs.errors import BadSeal
from mcs.ports import Cipher, Clock
from mcs.tunnel.limits import MIB, PeerBudget, TrafficMeter
from mcs.tunnel.messages import HEADER, ProtocolViolation, Record, TunnelFrame

# The most data in one frame. Large frames need less CPU time, above all in nats-server. A NATS
# message has up to 1 MiB, which must also hold the fields of the records and one more request.
FRAME_BYTES: Final = 896 * 1024
# A session can always have this many unacknowledged bytes.
MIN_IN_FLIGHT_BYTES: Final = 256 * 1024
# This limit permits over 100 MiB/s at a round-trip time of 60 ms.
MAX_IN_FLIGHT_BYTES: Final = 8 * MIB
# The limit for all sessions that send to one process. By default, nats-server disconnects a client
# as a slow consumer when 64 MiB are waiting for it.
MAX_TOTAL_IN_FLIGHT_BYTES: Final = 24 * MIB
# The least time between two retransmissions. Without it, a hostile peer could request a whole
# window of data with each of its small frames.
_RETRANSMISSION_INTERVAL_S: Final = 0.25
# A receiver acknowledges this many bytes at once. Fewer bytes wait for its next frame.
_ACKNOWLEDGE_BYTES: Final = MIN_IN_FLIGHT_BYTES // 2
# Each record counts as this many additional bytes, which is about the memory that it occupies.
_RECORD_OVERHEAD_BYTES: Final = 256

_encode: Final = msgspec.msgpack.Encoder().encode
_decode: Final = msgspec.msgpack.Decoder(TunnelFrame).decode


@dataclass(slots=True)
class _Batch:
    """Records that await acknowledgement, with the counter of the frame that last carried them."""

    records: list[Record]
    size_bytes: int
    counter: int = 0


class ReliableLink:
    """One end of the exchange of frames in a session.

    Args:
        peer_session: The id by which the peer knows the session.
        ciphers: The ciphers for sending and for receiving.
        budget: The limits of the peer cluster.
        total_traffic: The meter of the bytes that this process receives in all sessions.
        clock: The source of time.

    Attributes:
        heard_s: The monotonic time at which the last new, authentic frame arrived.
        is_frame_due: Whether to send a frame even if there are no records.
        has_peer_left: Whether the peer has ended the session.
    """

    def __init__(
        self,
        peer_session: int,
        ciphers: tuple[Cipher, Cipher],
        budget: PeerBudget,
        total_traffic: TrafficMeter,
        clock: Clock,
    ) -> None:
        self.heard_s = clock.monotonic()
        self.is_frame_due = False
        self.has_peer_left = False
        self._peer_session = peer_session
        self._sending_cipher, self._receiving_cipher = ciphers
        self._budget = budget
        self._total_traffic = total_traffic
        self._traffic = TrafficMeter()
        self._clock = clock
        self._sent_counter = self._received_counter = 0
        # The number of batches that the peer has acknowledged, and that this end has received.
        self._acknowledged = self._received = 0
        self._bytes_to_acknowledge = 0
        # The unacknowledged batches are those in `_in_flight`, followed by those in `_lost`.
        self._in_flight: deque[_Batch] = deque()
        self._lost: deque[_Batch] = deque()
        self._unacknowledged_bytes = 0
        self._peer_window = MIN_IN_FLIGHT_BYTES
        self._next_retransmission_s = 0.0

    @property
    def is_flushed(self) -> bool:
        """Whether the peer has acknowledged every record."""
        return not self._unacknowledged_bytes

    @property
    def was_answered(self) -> bool:
        """Whether any authentic frame has arrived."""
        return self._received_counter > 0

    @property
    def has_lost_batches(self) -> bool:
        """Whether records wait for their retransmission."""
        return bool(self._lost)

    def build_frame(self, collect: Callable[[int], list[Record]]) -> bytes | None:
        """Return the next NATS message, or None if there is nothing to send.

        `collect` is called for new records only if the peer's window has room for them. It gets the
        number of data bytes that fit into the frame.
        """
        window = self._compute_sending_window()
        # On a slow network, a large frame would take so long that the session would seem silent.
        room_bytes = min(window // 8, FRAME_BYTES)
        if self._in_flight:
            # If the window has shrunk after a large frame, the peer still waits for more data
            # before it acknowledges. The next frame is small, and ends that wait.
            window = max(window, _compute_acknowledgement_threshold(self._in_flight[-1].size_bytes))
        batch = None
        if self._lost:
            batch = self._lost.popleft()
        elif self._unacknowledged_bytes < window and (records := collect(room_bytes)):
            batch = _Batch(records, _measure(records))
            self._count_unacknowledged(batch.size_bytes)
        elif not self.is_frame_due:
            return None
        message = self._encrypt(batch.records if batch else [])
        if batch:
            batch.counter = self._sent_counter
            self._in_flight.append(batch)
        return message

    def end(self) -> bytes:
        """Discard the unacknowledged records, and return the message that ends the session."""
        self._in_flight.clear()
        self._lost.clear()
        self._count_unacknowledged(-self._unacknowledged_bytes)
        return self._encrypt([], is_last=True)

    def receive(self, counter: int, encrypted: memoryview) -> Sequence[Record]:
        """Process a frame, and return its records if they are the next ones in order.

        Forged, replayed and overtaken frames are ignored.

        Raises:
            ProtocolViolation: The frame is authentic but invalid.
        """
        if counter <= self._received_counter:
            return ()
        try:
            frame = _decode(self._receiving_cipher.decrypt(counter, encrypted))
        except BadSeal:
            return ()
        except (msgspec.DecodeError, RecursionError) as error:
            raise ProtocolViolation(f"a frame is malformed: {error}") from error
        if counter >= 2**63:
            raise ProtocolViolation("the counter of a frame is too large")
        self._received_counter = counter
        self.heard_s = self._clock.monotonic()
        self.has_peer_left = frame.is_last
        self._process_acknowledgement(frame)
        if frame.sequence > self._received:
            # A batch is missing. Respond at once, so that the peer detects the loss.
            self.is_frame_due = True
        if frame.sequence != self._received or not frame.records:
            return ()
        self._received += 1
        size_bytes = _measure(frame.records)
        self._traffic.add(size_bytes, self.heard_s)
        self._total_traffic.add(size_bytes, self.heard_s)
        self._bytes_to_acknowledge += size_bytes
        due_bytes = _compute_acknowledgement_threshold(size_bytes)
        self.is_frame_due |= self._bytes_to_acknowledge >= due_bytes
        return frame.records

    def _process_acknowledgement(self, frame: TunnelFrame) -> None:
        self._peer_window = min(frame.window, MAX_IN_FLIGHT_BYTES)
        if frame.acknowledged > self._acknowledged + len(self._in_flight):
            raise ProtocolViolation("a frame acknowledges records that were not sent")
        while self._acknowledged < frame.acknowledged:
            self._acknowledged += 1
            self._count_unacknowledged(-self._in_flight.popleft().size_bytes)
        # The peer ignores frames with counters up to `echo` from now on. A batch that was sent in
        # such a frame and is still unacknowledged is therefore certainly lost. No timer is
        # involved, so a slow network never causes a retransmission.
        is_lost = self._in_flight and self._in_flight[0].counter <= frame.echo
        if is_lost and self.heard_s >= self._next_retransmission_s:
            self._next_retransmission_s = self.heard_s + _RETRANSMISSION_INTERVAL_S
            self._lost.extendleft(reversed(self._in_flight))
            self._in_flight.clear()

    def _compute_sending_window(self) -> int:
        """Return how many unacknowledged bytes this end may send."""
        if self._budget.unacknowledged_bytes >= self._budget.buffer_bytes:
            return MIN_IN_FLIGHT_BYTES
        return max(self._peer_window, MIN_IN_FLIGHT_BYTES)

    def _count_unacknowledged(self, size_bytes: int) -> None:
        self._unacknowledged_bytes += size_bytes
        self._budget.unacknowledged_bytes += size_bytes

    def _compute_window(self) -> int:
        """Return how many unacknowledged bytes the peer may send.

        The window is about one second of the session's recent traffic. It doubles with each round
        trip on a fast network, and keeps the queue in NATS short on a slow one.
        """
        now_s = self._clock.monotonic()
        recent = self._traffic.estimate(now_s)
        share = MAX_TOTAL_IN_FLIGHT_BYTES * recent // max(1, self._total_traffic.estimate(now_s))
        return MIN_IN_FLIGHT_BYTES + min(recent, share)

    def _encrypt(self, records: list[Record], *, is_last: bool = False) -> bytes:
        frame = TunnelFrame(
            sequence=self._acknowledged + len(self._in_flight),
            acknowledged=self._received,
            echo=self._received_counter,
            window=self._compute_window(),
            records=records,
            is_last=is_last,
        )
        self.is_frame_due = False
        self._bytes_to_acknowledge = 0
        self._sent_counter += 1
        header = HEADER.pack(self._peer_session, self._sent_counter)
        return self._sending_cipher.encrypt(self._sent_counter, _encode(frame), header)


def _compute_acknowledgement_threshold(frame_bytes: int) -> int:
    """Return how many bytes a receiver lets accumulate before it sends an acknowledgement."""
    # Acknowledge only every fourth large frame, to save NATS messages. Usually, a frame that grants
    # credit carries the acknowledgement earlier.
    return 4 * frame_bytes if frame_bytes > FRAME_BYTES * 2 // 3 else _ACKNOWLEDGE_BYTES


def _measure(records: Sequence[Record]) -> int:
    return sum(len(record.data) for record in records) + _RECORD_OVERHEAD_BYTES * len(records)
