"""Timing of the stages of a pod's startup, from log timestamps and watches of both clusters.

Stage        From                        To
webhook      create request sent         API server responds (plain pods have this stage too)
observe      proxy created               `proxy.observed` stored
decide       `proxy.observed` stored     `pod.placed` stored
create       `pod.placed` stored         delegate created
target bind  delegate created            delegate bound by the target's kube-scheduler
start        delegate bound              delegate Running
proxy bind   delegate bound              proxy bound
feedback     delegate Running            proxy Running
"""

from __future__ import annotations

from collections.abc import Mapping

from bench.kubernetes_client import PodTimestamps
from bench.report import Report, median, percentile
from mcs.adapters.nats.event_log import JetStream
from mcs.events import codec
from mcs.events.decisions import PodPlaced
from mcs.events.observations import ProxyObserved
from mcs.ports import Stream
from tools.federation import Federation


class PlacementTrace:
    """A reader of the times at which proxies are observed and placed after a starting point."""

    def __init__(self, log: JetStream, after: Mapping[Stream, int]) -> None:
        self._log, self._after = log, after

    @classmethod
    async def begin(cls, federation: Federation) -> PlacementTrace:
        """Connect to NATS, and start at the current end of both streams. Call `close` when done."""
        log = await federation.connect()
        return cls(log, {stream: (await log.info(stream)).last for stream in Stream})

    async def close(self) -> None:
        """Close the connection to NATS."""
        await self._log.close()

    async def read_times(self) -> tuple[dict[str, float], dict[str, float]]:
        """Return the Unix times at which proxies were observed and placed, each by pod name."""
        observed: dict[str, float] = {}
        placed: dict[str, float] = {}
        for stream in Stream:
            last = (await self._log.info(stream)).last
            reader = await self._log.read(stream, after=self._after[stream])
            position = self._after[stream]
            while position < last:
                for stored in await reader.next(limit=1000):
                    position = stored.sequence
                    decode = codec.decode_decision
                    if stream is Stream.OBSERVATIONS:
                        decode = codec.decode_observation  # type: ignore[assignment]
                    frame, _ = decode(stored.subject, stored.data)
                    for event in frame.events:
                        if isinstance(event, ProxyObserved):
                            observed.setdefault(event.name, stored.time_ns / 1e9)
                        elif isinstance(event, PodPlaced):
                            placed.setdefault(event.name, stored.time_ns / 1e9)
            await reader.close()
        return observed, placed


async def report_stages(
    report: Report,
    case: str,
    trace: PlacementTrace,
    *,
    answered: Mapping[str, tuple[float, float]],
    proxies: Mapping[str, PodTimestamps],
    delegates: Mapping[str, PodTimestamps],
) -> None:
    """Report the median and the 90th percentile of each stage of pod startup.

    Args:
        report: The report to add the results to.
        case: The prefix of the case names.
        trace: The source of the log timestamps.
        answered: The times of each pod's create request and of its response.
        proxies: The recorded times of the proxies.
        delegates: The recorded times of the delegates, by the name of their proxy.
    """
    observed, placed = await trace.read_times()
    stages: dict[str, list[float]] = {}
    for name, (sent, done) in answered.items():
        proxy, delegate = proxies[name], delegates[name]
        for stage, begin, end in (
            ("webhook", sent, done),
            ("observe", proxy.created, observed.get(name)),
            ("decide", observed.get(name), placed.get(name)),
            ("create", placed.get(name), delegate.created),
            ("target bind", delegate.created, delegate.bound),
            ("start", delegate.bound, delegate.running),
            ("proxy bind", delegate.bound, proxy.bound),
            ("feedback", delegate.running, proxy.running),
        ):
            if begin is not None and end is not None:
                stages.setdefault(stage, []).append(max(0.0, end - begin) * 1000)
    for stage, values in stages.items():
        report.add(f"{case}: stage {stage}, p50", median(values), "ms")
        report.add(f"{case}: stage {stage}, p90", percentile(values, 90), "ms")
