"""Resets the connections through a dead relay within seconds.

To its peers, a dead replica looks like a replica that has only lost its connection to NATS, and
whose connections must survive. Only its own cluster can distinguish the two cases:

1. Each replica serves its tunnel address on `REPLICA_PORT`, and reads those of the other replicas.
2. If a session falls silent, the peer sends the silent replica's address to another replica.
3. That replica connects to the pod of the silent replica, and reports whether the process is gone.

Without a definite answer, the session lasts until `ABANDON_AFTER_S`.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from typing import Final, NamedTuple

from mcs.errors import BadSettings, Unavailable
from mcs.names import REPLICA_PORT
from mcs.ports import DuplexConnection
from mcs.relay.context import RelayContext
from mcs.relay.fixed_answer import FixedAnswer
from mcs.tunnel.session import ABANDON_AFTER_S, TunnelSession

GONE_TOPIC: Final = "replica-gone"
"""The topic of a request that holds a tunnel address. The answer is `_GONE` or empty."""
_GONE: Final = b"1"

REFRESH_INTERVAL_S: Final = 2.0
SILENCE_CHECK_INTERVAL_S: Final = 0.25
RETRY_S: Final = 0.5
# The kernel accepts a connection even if the process is busy, so a live replica needs little time.
REPLICA_TIMEOUT_S: Final = 1.0
ANSWER_TIMEOUT_S: Final = 5.0

_logger = logging.getLogger(__name__)


class _Sighting(NamedTuple):
    """The IP address at which a replica has last responded, and the monotonic time of that."""

    ip: str
    time_s: float


class ReplicaMonitor:
    """The relay controller that reports to other clusters whether a replica has died."""

    def __init__(self, context: RelayContext) -> None:
        self._context = context
        self._own_address = context.tunnels.address.encode()
        self._sightings: dict[bytes, _Sighting] = {}
        context.tunnels.add_handler(GONE_TOPIC, self._answer)

    async def run(self) -> None:
        """Serve this replica's tunnel address and read those of the others, until cancelled."""
        context = self._context
        async with contextlib.AsyncExitStack() as stack:
            try:
                await stack.enter_async_context(context.network.listen(REPLICA_PORT, self._accept))
            except BadSettings as error:
                _logger.warning("other replicas cannot check whether this relay runs: %s", error)
            await context.pods.synced.wait()
            while True:
                await self._read_all_addresses()
                cutoff_s = context.clock.monotonic() - ABANDON_AFTER_S
                self._sightings = {
                    address: each
                    for address, each in self._sightings.items()
                    if each.time_s > cutoff_s
                }
                await context.clock.sleep(REFRESH_INTERVAL_S)

    async def _accept(self, connection: DuplexConnection, _ip: str) -> None:
        await connection.write(self._own_address)

    async def _answer(self, _cluster: str, address: bytes) -> DuplexConnection:
        return FixedAnswer(_GONE if await self._is_gone(address) else b"")

    async def _is_gone(self, address: bytes) -> bool:
        if sighting := self._sightings.get(address):
            return await self._read_address(sighting.ip) not in {address, b""}
        # The process may have died before this one started. But a pod that does not respond could
        # also run an older version or be behind a firewall, so every pod must name another process.
        # If this process is missing too, the relays run outside of the known pods.
        running = await self._read_all_addresses()
        return all(running) and self._own_address in running and address not in running

    async def _read_all_addresses(self) -> list[bytes | None]:
        ips = self._context.replicas.list_primary_ips()
        return await asyncio.gather(*map(self._read_address, ips))

    async def _read_address(self, ip: str) -> bytes | None:
        """Return the tunnel address at an IP, b"" if the relay is busy, or None if it is down."""
        try:
            async with asyncio.timeout(REPLICA_TIMEOUT_S):
                connection = await self._context.network.connect(ip, REPLICA_PORT)
        except (Unavailable, TimeoutError):
            return None
        address = await _read_answer(connection, REPLICA_TIMEOUT_S)
        if len(address) != len(self._own_address):
            return b""
        self._sightings[address] = _Sighting(ip, self._context.clock.monotonic())
        return address


async def end_sessions_of_dead_peers(context: RelayContext) -> None:
    """End each silent session whose peer process is reported as gone, until cancelled."""
    checks: dict[TunnelSession, asyncio.Task[None]] = {}
    async with asyncio.TaskGroup() as tasks:
        while True:
            await context.clock.sleep(SILENCE_CHECK_INTERVAL_S)
            checks = {session: task for session, task in checks.items() if not task.done()}
            for session in context.tunnels.list_silent_sessions():
                if session not in checks:
                    checks[session] = tasks.create_task(_check_peer(context, session))


async def _check_peer(context: RelayContext, session: TunnelSession) -> None:
    cluster, tunnels = session.budget.cluster, context.tunnels
    with contextlib.suppress(Unavailable):
        connection = await tunnels.open(cluster, GONE_TOPIC, session.peer_address.encode())
        is_gone = await _read_answer(connection, ANSWER_TIMEOUT_S) == _GONE
        if is_gone and session in tunnels.list_silent_sessions():
            reason = f"a replica of the relay in cluster {cluster} has died"
            _logger.warning("%s, so its connections are reset", reason)
            session.end(reason)
    await context.clock.sleep(RETRY_S)


async def _read_answer(connection: DuplexConnection, timeout_s: float) -> bytes:
    """Return the first bytes of a connection, or b"" if none arrive, and close the connection."""
    try:
        async with asyncio.timeout(timeout_s):
            return await connection.read()
    except (Unavailable, TimeoutError):
        return b""
    finally:
        await connection.close()
