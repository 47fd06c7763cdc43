"""Measures the costs of pods that exist at the same time, for `bench.sizing`.

Two clusters with KWOK nodes receive Jobs of typical pods in steps: finished, running and waiting
remote pods, and finally pods that do not use mcs. Each result is the growth in one step, divided by
the number of new pods.

The agents are restarted after each step, and their peak resident memory is measured. A start needs
more memory for each pod than a running agent does, and is not distorted by memory that the process
has freed for reuse. The additional memory while pods arrive is reported separately. `mcs erase`
makes the scheduler write a snapshot.
"""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack
from functools import partial
from typing import NamedTuple

from bench.agent import read_memory_mib
from bench.kubernetes_client import AdminClient, PodWatch
from bench.large_cluster import EtcdClient, LargeCluster
from bench.report import Report, print_progress
from bench.sizing_pods import JOBS, build_job, build_typical_template, create_dependencies
from mcs.adapters.nats.event_log import JetStream
from mcs.adapters.nats.jetstream_api import fetch_stream_info
from mcs.adapters.nats.object_store import STREAM as SNAPSHOTS
from tools.cluster.api import Object
from tools.cluster.commands import Options
from tools.federation import Federation
from tools.process.processes import Process

_OPTIONS = Options(
    platform="bare", client_qps=1000, node_lease_s=1200, node_monitor_grace_period_s=3600
)
_PODS_PER_JOB = 100
_PODS_PER_NODE = 40
_QUIET_CORES = 0.05
_QUIET_S = 4.0


class FederationCosts(NamedTuple):
    """The memory of the agents and the size of a snapshot, in bytes.

    Attributes:
        source: The peak memory of the source's agent after a restart.
        target: The peak memory of the target's agent after a restart.
        snapshot: The stored size of a snapshot.
        burst: How much more memory an agent used before the restart than after it.
    """

    source: float
    target: float
    snapshot: float
    burst: float


async def measure_memory(report: Report, *, short: bool) -> None:
    """Report the agents' memory and the size of a snapshot for each pod."""
    count = 300 if short else 1000
    async with AsyncExitStack() as stack:
        federation = await stack.enter_async_context(Federation("c1", "c2", options=_OPTIONS))
        log = await federation.connect()
        stack.push_async_callback(log.close)
        source = federation.planes["c1"]
        client = await stack.enter_async_context(AdminClient(source))
        await federation.planes["c2"].add_nodes(20, cpu="64", memory="256Gi", pods=250)
        await create_dependencies(client)
        # The first pods make the agents import code that an empty cluster does not need.
        await _add_pods(client, "first", _build_template("finished"), _PODS_PER_JOB, "ended")
        before = await _measure_costs(federation, log)
        report.add(f"agent memory with {_PODS_PER_JOB} pods", before.source / 2**20, "MiB")
        bursts = [before.burst]
        for state, goal in (("finished", "ended"), ("running", "running"), ("waiting", "created")):
            await _add_pods(client, state, _build_template(state), count, goal)
            after = await _measure_costs(federation, log)
            _report_growth(report, f"{state} pod", before, after, count)
            bursts.append(after.burst)
            before = after
        etcd = await stack.enter_async_context(EtcdClient(source.etcd_url))
        others = 10 * count
        await LargeCluster(source, client, etcd, nodes=others // _PODS_PER_NODE, pods=others).fill()
        after = await _measure_costs(federation, log)
        _report_growth(report, "other pod", before, after, others)
        report.add("agent memory with all pods", after.source / 2**20, "MiB")
        report.add("additional agent memory while pods arrive", max(bursts) / 2**20, "MiB")


def _build_template(state: str) -> Object:
    template = build_typical_template("elsewhere")
    if state == "finished":
        template["metadata"]["annotations"]["kwok.mcs/run-for"] = "1s"
    if state == "waiting":
        template["spec"]["containers"][0]["resources"]["requests"]["cpu"] = "500"
    return template


async def _add_pods(
    client: AdminClient, name: str, template: Object, count: int, goal: str
) -> None:
    """Create Jobs one after another, and wait until the pods of each reach the state `goal`."""
    print_progress(f"creating {count} {name} pods")
    async with PodWatch(client, "default") as watch:

        def have_reached_goal(total: int) -> bool:
            own = (times for pod, times in watch.pods.items() if pod.startswith(name))
            return sum(getattr(times, goal) is not None for times in own) >= total

        for total in range(_PODS_PER_JOB, count + 1, _PODS_PER_JOB):
            await client.ask("POST", JOBS, build_job(f"{name}-{total}", template, _PODS_PER_JOB))
            await watch.until(partial(have_reached_goal, total))


async def _measure_costs(federation: Federation, log: JetStream) -> FederationCosts:
    agents = list(federation.agents.values())
    await _wait_until_quiet(agents)
    earlier_peaks = [read_memory_mib(agent, "VmHWM") * 2**20 for agent in agents]
    for agent in agents:
        agent.stop()
        await agent.start()
    await _wait_until_quiet(agents)
    source, target = (read_memory_mib(agent, "VmHWM") * 2**20 for agent in agents)
    burst = max(earlier_peaks[0] - source, earlier_peaks[1] - target)
    await federation.mcs("erase", "--confirm")
    # The scheduler deletes older snapshots only after it has trimmed the log.
    await asyncio.sleep(_QUIET_S)
    stored = (await fetch_stream_info(log.connection, SNAPSHOTS)).state.bytes
    snapshot = stored / len(await log.snapshots.names())
    return FederationCosts(source, target, snapshot, burst)


async def _wait_until_quiet(processes: list[Process]) -> None:
    """Wait until the processes together use hardly any CPU time."""
    async with asyncio.timeout(900):
        while True:
            before_s = sum(process.cpu_seconds() for process in processes)
            await asyncio.sleep(_QUIET_S)
            used_s = sum(process.cpu_seconds() for process in processes) - before_s
            if used_s < _QUIET_CORES * _QUIET_S * len(processes):
                return


def _report_growth(
    report: Report, what: str, before: FederationCosts, after: FederationCosts, count: int
) -> None:
    growth = FederationCosts(*((new - old) / count for old, new in zip(before, after, strict=True)))
    report.add(f"source's agent memory: {what}", growth.source / 1024, "KiB")
    # The target has no copy of a waiting pod, or of a pod that does not use mcs.
    if what in {"finished pod", "running pod"}:
        report.add(f"target's agent memory: {what}", growth.target / 1024, "KiB")
    report.add(f"snapshot: {what}", growth.snapshot / 1000, "kB")
