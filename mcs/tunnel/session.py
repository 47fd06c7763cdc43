"""A session between two processes, which carries all connections that one opens to the other."""

from __future__ import annotations

import asyncio
import logging
from collections import OrderedDict, deque
from collections.abc import Awaitable, Callable
from typing import Final

from mcs.errors import Unavailable
from mcs.ports import Clock
from mcs.runtime.counters import COUNTERS
from mcs.tunnel.connection import TunnelConnection
from mcs.tunnel.limits import PeerBudget
from mcs.tunnel.link import ReliableLink
from mcs.tunnel.messages import (
    MAX_RECORDS,
    MAX_REQUEST_BYTES,
    ProtocolViolation,
    Record,
    RecordKind,
)

HEARTBEAT_S: Final = 1.0
# A session gets no new connections after this time without a frame from the peer.
SILENT_AFTER_S: Final = 3.0
# The connections of a session are reset after this time without a frame from the peer. It covers an
# outage of one minute, and the time that both processes need to reconnect to NATS.
ABANDON_AFTER_S: Final = 65.0
# The process that started a session ends it after this time without connections.
IDLE_AFTER_S: Final = 300.0
# How often a session checks that its peer still owns the published key of its cluster.
REPLACEMENT_CHECK_S: Final = 3.0
# A peer that lets this many refusals pile up does not acknowledge what it receives.
MAX_QUEUED_REFUSALS: Final = 16_384
# A small frame costs about as much CPU time as all other work for a connection. While several
# connections are sending, a session therefore collects records for this long after a small frame.
BATCH_S: Final = 0.003
# How long the end of a connection waits for a frame that can carry it.
_ENDING_DELAY_S: Final = 0.002
_SMALL_FRAME_BYTES: Final = 16 * 1024
# With fewer connections, waiting would add latency, but would rarely save a frame.
_BUSY_CONNECTIONS: Final = 4
# One connection adds at most five records to a frame.
_FULL_FRAME_RECORDS: Final = MAX_RECORDS - 5

_logger = logging.getLogger(__name__)


