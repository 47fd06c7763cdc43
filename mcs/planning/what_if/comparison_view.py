"""Formats what `mcs what-if` found: a column for each outcome, and what is different."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

import msgspec
from rich.console import Group, RenderableType
from rich.table import Table

from mcs.planning.what_if.outcome import ClusterFigures, Difference, Figures
from mcs.projections.timeline import Sample
from mcs.text.amounts import lasting
from mcs.text.phrases import Phrase, cluster, listed, phrase, quiet, verb
from mcs.text.styles import paint
from mcs.text.tables import table_of

_MAX_MOVES: Final = 6


class Column(msgspec.Struct, frozen=True, kw_only=True):
    """One outcome. ``name``: what was different; ``compared``: with the outcome before it was;
    ``line``: what ran and what waited over time, in milliseconds (Unix; of a trace since it began).
    """

    name: str
    figures: Figures
    line: list[Sample]
    compared: Difference | None = None


class Answer(msgspec.Struct, frozen=True, kw_only=True):
    """What `mcs what-if` found. ``begin`` and ``end`` (RFC 3339) are empty for a trace."""

    begin: str
    end: str
    pods: int
    notes: list[str]
    outcomes: list[Column]


def answer_view(answer: Answer) -> RenderableType:
    """The answer as text."""
    compared = [each for each in answer.outcomes if each.compared is not None]
    return Group(
        *(paint(phrase(quiet(note))) for note in answer.notes),
        _figures(answer.outcomes),
        _clusters(answer.outcomes),
        *(paint(_moves(each.name, each.compared)) for each in compared if each.compared),
    )


def _figures(columns: Sequence[Column]) -> Table:
    found = [column.figures for column in columns]
    names = [column.name for column in columns]
    table = table_of("pods", *names, right=names)

    def row(title: str, text: Callable[[Figures], str]) -> None:
        table.add_row(paint(phrase(title)), *map(text, found))

    row("ran", lambda each: f"{each.ran:,}")
    row("still wait", lambda each: f"{each.waiting:,}")
    row("no wait", lambda each: f"{each.waits.no_wait:.1%}")
    row("mean wait", lambda each: _time(each.waits.mean_s))
    row("p50", lambda each: _time(each.waits.p50_s))
    row("p90", lambda each: _time(each.waits.p90_s))
    row("p99", lambda each: _time(each.waits.p99_s))
    row("max", lambda each: _time(each.waits.max_s))
    row("remote", lambda each: f"{each.remote / max(1, each.ran):.0%}")
    for name in dict.fromkeys(name for each in found for name in each.used):
        row(f"{name.rpartition('/')[2]} used", partial(_share, name))
    if any(each.price is not None for each in found):
        row("price", lambda each: f"{each.price or 0:,.2f}")
    return table


def _clusters(columns: Sequence[Column]) -> Table:
    """How many pods ran in each cluster, and how many of its nodes ran none."""
    names = [column.name for column in columns]
    table = table_of("cluster", *names, right=names)
    for name in sorted({name for column in columns for name in column.figures.clusters}):
        cells = []
        for column in columns:
            found = column.figures.clusters.get(name, ClusterFigures(pods=0, nodes=0, unused=0))
            idle = f", {found.unused} of {found.nodes} nodes unused" if found.unused else ""
            cells.append(f"{found.pods:,}{idle}")
        table.add_row(paint(phrase(cluster(name))), *cells)
    return table


def _moves(name: str, found: Difference) -> Phrase:
    """How closely an outcome is like the one before, and which pods ran elsewhere."""
    alike = f"{found.same:,} of {found.both:,} pods run in the same cluster"
    waits = f"waits differ by {_time(found.waits_differ_s)} on average"
    moves = [
        phrase(f"{count:,} ", cluster(one), " → ", cluster(other))
        for one, other, count in found.moved[:_MAX_MOVES]
    ]
    if rest := sum(count for *_, count in found.moved[_MAX_MOVES:]):
        moves.append(phrase(f"{rest:,} others"))
    elsewhere = phrase(", others elsewhere (", listed(moves), ")") if moves else ""
    return phrase(verb(name), f": {alike}", elsewhere, f"; {waits}")


def _share(name: str, found: Figures) -> str:
    return f"{found.used.get(name, 0):.1%}"


def _time(seconds: float) -> str:
    return lasting(seconds) if seconds else "0"
