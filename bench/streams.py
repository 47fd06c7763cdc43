"""Compares kubectl on a pod in another cluster with kubectl on one at home, with real containers.

    python -m bench.streams [--short]

Both kinds alternate, so that a busy machine slows both alike. Needs root, as tests/containers.
"""

from __future__ import annotations

import asyncio
import subprocess
import time
from typing import Final

from bench.report import Report, arguments, percentile
from tools.cluster.kubelet import NodeOptions, install
from tools.federation import Federation
from tools.installation import parts

NAMESPACE: Final = "default"
ELECTED: Final = {
    "multicluster.admiralty.io/elect": "",
    "multicluster.admiralty.io/clustername": "target",
}
MEGABYTES: Final = 200
LINES: Final = "yes 0123456789012345678901234567890123456789012345678901234567890 | head -c {}"


def manifest(megabytes: int, annotations: dict[str, str]) -> dict[str, object]:
    """A pod that prints a long log, then waits."""
    script = f"{LINES.format(megabytes * 1_000_000)}; while :; do sleep 1; done"
    container = {"name": "main", "image": "shell", "args": ["sh", "-c", script]}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "talk", "namespace": NAMESPACE, "annotations": annotations},
        "spec": {"terminationGracePeriodSeconds": 1, "containers": [container]},
    }


async def measure(federation: Federation, report: Report, *, short: bool) -> None:
    """Measure first bytes, a command, and a long log."""
    megabytes = MEGABYTES // 10 if short else MEGABYTES
    binary = str(parts.locate("kubernetes")["kubectl"])
    await federation.planes["target"].kubectl(
        *("create", "rolebinding", "mcs-agent-exec", "--clusterrole=mcs-agent-exec"),
        "--serviceaccount=mcs-system:mcs-agent",
    )
    commands = {}
    for cluster, ours in (("target", {}), ("source", ELECTED)):
        plane = federation.planes[cluster]
        path = f"/api/v1/namespaces/{NAMESPACE}/pods"
        await plane.api.create(path, manifest(megabytes, ours))
        await plane.api.wait(f"{path}/talk", lambda pod: pod["status"]["phase"] == "Running")
        commands[cluster] = [binary, f"--kubeconfig={plane.kubeconfig}"]
    await asyncio.sleep(5 if short else 20)  # until the log is written

    def seconds(cluster: str, *arguments: str) -> float:
        began = time.perf_counter()
        with subprocess.Popen([*commands[cluster], *arguments], stdout=subprocess.PIPE) as child:
            assert child.stdout is not None
            size = len(child.stdout.read(1))
            first = time.perf_counter() - began
            while part := child.stdout.read(1 << 20):
                size += len(part)
        assert arguments != ("logs", "talk") or size > megabytes * 999_000, f"only {size} bytes"
        return first if "--tail=1" in arguments else time.perf_counter() - began

    for name, arguments_, times in (
        ("logs: first byte", ("logs", "talk", "--tail=1"), 10 if short else 50),
        ("exec: echo", ("exec", "talk", "--", "echo", "hello"), 10 if short else 50),
    ):
        took: dict[str, list[float]] = {"target": [], "source": []}
        for _ in range(times):
            for cluster, each in took.items():
                each.append(await asyncio.to_thread(seconds, cluster, *arguments_) * 1000)
        value, floor = (percentile(took[cluster], 50) for cluster in ("source", "target"))
        report.add(f"{name}, p50", value, "ms", floor)
        report.add(f"{name}, added at p50", value - floor, "ms")
    rates = {
        cluster: megabytes / await asyncio.to_thread(seconds, cluster, "logs", "talk")
        for cluster in ("target", "source")
    }
    report.add("logs: throughput", rates["source"], "MB/s", rates["target"])


async def main() -> None:
    """Run on two new clusters with a real kubelet each."""
    chosen = arguments(__doc__)
    install()
    report = Report("streams")
    roles = {"source": "--source", "target": "--target"}
    async with Federation("source", "target", roles=roles, node=NodeOptions()) as federation:
        await measure(federation, report, short=chosen.short)
    report.show()


if __name__ == "__main__":
    asyncio.run(main())
