"""Formats the output of `mcs why` for a reader of the event log: the answer, then the evidence."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec
from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from mcs.decisions.placement.verdict_basis import Booking
from mcs.events.decisions import Excluded, Fits, PodDeferred, PodPlaced
from mcs.lifecycle.reason_text import format_reason, sort_by_relevance
from mcs.query.why.answer import WhyAnswer
from mcs.query.why.answer_text import MAX_CLUSTERS, format_answer, format_count, format_line
from mcs.query.why.comparison import format_cluster_fit_changes
from mcs.query.why.explainer import PodExplanation
from mcs.query.why.explanation import ProxyExplanation, VerdictsAtLogPosition
from mcs.query.why.why_json import VerdictEvidence, get_evidence_lines
from mcs.text.amounts import format_amounts, format_clock_time, format_iso_time
from mcs.text.cluster_verdicts import ClusterVerdict
from mcs.text.log_lines import LogLine, format_log_columns
from mcs.text.reservations import join_first
from mcs.text.styled_text import (
    StyledText,
    build_text,
    cluster,
    good,
    node,
    quiet,
    style_pod_name,
    to_plain_text,
    wait,
)
from mcs.text.tables import create_table

# The following limits apply unless the output is wide.
_MAX_EVENTS: Final = 8
_MAX_EVIDENCE_LINES: Final = 5
_MAX_EARLIER_PODS: Final = 3


def format_explanations(pods: Sequence[PodExplanation], *, wide: bool = False) -> RenderableType:
    """Format the pods that have had one name, given oldest first.

    The newest pod comes first. Unless `wide` is set, earlier pods of a source get one line each.
    """
    newest = {each.explanation.pod.cluster: each.explanation.uid for each in pods}
    parts: list[RenderableType] = []
    earlier = []
    for each in reversed(pods):
        if not wide and each.explanation.uid not in newest.values():
            earlier.append(each.explanation.answer)
            continue
        parts += [Text()] if parts else []
        parts.append(format_explanation(each.explanation, each.evidence, wide=wide))
        if (changes := each.comparison) is not None:
            parts += [Text(), format_cluster_fit_changes(changes.clusters, changes.since_ns)]
    if earlier:
        count = format_count(len(earlier), "earlier pod")
        parts += [Text(), format_line(f"{count} had this name. Use -o wide to explain all.")]
        for answer in earlier[:_MAX_EARLIER_PODS]:
            parts.append(format_line("  ", quiet(f"uid {answer.uid}: "), answer.summary))
    return Group(*parts)


def format_explanation(
    explanation: ProxyExplanation, evidence: VerdictEvidence, *, wide: bool = False
) -> RenderableType:
    """Format the answer about a pod, the clusters' verdicts, the pod's events and the evidence.

    Without `wide`, the evidence covers only the most promising or the chosen cluster.
    """
    answer = WhyAnswer(time=format_iso_time(explanation.time_ns), pod=explanation.answer)
    parts = [format_answer(answer, wide=wide, past=explanation.past)]
    decision, now = explanation.last_decision, explanation.now
    # The present verdicts on a waiting pod make those of its last deferral redundant.
    if decision is not None and (wide or (not now.verdicts and _is_placement(decision))):
        parts += [Text(), *_format_decision(decision, wide=wide)]
    else:
        decision = None
    if explanation.lines:
        parts += [Text(), *_format_events(explanation.lines, wide=wide)]
    if now.verdicts:
        first = explanation.answer.clusters[0].cluster
        rows = [row for row in now.verdicts if wide or row.cluster == first]
        parts += _format_evidence("Evidence", rows, now, evidence, wide=wide)
    if decision is not None and decision.line is not None:
        rows = [row for row in decision.verdicts if wide or row.chosen]
        heading = f"Evidence for decision {decision.line.sequence}"
        parts += _format_evidence(heading, rows, decision, evidence, wide=wide)
    if wide:
        time = format_clock_time(explanation.time_ns, date=True)
        position = f"decision {now.position.decisions}, observation {now.position.observations}"
        footer = quiet(f" (uid {explanation.uid}, {time} UTC, {position})")
        when = "Then " if explanation.past else "Now "
        parts += [Text(), format_line(when, explanation.summary, ".", footer)]
        # The answer mentions reservations only if they affect the pod's start.
        sentences = map(to_plain_text, explanation.reservations.list_sentences())
        parts += [format_line(each) for each in sentences if each not in explanation.answer.details]
    return Group(*parts)


def _is_placement(decision: VerdictsAtLogPosition) -> bool:
    return decision.line is not None and isinstance(decision.line.event, PodPlaced)


def _format_events(lines: Sequence[LogLine], *, wide: bool) -> list[RenderableType]:
    """Format the pod's events as a table whose last column wraps."""
    shown = lines if wide else [_shorten_deferral(line) for line in _select_events(lines)]
    heading = "History (UTC):"
    if len(shown) < len(lines):
        heading = f"History (UTC, {len(shown)} of {len(lines)} events, use -o wide for all):"
    table = _create_grid(3 if wide else 1)
    for line in shown:
        time, position, clusters, words = map(format_line, format_log_columns(line))
        table.add_row(*((time, position, clusters, words) if wide else (time, words)))
    return [format_line(heading), table]


def _select_events(lines: Sequence[LogLine]) -> list[LogLine]:
    """Return the newest events, preceded by the last two placements before them.

    A deletion causes many events. They must not hide the pod's own placement, or the placement of
    the pod that preempted it.
    """
    earlier = [line for line in lines[:-_MAX_EVENTS] if isinstance(line.event, PodPlaced)]
    return [*earlier[-2:], *lines[-_MAX_EVENTS:]]


