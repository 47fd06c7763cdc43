"""Measure how long a distant agent needs to take over, with an old log and with a new log.

    python -m bench.agent_takeover [--short] [--rounds 5]

Each federation has two real control planes and eight imitated clusters, and every agent is 70 ms
away from NATS. The old log holds 60 hours of heartbeats, and 100 finished pods for each hour. Each
round restarts a source's agent, and ends when the agent has renewed the Lease of a virtual node and
a new remote pod is Running. The floor (baseline) is the same restart with a new log.

A third federation holds the previous schema, which has no summaries. Its log has the worst age for
that case: the last daily compaction is a day old.
"""

from __future__ import annotations

import asyncio
import time
from typing import Final, NamedTuple

from bench.report import Report, median, parse_arguments, print_progress
from mcs.events.frames import SCHEMA
from tools.aging.federation import AgedFederation
from tools.aging.history import RETENTION_HOURS, LogAge
from tools.cluster.commands import BARE

_IMITATED_CLUSTERS: Final = 8
_LAST_SCHEMA_WITHOUT_SUMMARIES: Final = 20
_NEW_LOG: Final = LogAge(hours=0.01, heartbeat_s=300, pods_per_hour=0)
_NODE_LEASE: Final = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/mcs-c2"
_ANNOTATIONS: Final = {
    "multicluster.admiralty.io/elect": "",
    "multicluster.admiralty.io/clustername": "c2",
}


class Takeover(NamedTuple):
    """The duration of a takeover, and the amount of data that the agent received from NATS."""

    seconds: float
    received_mb: float


async def run_remote_pod(federation: AgedFederation, name: str) -> None:
    """Create a pod in c1 that must run in c2, and wait until it is Running."""
    api = federation.planes["c1"].api
    pod = {
        "metadata": {"name": name, "annotations": _ANNOTATIONS},
        "spec": {"containers": [{"name": "main", "image": "busybox"}]},
    }
    await api.create("/api/v1/namespaces/default/pods", pod)
    await api.wait_pod(name, "Running", timeout_s=900)


async def measure_takeover(federation: AgedFederation, name: str) -> Takeover:
    """Restart the agent of c1, and measure from the moment at which it serves its webhook."""
    agent, api = federation.agents["c1"], federation.planes["c1"].api
    link = federation.links[agent.name]
    await asyncio.to_thread(agent.stop)
    renewed = (await api.get(_NODE_LEASE))["spec"]["renewTime"]
    received_bytes = link.received_bytes
    await agent.start()
    began_s = time.monotonic()
    await run_remote_pod(federation, name)
    await api.wait(_NODE_LEASE, lambda lease: lease["spec"]["renewTime"] != renewed, timeout_s=900)
    return Takeover(time.monotonic() - began_s, (link.received_bytes - received_bytes) / 1e6)


async def measure_federation(age: LogAge, rounds: int) -> list[Takeover]:
    """Start a federation with a log of this age, and measure several takeovers."""
    print_progress(f"starting a federation with a log of {age.hours:.0f} hours")
    policy = {"hold-schema": age.schema} if age.schema < SCHEMA else {}
    federation = AgedFederation(
        "c1", "c2", age=age, imitated_clusters=_IMITATED_CLUSTERS, options=BARE, policy=policy
    )
    async with federation:
        await federation.planes["c2"].add_nodes(2)
        await run_remote_pod(federation, "first")
        return [await measure_takeover(federation, f"round-{number}") for number in range(rounds)]


async def main() -> None:
    """Compare the takeovers in an old federation with those in a new federation."""
    options = parse_arguments(__doc__, rounds=5)
    rounds, scale = (3, 0.1) if options.short else (options.rounds, 1.0)
    ages = {
        "an old log": LogAge(hours=scale * RETENTION_HOURS),
        "a held schema": LogAge(hours=scale * 24, schema=_LAST_SCHEMA_WITHOUT_SUMMARIES),
    }
    new_s, new_mb = map(median, zip(*await measure_federation(_NEW_LOG, rounds), strict=True))
    report = Report("agent_takeover")
    for name, age in ages.items():
        old_s, old_mb = map(median, zip(*await measure_federation(age, rounds), strict=True))
        report.add(f"takeover with {name}, median", old_s, "s", new_s)
        report.add(f"data read with {name}, median", old_mb, "MB", new_mb)
    report.show()


if __name__ == "__main__":
    asyncio.run(main())
