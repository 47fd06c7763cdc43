"""Measure what a stand-in pod costs, compared with the agent's gateway.

    python -m bench.stand_ins [--short] [--rounds 5]

The benchmark needs root, because it runs two clusters with real kubelets and relays. It starts
Deployments of one echo server behind a Service, and measures the time until the pod is ready and
the latency of requests to its endpoint. The floor (baseline) for the start is a remote pod without
a Service. The floor for the latency is a pod in the source cluster.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
import time
from collections import defaultdict
from pathlib import Path
from typing import Any

from bench.report import Report, median, parse_arguments
from mcs.names import EXEC_ROLE, Keys
from tools.cluster.commands import BARE
from tools.cluster.controlplane import ControlPlane
from tools.federation import Federation
from tools.polling import eventually

KEYS = Keys()
PORT = 7000
REQUESTS = 40
_REMOTE = {KEYS.elect_annotation: "", KEYS.clustername_annotation: "target"}
ANNOTATIONS = {
    "local": {},
    "unserved": _REMOTE,
    "gateway": _REMOTE | {KEYS.stand_in_annotation: "false"},
    "stand-in": _REMOTE,
}


def build_objects(name: str, path: str) -> list[dict[str, Any]]:
    """Build a Deployment with an echo server, and its Service unless the path is `unserved`."""
    labels = {"app": name}
    container = {"name": "echo", "image": "shell", "args": f"nc -ll -p {PORT} -e cat".split()}
    template = {
        "metadata": {"labels": labels, "annotations": ANNOTATIONS[path]},
        "spec": {"containers": [container]},
    }
    deployment = {"selector": {"matchLabels": labels}, "template": template}
    service = {"selector": labels, "ports": [{"port": PORT}]}
    objects = [("apps/v1", "Deployment", deployment), ("v1", "Service", service)]
    return [
        {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}
        for version, kind, spec in reversed(objects[:1] if path == "unserved" else objects)
    ]


async def measure_start(source: ControlPlane, name: str, path: str) -> float:
    """Create a Deployment, and return the seconds until its pod is ready."""
    await source.apply(build_objects(name, path))
    started_s = time.monotonic()
    await eventually(
        lambda: source.api.get(f"/apis/apps/v1/namespaces/default/deployments/{name}"),
        accept=lambda deployment: deployment["status"].get("readyReplicas"),
        interval_s=0.1,
        timeout_s=120,
    )
    return time.monotonic() - started_s


async def find_endpoint(source: ControlPlane, name: str) -> tuple[str, int] | None:
    """Return the address and the port of the ready endpoint of a Service, if it has one."""
    selector = f"labelSelector=kubernetes.io/service-name%3D{name}"
    for each in await source.api.items(f"/apis/discovery.k8s.io/v1/endpointslices?{selector}"):
        for endpoint in each["endpoints"] or ():
            if endpoint["conditions"]["ready"]:
                return endpoint["addresses"][0], each["ports"][0]["port"]
    return None


async def measure_request(endpoint: tuple[str, int]) -> tuple[float, float]:
    """Return the milliseconds for the first and for the second request of a new connection."""
    times_s = [time.monotonic()]
    reader, writer = await asyncio.open_connection(*endpoint)
    with contextlib.closing(writer):
        for _ in range(2):
            writer.write(b"ping\n")
            await reader.readexactly(5)
            times_s.append(time.monotonic())
    return (times_s[1] - times_s[0]) * 1000, (times_s[2] - times_s[1]) * 1000


def measure_memory(stand_ins: list[dict[str, Any]]) -> tuple[float, float]:
    """Return the median MiB of anonymous memory of a stand-in, and of its containerd shim."""
    uids = {pod["metadata"]["uid"].encode() for pod in stand_ins}
    own, shims = [], []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if uids & set((process / "cmdline").read_bytes().split(b"\0")):
                own.append(_read_status(process, "RssAnon") / 1024)
                shim = Path("/proc", str(_read_status(process, "PPid")))
                shims.append(_read_status(shim, "RssAnon") / 1024)
    return median(own), median(shims)


def _read_status(process: Path, field: str) -> int:
    match = re.search(rf"^{field}:\s*(\d+)", (process / "status").read_text(), re.MULTILINE)
    assert match
    return int(match[1])


async def measure(report: Report, federation: Federation, rounds: int) -> None:
    """Add all results to the report."""
    source, target = federation.planes.values()
    grant = f"--clusterrole={EXEC_ROLE}", "--serviceaccount=mcs-system:mcs-agent"
    await target.kubectl("create", "rolebinding", EXEC_ROLE, *grant)
    # The first pods pull the images. Their endpoints later serve the requests.
    await asyncio.gather(*(measure_start(source, path, path) for path in ANNOTATIONS))
    starts: defaultdict[str, list[float]] = defaultdict(list)
    for number in range(rounds):
        for path in "unserved", "gateway", "stand-in":
            starts[path].append(await measure_start(source, f"{path}-{number}", path))
    endpoints = {path: await find_endpoint(source, path) for path in ANNOTATIONS}
    requests: defaultdict[str, list[tuple[float, float]]] = defaultdict(list)
    for _ in range(REQUESTS):
        for path, endpoint in endpoints.items():
            if endpoint is not None:
                requests[path].append(await measure_request(endpoint))
    for path in "gateway", "stand-in":
        report.add(f"{path}: time to Ready", median(starts[path]), "s", median(starts["unserved"]))
        for index, case in enumerate(("new connection", "open connection")):
            value, floor = (median([r[index] for r in requests[p]]) for p in (path, "local"))
            report.add(f"{path}: request, {case}", value, "ms", floor)
    own, shim = measure_memory(
        await source.api.items("/api/v1/namespaces/mcs-system-stand-ins/pods")
    )
    report.add("stand-in: memory of the process", own, "MiB")
    report.add("stand-in: memory of its containerd shim", shim, "MiB")


async def _start_and_measure(report: Report, rounds: int) -> None:
    async with Federation("source", "target", options=BARE, relays=True) as federation:
        await measure(report, federation, rounds)


def main() -> None:
    """Run the benchmark and print its results."""
    options = parse_arguments(__doc__, rounds=5)
    report = Report("stand_ins")
    asyncio.run(_start_and_measure(report, 1 if options.short else options.rounds))
    report.show()


if __name__ == "__main__":
    main()