def _shorten_deferral(line: LogLine) -> LogLine:
    """Describe a deferral by its kinds of reasons, because it has a reason for every cluster."""
    event = line.event
    if not isinstance(event, PodDeferred) or event.group is not None or not event.reasons:
        return line
    clusters: dict[str, list[str]] = {}
    for name in sort_by_relevance(event.reasons):
        verdict = event.reasons[name]
        # The resource is left out, because an older scheduler did not record the decisive one.
        reason = "fits" if isinstance(verdict, Fits) else "no room"
        if isinstance(verdict, Excluded):
            reason = "switched off" if verdict.is_switched_off else format_reason(verdict.reason)
        clusters.setdefault(reason, []).append(name)
    reasons = [
        build_text(f"{reason} ({names[0] if len(names) == 1 else f'{len(names)} clusters'})")
        for reason, names in clusters.items()
    ]
    pod = style_pod_name(event.namespace, line.proxy.name if line.proxy else event.name)
    words = build_text(pod, " ", wait("is waiting"), ": ", join_first(reasons))
    return msgspec.structs.replace(line, words=words)


def _format_decision(verdicts: VerdictsAtLogPosition, *, wide: bool) -> list[RenderableType]:
    """Format the clusters' verdicts at the last decision about the pod."""
    line = verdicts.line
    assert line is not None
    what = "placed" if _is_placement(verdicts) else "deferred"
    based_on = f", based on observation {verdicts.position.observations}" if wide else ""
    when = quiet(f" at {format_clock_time(line.time_ns)}{based_on}")
    rows = sorted(verdicts.verdicts, key=lambda row: (not row.chosen, -row.score))
    shown = rows if wide else rows[:MAX_CLUSTERS]
    parts: list[RenderableType] = [
        format_line(f"When it was last {what}, by decision {line.sequence}", when, ":"),
        _format_verdicts(shown),
    ]
    if len(shown) < len(rows):
        more = format_count(len(rows) - len(shown), "more cluster")
        parts.append(format_line(quiet(f"... and {more}. Use -o wide to list all.")))
    return parts


def _format_evidence(
    heading: str,
    rows: Sequence[ClusterVerdict],
    verdicts: VerdictsAtLogPosition,
    evidence: VerdictEvidence,
    *,
    wide: bool,
) -> list[RenderableType]:
    """Format the events and the bookings on which some of the verdicts are based."""
    items = []
    for row in rows:
        columns = map(format_log_columns, get_evidence_lines(row, verdicts, evidence))
        items += [(row.cluster, place, words) for _, place, _, words in columns]
        items += [(row.cluster, *_format_booking(booking)) for booking in row.basis.bookings]
    if not items:
        return []
    table = _create_grid(2)
    for name, place, words in items if wide else items[:_MAX_EVIDENCE_LINES]:
        table.add_row(format_line(cluster(name)), format_line(place), format_line(words))
    is_partial = table.row_count < len(items) or len(rows) < len(verdicts.verdicts)
    hint = " (excerpt, use -o wide for all)" if is_partial else ""
    return [Text(), format_line(f"{heading}{hint}:"), table]


def _format_booking(booking: Booking) -> tuple[StyledText, StyledText]:
    """Format a booking as two cells: its position in the log, and its description."""
    owner, where = style_pod_name(booking.namespace, booking.name), node(booking.node)
    takes = format_amounts(booking.requests)
    if not booking.decision:
        return build_text("queue"), build_text(owner, " goes first, on ", where, ": ", takes)
    how = quiet(", by the same cycle" if booking.ahead else ", not bound yet")
    return build_text(f"dec {booking.decision}"), build_text(
        "booked for ", owner, " on ", where, ": ", takes, how
    )


def _create_grid(fixed_columns: int) -> Table:
    """Create a borderless table with `fixed_columns` unwrapped columns and a wrapping one."""
    table = Table.grid(padding=(0, 2, 0, 0))
    for _ in range(fixed_columns):
        table.add_column(no_wrap=True)
    table.add_column(overflow="fold")
    return table


def _format_verdicts(verdicts: Sequence[ClusterVerdict]) -> Table:
    """Format a table with each cluster's verdict on a pod."""
    # The score is the number of pods that fit. Hide it if the scheduler chose the cluster for
    # another reason, because it would then be misleading.
    shows_scores = not any(row.chosen_because for row in verdicts)
    scores = ("SCORE",) if shows_scores else ()
    table = create_table("CLUSTER", *scores, "VERDICT", right=scores, spaced=False)
    for row in verdicts:
        score = [str(row.score) if row.score else ""] if shows_scores else []
        choice = _describe_choice(row)
        words = format_line(row.words, " " if choice else "", choice)
        table.add_row(format_line(cluster(row.cluster)), *score, words)
    return table


def _describe_choice(row: ClusterVerdict) -> StyledText:
    """Describe why a cluster was chosen, or with which clusters it was tied."""
    others = " and ".join(row.tie) if len(row.tie) <= 2 else f"{len(row.tie)} clusters"
    if row.chosen:
        reason = f"tie with {others}, first by name" if row.tie else row.chosen_because
        return build_text(good(f"← chosen: {reason or 'best score'}"))
    return build_text(quiet(f"(tie with {others})")) if row.tie else ()
