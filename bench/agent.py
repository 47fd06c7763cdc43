"""Measure the memory, CPU usage and full resync time of the agent of a large cluster.

    python -m bench.agent [--short] [--nodes 5000] [--pods 20000] [--seconds 60]

The benchmark runs a real control plane with KWOK nodes, a real nats-server, a scheduler and
`mcs agent`. Pods are created with `nodeName` set, so that kube-scheduler is not measured. Each idle
node updates its status every five minutes, as a kubelet does.

The floor (baseline) is `_bare_watcher`, a process with the same libraries that only lists and
watches. It runs at the same time as the agent, so both receive the same changes.
"""

from __future__ import annotations

import asyncio
import itertools
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import NamedTuple

import msgspec

from bench.kubernetes_client import AdminClient
from bench.large_cluster import EtcdClient, LargeCluster
from bench.report import Report, parse_arguments, print_progress
from mcs.adapters.nats.event_log import JetStream
from mcs.events import codec, subjects
from mcs.events.observations import ResyncCompleted, ResyncStarted
from mcs.ports import Stream
from tools.cluster.controlplane import Options
from tools.federation import Federation
from tools.process.processes import Process

# This is the kubelet's default `nodeStatusReportFrequency`.
NODE_STATUS_INTERVAL_S = 300
CHANGES_PER_S = 100
# A pod is created, starts running, is marked for deletion, terminates, and is removed.
CHANGES_PER_POD = 5
SETTLE_S = 10.0
# Long Leases keep the renewals of thousands of nodes from overloading the host.
_LONG_LEASES = Options(node_lease_s=1200, node_monitor_grace_period_s=3600, platform="bare")
_CAPACITY = subjects.observation("c1", subjects.CAPACITY)


class ResyncStats(NamedTuple):
    """The end time (`ended`, in Unix seconds) and size of a full resync of the capacity channel."""

    ended: float
    frames: int
    events: int
    bytes: int


async def read_next_resync(log: JetStream, after: int, timeout_s: float = 600.0) -> ResyncStats:
    """Wait for the first full resync that starts after this sequence number of OBSERVATIONS."""
    reader = await log.read(Stream.OBSERVATIONS, after=after, subject=_CAPACITY)
    frames = events = size = 0
    async with asyncio.timeout(timeout_s):
        while True:
            for stored in await reader.next(limit=1000):
                frame, _ = codec.decode_observation(stored.subject, stored.data)
                if frames == 0 and not isinstance(frame.events[0], ResyncStarted):
                    continue
                frames, size = frames + 1, size + len(stored.data)
                events += len(frame.events)
                # Other events can follow `ResyncCompleted` in the same frame.
                if any(isinstance(event, ResyncCompleted) for event in frame.events):
                    await reader.close()
                    return ResyncStats(stored.time_ns / 1e9, frames, events, size)


def read_memory_mib(process: Process, field: str = "VmRSS") -> float:
    """Return a memory field of `/proc/PID/status` in MiB: `VmRSS` (current) or `VmHWM` (peak)."""
    lines = Path(f"/proc/{process.pid}/status").read_text().splitlines()
    (match,) = (line for line in lines if line.startswith(f"{field}:"))
    return int(match.split()[1]) / 1024


class AgentBenchmark:
    """A running agent and its baseline process, with methods that measure both."""

    def __init__(
        self, report: Report, federation: Federation, log: JetStream, cluster: LargeCluster
    ) -> None:
        self.report, self.federation, self.log, self.cluster = report, federation, log, cluster
        self.agent = federation.agents["c1"]
        self.floor: Process
        self.size = f"{cluster.nodes} nodes, {cluster.pods} pods"

    async def start_agent(self) -> None:
        """Start the agent, and report the cost until its first full resync is in the log."""
        after = (await self.log.info(Stream.OBSERVATIONS)).last
        begun = time.time()
        self.agent.spawn()
        result = await read_next_resync(self.log, after)
        floor = msgspec.json.decode(self.floor.log.read_bytes().splitlines()[-1])["took_s"]
        self.report.add("start to full resync", result.ended - begun, "s", floor)
        self.report.add("CPU until then", self.agent.cpu_seconds(), "s")
        self.report.add("full resync: frames", result.frames, "frames")
        self.report.add("full resync: events", result.events, "events")
        self.report.add("full resync: size", result.bytes / 2**20, "MiB")
        await self.agent.wait_ready()

    async def resync_on_request(self) -> None:
        """Request a full resync from an agent with warm caches, and report its cost."""
        # The agent enforces a minimum interval between requested resyncs.
        await asyncio.sleep(SETTLE_S)
        after = (await self.log.info(Stream.OBSERVATIONS)).last
        begun, cpu_before = time.time(), self.agent.cpu_seconds()
        subject = subjects.build_request_subject("c1", "_scheduler", "resync")
        response = await self.log.ask(subject, subjects.CAPACITY.encode(), timeout_s=5)
        assert response == b"accepted", response
        result = await read_next_resync(self.log, after)
        self.report.add("full resync on request", result.ended - begun, "s")
        self.report.add("full resync on request: CPU", self.agent.cpu_seconds() - cpu_before, "s")
        self.report_memory("after it")

    def report_memory(self, when: str) -> None:
        """Report the current and the peak resident memory of the agent."""
        self.report.add(
            f"memory {when}", read_memory_mib(self.agent), "MiB", read_memory_mib(self.floor)
        )
        self.report.add(f"memory {when}: peak", read_memory_mib(self.agent, "VmHWM"), "MiB")

    async def report_cpu(
        self, when: str, seconds: float, work: Callable[[], Awaitable[float]]
    ) -> None:
        """Report the CPU usage of the agent and the baseline in millicores while `work` runs.

        Args:
            when: The description of the load, which becomes part of the case name.
            seconds: The intended duration, for the progress message.
            work: A function that generates the load and returns the number of pod changes.
        """
        before = {process: process.cpu_seconds() for process in (self.agent, self.floor)}
        first = (await self.log.info(Stream.OBSERVATIONS)).last
        begun = time.monotonic()
        changes = await work()
        took = time.monotonic() - begun
        agent_mcpu, floor_mcpu = (
            1000 * (process.cpu_seconds() - before[process]) / took
            for process in (self.agent, self.floor)
        )
        last = (await self.log.info(Stream.OBSERVATIONS)).last
        print_progress(f"{when}: planned {seconds:g} s, took {took:.0f} s, {last - first} frames")
        self.report.add(f"CPU {when}", agent_mcpu, "mCPU", floor_mcpu)
        if changes:
            self.report.add(f"pod changes {when}", changes / took, "1/s")


