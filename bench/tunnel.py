"""Measure the tunnel between two relays: speed, CPU time, memory, and its effect on scheduling.

    python -m bench.tunnel [--short] [--only speed|cpu|scheduling|memory] [--baseline COMMIT]

nats-server runs with TLS and the accounts of `mcs nats init`. Each relay is a separate process (see
`bench.tunnel_peer`), and this process is both the client and the server. The groups of cases are:

- `speed`: One connection in each direction, including its slow start, and new connections with one
  small request each. For the round-trip time of 60 ms, one relay reaches NATS through a proxy that
  delays all data. The baseline is a direct TCP connection, through the same kind of proxy. The
  proxy models neither packet loss nor TCP's own windows.
- `cpu`: The CPU time of both relays and nats-server for a GiB, and for a new connection with one
  small request. NATS has the settings that each version's `mcs install` gives it. The GiB is
  measured again with each version's settings for production.
- `scheduling`: The latency of scheduling 100 pods per second, measured as in `bench.pipeline`,
  while a transfer uses the same NATS server.
- `memory`: The memory of the larger relay with 1,000 connections. They are idle at first, and then
  both ends send as much as they can without reading.

The baseline of the last three groups is the same measurement with the relays of commit 202b983.
The two versions take turns in short rounds, so that other load on the machine affects both equally.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import resource
import tempfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Final

from bench import tunnel_network as network
from bench.commits import ROOT, export_commit
from bench.load import LoadGenerator
from bench.pipeline import read_latencies, run_worker
from bench.report import Report, parse_arguments, percentile
from bench.tunnel_network import Direction
from bench.tunnel_testbed import (
    STEADY_RATE,
    RelayPair,
    TunnelTestbed,
    keep_transferring,
    read_default_environment,
    read_production_environment,
    start_testbed,
    time_connections,
    time_transfer,
)
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_server import DEFAULT_MEMBER_NAME
from mcs.tunnel.limits import MIB

ROUND_TRIP_S: Final = 0.06
OPEN_CONNECTIONS: Final = 1000
CLIENTS: Final = 16


def take_turns(versions: Sequence[RelayPair], rounds: int) -> Iterator[tuple[int, RelayPair]]:
    """Yield each version with its index once per round, and reverse the order after each round."""
    order = list(enumerate(versions))
    for _ in range(rounds):
        yield from order
        order.reverse()


def add_comparison(report: Report, case: str, values: Sequence[float], unit: str) -> None:
    """Report the value of this checkout. The second value, if there is one, is the baseline."""
    report.add(case, values[0], unit, *values[1:])


async def measure_speed(testbed: TunnelTestbed, report: Report, *, short: bool) -> None:
    """Measure one connection in each direction, and the rate of new connections."""
    mebibytes, connections = (256, 1600) if short else (1024, 8000)
    for label, round_trip_s in ("60 ms", ROUND_TRIP_S), ("0 ms", 0.0):
        direct = testbed.server_port
        if round_trip_s:
            direct = network.start_delaying_proxy(direct, round_trip_s)
        async with testbed.start_relays(ROOT, round_trip_s) as relays:
            ports = relays.port, direct
            for direction in Direction.DOWNLOAD, Direction.UPLOAD:
                value, floor = [
                    mebibytes
                    / await asyncio.to_thread(time_transfer, port, direction, mebibytes * MIB)
                    for port in ports
                ]
                report.add(f"{direction.name.lower()}, {label}", value, "MiB/s", floor)
            value, floor = [
                1000 * await asyncio.to_thread(time_transfer, port, Direction.DOWNLOAD, 1)
                for port in ports
            ]
            report.add(f"first byte, {label}", value, "ms", floor)
            if not round_trip_s:
                value, floor = [
                    connections
                    / await asyncio.to_thread(time_connections, port, connections, CLIENTS)
                    for port in ports
                ]
                report.add("new connections", value, "connections/s", floor)


async def measure_cpu(testbed: TunnelTestbed, report: Report, *, short: bool) -> None:
    """Measure the CPU time for transfers and for new connections."""
    rounds = 4 if short else 20

    def transfer_both_ways(port: int) -> None:
        for direction in Direction.DOWNLOAD, Direction.UPLOAD:
            time_transfer(port, direction, 128 * MIB)

    concurrent = functools.partial(time_connections, connections=800, clients=CLIENTS)
    sequential = functools.partial(time_connections, connections=400, clients=1)
    # Each case has a load, a unit, and the factor that converts a round's CPU seconds to that unit.
    cases: dict[str, tuple[Callable[[int], object], str, float]] = {
        "a GiB": (transfer_both_ways, "s", 1024 / 256),
        f"a new connection, {CLIENTS} at a time": (concurrent, "ms", 1000 / 800),
        "a new connection, one at a time": (sequential, "ms", 1000 / 400),
    }

    async def compare(versions: Sequence[RelayPair], case: str, suffix: str = "") -> None:
        load, unit, factor = cases[case]
        relays_s, total_s = [0.0] * len(versions), [0.0] * len(versions)
        for index, relays in take_turns(versions, rounds):
            processes = [relays.nats, *relays.processes]
            before_s = [process.cpu_seconds() for process in processes]
            await asyncio.to_thread(load, relays.port)
            used_s = [
                process.cpu_seconds() - earlier_s
                for process, earlier_s in zip(processes, before_s, strict=True)
            ]
            total_s[index] += sum(used_s)
            relays_s[index] += sum(used_s[1:])
        for label, seconds in ("relays and NATS", total_s), ("relays", relays_s):
            values = [each * factor / rounds for each in seconds]
            add_comparison(report, f"CPU for {case}{suffix}: {label}", values, unit)

    async with testbed.start_both_versions(read_default_environment) as versions:
        for case in cases:
            await compare(versions, case)
        memory = [
            sum(process.rss_bytes() for process in (each.nats, *each.processes)) / MIB
            for each in versions
        ]
        add_comparison(report, "memory of relays and NATS", memory, "MiB")
    async with testbed.start_both_versions(read_production_environment) as versions:
        await compare(versions, "a GiB", ", production values")
        memory = [each.nats.rss_bytes() / MIB for each in versions]
        add_comparison(report, "memory of NATS, production values", memory, "MiB")


async def measure_memory(testbed: TunnelTestbed, report: Report, *, short: bool) -> None:  # noqa: ARG001 (all groups have the same signature)
    """Measure the memory of new relays without connections, and with many open connections."""
    empty, idle, stalled = [], [], []
    async with testbed.start_both_versions() as versions:
        for relays in versions:
            empty.append(relays.read_memory_mib())
            with contextlib.ExitStack() as stack:
                clients = [
                    stack.enter_context(network.connect(relays.port))
                    for _ in range(OPEN_CONNECTIONS)
                ]
                for client in clients:
                    await asyncio.to_thread(network.transfer, client, Direction.DOWNLOAD, 16 * 1024)
                idle.append(relays.read_memory_mib())
                await asyncio.to_thread(network.stall, clients)
                stalled.append(relays.read_memory_mib())
    add_comparison(report, "memory, no connections", empty, "MiB")
    add_comparison(report, "memory, 1,000 idle connections", idle, "MiB")
    add_comparison(report, "memory, 1,000 stalled connections", stalled, "MiB")


async def measure_scheduling(testbed: TunnelTestbed, report: Report, *, short: bool) -> None:
    """Measure the latency of the scheduler with and without a transfer."""
    scheduler = NatsMember(NatsRole.SCHEDULER, DEFAULT_MEMBER_NAME)
    credentials = testbed.credentials.folder.get_login(scheduler).credentials
    log = await connect(testbed.nats.url, credentials=testbed.credentials.credentials)
    await create_or_validate_streams(log)
    load = LoadGenerator(log, 8, mark=b'"type":"pod.placed"', simulate_targets=False)
    await load.set_up(50)

    async def measure_latencies_ms(seconds: int) -> list[float]:
        uids = await load.submit_at_rate(100, seconds)
        return [1000 * each for each in await read_latencies(log, load, uids)]

    def add_percentiles(label: str, latencies_ms: Sequence[Sequence[float]]) -> None:
        for percent in 50, 99:
            values = [percentile(each, percent) for each in latencies_ms]
            add_comparison(report, f"scheduling, {label}: p{percent}", values, "ms")

    async with (
        run_worker(testbed.folder, testbed.nats.url, echo=False, credentials=credentials),
        testbed.start_both_versions() as versions,
        asyncio.TaskGroup() as tasks,
    ):
        background = [*map(tasks.create_task, (load.read_decisions(), load.send_heartbeats()))]
        await load.submit_burst(512)
        add_percentiles("no transfer", [await measure_latencies_ms(5 if short else 20)])
        for label, rate in ("50 MiB/s", STEADY_RATE), ("full speed", 0):
            latencies_ms: list[list[float]] = [[] for _ in versions]
            for index, relays in take_turns(versions, 4 if short else 10):
                async with keep_transferring(relays.port, rate):
                    latencies_ms[index] += await measure_latencies_ms(2)
            add_percentiles(label, latencies_ms)
        for task in background:
            task.cancel()
    await log.close()


async def main() -> None:
    """Run all cases, or those of one group, on a new NATS server."""
    options = parse_arguments(__doc__, only="", baseline="202b983")
    groups = {
        "speed": measure_speed,
        "cpu": measure_cpu,
        "scheduling": measure_scheduling,
        "memory": measure_memory,
    }
    _, highest = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (highest, highest))
    report = Report("tunnel")
    with tempfile.TemporaryDirectory(prefix="mcs-tunnel-") as name:
        tree = Path(name) / "baseline"
        tree.mkdir()
        baseline = tree if export_commit(options.baseline, tree) else None
        async with start_testbed(Path(name), baseline) as testbed:
            for measure in [groups[options.only]] if options.only else groups.values():
                await measure(testbed, report, short=options.short)
    report.show()


if __name__ == "__main__":
    asyncio.run(main())
