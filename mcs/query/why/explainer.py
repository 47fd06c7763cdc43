"""Explains a pod's placement, reading only the relevant messages."""

from __future__ import annotations

import asyncio
import math
from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from functools import cache

import msgspec

from mcs.decisions.placement.verdict_basis import Fact
from mcs.events.decisions import PodDeferred
from mcs.log.points_in_time import ResolvedPointInTime, read_decision_frame
from mcs.log.positions import StreamPositions, read_timestamp_ns
from mcs.log.reader import merge_chronologically
from mcs.names import PodKey
from mcs.planning.forecast import forecast
from mcs.ports import EventLog, StoredMessage, Stream
from mcs.projections.state import State
from mcs.query.cache.fact_sources import VerdictEvidenceIndex, get_facts_changed_by_line
from mcs.query.cache.log_cache import LogCache
from mcs.query.pods.lookup import find_pod_uids_by_name
from mcs.query.pods.references import NameArgument
from mcs.query.pods.shared_deferrals import ends_wait
from mcs.query.why.comparison import (
    ClusterFitChange,
    add_decision_times,
    compare_placement_options,
    find_placement_options,
)
from mcs.query.why.explanation import (
    ProxyExplanation,
    ProxyExplanationBuilder,
    build_proxy_explanation,
    get_preempted_uids,
)
from mcs.query.why.reservations import add_start_times
from mcs.query.why.why_json import VerdictEvidence, explanation_to_json
from mcs.text.amounts import format_iso_time
from mcs.text.log_lines import LogFormatter, LogLine
from mcs.text.styled_text import to_plain_text


class PodFitComparison(msgspec.Struct, frozen=True, kw_only=True):
    """The changes, since the Unix time `since_ns`, in where a pod fits in each cluster."""

    since_ns: int
    clusters: list[ClusterFitChange]


class PodExplanation(msgspec.Struct, frozen=True, kw_only=True):
    """The result of `mcs why` for one pod.

    Attributes:
        explanation: The pod's events, its state, and each cluster's verdict.
        evidence: The events on which the verdicts are based.
        comparison: The changes since an earlier point in time, if they were requested.
        left_out: The parts of the answer that were left out, because they need the whole log.
    """

    explanation: ProxyExplanation
    evidence: VerdictEvidence
    comparison: PodFitComparison | None = None
    left_out: tuple[str, ...] = ()

    def to_json(self) -> dict[str, object]:
        """Return the data that `mcs why --json` prints."""
        data = explanation_to_json(self.explanation, self.evidence)
        if self.comparison is not None:
            since, clusters = format_iso_time(self.comparison.since_ns), self.comparison.clusters
            data["compared"] = {"time": since, "clusters": clusters}
        if self.left_out:
            data["left_out"] = self.left_out
        return data


