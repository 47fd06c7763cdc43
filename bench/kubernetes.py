"""Compares elected pods with plain ones, on two real control planes in the same run.

    python -m bench.kubernetes [--short] [--only burst,argo …]

All pods are created in c1: plain ones, elected ones that stay there, and elected ones that run in
c2. The kinds alternate, so that a busy machine slows all alike. There are enough nodes that
capacity is never the limit; the request limits of kube-scheduler and KWOK are, for all kinds.
Kubelets are simulated, but for `containers`, where a real one starts them.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial

from bench.bursts import (
    NAMESPACE,
    PAUSE_S,
    PODS_PATH,
    KubernetesBenchmark,
    collect_delegates,
    measure_bursts,
    measure_container_bursts,
)
from bench.costs import read_webhook_totals
from bench.kubernetes_client import (
    OPEN_NAMESPACE_LABELS,
    TARGET_BY_KIND,
    AdminClient,
    PodKind,
    build_pod,
)
from bench.report import Report, parse_arguments, percentile
from bench.stages import PlacementTrace, report_stages
from mcs.demo.scenarios import fastest_s, scenarios
from mcs.names import Keys
from tools.cluster.kubelet import NodeOptions, install
from tools.demo.argo_example import ArgoExample
from tools.federation import Federation

CASES = ("webhook", "single", "burst", "containers", "argo")
FILES = {"alone": "single-cluster-parallel", "elected": "multi-cluster-parallel"}


async def webhook(bench: KubernetesBenchmark) -> None:
    """Measure the latency that the webhook adds to a create, with dry runs."""
    client, path = bench.clients["c1"], f"{PODS_PATH}?dryRun=All"
    took: dict[PodKind, list[float]] = {kind: [] for kind in TARGET_BY_KIND}
    before = await read_webhook_totals(client)
    for number in range(200 if bench.short else 1000):
        for kind in TARGET_BY_KIND:
            begun = time.perf_counter()
            await client.ask("POST", path, build_pod(f"dry-{number}", kind))
            took[kind].append((time.perf_counter() - begun) * 1000)
    after = await read_webhook_totals(client)
    _report(bench.report, "webhook: create, dry run,", took)
    mean = (after[0] - before[0]) / (after[1] - before[1]) * 1000
    bench.report.add("webhook: as the API server counts it, mean", mean, "ms")


async def single(bench: KubernetesBenchmark) -> None:
    """Measure one pod at a time, from its create to Running."""
    took: dict[PodKind, list[float]] = {kind: [] for kind in TARGET_BY_KIND}
    answered: dict[str, tuple[float, float]] = {}
    trace = await PlacementTrace.begin(bench.federation)
    async with bench.watches() as watches:
        pods = watches["c1"].pods
        for number in range(-3, 30 if bench.short else 150):  # three to warm up
            for kind in TARGET_BY_KIND:
                (name,) = bench.names(1)
                asked, done = await bench.create(name, kind)
                await watches["c1"].until(partial(watches["c1"].runs, name))
                await asyncio.sleep(0.05)
                await bench.delete([name])
                for watch in watches.values():
                    await watch.until(watch.are_all_pods_deleted)
                if number >= 0:
                    took[kind].append(((pods[name].running or 0) - asked) * 1000)
                    if kind == "elsewhere":
                        answered[name] = asked, done
        _report(bench.report, "single: create to Running", took)
        await report_stages(
            bench.report,
            "single elsewhere",
            trace,
            answered=answered,
            proxies=pods,
            delegates=collect_delegates(watches),
        )
    await trace.close()


def _report(report: Report, case: str, took: dict[PodKind, list[float]]) -> None:
    """Report the milliseconds of elected pods, with plain ones as the floor, and the difference."""
    plain = took.pop("plain")
    for kind, ours in took.items():
        for percent in (50, 99):
            value, floor = percentile(ours, percent), percentile(plain, percent)
            report.add(f"{case} {kind}, p{percent}", value, "ms", floor)
            report.add(f"{case} {kind}, added at p{percent}", value - floor, "ms")


async def argo(report: Report) -> None:
    """Run ten steps of ten seconds with the real Argo, in one cluster and in two.

    The floor is what the capacity allows: as many steps at a time as fit.
    """
    known = {each.run: each for each in scenarios(Keys())}
    async with ArgoExample() as example:
        for run, file in FILES.items():
            floor = fastest_s(known[run], await example.capacities())
            ran = await example.run(file)
            assert ran.phase == "Succeeded", ran.workflow
            report.add(f"argo: {file}", ran.took_s, "s", floor)


async def main() -> None:
    """Run the chosen cases, on new control planes."""
    chosen = parse_arguments(__doc__, only=",".join(CASES))
    cases, report = chosen.only.split(","), Report("kubernetes")
    if set(cases) & {"webhook", "single", "burst"}:
        await _pods(report, cases, short=chosen.short)
    if "containers" in cases:
        await _containers(report, short=chosen.short)
    if "argo" in cases:
        await argo(report)
    report.show()


async def _pods(report: Report, cases: list[str], *, short: bool) -> None:
    """Run the cases that create pods themselves, on one pair of control planes."""
    async with _prepared(Federation("c1", "c2"), report, short=short) as bench:
        for plane in bench.federation.planes.values():
            await plane.add_nodes(10, cpu="32", memory="128Gi", pods=250)
        await asyncio.sleep(PAUSE_S)
        for case, run in (("webhook", webhook), ("single", single), ("burst", measure_bursts)):
            if case in cases:
                await run(bench)


async def _containers(report: Report, *, short: bool) -> None:
    """Run bursts at home on a real kubelet."""
    install()
    federation = Federation("c1", node=NodeOptions())
    async with _prepared(federation, report, short=short) as bench:
        await measure_container_bursts(bench)


@asynccontextmanager
async def _prepared(
    federation: Federation, report: Report, *, short: bool
) -> AsyncIterator[KubernetesBenchmark]:
    """Start the clusters, with an open namespace each."""
    async with AsyncExitStack() as stack:
        await stack.enter_async_context(federation)
        bench = KubernetesBenchmark(federation, report, short=short)
        for name, plane in federation.planes.items():
            opened = {"apiVersion": "v1", "kind": "Namespace"}
            await plane.apply(
                {**opened, "metadata": {"name": NAMESPACE, "labels": OPEN_NAMESPACE_LABELS}}
            )
            await plane.api.wait(
                f"/api/v1/namespaces/{NAMESPACE}/serviceaccounts/default", lambda _: True
            )
            bench.clients[name] = await stack.enter_async_context(AdminClient(plane))
        yield bench


if __name__ == "__main__":
    asyncio.run(main())
