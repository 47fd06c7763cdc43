"""Queries that are answered from an in-memory cache of the log, mainly for the web UI."""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from typing import Final

import msgspec

from mcs.log.name_index import NameUse, is_name_absent
from mcs.log.points_in_time import ResolvedPointInTime, include_resulting_decisions
from mcs.log.positions import StreamPositions
from mcs.names import PodKey
from mcs.ports import Stream
from mcs.projections.state import State
from mcs.projections.timeline import Timeline
from mcs.projections.usage import (
    GROUP_FIELDS,
    UsageHours,
    add_usage_totals,
    to_usage_hours,
)
from mcs.query.cache.log_cache import LogCache
from mcs.query.cache.message_index import build_cluster_or_namespace_key, get_clusters_and_namespace
from mcs.query.errors import NotInLog
from mcs.query.get.other_pods import OtherPodCollector
from mcs.query.listings.pods import PodRow
from mcs.query.pods.event_filter import parse_namespaced_pod_name
from mcs.query.pods.references import NameArgument
from mcs.query.progress import QueryProgress
from mcs.query.reader import StateReader
from mcs.query.status.web_view import WebUiFederationView, build_web_view
from mcs.query.why.explainer import PodExplainer, PodExplanation
from mcs.text.log_lines import LogFormatter
from mcs.text.pod_names import PodNameIndex
from mcs.text.styled_text import to_plain_text

_NS_PER_MS: Final = 1_000_000
_PROGRESS_S: Final = 0.2


class PeriodUsage(msgspec.Struct, frozen=True, kw_only=True):
    """The resource usage of pods in a period. The field names are JSON keys of the web UI."""

    from_ms: int
    to_ms: int
    rows: list[UsageHours]


class DecisionSummary(msgspec.Struct, frozen=True, kw_only=True):
    """The Unix time and the text of a decision. The field names are JSON keys of the web UI."""

    time_ms: int
    text: str


