"""Explains a pod's placement, using the log cache to read only the relevant messages."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from functools import cache
from heapq import merge

import msgspec

from mcs.events.decisions import PodDeferred
from mcs.log.points_in_time import ResolvedPointInTime, read_decision_frame
from mcs.log.reader import StreamPositions, get_chronological_key, read_timestamp_ns
from mcs.names import PodKey
from mcs.planning.forecast import forecast
from mcs.ports import EventLog, StoredMessage, Stream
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
    """

    explanation: ProxyExplanation
    evidence: VerdictEvidence
    comparison: PodFitComparison | None = None

    def to_json(self) -> dict[str, object]:
        """Return the data that `mcs why --json` prints."""
        data = explanation_to_json(self.explanation, self.evidence)
        if self.comparison is not None:
            since, clusters = format_iso_time(self.comparison.since_ns), self.comparison.clusters
            data["compared"] = {"time": since, "clusters": clusters}
        return data


class PodExplainer:
    """The implementation of one `mcs why` request. Create a new instance for each request."""

    def __init__(
        self, log: EventLog, cache: LogCache, moment: ResolvedPointInTime, at: str = ""
    ) -> None:
        """Prepare to explain pods at a point in time.

        `at` is that point in time as the user wrote it, or an empty string for the present.
        """
        self._log = log
        self._cache = cache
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
        state = await self._cache.at(self._moment.ends) if self._at else self._cache.state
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
        messages = await self._read(self._find_messages([own.uid]))
        lines = [line for stored in messages for line in self._formatter.format_message(stored)]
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

    async def _read_pod_events(
        self, pod: PodKey | NameArgument, cluster: str
    ) -> tuple[list[str], list[LogLine]]:
        """Return the uids of the pods with a name, and the events of all messages about them."""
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
        messages = _sort_chronologically([*messages, *updates])
        return uids, [
            line for stored in messages for line in self._formatter.format_message(stored)
        ]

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

    async def _replay_last_decision(self, builder: ProxyExplanationBuilder) -> None:
        """Recompute the clusters' verdicts that led to the last decision about the pod."""
        last = max(builder.decisions)
        frame = await read_decision_frame(self._log, last)
        first = last - frame.index
        state = await self._cache.at(StreamPositions(first - 1, frame.based_on))
        builder.record_verdicts(state, frame)
        # The explanation of a verdict can mention other pods, and bookings that were made
        # earlier in the same cycle. Collect the names of those pods from the state. Then read the
        # cycle's frames to find the decisions that made those bookings.
        self._formatter.names.record_state(state)
        for sequence in range(first, first + frame.count):
            stored = await self._log.get(Stream.DECISIONS, sequence)
            for line in self._formatter.format_message(stored) if stored is not None else ():
                self._sources.add(line)

    async def _read_evidence(self, explanations: list[ProxyExplanation]) -> VerdictEvidence:
        """Read the events on which the verdicts are based."""
        wanted = {
            (fact, verdicts.position): message
            for explanation in explanations
            for verdicts in (explanation.last_decision, explanation.now)
            if verdicts is not None
            for row in verdicts.verdicts
            for fact in row.basis.facts
            if (message := self._cache.find_last_change(fact, verdicts.position)) is not None
        }
        evidence = {}
        for (fact, position), message in wanted.items():
            stored = await self._log.get(message.stream, message.sequence)
            for line in self._formatter.format_message(stored) if stored is not None else ():
                if fact in get_facts_changed_by_line(line):
                    evidence[fact, position] = line
        return evidence

    async def _compare(self, earlier: ResolvedPointInTime, uid: str) -> PodFitComparison:
        """Find out what has changed for a pod in each cluster since an earlier point in time."""
        proxy = (await self._cache.at(self._moment.ends)).backlog.proxies.get(uid)
        if proxy is None:
            return PodFitComparison(since_ns=earlier.time_ns, clusters=[])
        proxy = msgspec.structs.replace(proxy, backoff={})
        # The cache can reuse and modify the state that it returned last, so finish using the
        # earlier state before requesting the later one.
        before = find_placement_options(await self._cache.at(earlier.ends), proxy)
        clusters = compare_placement_options(before, await self._cache.at(self._moment.ends), proxy)
        decisions = {holder.decision for row in clusters for holder in row.holders}
        times = {
            each: await read_timestamp_ns(self._log, Stream.DECISIONS, each) for each in decisions
        }
        return PodFitComparison(
            since_ns=earlier.time_ns, clusters=add_decision_times(clusters, times)
        )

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
        return _sort_chronologically(found)


def _sort_chronologically(messages: Iterable[StoredMessage]) -> list[StoredMessage]:
    """Merge the messages of both streams, and drop duplicates."""
    by_stream: dict[Stream, dict[int, StoredMessage]] = {stream: {} for stream in Stream}
    for stored in sorted(messages, key=lambda each: each.sequence):
        by_stream[Stream.of(stored.subject)][stored.sequence] = stored
    return list(merge(*(each.values() for each in by_stream.values()), key=get_chronological_key))
