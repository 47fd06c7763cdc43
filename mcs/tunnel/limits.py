"""The limits on the connections, bandwidth and memory that each peer cluster can use."""

from __future__ import annotations

import math
from typing import Final

import msgspec

from mcs.ports import Clock

MIB: Final = 1024 * 1024
# The burst size of a bandwidth limit, in seconds of traffic. It lets a web page load at full speed.
BURST_S: Final = 2.0
# The burst size for a peer cluster. A longer burst at this high rate would delay scheduling.
PEER_BURST_S: Final = 0.1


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

    max_connections: int = 2048
    bytes_per_second: int = 64 * MIB
    buffer_bytes: int = 24 * MIB
    max_connections_by_cluster: tuple[tuple[str, int], ...] = ()
    bytes_per_second_by_cluster: tuple[tuple[str, int], ...] = ()


class BandwidthLimiter:
    """A bandwidth limit of `rate` bytes per second that allows a burst of `burst_s` seconds."""

    def __init__(self, clock: Clock, rate: float, burst_s: float = BURST_S) -> None:
        self._clock = clock
        self._rate = rate
        self._burst_s = burst_s
        # A deadline on the monotonic clock that tracks the bandwidth used. Each transfer moves it
        # forward by `size_bytes / rate` seconds. Callers have to wait while it is more than
        # `burst_s` seconds in the future.
        self._until_s = 0.0

    def count(self, size_bytes: int) -> None:
        """Account for `size_bytes` transferred bytes."""
        self._until_s = max(self._until_s, self._clock.monotonic()) + size_bytes / self._rate

    async def wait(self) -> None:
        """Wait until the bytes that were counted so far are within the rate."""
        if (wait_s := self._until_s - self._clock.monotonic() - self._burst_s) > 0:
            await self._clock.sleep(wait_s)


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


class PeerBudget:
    """The limits of one peer cluster, and how much of them all of its sessions use.

    Attributes:
        accepted: The number of open connections that the peer has opened.
        opened: The number of open connections that this process has opened.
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
        self.accepted = 0
        self.opened = 0
        self.borrowed_bytes = 0
        self.unacknowledged_bytes = 0
