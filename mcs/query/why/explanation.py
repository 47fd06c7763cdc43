"""Explains one proxy: its events, the verdicts behind the last decision, and its current state.

``mcs why`` reads the log once for the events, and folds it again up to the last decision about the
pod and up to the moment in question. The verdicts and their numbers are computed there.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from mcs.decisions.reason_text import format_pool
from mcs.decisions.verdict_basis import VerdictBasis
from mcs.events.decisions import PodDeferred, PodPlaced
from mcs.events.forecasts import Forecast
from mcs.events.frames import DecisionFrame
from mcs.names import get_prospective_pool
from mcs.projections.placement import Placement, PlacementStage
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.query.cache.fact_sources import FactSources, Position
from mcs.query.status.stuck_pods import unreachable
from mcs.text.amounts import format_duration
from mcs.text.cluster_verdicts import ClusterVerdict, explain_verdicts_in_queue_order
from mcs.text.log_lines import LogLine
from mcs.text.observation_text import style_phase
from mcs.text.pod_names import ProxyName, split_placement_leniently
from mcs.text.styled_text import (
    StyledText,
    TextPiece,
    bad,
    build_text,
    cluster,
    good,
    node,
    quiet,
    style_pod_name,
    wait,
)


class VerdictsAtPosition(msgspec.Struct, frozen=True, kw_only=True):
    """The clusters' verdicts at one position, and the decision they led to (``line``; None: at the
    moment in question).
    """

    line: LogLine | None
    position: Position
    verdicts: tuple[ClusterVerdict, ...]


class ExplanationBuilder:
    """Collects what concerns one proxy; call ``look`` before each cycle is folded."""

    def __init__(self, uid: str, named: ProxyName, lines: Sequence[LogLine]) -> None:
        self.uid = uid
        self.named = named
        self.lines = tuple(lines)
        self.moment: VerdictsAtPosition | None = None
        self.decisions = {
            line.sequence: line
            for line in lines
            if line.uid == uid and isinstance(line.event, PodPlaced | PodDeferred)
        }

    @classmethod
    def of(cls, uid: str, named: ProxyName, lines: Sequence[LogLine]) -> ExplanationBuilder:
        """Pick the proxy's events from many lines, and those of pods for which it makes room."""
        return cls(uid, named, [each for each in lines if uid in {each.uid, *displaced(each)}])

    def look(self, state: State, frame: DecisionFrame) -> None:
        """Keep the verdicts in the state before a cycle, if that decides about the proxy."""
        first = state.decided.sequence + 1
        for sequence in range(first, first + frame.count):
            if line := self.decisions.get(sequence):
                self.moment = VerdictsAtPosition(
                    line=line,
                    position=Position.of(state),
                    verdicts=explain_verdicts_in_queue_order(state, self.uid),
                )


def displaced(line: LogLine) -> set[str]:
    """The proxies that have to make room where a pod is placed."""
    event = line.event
    return (
        {split_placement_leniently(id)[0] for id in event.victims}
        if isinstance(event, PodPlaced)
        else set()
    )


class Explanation(msgspec.Struct, frozen=True, kw_only=True):
    """All that is known about one proxy at ``time_ns`` and a position in the log.

    ``moment``: the last decision before; ``now``: has verdicts if the pod waits; ``past``: the user
    asked for a time in the past; ``forecast``: when it starts, if it waits.
    """

    named: ProxyName
    uid: str
    lines: tuple[LogLine, ...]
    moment: VerdictsAtPosition | None
    standing: StyledText
    now: VerdictsAtPosition
    time_ns: int
    past: bool
    forecast: Forecast | None = None