class TunnelSession:
    """One end of a session, which multiplexes connections over a `ReliableLink`.

    Args:
        link: The link to the peer process.
        budget: The limits of the peer cluster.
        clock: The source of time.
        peer_address: The address of the peer process.
        publish: Sends a NATS message to the peer process, or drops it during an outage.
        on_open: Called with each `OPEN` record, and must call `admit` or `reject`. It is None at
            the end that opens the connections.
        is_peer_replaced: Returns whether another process now acts for the peer cluster. It is None
            if that cannot be known.
        must_retire: Returns whether new connections must use another session from now on.

    Attributes:
        is_retired: Whether the session gets no new connections, as when the peer is shutting down.
        end_reason: Why the session has ended, or an empty string.
    """

    def __init__(
        self,
        link: ReliableLink,
        budget: PeerBudget,
        clock: Clock,
        *,
        peer_address: str,
        publish: Callable[[bytes], Awaitable[None]],
        on_open: Callable[[TunnelSession, Record], None] | None,
        is_peer_replaced: Callable[[], Awaitable[bool]] | None,
        must_retire: Callable[[], bool],
    ) -> None:
        self.budget = budget
        self.peer_address = peer_address
        self.is_outgoing = on_open is None
        self.is_retired = False
        self.end_reason = ""
        self._link = link
        self._clock = clock
        self._publish = publish
        self._on_open = on_open
        self._is_peer_replaced = is_peer_replaced
        self._must_retire = must_retire
        self._connections: dict[int, TunnelConnection] = {}
        self._last_id = 0
        # The connections with records to send, which take turns.
        self._ready: OrderedDict[int, TunnelConnection] = OrderedDict()
        # The connections whose last record waits up to `BATCH_S` for a frame that it can join.
        self._ending: dict[int, TunnelConnection] = {}
        self._ending_timer: asyncio.TimerHandle | None = None
        # The connection that has sent last, and whether the last frame changed that connection.
        self._last_sender = 0
        self._has_sender_changed = False
        self._refusals: deque[Record] = deque()
        self._wake = asyncio.Event()
        self._used_s = clock.monotonic()

    @property
    def silent_s(self) -> float:
        """The seconds since the last frame from the peer."""
        return self._clock.monotonic() - self._link.heard_s

    @property
    def is_usable(self) -> bool:
        """Whether the peer process is expected to answer a new connection."""
        return not (self.end_reason or self.is_retired) and self.silent_s < SILENT_AFTER_S

    @property
    def is_idle(self) -> bool:
        """Whether the session has no connections, and the peer has received all of their data."""
        return not self._connections and self._link.is_flushed

    @property
    def connection_count(self) -> int:
        """The number of connections that the session carries."""
        return len(self._connections)

    def open(self, topic: bytes, request: bytes, tenant: str = "") -> TunnelConnection:
        """Start to open a connection, and return it before the peer has answered."""
        self._last_id += 1
        opening = Record(RecordKind.OPEN, self._last_id, len(topic), topic + request, tenant)
        connection = self._add_connection(self._last_id, opening, tenant)
        self._schedule(connection)
        return connection

    def admit(self, opening: Record) -> TunnelConnection:
        """Create the connection that the peer requests with an `OPEN` record."""
        return self._add_connection(opening.connection, None, opening.tenant)

    def reject(self, opening: Record, kind: RecordKind, reason: str = "") -> None:
        """Answer an `OPEN` record with a `REFUSE` or `REDIRECT` record.

        Raises:
            ProtocolViolation: Too many refusals are waiting to be sent.
        """
        if len(self._refusals) >= MAX_QUEUED_REFUSALS:
            raise ProtocolViolation("it keeps opening connections without reading the refusals")
        self._refusals.append(Record(kind, opening.connection, 0, reason.encode()))

    def receive(self, counter: int, encrypted: memoryview) -> None:
        """Process a frame from NATS."""
        if self.end_reason:
            return
        cluster = self.budget.cluster
        try:
            for record in self._link.receive(counter, encrypted):
                if record.kind == RecordKind.OPEN:
                    self._receive_opening(record)
                elif (connection := self._connections.get(record.connection)) is not None:
                    connection.receive(record)
        except ProtocolViolation as error:
            _logger.warning("cluster %s violated the tunnel protocol: %s", cluster, error)
            self.end(f"cluster {cluster} violated the tunnel protocol: {error}")
        if self._link.has_peer_left:
            self.end(f"the process in cluster {cluster} that carried the connection has stopped")
        # An acknowledgement can make room for the connections that are waiting.
        if self._has_work():
            self._wake.set()

    def end(self, reason: str) -> None:
        """Reset all connections with the error message `reason`, and make `run` return."""
        self.end_reason = self.end_reason or reason
        for connection in list(self._connections.values()):
            if connection.is_established:
                COUNTERS["tunnel_lost_connections", self.budget.cluster] += 1
            connection.break_off(Unavailable(self.end_reason))
        self._connections.clear()
        self._ready.clear()
        self._ending.clear()
        self._wake.set()

    async def run(self) -> None:
        """Send frames until the session ends, and then notify the peer."""
        watchers = [
            asyncio.create_task(run()) for run in (self._watch, self._watch_for_replacement)
        ]
        try:
            while not self.end_reason:
                self._wake.clear()
                message = self._link.build_frame(self._collect) if self._has_work() else None
                if message is None:
                    await self._wake.wait()
                    continue
                await self._publish(message)
                if len(message) >= _SMALL_FRAME_BYTES:
                    # Publishing does not yield to the event loop. Let writers provide more data.
                    await asyncio.sleep(0)
                elif self._has_sender_changed and len(self._connections) >= _BUSY_CONNECTIONS:
                    await self._clock.sleep(BATCH_S)
        finally:
            for watcher in watchers:
                watcher.cancel()
            self.end("the tunnel has stopped")
            await self._publish(self._link.end())

    def _has_work(self) -> bool:
        link = self._link
        return bool(self._ready or self._refusals or link.is_frame_due or link.has_lost_batches)

    async def _watch(self) -> None:
        """Trigger the heartbeats, and end the session when it is silent or unused."""
        cluster = self.budget.cluster
        while True:
            await self._clock.sleep(HEARTBEAT_S)
            self._link.is_frame_due = True
            self._wake.set()
            for connection in self._connections.values():
                connection.release_unused()
            self.is_retired |= self._must_retire()
            unused_s = self._clock.monotonic() - self._used_s
            is_unwanted = self.is_retired or (self.is_outgoing and unused_s > IDLE_AFTER_S)
            # Every replica responds to a handshake, but the peer uses only the first response.
            is_unchosen = not self._link.was_answered and self.silent_s > 4 * SILENT_AFTER_S
            if self.is_idle and (is_unwanted or is_unchosen):
                self.end("the session is not in use")
            elif self.silent_s > ABANDON_AFTER_S:
                self.end(f"cluster {cluster} has not responded for {ABANDON_AFTER_S:g} s")

    async def _watch_for_replacement(self) -> None:
        while self._is_peer_replaced is not None:
            await self._clock.sleep(REPLACEMENT_CHECK_S)
            if await self._is_peer_replaced():
                self.end(f"a new process in cluster {self.budget.cluster} has taken over")

    def _receive_opening(self, record: Record) -> None:
        if self._on_open is None or record.connection <= self._last_id:
            raise ProtocolViolation("it opened a connection with an invalid id")
        if len(record.data) > MAX_REQUEST_BYTES:
            raise ProtocolViolation("it opened a connection with an oversized request")
        self._last_id = record.connection
        self._on_open(self, record)

    def _add_connection(self, id: int, opening: Record | None, tenant: str) -> TunnelConnection:
        connection = TunnelConnection(
            id, self.budget, self._clock, self._schedule, opening, tenant=tenant
        )
        self._connections[id] = connection
        self._used_s = self._clock.monotonic()
        return connection

    def _schedule(self, connection: TunnelConnection) -> None:
        if connection.has_ended:
            self._forget(connection)
        elif connection.id not in self._connections:
            return
        elif connection.has_only_clean_ending:
            # Many clients open their next connection right after they have closed the last one.
            self._ending[connection.id] = connection
            if self._ending_timer is None:
                loop = asyncio.get_running_loop()
                self._ending_timer = loop.call_later(_ENDING_DELAY_S, self._send_endings)
        else:
            self._ready[connection.id] = connection
            self._wake.set()

    def _send_endings(self) -> None:
        """Queue the delayed endings first, so that they free their part of the peer's limits."""
        if self._ending_timer is not None:
            self._ending_timer.cancel()
            self._ending_timer = None
        while self._ending:
            id, connection = self._ending.popitem()
            self._ready[id] = connection
            self._ready.move_to_end(id, last=False)
        self._wake.set()

    def _forget(self, connection: TunnelConnection) -> None:
        self._connections.pop(connection.id, None)
        self._ready.pop(connection.id, None)
        self._ending.pop(connection.id, None)
        self._used_s = self._clock.monotonic()

    def _collect(self, room_bytes: int) -> list[Record]:
        """Return the records for the next frame, with about `room_bytes` bytes of data."""
        records: list[Record] = []
        self._has_sender_changed = False
        if self._ending and self._ready:
            self._send_endings()
        while self._refusals and room_bytes > 0 and len(records) < _FULL_FRAME_RECORDS:
            records.append(self._refusals.popleft())
            room_bytes -= len(records[-1].data)
        while self._ready and room_bytes > 0 and len(records) < _FULL_FRAME_RECORDS:
            _, connection = self._ready.popitem(last=False)
            room_bytes -= connection.collect(records, room_bytes)
            self._has_sender_changed |= connection.id != self._last_sender
            self._last_sender = connection.id
            if connection.has_ended:
                self._forget(connection)
        return records
