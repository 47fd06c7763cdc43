"""Benchmark that compares elected pods with plain pods on two real control planes.

    python -m bench.kubernetes [--short] [--only burst,argo …]

Three kinds of pods are created in c1: plain pods, local elected pods, and remote elected pods that
run in c2. The kinds alternate, so that a busy machine slows them all equally. There are enough
nodes for every pod, so the bottleneck is the API rate limits of kube-scheduler and KWOK.

Kubelets are simulated, except in the cases `containers` and `volumes`, which use real kubelets.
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
from bench.report import Report, parse_arguments, percentile, print_progress
from bench.stages import PlacementTrace, report_stages
from mcs.demo.scenarios import build_scenarios, compute_shortest_duration_s
from mcs.names import Keys
from tools.cluster.commands import BARE
from tools.cluster.kubelet import NodeOptions, install
from tools.demo.argo_example import ArgoExample
from tools.federation import Federation

CASES = ("webhook", "single", "burst", "containers", "volumes", "argo")
WORKFLOW_FILES = {"alone": "single-cluster-parallel", "elected": "multi-cluster-parallel"}


async def measure_webhook(bench: KubernetesBenchmark) -> None:
    """Measure the latency that the webhook adds to a create, with dry runs."""
    client, path = bench.clients["c1"], f"{PODS_PATH}?dryRun=All"
    latencies_ms: dict[PodKind, list[float]] = {kind: [] for kind in TARGET_BY_KIND}
    before = await read_webhook_totals(client)
    for number in range(200 if bench.short else 1000):
        for kind in TARGET_BY_KIND:
            begun = time.perf_counter()
            await client.ask("POST", path, build_pod(f"dry-{number}", kind))
            latencies_ms[kind].append((time.perf_counter() - begun) * 1000)
    after = await read_webhook_totals(client)
    _report_latencies(bench.report, "webhook: create, dry run,", latencies_ms)
    mean = (after[0] - before[0]) / (after[1] - before[1]) * 1000
    bench.report.add("webhook: as the API server counts it, mean", mean, "ms")


async def measure_single_pods(bench: KubernetesBenchmark) -> None:
    """Measure the time from a pod's creation until it is Running, one pod at a time."""
    latencies_ms: dict[PodKind, list[float]] = {kind: [] for kind in TARGET_BY_KIND}
    answered: dict[str, tuple[float, float]] = {}
    trace = await PlacementTrace.begin(bench.federation)
    async with bench.watches() as watches:
        pods = watches["c1"].pods
        # The three rounds with negative numbers are a warm-up, and are not measured.
        for number in range(-3, 30 if bench.short else 150):
            for kind in TARGET_BY_KIND:
                (name,) = bench.names(1)
                requested, done = await bench.create(name, kind)
                await watches["c1"].until(partial(watches["c1"].runs, name))
                await asyncio.sleep(0.05)
                await bench.delete([name])
                for watch in watches.values():
                    await watch.until(watch.are_all_pods_deleted)
                if number >= 0:
                    latencies_ms[kind].append(((pods[name].running or 0) - requested) * 1000)
                    if kind == "elsewhere":
                        answered[name] = requested, done
        _report_latencies(bench.report, "single: create to Running", latencies_ms)
        await report_stages(
            bench.report,
            "single elsewhere",
            trace,
            answered=answered,
            proxies=pods,
            delegates=collect_delegates(watches),
        )
    await trace.close()


async def measure_new_claims(bench: KubernetesBenchmark) -> None:
    """Measure the time from the creation of a claim and its pod until the pod is Running."""
    await bench.federation.allow_volumes(NAMESPACE)
    await asyncio.sleep(PAUSE_S)
    client, claims = bench.clients["c1"], f"/api/v1/namespaces/{NAMESPACE}/persistentvolumeclaims"
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    latencies_s: dict[PodKind, list[float]] = {kind: [] for kind in TARGET_BY_KIND}
    async with bench.watches() as watches:
        # The first round pulls the images, and is not measured.
        for number in range(-1, 3 if bench.short else 15):
            for kind in TARGET_BY_KIND:
                (name,) = bench.names(1)
                pod = build_pod(name, kind)
                pod["spec"]["volumes"] = [
                    {"name": "data", "persistentVolumeClaim": {"claimName": name}}
                ]
                pod["spec"]["containers"][0]["volumeMounts"] = [
                    {"name": "data", "mountPath": "/data"}
                ]
                requested = time.time()
                await client.ask("POST", claims, {"metadata": {"name": name}, "spec": spec})
                await client.ask("POST", PODS_PATH, pod)
                await watches["c1"].until(partial(watches["c1"].runs, name))
                latency_s = (watches["c1"].pods[name].running or 0) - requested
                print_progress(f"new claim {kind}: Running after {latency_s:.2f} s")
                if number >= 0:
                    latencies_s[kind].append(latency_s)
                # The claim stays, because the removal of its volume would slow down the next pod.
                await bench.delete([name])
                for watch in watches.values():
                    await watch.until(watch.are_all_pods_deleted)
    plain = percentile(latencies_s.pop("plain"), 50)
    for kind, ours in latencies_s.items():
        bench.report.add(
            f"new claim: create to Running {kind}, p50", percentile(ours, 50), "s", plain
        )


