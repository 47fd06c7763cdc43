"""The memory that one connection may use for data that its reader has not consumed yet."""

from __future__ import annotations

from typing import Final

from mcs.ports import Clock
from mcs.tunnel.limits import TENANT_LIMIT_PERCENT, PeerBudget, TenantUsage, TrafficMeter
from mcs.tunnel.messages import INITIAL_WINDOW_BYTES

# Until a connection has read this many bytes, the initial credit is enough for its peer.
_FIRST_GRANT_BYTES: Final = INITIAL_WINDOW_BYTES // 16
# Socket buffers accept about this much even if the application does not read. Until a connection
# has read more, it therefore seems fast although it may have stalled.
_SOCKET_BUFFER_BYTES: Final = 512 * 1024


class ReceiveWindow:
    """The flow-control window of one connection.

    Its size is the bytes that the peer may still send, plus the received bytes in memory.
    A window that exceeds its initial size borrows the difference from the peer's budget.
    """

    __slots__ = (
        "_borrowed_bytes",
        "_budget",
        "_clock",
        "_read_bytes",
        "_size_bytes",
        "_tenant",
        "_traffic",
    )

    def __init__(self, budget: PeerBudget, tenant: TenantUsage, clock: Clock) -> None:
        self._clock = clock
        self._budget = budget
        self._tenant = tenant
        self._size_bytes = INITIAL_WINDOW_BYTES
        self._borrowed_bytes = self._read_bytes = 0
        self._traffic = TrafficMeter()

    def count_read(self, size_bytes: int) -> None:
        """Account for bytes that were passed to the reader."""
        if self._read_bytes < _SOCKET_BUFFER_BYTES <= self._read_bytes + size_bytes:
            self._tenant.borrowed_early_bytes -= self._borrowed_bytes
        self._read_bytes += size_bytes
        if self._read_bytes >= _FIRST_GRANT_BYTES:
            self._traffic.add(size_bytes, self._clock.monotonic())

    def grow(self) -> int:
        """Make room for about as much as was read in the last second, and return the new credit."""
        if self._read_bytes < _FIRST_GRANT_BYTES and self._size_bytes > INITIAL_WINDOW_BYTES // 2:
            return 0
        recent = self._traffic.estimate(self._clock.monotonic())
        wanted = INITIAL_WINDOW_BYTES + min(recent, self._compute_available_bytes())
        # Grant in large steps, because each grant can cost a NATS message.
        if (credit := wanted - self._size_bytes) < wanted // 4:
            return 0
        self._size_bytes = wanted
        self._update_loan()
        return credit

    def shrink(self, size_bytes: int) -> None:
        """Free the room of consumed data, or of credit that the peer will not use."""
        self._size_bytes -= size_bytes
        if self._borrowed_bytes:
            self._update_loan()

    def release(self) -> None:
        """Return all borrowed memory."""
        self.shrink(self._size_bytes)

    def _compute_available_bytes(self) -> int:
        budget, tenant, own = self._budget, self._tenant, self._borrowed_bytes
        left_by_others = budget.buffer_bytes - budget.borrowed_bytes + tenant.borrowed_bytes
        tenant_limit = left_by_others * TENANT_LIMIT_PERCENT // 100
        # Borrow at most half of the free memory, so that some remains for other connections.
        available = max(0, tenant_limit - tenant.borrowed_bytes + own) // 2
        if self._read_bytes >= _SOCKET_BUFFER_BYTES:
            return available
        # This connection may have stalled. All such connections of a tenant together may borrow
        # only a quarter of the buffer, and each gets a small part of what is left of that quarter.
        free = budget.buffer_bytes // 4 - tenant.borrowed_early_bytes + own
        return min(available, free // 16)

    def _update_loan(self) -> None:
        change = max(0, self._size_bytes - INITIAL_WINDOW_BYTES) - self._borrowed_bytes
        self._borrowed_bytes += change
        self._budget.borrowed_bytes += change
        self._tenant.borrowed_bytes += change
        if self._read_bytes < _SOCKET_BUFFER_BYTES:
            self._tenant.borrowed_early_bytes += change
