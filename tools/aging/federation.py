"""A real federation that is old and far apart, as most federations of users are.

    async with AgedFederation("c1", "c2") as federation:
        federation.agents["c1"].kill()

The log already holds a full retention period of heartbeats and finished pods when mcs starts, and
every agent and relay is 70 ms away from NATS.
"""

import asyncio
import time
from typing import Any, Final
from urllib.parse import urlsplit

from tools.aging.history import HistoryWriter, LogAge, keep_clusters_alive, write_history_to_nats
from tools.cluster.machine import Machine
from tools.federation import Federation
from tools.process.processes import Process
from tools.servers.partitionable_link import PartitionableLink

ROUND_TRIP_S: Final = 0.07
"""The round-trip time between a cluster and NATS, as between two regions of a continent."""


class AgedFederation(Federation):
    """A `Federation` with an old log, one NATS server, and distant clusters.

    `links` has the link to NATS of each agent and relay, under the name of the process.

    Args:
        *clusters: The names of the real clusters.
        age: The amount of history in the log.
        imitated_clusters: The number of further clusters, which have a history and keep sending
            heartbeats. They run no new pods, so pin each pod to a real cluster.
        **options: The options of `Federation`.
    """

    def __init__(
        self, *clusters: str, age: LogAge | None = None, imitated_clusters: int = 0, **options: Any
    ) -> None:
        super().__init__(*clusters, **options)
        self._age = age or LogAge()
        self._imitated = [f"far{number}" for number in range(1, imitated_clusters + 1)]
        self._heartbeats: asyncio.Task[None] | None = None

    async def install_mcs(self) -> None:
        """Create the streams, write the history, and start the scheduler and the agents."""
        await self._apply_streams()
        uids = {name: f"uid-{name}" for name in self._imitated}
        for name, plane in self.planes.items():
            uids[name] = (await plane.api.get("/api/v1/namespaces/kube-system"))["metadata"]["uid"]
        writer = HistoryWriter(uids, self._age, end_s=time.time())
        log = await self.connect()
        try:
            await write_history_to_nats(log, writer)
        finally:
            await log.close()
        self._heartbeats = asyncio.create_task(self._send_heartbeats(writer))
        await super().install_mcs()

    def close(self) -> None:
        """Kill all processes and remove all files."""
        if self._heartbeats is not None:
            self._heartbeats.cancel()
        super().close()

    async def _send_heartbeats(self, writer: HistoryWriter) -> None:
        log = await self.connect()
        try:
            await keep_clusters_alive(log, writer, self._imitated)
        finally:
            await log.close()

    def _process(
        self, name: str, command: list[str], flags: list[str], machine: Machine | None = None
    ) -> Process:
        process = super()._process(name, command, flags, machine)
        if command[0] in {"agent", "relay"}:
            url = process.environment["MCS_NATS"]
            nats = urlsplit(url)
            assert nats.hostname is not None
            assert nats.port is not None
            link = PartitionableLink(nats.port, host=nats.hostname, round_trip_s=ROUND_TRIP_S)
            link.start()
            self.links[name] = link
            process.environment["MCS_NATS"] = url.replace(str(nats.port), str(link.port))
        return process
