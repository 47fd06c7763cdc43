"""Benchmark of the commands that answer a question about one pod, on a short and a long log.

    python -m bench.questions [--short] [--events N] [--rounds N]

Two logs of `bench.recorded` describe fleets of the same size, and one is ten times as long as the
other. Each is copied to a real NATS server, with a name index and a snapshot at its end. The
commands run as processes, and ask about the pod that was placed last, or about a name that no pod
has. The baselines are `mcs status`, and the same command on the short log.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import resource
import subprocess
import sys
import time
from collections.abc import AsyncGenerator
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from bench.page import copy_recording, store_snapshot
from bench.recorded import load_recording
from bench.report import Report, median, parse_arguments, print_progress
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.adapters.process.clock import SystemClock
from mcs.ports import Stream
from mcs.scheduler.name_indexer import update_name_index
from mcs.testing.nats_server import embedded_server
from tools.servers.partitionable_link import PartitionableLink

_ROUND_TRIP_S: Final = 0.07
_STATUS: Final = "status"
_WHY: Final = "why POD"
_WHY_MISTYPED: Final = "why no-such-pod"
# A shorter tail would consist of other kinds of events in each log, which need different lookups.
_COMMANDS: Final = (_WHY, _WHY_MISTYPED, "log POD", "history POD", "log --tail 1000")


class StoredLog(NamedTuple):
    """The port of a NATS server with a log, and the pod that was placed last in that log."""

    port: int
    pod: str


class CommandCost(NamedTuple):
    """The CPU time and the duration of a command, and the data that it received from NATS."""

    cpu_s: float
    duration_s: float
    received_mb: float


@contextlib.asynccontextmanager
async def serve_log(events: int) -> AsyncGenerator[StoredLog, None]:
    """Start a NATS server with a recorded log of this many events."""
    recording = await asyncio.to_thread(load_recording, events)
    decisions = reversed(recording.messages[Stream.DECISIONS])
    newest = (event for stored in decisions for event in json.loads(stored.data)["events"])
    placed = next(event for event in newest if event["type"] == "pod.placed")
    async with embedded_server() as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        print_progress(f"copying {recording.events:,} events to nats-server")
        await copy_recording(log, recording)
        await store_snapshot(log)
        await update_name_index(log, log.snapshots.name_index, SystemClock())
        await log.close()
        port = urlsplit(server.url).port
        assert port is not None
        yield StoredLog(port, f"{placed['namespace']}/{placed['name']}")


async def run_command(log: StoredLog, command: str, round_trip_s: float = 0.0) -> CommandCost:
    """Run a command of mcs, in which `POD` stands for the log's newest pod."""
    async with PartitionableLink(log.port, round_trip_s=round_trip_s) as link:
        words = command.replace("POD", log.pod).split()
        arguments = [sys.executable, "-m", "mcs", *words, "--nats", f"nats://127.0.0.1:{link.port}"]
        environment = os.environ | {"KUBECONFIG": os.devnull}
        cpu_s = _read_child_cpu_s()
        began = time.monotonic()
        result = await asyncio.to_thread(
            subprocess.run, arguments, env=environment, capture_output=True, text=True
        )
        if command == _WHY_MISTYPED:
            assert "there is no elected pod" in result.stderr, result.stderr
        else:
            assert not result.returncode, f"mcs {command} failed: {result.stderr}"
        assert "POD" not in command or log.pod in result.stdout, f"mcs {command} found no pod"
        return CommandCost(
            _read_child_cpu_s() - cpu_s, time.monotonic() - began, link.received_bytes / 1e6
        )


def _read_child_cpu_s() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


async def compare_commands(
    first: tuple[StoredLog, str],
    second: tuple[StoredLog, str],
    rounds: int,
    round_trip_s: float = 0.0,
) -> tuple[CommandCost, CommandCost]:
    """Return the median costs of two commands, each with its log."""
    # The measurements alternate, so that a busy machine slows both equally.
    pairs = [
        (await run_command(*first, round_trip_s), await run_command(*second, round_trip_s))
        for _ in range(rounds)
    ]
    firsts, seconds = zip(*pairs, strict=True)
    return (
        CommandCost(*map(median, zip(*firsts, strict=True))),
        CommandCost(*map(median, zip(*seconds, strict=True))),
    )


async def measure_questions(report: Report, events: int, rounds: int) -> None:
    """Measure each command on a log of this many events, and on a tenth of that."""
    async with serve_log(events // 10) as short, serve_log(events) as long:
        why, status = await compare_commands((long, _WHY), (long, _STATUS), rounds)
        report.add(f"{_WHY} against status: CPU", why.cpu_s, "s", status.cpu_s)
        why, status = await compare_commands((long, _WHY), (long, _STATUS), rounds, _ROUND_TRIP_S)
        report.add(f"{_WHY} against status: at 70 ms", why.duration_s, "s", status.duration_s)
        for command in _COMMANDS:
            old, young = await compare_commands((long, command), (short, command), rounds)
            case = f"{command}, ten times the log"
            report.add(f"{case}: CPU", old.cpu_s, "s", young.cpu_s)
            report.add(f"{case}: received", old.received_mb, "MB", young.received_mb)
        old, young = await compare_commands((long, _WHY), (short, _WHY), rounds, _ROUND_TRIP_S)
        report.add(f"{_WHY}, ten times the log: at 70 ms", old.duration_s, "s", young.duration_s)


def main() -> None:
    """Run the benchmark."""
    options = parse_arguments(__doc__, events=1_000_000, rounds=5)
    events, rounds = (100_000, 1) if options.short else (options.events, options.rounds)
    report = Report("questions")
    asyncio.run(measure_questions(report, events, rounds))
    report.show()


if __name__ == "__main__":
    main()