class CachedHistory:
    """Fast queries about past states, answered from an in-memory cache that `follow` fills.

    A query makes the cache read the part of the log that the query needs, and waits for that.

    Attributes:
        cache: The cache, which also has the current state and reports its changes.
    """

    def __init__(self, reader: StateReader, cache: LogCache) -> None:
        self._reader = reader
        self.cache = cache

    async def follow(self) -> None:
        """Fill the cache and, for a log in NATS, keep adding new messages until cancelled."""
        await self.cache.follow(live=self._reader.export is None)

    async def fill_cache(self) -> None:
        """Fill the cache up to the present end of the log, and report the progress."""
        reading = asyncio.create_task(self.cache.follow(live=False))
        try:
            while not reading.done():
                await asyncio.wait([reading], timeout=_PROGRESS_S)
                percent = int(self.cache.fraction_read * 100)
                self._reader.on_progress(QueryProgress("reading", percent, 100, "% of the log"))
            await reading
        finally:
            reading.cancel()

    async def current_state(self) -> State:
        """Return the state at the end of the log, which the caller must not change."""
        while not self.cache.is_current:
            await self.cache.changed.wait()
        return self.cache.state

    async def locate(self, at: str) -> ResolvedPointInTime:
        """Resolve a point in time to a position in the log."""
        return await self._reader.locate_point_in_time(at)

    async def state_at(self, at: str) -> State:
        """Return the state at a point in time, which the caller must neither change nor keep."""
        if not at:
            return await self.current_state()
        return await self.cache.at((await self.locate(at)).ends)

    async def web_view(self, at: str) -> WebUiFederationView:
        """Return the status at a point in time, in the form that the web UI draws."""
        moment = await self._reader.locate_point_in_time(at)
        return build_web_view(await self.cache.at(moment.ends), moment.time_ns)

    async def list_other_pods(self, cluster: str, node: str, at: str) -> list[PodRow]:
        """Return the non-elected pods that are on a node at a point in time."""
        collector = OtherPodCollector(cluster, node)
        collector.on_attach(await self.state_at(at))
        return await collector.read_rows(self._reader.log)

    async def timeline(self, period: tuple[str, str] | None = None) -> Timeline:
        """Return the timeline that has been read so far, or read that of a period."""
        if period is None:
            return self.cache.get_timeline()
        return await self.cache.read_detailed_timeline(*await self._reader.locate_period(*period))

    async def usage(
        self, since: str, until: str, by: Collection[str] = GROUP_FIELDS
    ) -> PeriodUsage:
        """Return the resources that pods held in a period, grouped by fields of `UsageKey`."""
        begin, end = [
            await include_resulting_decisions(self._reader.log, moment)
            for moment in await self._reader.locate_period(since, until)
        ]
        before = await self.cache.read_usage(begin)
        held = add_usage_totals(await self.cache.read_usage(end), before, -1)
        return PeriodUsage(
            from_ms=begin.time_ns // _NS_PER_MS,
            to_ms=end.time_ns // _NS_PER_MS,
            rows=to_usage_hours(held, by),
        )

    async def next_decision(self, scope: str, at: str, *, backward: bool) -> DecisionSummary | None:
        """Find the decision that follows or precedes a point in time.

        Args:
            scope: The cluster, or the `SOURCE/NAMESPACE`, that the decision must concern.
            at: The point in time.
            backward: Whether to find the preceding decision.
        """
        moment = await self._reader.locate_point_in_time(at)
        await self.cache.read_back_to(moment.ends)
        while True:
            since, is_complete = self.cache.read_since, self.cache.is_complete
            found = await self._find_decision(scope, moment, since, backward=backward)
            if found is not None or is_complete or not backward:
                return found
            await self.cache.read_older_segment(since)

    async def _find_decision(
        self, scope: str, moment: ResolvedPointInTime, since: StreamPositions, *, backward: bool
    ) -> DecisionSummary | None:
        """Search the decisions after `since` as `next_decision` describes."""
        sequences = {
            sequence
            for _, sequence in self.cache.find_messages(build_cluster_or_namespace_key(scope))
            if sequence > since.decisions
        }
        for sequence in sorted(sequences, reverse=backward):
            if (sequence <= moment.ends.decisions) != backward:
                continue
            stored = await self._reader.log.get(Stream.DECISIONS, sequence)
            if stored is None:
                continue
            # The web UI addresses points in time with millisecond precision. Stepping back to a
            # decision in the currently shown millisecond would show the same view again. Skip such
            # decisions.
            time_ms = stored.time_ns // _NS_PER_MS
            if backward and time_ms >= moment.time_ns // _NS_PER_MS:
                continue
            for line in LogFormatter().format_message(stored):
                if line.event is not None and scope in get_clusters_and_namespace(line.event):
                    return DecisionSummary(time_ms=time_ms, text=to_plain_text(line.words))
        return None

    async def explain(
        self,
        pod: str | NameArgument,
        *,
        cluster: str = "",
        at: str = "",
        compare: ResolvedPointInTime | None = None,
        with_forecast: bool = False,
        with_evidence: bool = False,
    ) -> list[PodExplanation]:
        """Explain the placement of each pod that has had the name `pod`.

        `Explainer.explain` describes the arguments.

        Raises:
            NotInLog: There is no such pod.
        """
        key = parse_namespaced_pod_name(pod) if isinstance(pod, str) else pod
        moment = await self._reader.locate_point_in_time(at)
        await self.current_state()
        while True:
            since, is_complete = self.cache.read_since, self.cache.is_complete
            try:
                pods = await PodExplainer(self._reader.log, self.cache, moment, at).explain(
                    key,
                    cluster,
                    with_forecast=with_forecast,
                    with_evidence=with_evidence,
                    compare=compare,
                )
            except NotInLog:
                if is_complete or await self._is_absent_before(key, cluster, since):
                    raise
                # The pod may have been deleted before the part of the log that has been read.
                await self.cache.read_older_segment(since)
                continue
            # The state explains an existing pod, whose events can be as old as the log. For the
            # past, read the older events, after which the web UI repeats its request.
            uid = pods[-1].explanation.uid
            is_past = bool(at) or uid not in self.cache.state.backlog.proxies
            if is_past and self.cache.lacks_older_events(uid):
                await self.cache.request_older_segment()
            return pods

    async def _is_absent_before(
        self, pod: PodKey | NameArgument, cluster: str, position: StreamPositions
    ) -> bool:
        """Return whether the name index proves that the log lacks a pod up to a position."""
        reader = self._reader
        keys = (pod,) if isinstance(pod, PodKey) else pod.pods
        for key in keys:
            use = NameUse(is_pod=True, namespace=key.namespace, source=cluster)
            if not await is_name_absent(
                reader.log, reader.snapshots, key.name, use, upto=position.observations
            ):
                return False
        # The index lacks a pod whose source reported it only before the last trim. The oldest
        # snapshot still contains such a pod.
        names = PodNameIndex()
        names.record_state(await reader.load_initial_state())
        return not any(PodKey(each.namespace, each.name) in keys for each in names.proxies.values())
