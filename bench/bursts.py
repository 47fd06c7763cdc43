"""Benchmarks of pod bursts: the time until all pods run, the time to delete them, and the cost.

Bursts of plain pods, local elected pods and remote pods alternate. Each burst is preceded by a
pause, in which the rate limiter of kube-scheduler (50 requests per second, burst 100) refills.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial

import msgspec

from bench.costs import ProcessUsage, RequestCounts, UsageMeter, read_write_counts, sum_counts
from bench.kubernetes_client import (
    TARGET_BY_KIND,
    AdminClient,
    PodKind,
    PodTimestamps,
    PodWatch,
    build_pod,
    run_concurrently,
)
from bench.report import Report, median, print_progress
from bench.stages import PlacementTrace, report_stages
from tools.federation import Federation

NAMESPACE = "bench"
PODS_PATH = f"/api/v1/namespaces/{NAMESPACE}/pods"
PAUSE_S = 4.0
# Events and Leases are written shortly after the pods, so wait this long before counting writes.
SETTLE_S = 2.0
# This maps each burst size to the number of repetitions.
ROUNDS = {100: 5, 300: 3, 1000: 1}
WARM_UP_PODS = 50
SHORT_ROUNDS = {100: 1, 300: 1}
# A kubelet runs at most 110 pods, and the pods of the previous burst may still be terminating.
CONTAINERS = 40


class KubernetesBenchmark:
    """The shared state of the Kubernetes benchmarks: the federation, its clients and the report."""

    def __init__(self, federation: Federation, report: Report, *, short: bool) -> None:
        self.federation, self.report, self.short = federation, report, short
        self.clients: dict[str, AdminClient] = {}
        self._serial = 0

    def names(self, count: int) -> list[str]:
        """Return this many pod names that have not been used yet."""
        self._serial += 1
        return [f"pod-{self._serial}-{number}" for number in range(count)]

    @asynccontextmanager
    async def watches(self) -> AsyncIterator[dict[str, PodWatch]]:
        """Watch the pods in all clusters for the duration of a `with` block."""
        async with AsyncExitStack() as stack:
            yield {
                name: await stack.enter_async_context(PodWatch(client, NAMESPACE))
                for name, client in self.clients.items()
            }

    async def create(self, name: str, kind: PodKind) -> tuple[float, float]:
        """Create a pod in c1, and return the Unix times of the request and of its response."""
        sent = time.time()
        await self.clients["c1"].ask("POST", PODS_PATH, build_pod(name, kind))
        return sent, time.time()

    async def delete(self, names: list[str]) -> None:
        """Delete these pods in c1 concurrently."""
        await run_concurrently(
            [partial(self.clients["c1"].ask, "DELETE", f"{PODS_PATH}/{name}") for name in names]
        )

    async def count_writes(self) -> RequestCounts:
        """Return the write requests that all API servers have served so far."""
        return sum_counts([await read_write_counts(client) for client in self.clients.values()])


class BurstResult(msgspec.Struct, frozen=True, kw_only=True):
    """The measurements of one burst.

    Attributes:
        up_s: The seconds until all pods were running.
        down_s: The seconds from the first deletion until all pods were gone.
        creating: The API writes caused by creating the pods.
        deleting: The API writes caused by deleting them.
        used: The resource usage of each process until all pods were running.
    """

    up_s: float
    down_s: float
    creating: RequestCounts
    deleting: RequestCounts
    used: dict[str, ProcessUsage]


async def measure_bursts(bench: KubernetesBenchmark) -> None:
    """Measure bursts of all sizes, with plain and with elected pods."""
    # Warm up connections, caches and compiled admission policies.
    for kind in TARGET_BY_KIND:
        await _run_burst(bench, WARM_UP_PODS, kind, staged=False)
    sizes = SHORT_ROUNDS if bench.short else ROUNDS
    for size, count in sizes.items():
        rounds: dict[PodKind, list[BurstResult]] = {kind: [] for kind in TARGET_BY_KIND}
        for number in range(count):
            for kind in TARGET_BY_KIND:
                await asyncio.sleep(PAUSE_S)
                staged = kind == "elsewhere" and number == 0
                result = await _run_burst(bench, size, kind, staged=staged)
                rounds[kind].append(result)
                print_progress(
                    f"{size} {kind}: Running {result.up_s:.2f} s, gone {result.down_s:.2f} s"
                )
        plain = rounds.pop("plain")
        for kind, elected in rounds.items():
            _report_bursts(bench.report, f"{size} {kind}", size, elected, plain)
            if size == max(sizes):
                _report_usage(bench.report, f"{size} {kind}", elected[-1], plain[-1])


async def measure_container_bursts(bench: KubernetesBenchmark) -> None:
    """Measure alternating bursts of plain pods and local elected pods with real containers."""
    rounds: dict[PodKind, list[BurstResult]] = {"plain": [], "at home": []}
    for number in range(3 if bench.short else 7):
        for kind, results in rounds.items():
            await asyncio.sleep(PAUSE_S)
            latest = await _run_burst(bench, CONTAINERS, kind, staged=False)
            print_progress(f"{CONTAINERS} containers {kind}: Running {latest.up_s:.2f} s")
            # Discard the first round, because it includes pulling the image.
            if number:
                results.append(latest)
    local, plain = (
        median([result.up_s for result in rounds[kind]]) for kind in ("at home", "plain")
    )
    bench.report.add(
        f"burst {CONTAINERS} at home, real containers: until Running", local, "s", plain
    )


async def _run_burst(
    bench: KubernetesBenchmark, size: int, kind: PodKind, *, staged: bool
) -> BurstResult:
    names = bench.names(size)
    answered: dict[str, tuple[float, float]] = {}

    async def create(name: str) -> None:
        answered[name] = await bench.create(name, kind)

    trace = await PlacementTrace.begin(bench.federation)
    before, meter = await bench.count_writes(), UsageMeter(bench.federation)
    async with bench.watches() as watches:
        pods = watches["c1"].pods
        begun = time.time()
        await run_concurrently([partial(create, name) for name in names])
        await watches["c1"].until(lambda: all(n in pods and pods[n].running for n in names))
        up_s = max(pods[name].running or 0 for name in names) - begun
        used = meter.read()
        await asyncio.sleep(SETTLE_S)
        created = await bench.count_writes()
        if staged:
            await report_stages(
                bench.report,
                f"burst {size} {kind}",
                trace,
                answered=answered,
                proxies=pods,
                delegates=collect_delegates(watches),
            )
        await asyncio.sleep(PAUSE_S)
        begun = time.time()
        await bench.delete(names)
        for watch in watches.values():
            await watch.until(watch.are_all_pods_deleted)
        ends = [seen.gone or 0 for watch in watches.values() for seen in watch.pods.values()]
        await asyncio.sleep(SETTLE_S)
    await trace.close()
    return BurstResult(
        up_s=up_s,
        down_s=max(ends) - begun,
        creating=created - before,
        deleting=await bench.count_writes() - created,
        used=used,
    )


def collect_delegates(watches: dict[str, PodWatch]) -> dict[str, PodTimestamps]:
    """Return the recorded times of the delegates in all clusters, by the name of their proxy."""
    prefix = f"c1-{NAMESPACE}-"
    return {
        name.removeprefix(prefix): seen
        for watch in watches.values()
        for name, seen in watch.pods.items()
        if name.startswith(prefix)
    }


def _report_bursts(
    report: Report, case: str, size: int, elected: list[BurstResult], plain: list[BurstResult]
) -> None:
    """Report the median durations and the cost of the last burst, compared with plain pods."""
    for what, field in ((f"burst {case}: until Running", "up_s"), (f"delete {case}", "down_s")):
        value, floor = (
            median([getattr(result, field) for result in rounds]) for rounds in (elected, plain)
        )
        report.add(what, value, "s", floor)
    last_elected, last_plain = elected[-1], plain[-1]
    for verb, kind in (("create", "creating"), ("delete", "deleting")):
        counted, floors = getattr(last_elected, kind), getattr(last_plain, kind)
        for what in sorted(counted):
            if counted[what] > size / 10 and not what.endswith("leases"):
                per_pod = f"{verb} {case}: {what} per pod"
                report.add(per_pod, counted[what] / size, "requests", floors[what] / size)
    spent, floor = (
        sum(use.cpu_s for use in result.used.values()) for result in (last_elected, last_plain)
    )
    report.add(f"burst {case}: CPU of all", spent, "s", floor)


def _report_usage(report: Report, case: str, elected: BurstResult, plain: BurstResult) -> None:
    """Report the CPU and memory usage of each process. Plain pods leave some processes idle."""
    for process, usage in elected.used.items():
        floor = plain.used[process]
        report.add(f"burst {case}: CPU of {process}", usage.cpu_s, "s", floor.cpu_s)
        report.add(f"burst {case}: memory of {process}", usage.rss_mib, "MiB", floor.rss_mib)
