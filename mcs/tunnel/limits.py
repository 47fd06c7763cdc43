"""The limits on the connections, bandwidth and memory that each peer cluster can use."""

from __future__ import annotations

import asyncio
import math
from typing import Final

import msgspec

from mcs.ports import Clock

MIB: Final = 1024 * 1024
# The burst size of a bandwidth limit, in seconds of traffic. It lets a web page load at full speed.
BURST_S: Final = 2.0
# The burst size for a peer cluster. A longer burst at this high rate would delay scheduling.
PEER_BURST_S: Final = 0.1
# A tenant may use this percentage of the connections and memory that the other tenants leave free.
TENANT_LIMIT_PERCENT: Final = 80


class TunnelLimits(msgspec.Struct, frozen=True, kw_only=True):
    """The limits that one process applies to each peer cluster.

    Attributes:
        max_connections: The number of connections that a peer may open. The same limit applies
            separately to the connections that this process opens to the peer.
        bytes_per_second: The bandwidth of all connections with a peer, in each direction. The
            default keeps a small NATS server responsive for the event log.
        buffer_bytes: The memory from which the fast connections with a peer get larger windows. It
            also limits the sent data that the peer has not acknowledged.
        max_connections_by_cluster: Pairs of a cluster and its own `max_connections`.
        bytes_per_second_by_cluster: Pairs of a cluster and its own `bytes_per_second`.
    """

    max_connections: int = 2560
    bytes_per_second: int = 64 * MIB
    buffer_bytes: int = 24 * MIB
    max_connections_by_cluster: tuple[tuple[str, int], ...] = ()
    bytes_per_second_by_cluster: tuple[tuple[str, int], ...] = ()


class BandwidthLimiter:
    """A bandwidth limit of `rate` bytes per second that allows a burst of `burst_s` seconds.

    Attributes:
        may_be_exceeded: Whether the last `count` exceeded the limit. If not, waiting is needless.
    """

    def __init__(self, clock: Clock, rate: float, burst_s: float = BURST_S) -> None:
        self.may_be_exceeded = False
        self._clock = clock
        self._rate = rate
        self._burst_s = burst_s
        # A deadline on the monotonic clock that tracks the bandwidth used. Each transfer moves it
        # forward by `size_bytes / rate` seconds. Callers have to wait while it is more than
        # `burst_s` seconds in the future.
        self._until_s = 0.0

    def count(self, size_bytes: int) -> None:
        """Account for `size_bytes` transferred bytes."""
        now_s = self._clock.monotonic()
        self._until_s = max(self._until_s, now_s) + size_bytes / self._rate
        self.may_be_exceeded = self._until_s - now_s > self._burst_s

    async def wait(self) -> None:
        """Wait until the bytes that were counted so far are within the rate."""
        if (wait_s := self._compute_wait_s()) > 0:
            await self._clock.sleep(wait_s)

    async def wait_in_line(self, line: asyncio.Lock) -> None:
        """Wait like `wait`, but behind the earlier callers with the same `line`.

        At the limit, the lines take turns, however many callers each of them has.
        """
        if self._compute_wait_s() > 0:
            async with line:
                await self.wait()

    def _compute_wait_s(self) -> float:
        return self._until_s - self._clock.monotonic() - self._burst_s


class TrafficMeter:
    """An estimate of the bytes that were transferred in the last second, with exponential decay."""

    __slots__ = ("_bytes", "_updated_s")

    def __init__(self) -> None:
        self._bytes = 0.0
        self._updated_s = -math.inf

    def add(self, size_bytes: int, now_s: float) -> None:
        """Account for `size_bytes` bytes that were transferred at the time `now_s`."""
        self._bytes = self._bytes * math.exp(self._updated_s - now_s) + size_bytes
        self._updated_s = now_s

    def estimate(self, now_s: float) -> int:
        """Return the number of bytes in the second before `now_s`."""
        return int(self._bytes * math.exp(self._updated_s - now_s))


class TenantUsage:
    """The connections and buffer memory that one tenant uses with a peer cluster.

    Attributes:
        borrowed_bytes: The tenant's part of `PeerBudget.borrowed_bytes`.
        borrowed_early_bytes: The part of that sum for connections that have read only a little.
        senders: The lock that lets only one of its connections wait for outgoing bandwidth.
        receivers: The same lock for incoming bandwidth.
    """

    def __init__(self) -> None:
        self.connections = self.borrowed_bytes = self.borrowed_early_bytes = 0
        self.senders = asyncio.Lock()
        self.receivers = asyncio.Lock()


class ConnectionCount:
    """The open connections with a peer cluster in one direction, in total and by tenant.

    The tenant "" stands for mcs itself, and for all tenants of a peer whose version names none.
    """

    def __init__(self, limit: int) -> None:
        self.total = 0
        self._limit = limit
        self._tenants: dict[str, TenantUsage] = {}

    def add(self, tenant: str) -> TenantUsage:
        """Count a new connection, and return the usage of its tenant."""
        if (usage := self._tenants.get(tenant)) is None:
            usage = self._tenants[tenant] = TenantUsage()
        usage.connections += 1
        self.total += 1
        return usage

    def remove(self, tenant: str) -> None:
        """Stop counting a connection."""
        self.total -= 1
        self._tenants[tenant].connections -= 1
        if not self._tenants[tenant].connections:
            del self._tenants[tenant]

    def describe_reached_limit(self, tenant: str) -> str:
        """Describe the connections that leave no room for another one of a tenant, or return ""."""
        free, usage = self._limit - self.total, self._tenants.get(tenant)
        if free <= 0:
            return f"{self.total} connections"
        used = usage.connections if tenant and usage else 0
        if used and 100 * used >= TENANT_LIMIT_PERCENT * (used + free):
            return f"{used} connections of {tenant}"
        return ""


class PeerBudget:
    """The limits of one peer cluster, and how much of them all of its sessions use.

    Attributes:
        accepted: The open connections that the peer has opened.
        opened: The open connections that this process has opened.
        borrowed_bytes: The sum of the amounts by which receive windows exceed their initial size.
        unacknowledged_bytes: The sent bytes that are kept for retransmission.
    """

    def __init__(self, cluster: str, limits: TunnelLimits, clock: Clock) -> None:
        self.cluster = cluster
        self.max_connections = dict(limits.max_connections_by_cluster).get(
            cluster, limits.max_connections
        )
        self.buffer_bytes = limits.buffer_bytes
        rate = dict(limits.bytes_per_second_by_cluster).get(cluster, limits.bytes_per_second)
        self.sending = BandwidthLimiter(clock, rate, PEER_BURST_S)
        self.receiving = BandwidthLimiter(clock, rate, PEER_BURST_S)
        self.accepted = ConnectionCount(self.max_connections)
        self.opened = ConnectionCount(self.max_connections)
        self.borrowed_bytes = 0
        self.unacknowledged_bytes = 0
