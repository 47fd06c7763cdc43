"""Explains pods from an excerpt of the log and its newest snapshots, for `mcs why`."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Collection
from typing import Final

from mcs.decisions.placement.verdict_basis import Fact
from mcs.events import subjects
from mcs.log.points_in_time import read_decision_frame
from mcs.log.positions import StreamPositions
from mcs.names import PodKey
from mcs.ports import StoredMessage
from mcs.projections.state import State
from mcs.query.cache.fact_sources import get_facts_changed_by_event
from mcs.query.name_finder import decode_events
from mcs.query.pods.excerpt import PodExcerpt
from mcs.query.pods.name_search import PROXY_SUBJECT, PodSearch, format_log_time
from mcs.query.pods.recent_log import SubjectScan
from mcs.query.pods.references import NameArgument
from mcs.query.why.explainer import Explainer
from mcs.query.why.explanation import ProxyExplanationBuilder
from mcs.text.log_lines import LogLine

# A log with this many messages is folded in a fraction of a second, even without a snapshot.
_MAX_FOLDED_MESSAGES: Final = 5000


class PastStates:
    """A builder of the states at several positions, which continues its last fold if possible."""

    def __init__(self, search: PodSearch) -> None:
        self._log = search.log
        # The search's snapshot is kept for later positions while earlier positions are folded.
        self._states = [search.snapshot]

    async def at(self, position: StreamPositions) -> State:
        """Return the state at a position. A later call can modify the returned state."""
        reader = self._log.reader
        earlier = [each for each in self._log.snapshots.values() if each < position.decisions]
        usable = [
            state
            for state in self._states
            if StreamPositions.from_state(state).is_at_or_before(position)
            and state.decided.sequence >= max(earlier, default=0)
        ]
        if not usable:
            usable = [await reader.snapshot_before(position)]
            self._states[1:] = usable
        state = max(usable, key=lambda each: each.position)
        if state.position < position.total_messages:
            await reader.fold(state, position)
        return state


class ExcerptExplainer(Explainer):
    """The implementation of one `mcs why` request that reads as little of the log as possible."""

    def __init__(self, search: PodSearch, states: PastStates, excerpt: PodExcerpt, at: str) -> None:
        super().__init__(search.log.reader.log, search.log.moment, at)
        self._recent = search.log
        self._states = states
        self._excerpt = excerpt
        self._formatter = excerpt.create_formatter()
        self._unreplayed: list[int] = []
        self._unread_evidence_ns = 0

    def _list_left_out(self) -> tuple[str, ...]:
        """Describe each part of the last answer that needs an older part of the log."""
        parts = []
        if self._unreplayed:
            parts.append(f"the verdicts behind decision {max(self._unreplayed)}")
        if self._unread_evidence_ns:
            parts.append(f"evidence from before {format_log_time(self._unread_evidence_ns)}")
        return *parts, *self._excerpt.left_out

    async def _load_state(self, position: StreamPositions | None = None) -> State:
        return await self._states.at(position or self._moment.ends)

    async def _read_pod_events(
        self, _pod: PodKey | NameArgument, _cluster: str
    ) -> tuple[list[str], list[LogLine]]:
        return [pod.uid for pod in self._excerpt.pods], self._format(self._excerpt.messages)

    async def _read_reservation_events(self, _uid: str) -> list[LogLine]:
        return self._format(self._excerpt.messages)

    async def _replay_last_decision(self, builder: ProxyExplanationBuilder) -> None:
        last = max(builder.decisions)
        if await self._is_cheap_to_replay(last):
            await super()._replay_last_decision(builder)
        else:
            self._unreplayed.append(last)

    async def _is_cheap_to_replay(self, decision: int) -> bool:
        """Return whether the state before a decision can be built from few messages."""
        log = self._recent
        # The log after the newest snapshot must be folded anyway.
        if log.is_unlimited or decision > max(log.snapshots.values(), default=0):
            return True
        if decision > (await log.find_horizon()).decisions:
            return True
        frame = await read_decision_frame(self._log, decision)
        start = log.beginning
        earlier = [each for each in log.snapshots.values() if start.decisions < each < decision]
        if earlier:
            start = await log.find_snapshot_position(max(earlier))
        return decision + frame.based_on - start.total_messages <= _MAX_FOLDED_MESSAGES

    async def _find_last_changes(
        self, facts: Collection[Fact], position: StreamPositions
    ) -> dict[Fact, StoredMessage]:
        by_subject = defaultdict[str, set[Fact]](set)
        for fact in facts:
            by_subject[_get_subject(fact)].add(fact)
        found: dict[Fact, StoredMessage] = {}

        async def search(subject: str, missing: set[Fact]) -> None:
            def receive(stored: StoredMessage) -> None:
                events, cluster = decode_events(stored) if missing else ((), "")
                for event in events:
                    changed = get_facts_changed_by_event(event, cluster, stored.subject)
                    for fact in missing.intersection(changed):
                        found[fact] = stored
                        missing.remove(fact)

            scan = SubjectScan(self._recent, subject, receive, position)
            await scan.read_within_budget(self._recent.beginning, lambda: not missing)
            if missing:
                unread_ns = await scan.read_unread_time_ns()
                self._unread_evidence_ns = max(self._unread_evidence_ns, unread_ns)

        await asyncio.gather(*(search(*each) for each in by_subject.items()))
        return found


def _get_subject(fact: Fact) -> str:
    """Return a subject filter for the events that change a fact."""
    match fact:
        case ("charge", key) if "/" not in key:
            return subjects.observation("*", subjects.delegate_channel("*"))
        case ("proxy" | "virtual", *_):
            return PROXY_SUBJECT
        case ("joined" | "left", cluster):
            return subjects.observation(cluster, subjects.CLUSTER)
        case ("cordon", _):
            return subjects.build_operator_subject("*")
        case ("lost", _):
            return subjects.GLOBAL_DECISIONS
        case _:
            return subjects.observation("*", subjects.CAPACITY)
