"""Report of `mcs what-if`, with one column for each recorded or simulated outcome."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec
from rich.console import Group, RenderableType
from rich.table import Table

from mcs.planning.statistics import format_wait, shorten_resource_name
from mcs.planning.what_if.outcome import ClusterStatistics, OutcomeDifference, OutcomeStatistics
from mcs.projections.timeline import Sample
from mcs.text.phrases import Phrase, cluster, listed, phrase, quiet, verb
from mcs.text.styles import paint
from mcs.text.tables import table_of

_MAX_LISTED_MOVES: Final = 6
_WAIT_TITLES: Final = ("no wait", "mean wait", "p50", "p90", "p99", "max")
_EMPTY_CLUSTER: Final = ClusterStatistics(pods=0, nodes=0, unused=0)


class Column(msgspec.Struct, frozen=True, kw_only=True):
    """One outcome in the report of `mcs what-if`.

    Attributes:
        name: The column title, which describes what was changed.
        figures: The statistics of the outcome.
        line: The numbers of running and waiting pods over time. Times are Unix milliseconds for a
            log, and milliseconds since the start for a trace.
        compared: The difference from the baseline outcome, or None for the first column.
    """

    name: str
    figures: OutcomeStatistics
    line: list[Sample]
    compared: OutcomeDifference | None = None


class Answer(msgspec.Struct, frozen=True, kw_only=True):
    """Result of `mcs what-if`. The RFC 3339 times `begin` and `end` are empty for a trace."""

    begin: str
    end: str
    pods: int
    notes: list[str]
    outcomes: list[Column]


def answer_view(answer: Answer) -> RenderableType:
    """Render the result of `mcs what-if` for the terminal."""
    return Group(
        *(paint(phrase(quiet(note))) for note in answer.notes),
        _build_statistics_table(answer.outcomes),
        _build_cluster_table(answer.outcomes),
        *(
            paint(_describe_difference(column.name, column.compared))
            for column in answer.outcomes
            if column.compared is not None
        ),
    )


def _build_statistics_table(columns: Sequence[Column]) -> Table:
    statistics = [column.figures for column in columns]
    names = [column.name for column in columns]
    table = table_of("pods", *names, right=names)

    def add_row(title: str, cells: Iterable[str]) -> None:
        table.add_row(paint(phrase(title)), *cells)

    add_row("ran", [f"{stats.ran:,}" for stats in statistics])
    add_row("still waiting", [f"{stats.waiting:,}" for stats in statistics])
    wait_columns = (stats.waits.format_cells() for stats in statistics)
    for title, *cells in zip(_WAIT_TITLES, *wait_columns, strict=True):
        add_row(title, cells)
    add_row("remote", [f"{stats.remote / max(1, stats.ran):.0%}" for stats in statistics])
    for resource in dict.fromkeys(name for stats in statistics for name in stats.used):
        fractions = [f"{stats.used.get(resource, 0):.1%}" for stats in statistics]
        add_row(f"{shorten_resource_name(resource)} used", fractions)
    if any(stats.price is not None for stats in statistics):
        add_row("price", [f"{stats.price or 0:,.2f}" for stats in statistics])
    return table


def _build_cluster_table(columns: Sequence[Column]) -> Table:
    """Build the table of how many pods ran in each cluster and how many nodes ran no pod."""
    names = [column.name for column in columns]
    table = table_of("cluster", *names, right=names)
    for name in sorted({name for column in columns for name in column.figures.clusters}):
        cells = []
        for column in columns:
            stats = column.figures.clusters.get(name, _EMPTY_CLUSTER)
            unused = f", {stats.unused} of {stats.nodes} nodes unused" if stats.unused else ""
            cells.append(f"{stats.pods:,}{unused}")
        table.add_row(paint(phrase(cluster(name))), *cells)
    return table


def _describe_difference(name: str, difference: OutcomeDifference) -> Phrase:
    """Describe how many pods changed their cluster compared with the baseline, and their waits."""
    same = f"{difference.same:,} of {difference.both:,} pods run in the same cluster"
    waits = f"waits differ by {format_wait(difference.waits_differ_s)} on average"
    moves = [
        phrase(f"{count:,} ", cluster(old), " → ", cluster(new))
        for old, new, count in difference.moved[:_MAX_LISTED_MOVES]
    ]
    if unlisted := sum(count for *_, count in difference.moved[_MAX_LISTED_MOVES:]):
        moves.append(phrase(f"{unlisted:,} others"))
    moved = phrase(", the others move (", listed(moves), ")") if moves else ""
    return phrase(verb(name), f": {same}", moved, f"; {waits}")
