"""Measure the time from a stored `ProxyObserved` to its stored `PodPlaced`, with real NATS.

    python -m bench.pipeline [--short] [--pods 100000] [--seconds 20] [--clusters 20] [--nodes 50]

Three processes take part: nats-server with a store on disk, `mcs scheduler`, and this benchmark,
which publishes frames as agents do and reads DECISIONS. Both timestamps of a pod come from the
server, so the result includes neither clock skew nor the delivery back to the benchmark.

Pods first arrive at a steady rate, one per frame. Then they arrive as fast as possible from eight
agents, each of which has one append of 64 pods in flight.

The floor (baseline) replaces the scheduler with an echo process. It appends each frame that it
reads to DECISIONS with the same adapter and fencing, but it neither folds nor decides.
"""

from __future__ import annotations

import asyncio
import contextlib
import shutil
import sys
import tempfile
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any, Final

import msgspec

from bench.load import LoadGenerator
from bench.report import Report, parse_arguments, percentile, print_progress
from mcs.adapters.nats.credentials import NatsCredentials
from mcs.adapters.nats.event_log import JetStream, connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.events import subjects
from mcs.events.decisions import PodPlaced
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.events.observations import ProxyObserved
from mcs.ports import Stream
from tools.cluster.api import Api
from tools.process.free_ports import reserve_port
from tools.process.processes import Process
from tools.servers.nats import NatsServer

_WARM_UP: Final = 512
_MARKS: Final = {"mcs": b'"type":"pod.placed"', "echo": b'"type":"proxy.observed"'}
_SYNC: Final[dict[str, dict[str, Any]]] = {
    "": {},
    ", sync always": {"jetstream": {"sync_interval": "always"}},
}
_observations = msgspec.json.Decoder(ObservationFrame)
_decisions = msgspec.json.Decoder(DecisionFrame)


class PipelineResult(msgspec.Struct):
    """The measurements of one run of the pipeline benchmark.

    Attributes:
        latencies: The placement latencies in seconds, by the arrival rate in pods per second.
        pods_per_s: The throughput at saturation.
        cpu_s: The CPU time of each process at saturation.
    """

    latencies: dict[int, list[float]] = {}
    pods_per_s: float = 0.0
    cpu_s: dict[str, float] = {}


async def read_latencies(log: JetStream, load: LoadGenerator, uids: set[str]) -> list[float]:
    """Return the seconds between the stored observation and the stored placement of each pod."""
    arrived: dict[str, int] = {}
    reader, last = await log.read(Stream.OBSERVATIONS), (await log.info(Stream.OBSERVATIONS)).last
    sequence = 0
    while sequence < last:
        for stored in await reader.next():
            sequence = stored.sequence
            if stored.subject.endswith(f".{subjects.PROXY}"):
                frame = _observations.decode(stored.data)
                arrived |= {uid: stored.time_ns for uid in _list_pod_uids(frame) if uid in uids}
    await reader.close()
    durations: list[float] = []
    for stored in load.decided:
        echoed = _MARKS["echo"] in stored.data
        decode = _observations.decode if echoed else _decisions.decode
        uids_of_frame = _list_pod_uids(decode(stored.data))
        durations += [(stored.time_ns - arrived[uid]) / 1e9 for uid in uids_of_frame if uid in uids]
    assert len(durations) == len(uids), "each pod must be placed exactly once"
    return durations


def _list_pod_uids(frame: ObservationFrame | DecisionFrame) -> list[str]:
    events = (event for event in frame.events if isinstance(event, ProxyObserved | PodPlaced))
    return [event.uid for event in events]


@contextlib.asynccontextmanager
async def run_worker(
    folder: Path, url: str, *, echo: bool, credentials: NatsCredentials | None = None
) -> AsyncIterator[Process]:
    """Run `mcs scheduler` or the echo baseline for the duration of a `with` block."""
    with contextlib.ExitStack() as stack:
        port = reserve_port()
        stack.callback(port.release)
        health, log = Api(f"http://127.0.0.1:{port.port}", folder), folder / "worker.log"
        command = [sys.executable, "-m", "bench.pipeline", "--echo", url]
        if not echo:
            command = [sys.executable, "-m", "mcs", "scheduler", "--nats", url]
            command += ["--metrics-port", str(port.port)]
        if credentials:
            command += ["--nats-ca", credentials.tls_ca, "--nats-cert", credentials.tls_cert]
            command += ["--nats-key", credentials.tls_key]

        def ready() -> bool:
            if echo:
                return log.exists() and "ready" in log.read_text()
            return health.answers("/readyz")

        process = Process("worker", command, log=log, ready=ready)
        await process.start()
        try:
            yield process
        finally:
            process.kill()


