"""The benchmark results that the manual's performance page shows, grouped by table."""

from __future__ import annotations

from typing import Final, NamedTuple


class PageRow(NamedTuple):
    """One row of a table on the performance page.

    Attributes:
        label: The description that readers see.
        bench: The name of the benchmark.
        case: The name of the result in the benchmark's saved run.
    """

    label: str
    bench: str
    case: str


_SMALL: Final = "5 clusters of 100 nodes, 10,000 pods in total"
_MEDIUM: Final = "20 clusters of 1,000 nodes, 200,000 pods in total"
_LARGE: Final = "100 clusters of 5,000 nodes, 2,000,000 pods in total"
_POD_TABLE: Final = "pod table, 100,000 pods"
_LONGER_LOG: Final = "ten times the log"
_SOURCE_MEMORY: Final = "source's agent memory"
_TARGET_MEMORY: Final = "target's agent memory"
_FULL: Final = "10 x 100 nodes, backlog 10,000"
_MANY_CLUSTERS: Final = "100 x 100 nodes, backlog 10,000"

TABLES: Final = {
    "startup": (
        PageRow("One local pod, median", "kubernetes", "single: create to Running at home, p50"),
        PageRow("One local pod, p99", "kubernetes", "single: create to Running at home, p99"),
        PageRow("One remote pod, median", "kubernetes", "single: create to Running elsewhere, p50"),
        PageRow("One remote pod, p99", "kubernetes", "single: create to Running elsewhere, p99"),
        PageRow("300 local pods at once", "kubernetes", "burst 300 at home: until Running"),
        PageRow("300 remote pods at once", "kubernetes", "burst 300 elsewhere: until Running"),
        PageRow("Deleting 300 local pods", "kubernetes", "delete 300 at home"),
        PageRow("Deleting 300 remote pods", "kubernetes", "delete 300 elsewhere"),
    ),
    "scheduler": (
        PageRow("Decision latency at 100 pods/s, p99", "pipeline", "100 pods/s: p99, sync always"),
        PageRow(
            "Decision latency at 1,000 pods/s, p99", "pipeline", "1000 pods/s: p99, sync always"
        ),
        PageRow("Highest throughput", "pipeline", "saturation, sync always"),
    ),
    "full_fleet": (
        PageRow(
            "Cycle after one pod ends, median", "full_fleet", f"{_FULL}: cycle after one pod ends"
        ),
        PageRow(
            "Cycle after heartbeats only, median", "full_fleet", f"{_FULL}: cycle after heartbeats"
        ),
        PageRow("Cycle with 100 clusters, p99", "full_fleet", f"{_MANY_CLUSTERS}: cycle, p99"),
        PageRow(
            "Two scheduler processes with 100 clusters",
            "full_fleet",
            f"{_MANY_CLUSTERS}, two schedulers: takeovers",
        ),
        PageRow(
            "Log growth per ended pod with ten times the backlog",
            "full_fleet",
            "10 x 100 nodes, backlog 100,000: log for one ended pod",
        ),
    ),
    "fleet_growth": tuple(
        PageRow(
            f"Ten times the {name}", "full_fleet", f"ten times the {name}: cycle after one pod ends"
        )
        for name in ("backlog", "nodes", "clusters")
    ),
    "memory": (
        PageRow(_SMALL, "scale", "memory, highest, small"),
        PageRow(_MEDIUM, "scale", "memory, highest, medium"),
        PageRow(_LARGE, "scale", "memory, highest"),
    ),
    "pauses": (
        PageRow(_SMALL, "scale", "steady: cycle, longest, small"),
        PageRow(_MEDIUM, "scale", "steady: cycle, longest, medium"),
        PageRow(_LARGE, "scale", "steady: cycle, longest"),
    ),
    "fair_sharing": (
        PageRow(
            "Wait of 10 pods behind 2,000 of the same source",
            "fair_sharing",
            "wait behind a burst from the same source",
        ),
        PageRow(
            "Wait of 10 pods behind 2,000 of another source",
            "fair_sharing",
            "wait behind a burst from another source",
        ),
        PageRow(
            "Slots of a team with three times its rival's weight",
            "fair_sharing",
            "slots for weight 3, against weight 1 with 50 namespaces",
        ),
    ),
    "fairness": (
        PageRow(
            "Behind 100,000 identical pods",
            "backlog",
            "stranger, 100000 pods of one namespace that fit: delay",
        ),
        PageRow(
            "Behind 10,000 pods of different shapes",
            "backlog",
            "stranger, 10000 distinct shapes: delay",
        ),
        PageRow(
            "Behind 10,000 pods with 1,000 affinity terms each",
            "backlog",
            "stranger, 10000 pods with 1,000 terms: delay",
        ),
    ),
    "agent": (
        PageRow("Memory after reporting the whole cluster twice", "agent", "memory after it"),
        PageRow("CPU in an idle cluster", "agent", "CPU at rest"),
        PageRow("CPU with 100 pod changes per second", "agent", "CPU while pods come and go"),
        PageRow("Time from the start to the first full report", "agent", "start to full resync"),
    ),
    "agent_memory": (
        PageRow("Agent with 100 elected pods", "sizing", "agent memory with 100 pods"),
        PageRow(
            "Additional memory while pods arrive",
            "sizing",
            "additional agent memory while pods arrive",
        ),
        PageRow("Each waiting pod, in its source", "sizing", f"{_SOURCE_MEMORY}: waiting pod"),
        PageRow("Each running pod, in its source", "sizing", f"{_SOURCE_MEMORY}: running pod"),
        PageRow("Each finished pod, in its source", "sizing", f"{_SOURCE_MEMORY}: finished pod"),
        PageRow("Each running pod, in its target", "sizing", f"{_TARGET_MEMORY}: running pod"),
        PageRow("Each finished pod, in its target", "sizing", f"{_TARGET_MEMORY}: finished pod"),
    ),
    "takeover": (
        PageRow(
            "Takeover with 60 hours of events", "agent_takeover", "takeover with an old log, median"
        ),
        PageRow(
            "Data read in that takeover", "agent_takeover", "data read with an old log, median"
        ),
        PageRow(
            "Takeover while the previous schema is held",
            "agent_takeover",
            "takeover with a held schema, median",
        ),
        PageRow(
            "Data read in that takeover", "agent_takeover", "data read with a held schema, median"
        ),
    ),
    "kubectl": (
        PageRow("`kubectl logs`, time to the first byte", "streams", "logs: first byte, p50"),
        PageRow("`kubectl logs`, throughput", "streams", "logs: throughput"),
        PageRow("`kubectl exec`, time to run `echo`", "streams", "exec: echo, p50"),
    ),
    "tunnel": (
        PageRow("One download at a round-trip time of 60 ms", "tunnel", "download, 60 ms"),
        PageRow("One upload at a round-trip time of 60 ms", "tunnel", "upload, 60 ms"),
        PageRow("One download without delay", "tunnel", "download, 0 ms"),
        PageRow("New connections", "tunnel", "new connections"),
        PageRow("CPU time for a GiB", "tunnel", "CPU for a GiB: relays and NATS"),
        PageRow(
            "CPU time for a GiB, with NATS set up for production",
            "tunnel",
            "CPU for a GiB, production values: relays and NATS",
        ),
        PageRow("Memory of both relays and NATS", "tunnel", "memory of relays and NATS"),
        PageRow(
            "Memory of NATS set up for production", "tunnel", "memory of NATS, production values"
        ),
        PageRow(
            "CPU time for a new connection, 16 clients",
            "tunnel",
            "CPU for a new connection, 16 at a time: relays and NATS",
        ),
        PageRow(
            "CPU time for a new connection, one client",
            "tunnel",
            "CPU for a new connection, one at a time: relays and NATS",
        ),
        PageRow("Memory with 1,000 idle connections", "tunnel", "memory, 1,000 idle connections"),
        PageRow(
            "Memory with 1,000 connections whose readers have stalled",
            "tunnel",
            "memory, 1,000 stalled connections",
        ),
        PageRow("Decision latency during 50 MiB/s, p99", "tunnel", "scheduling, 50 MiB/s: p99"),
        PageRow(
            "Decision latency at the default bandwidth limit, p99",
            "tunnel",
            "scheduling, full speed: p99",
        ),
    ),
    "queries": (
        PageRow("Replaying the event log", "replay", "fold 1,000,271 events"),
        PageRow("`mcs what-if`, reading one pod", "replay", "what-if: reading, a pod"),
        PageRow("`mcs what-if`, simulating one pod", "replay", "what-if: each run, a pod"),
    ),
    "why": (
        PageRow("CPU time", "questions", "why POD against status: CPU"),
        PageRow("Duration at 70 ms from NATS", "questions", "why POD against status: at 70 ms"),
    ),
    "questions": (
        PageRow("`mcs why POD`, CPU time", "questions", f"why POD, {_LONGER_LOG}: CPU"),
        PageRow("`mcs why POD`, data read", "questions", f"why POD, {_LONGER_LOG}: received"),
        PageRow(
            "`mcs why POD`, duration at 70 ms from NATS",
            "questions",
            f"why POD, {_LONGER_LOG}: at 70 ms",
        ),
        PageRow(
            "`mcs why` with a mistyped name, CPU time",
            "questions",
            f"why no-such-pod, {_LONGER_LOG}: CPU",
        ),
        PageRow("`mcs log POD`, CPU time", "questions", f"log POD, {_LONGER_LOG}: CPU"),
    ),
    "ui": (
        PageRow("Opening a past point in time, p99", "page", "moment: p99"),
        PageRow("Opening a pod's history, p99", "page", "pod: p99"),
        PageRow(
            "Showing a live change in 100 clusters of 5,000 nodes, p99",
            "page",
            "live, 100 clusters of 5,000 nodes: p99",
        ),
        PageRow("Memory of `mcs ui`", "page", "memory"),
    ),
    "disk": (
        PageRow("Life of a minimal local pod", "sizing", "log: minimal local pod"),
        PageRow("Life of a minimal remote pod", "sizing", "log: minimal remote pod"),
        PageRow("Life of a typical local pod", "sizing", "log: typical local pod"),
        PageRow("Life of a typical remote pod", "sizing", "log: typical remote pod"),
        PageRow(
            "Extra compactions for a typical remote pod, computed upper limit",
            "sizing",
            "log: extra compactions for a typical remote pod, at most",
        ),
        PageRow("Life of a pod that is not elected", "sizing", "log: typical other pod"),
        PageRow(
            "A running typical pod, in each compaction",
            "sizing",
            "log: running typical pod, per compaction",
        ),
        PageRow("A running typical pod, in each snapshot", "sizing", "snapshot: running pod"),
        PageRow("Heartbeats of a cluster, per day", "sizing", "log: cluster, per day"),
        PageRow(
            "Heartbeats of a busy scheduler, per day", "sizing", "log: busy scheduler, per day"
        ),
        PageRow(
            "Compressed size on a single NATS server",
            "sizing",
            "disk of each server with 1, as a share of the log",
        ),
    ),
    "pods": (
        PageRow("A search, median", "page", f"{_POD_TABLE}, search in Chromium: p50"),
        PageRow("A search, p99", "page", f"{_POD_TABLE}, search in Chromium: p99"),
        PageRow("The next page, median", "page", f"{_POD_TABLE}, next page in Chromium: p50"),
        PageRow("The next page, p99", "page", f"{_POD_TABLE}, next page in Chromium: p99"),
        PageRow(
            "Any page in any order, without a browser, p99", "page", f"{_POD_TABLE}, page: p99"
        ),
    ),
}
