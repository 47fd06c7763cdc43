"""Measure the tunnel between two relays: throughput, memory, and its effect on scheduling.

    python -m bench.tunnel [--short] [--only throughput|connections|scheduling]

nats-server runs with TLS and the accounts of `mcs nats init`. Each relay is a separate process (see
`bench.tunnel_peer`), and this process is both the client and the server. The cases are:

- One connection in each direction, including its slow start. For the round-trip time of 60 ms, one
  relay reaches NATS through a proxy that delays all data. The baseline is a direct TCP connection,
  through the same kind of proxy. The proxy models neither packet loss nor TCP's own windows.
- New connections with one small request each. The baseline is direct connections.
- The memory of the larger relay with 1,000 connections. They are idle at first, and then both ends
  send as much as they can without reading. The baseline is the memory without connections.
- The latency of scheduling 100 pods per second, measured as in `bench.pipeline`, while a transfer
  uses the same NATS server. The baseline is the latency without a transfer.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
import resource
import sys
import tempfile
import threading
import time
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from bench import tunnel_network as network
from bench.load import LoadGenerator
from bench.pipeline import read_latencies, run_worker
from bench.report import Report, parse_arguments, percentile
from bench.tunnel_network import Direction
from bench.tunnel_peer import PeerSettings
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_server import DEFAULT_MEMBER_NAME
from mcs.tunnel.limits import MIB
from tools.process.processes import Process
from tools.servers.nats import NatsServer
from tools.servers.nats_credentials import FederationCredentials

ROUND_TRIP_S: Final = 0.06
CONNECTIONS: Final = 1000
CLIENT_THREADS: Final = 16
STEADY_RATE: Final = 50 * MIB


class RelayPair(NamedTuple):
    """Two running relays, and the port on which the first one accepts clients."""

    port: int
    processes: list[Process]


class TunnelTestbed(NamedTuple):
    """The running NATS server, its credentials, and the port of the server behind the relays."""

    folder: Path
    nats: NatsServer
    credentials: FederationCredentials
    server_port: int

    @contextlib.asynccontextmanager
    async def start_relays(self, round_trip_s: float = 0.0) -> AsyncIterator[RelayPair]:
        """Run two new relays, with the given round-trip time between them."""
        ports = dict.fromkeys(("near", "far"), int(self.nats.url.rpartition(":")[2]))
        if round_trip_s:
            ports["far"] = network.start_delaying_proxy(ports["far"], round_trip_s)
        processes = [self._build_relay(cluster, port) for cluster, port in ports.items()]
        try:
            await asyncio.gather(*(process.start() for process in processes))
            port = int(re.findall(r"listening on (\d+)", processes[0].log.read_text())[0])
            await asyncio.to_thread(time_transfer, port, Direction.UPLOAD, 1)
            yield RelayPair(port, processes)
        finally:
            for process in processes:
                process.kill()

    def _build_relay(self, cluster: str, nats_port: int) -> Process:
        login = self.credentials.folder.get_login(NatsMember(NatsRole.CLUSTER, cluster))
        url = f"nats://{network.HOST}:{nats_port}"
        settings = PeerSettings(cluster, url, login.credentials, "far", self.server_port)
        log = self.folder / f"{cluster}.log"
        log.write_text("")
        command = [
            sys.executable,
            "-m",
            "bench.tunnel_peer",
            msgspec.json.encode(settings).decode(),
        ]
        return Process(cluster, command, log=log, ready=lambda: "listening" in log.read_text())


def time_transfer(port: int, direction: Direction, size: int) -> float:
    """Return the seconds that it takes to connect and to transfer `size` bytes."""
    started_s = time.perf_counter()
    with network.connect(port) as client:
        network.transfer(client, direction, size)
    return time.perf_counter() - started_s


async def measure_throughput(testbed: TunnelTestbed, report: Report, *, short: bool) -> None:
    """Measure one connection in each direction, with and without a delay."""
    mebibytes = 256 if short else 1024
    for label, round_trip_s in ("60 ms", ROUND_TRIP_S), ("0 ms", 0.0):
        direct = testbed.server_port
        if round_trip_s:
            direct = network.start_delaying_proxy(direct, round_trip_s)
        async with testbed.start_relays(round_trip_s) as relays:
            processes = [*relays.processes, testbed.nats]
            for direction in Direction.DOWNLOAD, Direction.UPLOAD:
                case = f"{direction.name.lower()}, {label}"
                before_s = [process.cpu_seconds() for process in processes]
                value, floor = [
                    mebibytes
                    / await asyncio.to_thread(time_transfer, port, direction, mebibytes * MIB)
                    for port in (relays.port, direct)
                ]
                report.add(case, value, "MiB/s", floor)
                for process, cpu_s in zip(processes, before_s, strict=True):
                    cost = (process.cpu_seconds() - cpu_s) * 1024 / mebibytes
                    report.add(f"{case}: CPU of {process.name}", cost, "s/GiB")
            value, floor = [
                1000 * await asyncio.to_thread(time_transfer, port, Direction.DOWNLOAD, 1)
                for port in (relays.port, direct)
            ]
            report.add(f"first byte, {label}", value, "ms", floor)


async def measure_connection_rate(port: int, connections: int) -> float:
    """Return how many connections per second can be opened, used for one request, and closed."""

    def use_connections() -> None:
        for _ in range(connections // CLIENT_THREADS):
            time_transfer(port, Direction.DOWNLOAD, 100)

    loop = asyncio.get_running_loop()
    started_s = time.perf_counter()
    with ThreadPoolExecutor(CLIENT_THREADS) as threads:
        await asyncio.gather(
            *(loop.run_in_executor(threads, use_connections) for _ in range(CLIENT_THREADS))
        )
    return connections / (time.perf_counter() - started_s)


async def measure_connections(testbed: TunnelTestbed, report: Report, *, short: bool) -> None:
    """Measure the rate of new connections, and the memory of open connections."""
    async with testbed.start_relays() as relays:

        def read_memory_mib() -> float:
            return max(process.rss_bytes() for process in relays.processes) / MIB

        empty = read_memory_mib()
        value, floor = [
            await measure_connection_rate(port, 1600 if short else 8000)
            for port in (relays.port, testbed.server_port)
        ]
        report.add("new connections", value, "connections/s", floor)
        with contextlib.ExitStack() as stack:
            clients = [
                stack.enter_context(network.connect(relays.port)) for _ in range(CONNECTIONS)
            ]
            for client in clients:
                await asyncio.to_thread(network.transfer, client, Direction.DOWNLOAD, 16 * 1024)
            report.add("memory, 1,000 idle connections", read_memory_mib(), "MiB", empty)
            await asyncio.to_thread(network.stall, clients)
            report.add("memory, 1,000 stalled connections", read_memory_mib(), "MiB", empty)


@contextlib.asynccontextmanager
async def keep_transferring(port: int, rate: int) -> AsyncIterator[None]:
    """Download at `rate` bytes per second, or as fast as possible if it is 0."""
    stopping = threading.Event()

    def download() -> None:
        with network.connect(port) as client:
            while not stopping.is_set():
                network.transfer(client, Direction.DOWNLOAD, STEADY_RATE, rate)

    downloading = asyncio.create_task(asyncio.to_thread(download))
    try:
        yield
    finally:
        stopping.set()
        await downloading


async def measure_scheduling(testbed: TunnelTestbed, report: Report, *, short: bool) -> None:
    """Measure the latency of the scheduler with and without a transfer."""
    scheduler = NatsMember(NatsRole.SCHEDULER, DEFAULT_MEMBER_NAME)
    credentials = testbed.credentials.folder.get_login(scheduler).credentials
    log = await connect(testbed.nats.url, credentials=testbed.credentials.credentials)
    await create_or_validate_streams(log)
    load = LoadGenerator(log, 8, mark=b'"type":"pod.placed"', simulate_targets=False)
    await load.set_up(50)

    async def measure_latencies_ms() -> list[float]:
        uids = await load.submit_at_rate(100, 5 if short else 20)
        return [1000 * each for each in await read_latencies(log, load, uids)]

    async with (
        run_worker(testbed.folder, testbed.nats.url, echo=False, credentials=credentials),
        testbed.start_relays() as relays,
        asyncio.TaskGroup() as tasks,
    ):
        background = [*map(tasks.create_task, (load.read_decisions(), load.send_heartbeats()))]
        await load.submit_burst(512)
        quiet = await measure_latencies_ms()
        for label, rate in ("50 MiB/s", STEADY_RATE), ("full speed", 0):
            async with keep_transferring(relays.port, rate):
                busy = await measure_latencies_ms()
            for percent in 50, 99:
                value, floor = percentile(busy, percent), percentile(quiet, percent)
                report.add(f"scheduling, {label}: p{percent}", value, "ms", floor)
        for task in background:
            task.cancel()
    await log.close()


async def main() -> None:
    """Run all cases, or those of one group, on a new NATS server."""
    options = parse_arguments(__doc__, only="")
    groups = {
        "throughput": measure_throughput,
        "scheduling": measure_scheduling,
        "connections": measure_connections,
    }
    _, highest = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (highest, highest))
    report = Report("tunnel")
    with tempfile.TemporaryDirectory(prefix="mcs-tunnel-") as name:
        folder = Path(name)
        credentials = FederationCredentials(folder / "credentials", ("near", "far"))
        configuration = credentials.configuration() | {"jetstream": {"sync_interval": "always"}}
        async with NatsServer(folder / "nats", configuration=configuration) as nats:
            testbed = TunnelTestbed(folder, nats, credentials, network.start_server())
            for measure in [groups[options.only]] if options.only else groups.values():
                await measure(testbed, report, short=options.short)
    report.show()


if __name__ == "__main__":
    asyncio.run(main())
