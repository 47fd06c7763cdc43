"""Measure how the held pods of a namespace affect the cost of a Binding on a real API server.

The floor is the same dry run of a Binding before any pod is held.
"""

from __future__ import annotations

import asyncio
import json
from functools import partial

from bench.costs import UsageMeter
from bench.kubernetes_client import AdminClient, build_pod, run_concurrently
from bench.report import Report, parse_arguments
from mcs.admission.hold_policy import HOLD_MESSAGE
from mcs.names import Keys
from tools.federation import Federation
from tools.polling import eventually

_KEYS = Keys()
_NAMESPACE = "/api/v1/namespaces/default"
_PODS = f"{_NAMESPACE}/pods"
_MERGE = "application/merge-patch+json"
_HELD = "training-sweep-7d9f8c6b5-{:05}"


async def _create_pod(client: AdminClient, name: str, *, is_held: bool) -> None:
    """Create a pod that no scheduler tries to bind."""
    pod = build_pod(name, "plain")
    pod["spec"]["schedulerName"] = "none"
    uid = json.loads(await client.ask("POST", _PODS, pod))["metadata"]["uid"]
    if is_held:
        # The annotation lets an administrator change the hold label.
        forced = {_KEYS.force_local_annotation: "true"}
        metadata = {"labels": {_KEYS.hold_label: f"{uid}.0"}, "annotations": forced}
        await client.ask("PATCH", f"{_PODS}/{name}", {"metadata": metadata}, _MERGE)


async def _measure_binding_ms(
    federation: Federation, client: AdminClient, name: str, repeats: int
) -> float:
    """Return the API server's CPU time for one dry run of a Binding."""
    binding = {"metadata": {"name": name}, "target": {"name": "node"}}
    meter, refusals = UsageMeter(federation), 0
    for _ in range(repeats):
        try:
            await client.ask("POST", f"{_PODS}/{name}/binding?dryRun=All", binding)
        except RuntimeError as error:
            if HOLD_MESSAGE not in str(error):
                raise
            refusals += 1
    assert refusals == (0 if name == "plain" else repeats), "exactly the held pods are refused"
    used_s = sum(each.cpu_s for process, each in meter.read().items() if "apiserver" in process)
    return 1000 * used_s / repeats


async def run(report: Report, count: int, repeats: int) -> None:
    """Measure Bindings beside `count` held pods, with and without a hold list."""
    async with Federation("c1") as federation, AdminClient(federation.planes["c1"]) as client:

        async def are_all_listed() -> bool:
            metadata = json.loads(await client.ask("GET", _NAMESPACE))["metadata"]
            return len(metadata.get("annotations", {}).get(_KEYS.hold_list, "").split()) == count

        measure = partial(_measure_binding_ms, federation, client)
        await _create_pod(client, "plain", is_held=False)
        # The first round only warms up the API server.
        await measure("plain", repeats)
        floor = await measure("plain", repeats)
        await run_concurrently(
            partial(_create_pod, client, _HELD.format(each), is_held=True) for each in range(count)
        )
        await eventually(are_all_listed, timeout_s=120, details=federation.format_log_tails)
        await asyncio.sleep(3)
        beside = f"beside {count:,} held pods"
        report.add(f"plain pod {beside}", await measure("plain", repeats), "ms", floor)
        report.add(f"held pod {beside}", await measure(_HELD.format(0), repeats), "ms", floor)

        federation.agents["c1"].pause()
        unlabeled = {"metadata": {"labels": {_KEYS.hold_list: None}}}
        await client.ask("PATCH", _NAMESPACE, unlabeled, _MERGE)
        report.add(f"plain pod {beside}, without a list", await measure("plain", 30), "ms", floor)


def main() -> None:
    """Run the benchmark and print its results."""
    options, report = parse_arguments(__doc__, pods=1000), Report("bindings")
    asyncio.run(run(report, *((50, 100) if options.short else (options.pods, 500))))
    report.show()


if __name__ == "__main__":
    main()