async def call_at_rate(
    per_s: float, seconds: float, act: Callable[[int], Awaitable[object]]
) -> int:
    """Call `act` at a fixed rate for `seconds`, and return the number of calls."""
    begun, tasks = time.monotonic(), set[asyncio.Task[object]]()
    for number in itertools.count():
        due = begun + number / per_s
        if due > begun + seconds:
            break
        await asyncio.sleep(max(0.0, due - time.monotonic()))
        task = asyncio.ensure_future(act(number))
        tasks.add(task)
        task.add_done_callback(tasks.discard)
    await asyncio.gather(*tasks)
    return number


async def measure(bench: AgentBenchmark, seconds: float) -> None:
    """Run all measurements on a prepared cluster, and report their results."""
    cluster = bench.cluster

    async def idle() -> float:
        await call_at_rate(cluster.nodes / NODE_STATUS_INTERVAL_S, seconds, cluster.send_heartbeat)
        return 0.0

    async def patches() -> float:
        return await call_at_rate(CHANGES_PER_S, seconds, cluster.touch_pod)

    async def pod_lifecycles() -> float:
        rate = CHANGES_PER_S / CHANGES_PER_POD
        return CHANGES_PER_POD * await call_at_rate(rate, seconds, cluster.run_short_lived_pod)

    await bench.start_agent()
    await asyncio.sleep(SETTLE_S)
    bench.report_memory("after the full resync")
    await bench.report_cpu("at rest", seconds, idle)
    await bench.report_cpu("while pods change that say nothing new", seconds, patches)
    await bench.report_cpu("while pods come and go", seconds, pod_lifecycles)
    bench.report_memory("after changes")
    await bench.resync_on_request()


@asynccontextmanager
async def prepare_benchmark(report: Report, nodes: int, pods: int) -> AsyncIterator[AgentBenchmark]:
    """Set up a federation with one large cluster, a stopped agent and a running baseline."""
    async with AsyncExitStack() as stack:
        federation = await stack.enter_async_context(Federation("c1", options=_LONG_LEASES))
        plane, agent = federation.planes["c1"], federation.agents["c1"]
        log = await federation.connect()
        stack.push_async_callback(log.close)
        client = await stack.enter_async_context(AdminClient(plane))
        await asyncio.sleep(SETTLE_S)
        report.add("memory in an empty cluster", read_memory_mib(agent), "MiB")
        agent.stop()
        etcd = await stack.enter_async_context(EtcdClient(plane.etcd_url))
        cluster = LargeCluster(plane, client, etcd, nodes=nodes, pods=pods)
        begun = time.monotonic()
        await cluster.fill()
        print_progress(f"created {nodes} nodes and {pods} pods in {time.monotonic() - begun:.0f} s")
        bench = AgentBenchmark(report, federation, log, cluster)
        file = federation.folder / "floor.log"
        bench.floor = Process(
            "floor",
            [sys.executable, "-m", "bench._bare_watcher", plane.url, plane.folder],
            log=file,
            ready=lambda: file.exists() and b"took_s" in file.read_bytes(),
            ready_timeout_s=600,
        )
        await bench.floor.start()
        stack.callback(bench.floor.kill)
        yield bench


async def main() -> None:
    """Run the benchmark."""
    options = parse_arguments(__doc__, nodes=5_000, pods=20_000, seconds=60)
    divisor = 10 if options.short else 1
    nodes, pods = options.nodes // divisor, options.pods // divisor
    seconds = options.seconds / (3 if options.short else 1)
    report = Report("agent")
    async with prepare_benchmark(report, nodes, pods) as bench:
        try:
            await measure(bench, seconds)
        except BaseException:
            print_progress(bench.federation.format_log_tails())
            raise
    report.show()


if __name__ == "__main__":
    asyncio.run(main())