async def run_echo(url: str) -> None:
    """Copy each proxy observation to DECISIONS unchanged, until cancelled."""
    log = await connect(url)
    last = (await log.info(Stream.DECISIONS)).last
    reader = await log.read(Stream.OBSERVATIONS, after=(await log.info(Stream.OBSERVATIONS)).last)
    print("ready", flush=True)
    while True:
        arrived = [
            (subjects.decision("c0001", stored.subject.split(".")[2]), stored.data)
            for stored in await reader.next(limit=256)
            if stored.subject.endswith(f".{subjects.PROXY}")
        ]
        if arrived:
            last = await log.append(arrived, expected_last=last)


async def measure_pipeline(
    options: Any, sync: str, *, echoes: bool, simulate_targets: bool
) -> PipelineResult:
    """Start a new NATS server and worker, and measure the steady loads and the saturation."""
    outcome, folder = PipelineResult(), Path(tempfile.mkdtemp(prefix="mcs-pipeline-"))
    mark = _MARKS["echo" if echoes else "mcs"]
    async with NatsServer(folder / "nats", configuration=_SYNC[sync]) as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        load = LoadGenerator(log, options.clusters, mark=mark, simulate_targets=simulate_targets)
        await load.set_up(options.nodes)
        async with run_worker(folder, server.url, echo=echoes) as process:
            tasks = [
                asyncio.create_task(load.read_decisions()),
                asyncio.create_task(load.send_heartbeats()),
            ]
            await load.submit_burst(_WARM_UP)
            rates = {} if simulate_targets else {100: options.seconds, 1000: options.seconds / 2}
            for per_s, seconds in rates.items():
                uids = await load.submit_at_rate(per_s, seconds)
                outcome.latencies[per_s] = await read_latencies(log, load, uids)
            processes = {"scheduler": process, "nats-server": server}
            before = {name: measured.cpu_seconds() for name, measured in processes.items()}
            outcome.pods_per_s = await load.submit_burst(options.pods)
            for name, measured in processes.items():
                outcome.cpu_s[name] = measured.cpu_seconds() - before[name]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        await log.close()
    shutil.rmtree(folder)
    return outcome


async def main() -> None:
    """Measure the scheduler and the echo baseline, with and without an fsync for each write."""
    options = parse_arguments(__doc__, pods=100_000, seconds=20.0, clusters=20, nodes=50, echo="")
    if options.echo:
        await run_echo(options.echo)
        return
    if options.short:
        options.pods, options.seconds, options.clusters, options.nodes = 4000, 4.0, 8, 20
    report = Report("pipeline")
    for sync in _SYNC:
        floor = await measure_pipeline(options, sync, echoes=True, simulate_targets=False)
        scheduler = await measure_pipeline(options, sync, echoes=False, simulate_targets=False)
        for per_s, values in scheduler.latencies.items():
            for percent in (50, 99):
                value, baseline = (
                    1000 * percentile(series, percent)
                    for series in (values, floor.latencies[per_s])
                )
                report.add(f"{per_s} pods/s: p{percent}{sync}", value, "ms", baseline)
        report.add(f"saturation{sync}", scheduler.pods_per_s, "pods/s", floor.pods_per_s)
        for process, seconds in scheduler.cpu_s.items():
            value, baseline = (
                1e6 * cpu_s / options.pods for cpu_s in (seconds, floor.cpu_s[process])
            )
            report.add(f"saturation: processor of {process}, per pod{sync}", value, "us", baseline)
        print_progress(f"finished the runs{sync or ' with the default sync interval'}")
    with_targets = await measure_pipeline(options, "", echoes=False, simulate_targets=True)
    report.add("saturation, targets answer", with_targets.pods_per_s, "pods/s")
    report.show()


if __name__ == "__main__":
    asyncio.run(main())