class Explainer(ABC):
    """The implementation of one `mcs why` request. Create a new instance for each request."""

    def __init__(self, log: EventLog, moment: ResolvedPointInTime, at: str) -> None:
        """Prepare to explain pods at a point in time.

        `at` is that point in time as the user wrote it, or an empty string for the present.
        """
        self._log = log
        self._moment = moment
        self._at = at
        self._formatter = LogFormatter()
        self._sources = VerdictEvidenceIndex()

    async def explain(
        self,
        pod: PodKey | NameArgument,
        cluster: str = "",
        *,
        with_forecast: bool = False,
        with_evidence: bool = False,
        compare: ResolvedPointInTime | None = None,
    ) -> list[PodExplanation]:
        """Explain the placement of each pod that has had a name, oldest pod first.

        Args:
            pod: The name. If it has several meanings, the first pod that exists is used.
            cluster: The source cluster, or an empty string for any.
            with_forecast: Whether to forecast when a waiting pod starts, which takes seconds.
            with_evidence: Whether to read the events behind the verdicts, which can be many.
            compare: An earlier point in time to compare with.

        Raises:
            NotInLog: There is no such pod.
        """
        explanations = await self._build_explanations(pod, cluster, with_forecast=with_forecast)
        evidence = await self._read_evidence(explanations) if with_evidence else {}
        return [
            PodExplanation(
                explanation=each,
                evidence=evidence,
                comparison=None if compare is None else await self._compare(compare, each.uid),
                left_out=self._list_left_out(),
            )
            for each in explanations
        ]

    async def _build_explanations(
        self, pod: PodKey | NameArgument, cluster: str, *, with_forecast: bool
    ) -> list[ProxyExplanation]:
        uids, lines = await self._read_pod_events(pod, cluster)
        names = self._formatter.names
        builders = [
            ProxyExplanationBuilder.from_log_lines(uid, names.proxies[uid], lines) for uid in uids
        ]
        for builder in builders:
            if builder.decisions:
                await self._replay_last_decision(builder)
        state = await self._load_state()
        names.record_state(state)
        waiting = [
            uid for uid in uids if with_forecast and state.backlog.queue.get_equivalence_class(uid)
        ]
        forecasts = forecast(state, waiting)
        explanations = [
            build_proxy_explanation(
                builder,
                state,
                self._moment.time_ns,
                self._sources,
                past=bool(self._at),
                forecast=forecasts.get(builder.uid),
            )
            for builder in builders
        ]
        # The state can change while the log is read, so the explanations are built first.
        return [await self._add_reservation_times(each) for each in explanations]

    async def _add_reservation_times(self, explanation: ProxyExplanation) -> ProxyExplanation:
        """Read since when the nodes are reserved for a pod or for its gang."""
        if (own := explanation.reservations.own) is None:
            return explanation
        lines = await self._read_reservation_events(own.uid)
        replace = msgspec.structs.replace
        reservations = replace(explanation.reservations, own=add_start_times(own, lines))
        # The answer was built from the state alone, so its sentences lack the times.
        before, after = (
            map(to_plain_text, each.list_sentences())
            for each in (explanation.reservations, reservations)
        )
        with_times = dict(zip(before, after, strict=True))
        details = tuple(with_times.get(each, each) for each in explanation.answer.details)
        answer = replace(explanation.answer, details=details)
        return replace(explanation, answer=answer, reservations=reservations)

    async def _replay_last_decision(self, builder: ProxyExplanationBuilder) -> None:
        """Recompute the clusters' verdicts that led to the last decision about the pod."""
        last = max(builder.decisions)
        frame = await read_decision_frame(self._log, last)
        first = last - frame.index
        state = await self._load_state(StreamPositions(first - 1, frame.based_on))
        builder.record_verdicts(state, frame)
        # The explanation of a verdict can mention other pods, and bookings that were made
        # earlier in the same cycle. Collect the names of those pods from the state. Then read the
        # cycle's frames to find the decisions that made those bookings.
        self._formatter.names.record_state(state)
        sequences = range(first, first + frame.count)
        cycle = await asyncio.gather(*(self._log.get(Stream.DECISIONS, each) for each in sequences))
        for line in self._format(filter(None, cycle)):
            self._sources.add(line)

    async def _read_evidence(self, explanations: list[ProxyExplanation]) -> VerdictEvidence:
        """Read the events on which the verdicts are based."""
        wanted = defaultdict[StreamPositions, set[Fact]](set)
        for explanation in explanations:
            for verdicts in filter(None, (explanation.last_decision, explanation.now)):
                for row in verdicts.verdicts:
                    wanted[verdicts.position].update(row.basis.facts)
        evidence = {}
        for position, facts in wanted.items():
            changes = await self._find_last_changes(facts, position)
            for line in self._format(merge_chronologically(changes.values())):
                for fact in get_facts_changed_by_line(line):
                    if fact in changes and changes[fact].sequence == line.sequence:
                        evidence[fact, position] = line
        return evidence

    async def _compare(self, earlier: ResolvedPointInTime, uid: str) -> PodFitComparison:
        """Find out what has changed for a pod in each cluster since an earlier point in time."""
        ends = self._moment.ends
        proxy = (await self._load_state(ends)).backlog.proxies.get(uid)
        if proxy is None:
            return PodFitComparison(since_ns=earlier.time_ns, clusters=[])
        proxy = msgspec.structs.replace(proxy, backoff={})
        # Loading a state can modify the state that was returned last, so finish using the earlier
        # state before requesting the later one.
        before = find_placement_options(await self._load_state(earlier.ends), proxy)
        clusters = compare_placement_options(before, await self._load_state(ends), proxy)
        decisions = {holder.decision for row in clusters for holder in row.holders}
        times = {
            each: await read_timestamp_ns(self._log, Stream.DECISIONS, each) for each in decisions
        }
        return PodFitComparison(
            since_ns=earlier.time_ns, clusters=add_decision_times(clusters, times)
        )

    def _format(self, messages: Iterable[StoredMessage]) -> list[LogLine]:
        return [line for stored in messages for line in self._formatter.format_message(stored)]

    def _list_left_out(self) -> tuple[str, ...]:
        """Describe each part of the answer that needs an unread part of the log."""
        return ()

    @abstractmethod
    async def _load_state(self, position: StreamPositions | None = None) -> State:
        """Return the state at a position, or else at the time that is explained.

        A later call can modify the returned state.
        """

    @abstractmethod
    async def _read_pod_events(
        self, pod: PodKey | NameArgument, cluster: str, /
    ) -> tuple[list[str], list[LogLine]]:
        """Return the uids of the pods with a name, and the events of all messages about them."""

    @abstractmethod
    async def _read_reservation_events(self, uid: str, /) -> list[LogLine]:
        """Return events that include the reservations of the pod with this uid."""

    @abstractmethod
    async def _find_last_changes(
        self, facts: Collection[Fact], position: StreamPositions
    ) -> dict[Fact, StoredMessage]:
        """Return the last message up to a position that changed each fact, if there is one."""