def explain(
    story: ExplanationBuilder,
    state: State,
    time_ns: int,
    sources: FactSources,
    *,
    past: bool = False,
    forecast: Forecast | None = None,
) -> Explanation:
    """The explanation for a moment, up to which ``state`` was folded."""
    now = VerdictsAtPosition(
        line=None,
        position=Position.of(state),
        verdicts=explain_verdicts_in_queue_order(state, story.uid),
    )
    return Explanation(
        named=story.named,
        uid=story.uid,
        lines=story.lines,
        moment=None if story.moment is None else _dated(story.moment, sources),
        standing=standing(state, story.uid),
        now=now,
        time_ns=time_ns,
        past=past,
        forecast=forecast,
    )


def _dated(moment: VerdictsAtPosition, sources: FactSources) -> VerdictsAtPosition:
    """Adds to bookings of the same cycle the sequence of their decision."""
    replace = msgspec.structs.replace
    rows = []
    for row in moment.verdicts:
        bookings = tuple(
            replace(each, decision=sources.placed(each.placement)) if each.ahead else each
            for each in row.basis.bookings
        )
        rows.append(replace(row, basis=VerdictBasis(row.basis.facts, bookings)))
    return replace(moment, verdicts=tuple(rows))


def standing(state: State, uid: str) -> StyledText:
    """The state of a proxy: where it runs, or what it waits for."""
    proxy = state.backlog.proxies.get(uid)
    latest = state.ledger.get_latest(uid)
    if proxy is None:
        return build_text(quiet("it is deleted, and no delegate is left"))
    if proxy.released:
        return build_text("it is released; its source cluster deletes it")
    if latest is not None and latest.seen is not None and latest.phase.ended:
        where = (" in ", cluster(latest.target), " on ", node(latest.seen.node))
        return build_text("it has ended: ", style_phase(latest.phase), *where)
    if latest is not None and latest.live:
        return _placed(state, proxy, latest)
    if gates := proxy.closed_gates:
        return build_text(wait(f"it is gated by {', '.join(gates)}"))
    if proxy.waits:
        ahead = [entry[2] for entry in state.backlog.queue.waiting].index(uid)
        others = f", behind {ahead} other{'s' if ahead > 1 else ''}" if ahead else ""
        return build_text(wait("it waits to be placed"), others)
    return build_text("it has ended")


def _placed(state: State, proxy: Proxy, placement: Placement) -> StyledText:
    where: list[TextPiece] = [" in ", cluster(placement.target)]
    where += [" as ", style_pod_name(placement.namespace, placement.delegate)]
    away = unreachable(state.membership.members.get(placement.target))
    lost: tuple[TextPiece, ...] = ("; ", bad(f"{placement.target} is unreachable: {away}"))
    tail = lost if away else ()
    if proxy.deleting:
        return build_text(wait("it is being deleted"), ", with its delegate", *where, *tail)
    if placement.stage is PlacementStage.DECIDED:
        pool = get_prospective_pool(placement.node)
        where += [
            " (booked on ",
            f"a new node of pool {pool}" if pool else node(placement.node),
            ")",
        ]
        why: tuple[TextPiece, ...] = (": ", bad(placement.problem)) if placement.problem else ()
        missing = (", but does not exist yet", *why)
        return build_text(wait("it is placed"), *where, *missing, *tail)
    if pool := state.inventory.get_pool_to_scale_up(placement.id):
        waits_s = (state.elapsed_ms - placement.since_ms) / 1000 if placement.since_ms else 0.0
        known = state.inventory.prospects.pools.get((placement.target, pool))
        which = format_pool(known.seen) if known is not None else f"pool {pool}"
        where = [cluster(placement.target), f" ({which})"]
        return build_text(
            wait("it waits for a new node"),
            " in ",
            *where,
            f", for {format_duration(waits_s)}",
            *tail,
        )
    seen = placement.seen
    assert seen is not None
    on: tuple[TextPiece, ...] = (
        (" on ", node(seen.node)) if seen.node else (", without a node yet",)
    )
    word = (
        good("it runs")
        if seen.phase == "Running"
        else build_text("it is ", style_phase(seen.phase))
    )
    return build_text(word, *where, *on, *tail)