def _report_latencies(report: Report, case: str, latencies_ms: dict[PodKind, list[float]]) -> None:
    """Report the latencies of elected pods, and how much they exceed those of plain pods."""
    plain = latencies_ms.pop("plain")
    for kind, ours in latencies_ms.items():
        for percent in (50, 99):
            value, floor = percentile(ours, percent), percentile(plain, percent)
            report.add(f"{case} {kind}, p{percent}", value, "ms", floor)
            report.add(f"{case} {kind}, added at p{percent}", value - floor, "ms")


async def measure_argo(report: Report) -> None:
    """Measure a real Argo workflow of ten 10-second steps, in one cluster and in two.

    The baseline is the shortest duration that the clusters' free capacity allows.
    """
    scenario_by_run = {each.run: each for each in build_scenarios(Keys())}
    async with ArgoExample() as example:
        for run, file in WORKFLOW_FILES.items():
            floor = compute_shortest_duration_s(
                scenario_by_run[run], await example.read_capacities()
            )
            ran = await example.run(file)
            assert ran.phase == "Succeeded", ran.workflow
            report.add(f"argo: {file}", ran.took_s, "s", floor)


async def main() -> None:
    """Run the options cases, on new control planes."""
    options = parse_arguments(__doc__, only=",".join(CASES))
    cases, report = options.only.split(","), Report("kubernetes")
    if set(cases) & {"webhook", "single", "burst"}:
        await _run_pod_cases(report, cases, short=options.short)
    if "containers" in cases:
        await _run_container_case(report, short=options.short)
    if "volumes" in cases:
        federation = Federation("c1", "c2", options=BARE, volumes=True)
        async with _start_benchmark(federation, report, short=options.short) as bench:
            await measure_new_claims(bench)
    if "argo" in cases:
        await measure_argo(report)
    report.show()


async def _run_pod_cases(report: Report, cases: list[str], *, short: bool) -> None:
    """Run the cases that create pods themselves, on one pair of control planes."""
    async with _start_benchmark(Federation("c1", "c2", options=BARE), report, short=short) as bench:
        for plane in bench.federation.planes.values():
            await plane.add_nodes(10, cpu="32", memory="128Gi", pods=250)
        await asyncio.sleep(PAUSE_S)
        for case, run in (
            ("webhook", measure_webhook),
            ("single", measure_single_pods),
            ("burst", measure_bursts),
        ):
            if case in cases:
                await run(bench)


async def _run_container_case(report: Report, *, short: bool) -> None:
    """Measure bursts of local pods on a real kubelet."""
    install()
    federation = Federation("c1", options=BARE, node=NodeOptions())
    async with _start_benchmark(federation, report, short=short) as bench:
        await measure_container_bursts(bench)


@asynccontextmanager
async def _start_benchmark(
    federation: Federation, report: Report, *, short: bool
) -> AsyncIterator[KubernetesBenchmark]:
    """Start the federation, and create a namespace that has opted in to mcs in each cluster."""
    async with AsyncExitStack() as stack:
        await stack.enter_async_context(federation)
        bench = KubernetesBenchmark(federation, report, short=short)
        for name, plane in federation.planes.items():
            namespace = {"apiVersion": "v1", "kind": "Namespace"}
            await plane.apply(
                {**namespace, "metadata": {"name": NAMESPACE, "labels": OPEN_NAMESPACE_LABELS}}
            )
            await plane.api.wait(
                f"/api/v1/namespaces/{NAMESPACE}/serviceaccounts/default", lambda _: True
            )
            bench.clients[name] = await stack.enter_async_context(AdminClient(plane))
        yield bench


if __name__ == "__main__":
    asyncio.run(main())