class PodExplainer(Explainer):
    """An explainer that finds the relevant messages and states in the log cache."""

    def __init__(
        self, log: EventLog, cache: LogCache, moment: ResolvedPointInTime, at: str = ""
    ) -> None:
        super().__init__(log, moment, at)
        self._cache = cache

    async def _load_state(self, position: StreamPositions | None = None) -> State:
        if position is None and not self._at:
            return self._cache.state
        return await self._cache.at(position or self._moment.ends)

    async def _read_reservation_events(self, uid: str) -> list[LogLine]:
        return self._format(await self._read(self._find_messages([uid])))

    async def _find_last_changes(
        self, facts: Collection[Fact], position: StreamPositions
    ) -> dict[Fact, StoredMessage]:
        found = {}
        for fact in facts:
            message = self._cache.find_last_change(fact, position)
            if message is not None and (stored := await self._log.get(*message)) is not None:
                found[fact] = stored
        return found

    async def _read_pod_events(
        self, pod: PodKey | NameArgument, cluster: str
    ) -> tuple[list[str], list[LogLine]]:
        # The cache indexes the events of delegates by pod uid and not by pod name. First read the
        # messages that contain the pod's name, to find the uids of the pods with that name.
        keys = (pod,) if isinstance(pod, PodKey) else pod.pods
        by_name, first_pass = self._find_messages(map(str, keys)), LogFormatter()
        lines = [
            line
            for stored in await self._read(by_name)
            for line in first_pass.format_message(stored)
        ]
        named = dict(first_pass.names.proxies)
        wanted = (keys[0].namespace, keys[0].name)
        if not self._at:
            first_pass.names.record_state(self._cache.state)
        elif not any(each[1:] == wanted and cluster in {"", each[0]} for each in named.values()):
            # No indexed message has the pod's name, possibly because the log was trimmed. Look for
            # the name in the state at the requested time.
            first_pass.names.record_state(await self._cache.at(self._moment.ends))
        uids = find_pod_uids_by_name(first_pass.names, pod, cluster, self._at)
        if not named.keys() >= set(uids):
            self._formatter.names = first_pass.names

        # The pods that are being explained might have preempted other pods. Read the messages about
        # the preempted pods too, so that the formatter can print their names.
        victims = {uid for line in lines for uid in get_preempted_uids(line)}
        for stored in await self._read(self._find_messages(victims)):
            self._formatter.format_message(stored)
        messages = await self._read([*by_name, *self._find_messages(uids)])
        updates = await self._read_class_updates([line for line in lines if line.uid in uids])
        return uids, self._format(merge_chronologically([*messages, *updates]))

    async def _read_class_updates(self, lines: Sequence[LogLine]) -> list[StoredMessage]:
        """Read the deferrals that changed why these pods waited, even if they name other pods."""
        updates = []
        # The time at which each pod got its next deferral of its own, or stopped waiting.
        until_ns: dict[str, int] = {}
        find_messages = cache(self._cache.find_messages)
        for line in reversed(lines):
            event = line.event
            if isinstance(event, PodDeferred) and event.equivalence_class:
                for stream, sequence in sorted(find_messages(event.equivalence_class)):
                    if stream is line.stream and sequence > line.sequence:
                        found = await self._read([(stream, sequence)])
                        if not found or found[0].time_ns > until_ns.get(line.uid, math.inf):
                            break
                        updates += found
            if isinstance(event, PodDeferred) or ends_wait(line):
                until_ns[line.uid] = line.time_ns
        return updates

    def _find_messages(self, keys: Iterable[str]) -> list[tuple[Stream, int]]:
        return [message for key in keys for message in self._cache.find_messages(key)]

    async def _read(self, messages: Iterable[tuple[Stream, int]]) -> list[StoredMessage]:
        """Read the given messages in chronological order, up to the time being explained."""
        found = []
        for stream, sequence in sorted(set(messages)):
            if sequence <= self._moment.ends.get_sequence(stream):
                stored = await self._log.get(stream, sequence)
                if stored is not None:
                    found.append(stored)
        return merge_chronologically(found)
