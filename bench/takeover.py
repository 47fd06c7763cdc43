"""Measure how long a standby scheduler needs to take over after `kill -9` of the active one.

    python -m bench.takeover [--short] [--rounds 20]

The benchmark runs real NATS, two real control planes and two schedulers. Each round kills the
active scheduler and immediately creates a pod. It then reads from DECISIONS when the standby took
over and when it placed the pod. A standby takes over after two seconds without a message from the
active scheduler, so that timeout is the floor (baseline).
"""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Callable
from typing import Any, NamedTuple, Self

from bench.report import Report, median, parse_arguments, percentile
from mcs.events import codec
from mcs.events.decisions import PodPlaced, SchedulerClaimed
from mcs.ports import Stream
from mcs.settings import SchedulerSettings
from tools.cluster.commands import BARE
from tools.federation import Federation
from tools.process.processes import Process

_NS = 1_000_000_000
_ACTIVE = re.compile(r"active: term (\d+)")
_FOLDED = re.compile(r"folded .* messages in")
POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {
        "annotations": {"multicluster.admiralty.io/elect": "", "kwok.mcs/run-for": "1s"},
    },
    "spec": {
        "containers": [
            {"name": "main", "image": "busybox", "resources": {"requests": {"cpu": "100m"}}}
        ]
    },
}


class TakeoverTimes(NamedTuple):
    """The seconds from killing the scheduler until the standby's claim and its first placement."""

    claimed_s: float
    placed_s: float


class DecisionReader:
    """A reader of new decisions that reports their server timestamps."""

    def __init__(self, log: Any, reader: Any) -> None:
        self._log, self._reader = log, reader

    @classmethod
    async def begin(cls, federation: Federation) -> Self:
        """Connect to NATS, and start reading at the current end of DECISIONS."""
        log = await federation.connect("bench takeover")
        last = (await log.info(Stream.DECISIONS)).last
        return cls(log, await log.read(Stream.DECISIONS, after=last))

    async def wait_for_event(self, matches: Callable[[Any], bool]) -> float:
        """Wait for the next matching event, and return the Unix time at which it was stored."""
        async with asyncio.timeout(120):
            while True:
                for stored in await self._reader.next(limit=1):
                    frame, _ = codec.decode_decision(stored.subject, stored.data)
                    if any(map(matches, frame.events)):
                        return float(stored.time_ns) / _NS

    async def close(self) -> None:
        """Close the connection to NATS."""
        await self._log.close()


def find_active_scheduler(schedulers: list[Process]) -> Process:
    """Return the running scheduler whose process log shows the highest term."""

    def term(scheduler: Process) -> int:
        return max(map(int, _ACTIVE.findall(scheduler.log.read_text())), default=0)

    return max(
        (scheduler_process for scheduler_process in schedulers if scheduler_process.running),
        key=term,
    )


async def measure_takeover(federation: Federation, name: str) -> TakeoverTimes:
    """Kill the active scheduler, time the standby's takeover, and restart the killed process."""
    victim, api = find_active_scheduler(federation.schedulers), federation.planes["c1"].api
    body = {**POD, "metadata": {**POD["metadata"], "name": name}}  # type: ignore[dict-item]
    decisions = await DecisionReader.begin(federation)
    try:
        killed_s = time.time()
        victim.kill()
        created = await api.create("/api/v1/namespaces/default/pods", body)
        uid = created["metadata"]["uid"]
        claimed_s = await decisions.wait_for_event(
            lambda event: isinstance(event, SchedulerClaimed)
        )
        placed_s = await decisions.wait_for_event(
            lambda event: isinstance(event, PodPlaced) and event.uid == uid
        )
    finally:
        await decisions.close()
    before = len(_FOLDED.findall(victim.log.read_text()))
    await victim.start()
    await federation.wait(
        "a standby", lambda: len(_FOLDED.findall(victim.log.read_text())) > before
    )
    await api.wait_pod(name, "Succeeded", timeout_s=90)
    return TakeoverTimes(claimed_s - killed_s, placed_s - killed_s)


async def main() -> None:
    """Measure several takeovers between the same two schedulers."""
    options = parse_arguments(__doc__, rounds=20)
    rounds = 10 if options.short else options.rounds
    sync = {"jetstream": {"sync_interval": "always"}}
    async with Federation("c1", "c2", options=BARE, nats=sync) as federation:
        for plane in federation.planes.values():
            await plane.add_nodes(2)
        await federation.add_scheduler()
        takeovers = [
            await measure_takeover(federation, f"round-{number}") for number in range(rounds)
        ]
    report, floor = Report("takeover"), SchedulerSettings().silence_s
    for what, values in (
        ("kill -9 to the claim", [takeover.claimed_s for takeover in takeovers]),
        ("kill -9 to a new pod placed", [takeover.placed_s for takeover in takeovers]),
    ):
        report.add(f"{what}, median of {rounds}", median(values), "s", floor)
        report.add(f"{what}, p90", percentile(values, 90), "s", floor)
        report.add(f"{what}, worst", max(values), "s", floor)
    report.show()


if __name__ == "__main__":
    asyncio.run(main())
