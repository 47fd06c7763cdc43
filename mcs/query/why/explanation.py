"""Builds the explanation of one proxy: its events, the clusters' verdicts, and its state.

The verdicts are computed twice: in the state before the last decision about the pod, and in the
state at the requested point in time.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from mcs.decisions.placement.verdict_basis import FactsBehindVerdict
from mcs.events.decisions import PodDeferred, PodPlaced
from mcs.events.forecasts import Forecast
from mcs.events.frames import DecisionFrame
from mcs.log.positions import StreamPositions
from mcs.projections.state import State
from mcs.query.cache.fact_sources import VerdictEvidenceIndex
from mcs.query.pods.restatements import drop_restatements
from mcs.query.pods.shared_deferrals import SharedDeferralTracker, drop_superseded
from mcs.query.why.answer import PodAnswer
from mcs.query.why.pod_answer import answer_for_deleted_pod, answer_for_pod
from mcs.query.why.pod_state import describe_pod_state
from mcs.query.why.reservations import ReservationExplanation, explain_reservations
from mcs.text.amounts import format_clock_time
from mcs.text.cluster_verdicts import (
    ClusterVerdict,
    explain_verdicts_in_queue_order,
)
from mcs.text.log_lines import LogLine
from mcs.text.pod_names import ProxyName, split_placement_id_leniently
from mcs.text.styled_text import (
    StyledText,
)


class VerdictsAtLogPosition(msgspec.Struct, frozen=True, kw_only=True):
    """The verdicts of all clusters on a pod at one position in the log.

    Attributes:
        line: The decision that the verdicts led to, or None for the verdicts at the requested point
            in time.
    """

    line: LogLine | None
    position: StreamPositions
    verdicts: tuple[ClusterVerdict, ...]


class ProxyExplanationBuilder:
    """A collector of one proxy's events and of the verdicts behind its last decision.

    Attributes:
        decisions: The placements and deferrals of the proxy, by sequence.
        last_decision: The verdicts that `record_verdicts` has recorded last.
    """

    def __init__(self, uid: str, pod: ProxyName, lines: Sequence[LogLine]) -> None:
        self.uid = uid
        self.pod = pod
        self.lines = tuple(lines)
        self.last_decision: VerdictsAtLogPosition | None = None
        self.decisions = {
            line.sequence: line
            for line in lines
            if line.uid == uid and isinstance(line.event, PodPlaced | PodDeferred)
        }

    @classmethod
    def from_log_lines(
        cls, uid: str, pod: ProxyName, lines: Sequence[LogLine]
    ) -> ProxyExplanationBuilder:
        """Create a builder from the events in `lines` that concern or preempt the proxy `uid`."""
        shared = SharedDeferralTracker(lambda line: line.uid == uid)
        lines = [each for line in lines for each in shared.expand(line)]
        own = (each for each in lines if uid in {each.uid, *get_preempted_uids(each)})
        return cls(uid, pod, drop_superseded(drop_restatements(own)))

    def record_verdicts(self, state: State, frame: DecisionFrame) -> None:
        """Record the clusters' verdicts if the cycle of `frame` places or defers the proxy.

        `state` is the state in which that cycle was decided.
        """
        first = state.decided.sequence + 1
        for sequence in range(first, first + frame.count):
            line = self.decisions.get(sequence)
            # The scheduler compared no clusters for a pod that its own cluster had already bound.
            if line and not (isinstance(line.event, PodPlaced) and line.event.already_bound):
                self.last_decision = VerdictsAtLogPosition(
                    line=line,
                    position=StreamPositions.from_state(state),
                    verdicts=explain_verdicts_in_queue_order(state, self.uid),
                )


def get_preempted_uids(line: LogLine) -> set[str]:
    """Return the uids of the proxies that the line's event preempts, if it is a placement."""
    event = line.event
    return (
        {split_placement_id_leniently(id)[0] for id in event.victims}
        if isinstance(event, PodPlaced)
        else set()
    )


class ProxyExplanation(msgspec.Struct, frozen=True, kw_only=True):
    """The events, the verdicts and the state of one proxy at a point in time.

    Attributes:
        pod: The pod's source cluster, namespace and name.
        answer: The pod's place, or the main reason why it does not run.
        lines: The pod's events, oldest first.
        last_decision: The verdicts behind the last placement or deferral, if there was one.
        summary: A sentence that says where the pod runs or what it waits for.
        now: The position of the point in time. It has verdicts only if the pod is waiting.
        time_ns: The Unix time that is explained.
        past: Whether the user requested a time in the past.
        forecast: The expected start of the pod, if it is waiting.
        reservations: The pod's own reservation, and the reservations that block the pod.
    """

    pod: ProxyName
    uid: str
    answer: PodAnswer
    lines: tuple[LogLine, ...]
    last_decision: VerdictsAtLogPosition | None
    summary: StyledText
    now: VerdictsAtLogPosition
    time_ns: int
    past: bool
    forecast: Forecast | None = None
    reservations: ReservationExplanation = ReservationExplanation()


def build_proxy_explanation(
    builder: ProxyExplanationBuilder,
    state: State,
    time_ns: int,
    evidence_index: VerdictEvidenceIndex,
    *,
    past: bool = False,
    forecast: Forecast | None = None,
) -> ProxyExplanation:
    """Build a pod's explanation from its collected events and the state at `time_ns`."""
    now = VerdictsAtLogPosition(
        line=None,
        position=StreamPositions.from_state(state),
        verdicts=explain_verdicts_in_queue_order(state, builder.uid),
    )
    answer = answer_for_pod(state, builder.uid, now.verdicts, forecast)
    answer = answer or answer_for_deleted_pod(builder.uid, builder.pod, builder.lines)
    details = (*_describe_preemption(builder), *answer.details)
    return ProxyExplanation(
        pod=builder.pod,
        uid=builder.uid,
        answer=msgspec.structs.replace(answer, details=details),
        lines=builder.lines,
        last_decision=None
        if builder.last_decision is None
        else _add_booking_sequences(builder.last_decision, evidence_index),
        summary=describe_pod_state(state, builder.uid),
        now=now,
        time_ns=time_ns,
        past=past,
        forecast=forecast,
        reservations=explain_reservations(state, builder.uid, now.verdicts),
    )


def _describe_preemption(builder: ProxyExplanationBuilder) -> list[str]:
    """Return a sentence that names the last pod that was placed to preempt this pod, if any.

    The other pod can belong to any namespace, so only readers of the whole log get this sentence.
    """
    sentences = [
        f"At {format_clock_time(line.time_ns, date=True)[:-4]} UTC, mcs planned its preemption to "
        f"make room for the higher-priority pod {line.event.namespace}/{line.event.name}."
        for line in builder.lines
        if isinstance(line.event, PodPlaced) and builder.uid in get_preempted_uids(line)
    ]
    return sentences[-1:]


def _add_booking_sequences(
    decision: VerdictsAtLogPosition, sources: VerdictEvidenceIndex
) -> VerdictsAtLogPosition:
    """Add the sequence of the `pod.placed` decision to each booking from the same cycle."""
    replace = msgspec.structs.replace
    rows = []
    for row in decision.verdicts:
        bookings = tuple(
            replace(each, decision=sources.get_placement_sequence(each.placement))
            if each.ahead
            else each
            for each in row.basis.bookings
        )
        rows.append(replace(row, basis=FactsBehindVerdict(row.basis.facts, bookings)))
    return replace(decision, verdicts=tuple(rows))
