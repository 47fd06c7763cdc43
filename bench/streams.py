"""Compare `kubectl logs` and `exec` for a remote pod and a local pod, with real containers.

    python -m bench.streams [--short]

The two pods are measured alternately, so that a busy machine slows both down equally. Like the
tests in tests/containers, this benchmark needs root.
"""

from __future__ import annotations

import asyncio
import subprocess
import time
from typing import Final

from bench.report import Report, parse_arguments, percentile
from tools.cluster.commands import BARE
from tools.cluster.kubelet import NodeOptions, install
from tools.federation import Federation
from tools.installation import parts

NAMESPACE: Final = "default"
ELECTED: Final = {
    "multicluster.admiralty.io/elect": "",
    "multicluster.admiralty.io/clustername": "target",
}
MEGABYTES: Final = 100
LINES: Final = "yes 0123456789012345678901234567890123456789012345678901234567890 | head -c {}"


def build_logging_pod(megabytes: int, annotations: dict[str, str]) -> dict[str, object]:
    """Return a pod that prints a log of this size and then keeps running."""
    script = f"{LINES.format(megabytes * 1_000_000)}; while :; do sleep 1; done"
    container = {"name": "main", "image": "shell", "args": ["sh", "-c", script]}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "talk", "namespace": NAMESPACE, "annotations": annotations},
        "spec": {"terminationGracePeriodSeconds": 1, "containers": [container]},
    }


async def measure(federation: Federation, report: Report, *, short: bool) -> None:
    """Measure the first byte of `kubectl logs`, a short `kubectl exec`, and the log throughput."""
    megabytes = MEGABYTES // 5 if short else MEGABYTES
    binary = str(parts.locate("kubernetes")["kubectl"])
    await federation.planes["target"].kubectl(
        *("create", "rolebinding", "mcs-agent-exec", "--clusterrole=mcs-agent-exec"),
        "--serviceaccount=mcs-system:mcs-agent",
    )
    commands = {}
    for cluster, election in (("target", {}), ("source", ELECTED)):
        plane = federation.planes[cluster]
        path = f"/api/v1/namespaces/{NAMESPACE}/pods"
        await plane.api.create(path, build_logging_pod(megabytes, election))
        await plane.api.wait(f"{path}/talk", lambda pod: pod["status"]["phase"] == "Running")
        commands[cluster] = [binary, f"--kubeconfig={plane.kubeconfig}"]
    # Give the containers time to write their logs.
    await asyncio.sleep(5 if short else 20)

    def time_kubectl(cluster: str, *arguments: str) -> float:
        began = time.perf_counter()
        with subprocess.Popen([*commands[cluster], *arguments], stdout=subprocess.PIPE) as child:
            assert child.stdout is not None
            size = len(child.stdout.read(1))
            first = time.perf_counter() - began
            while chunk := child.stdout.read(1 << 20):
                size += len(chunk)
        assert arguments != ("logs", "talk") or size > megabytes * 999_000, (
            f"log too short: {size} B"
        )
        return first if "--tail=1" in arguments else time.perf_counter() - began

    for name, kubectl_arguments, repetitions in (
        ("logs: first byte", ("logs", "talk", "--tail=1"), 10 if short else 50),
        ("exec: echo", ("exec", "talk", "--", "echo", "hello"), 10 if short else 50),
    ):
        took: dict[str, list[float]] = {"target": [], "source": []}
        for _ in range(repetitions):
            for cluster, durations in took.items():
                durations.append(
                    await asyncio.to_thread(time_kubectl, cluster, *kubectl_arguments) * 1000
                )
        value, floor = (percentile(took[cluster], 50) for cluster in ("source", "target"))
        report.add(f"{name}, p50", value, "ms", floor)
        report.add(f"{name}, added at p50", value - floor, "ms")
    cpu_before_s = {name: agent.cpu_seconds() for name, agent in federation.agents.items()}
    rounds = 1 if short else 3
    total_s = {"target": 0.0, "source": 0.0}
    for cluster in [*total_s] * rounds:
        total_s[cluster] += await asyncio.to_thread(time_kubectl, cluster, "logs", "talk")
    total_mb = rounds * megabytes
    report.add(
        "logs: throughput", total_mb / total_s["source"], "MB/s", total_mb / total_s["target"]
    )
    for name, agent in federation.agents.items():
        cpu_s = agent.cpu_seconds() - cpu_before_s[name]
        report.add(f"logs: CPU of the {name}'s agent", 1000 * cpu_s / total_mb, "ms/MB")


async def main() -> None:
    """Run the benchmark on two new clusters, each with a real kubelet."""
    options = parse_arguments(__doc__)
    install()
    report = Report("streams")
    roles = {"source": "--source", "target": "--target"}
    async with Federation(
        "source", "target", options=BARE, roles=roles, node=NodeOptions()
    ) as federation:
        await measure(federation, report, short=options.short)
    report.show()


if __name__ == "__main__":
    asyncio.run(main())
