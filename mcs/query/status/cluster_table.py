"""The table of clusters in `mcs status`, which has the columns of `mcs get clusters`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from itertools import zip_longest
from typing import Final

from mcs.accelerators import is_accelerator
from mcs.query.get.columns import (
    MAX_ACCELERATOR_COLUMNS,
    ListingColumn,
    build_cluster_columns,
    find_accelerator_details,
    format_cells,
)
from mcs.query.get.model_table import format_model_table, needs_model_table
from mcs.query.listings.clusters import ClusterRow, ClusterStatus
from mcs.query.status.model import FederationStatus
from mcs.text.amounts import format_duration
from mcs.text.styled_text import StyledText, TextSpan, bad, build_text, quiet, verb, wait
from mcs.text.tables import align_columns

_LINE_STYLES: Final[dict[ClusterStatus, Callable[[str], TextSpan]]] = {
    ClusterStatus.LOST: bad,
    ClusterStatus.NOT_READY: bad,
    ClusterStatus.REMOVING: wait,
    ClusterStatus.CORDONED: wait,
    ClusterStatus.READY: TextSpan,
}
# If the table is too wide for the terminal, these columns are left out, in this order.
_OPTIONAL_HEADINGS: Final = ("PODS", "NODES")


def format_detailed_cluster_table(status: FederationStatus) -> list[StyledText]:
    """Format a table with every cluster and every column."""
    ages = {each.name: f"{format_duration(each.heard_s)} ago" for each in status.clusters}
    details = find_accelerator_details(_list_rows(status))
    *columns, conditions = (
        column
        for column in build_cluster_columns(_list_accelerators(status), details, is_wide=True)
        if column.heading != "LABELS"
    )
    seen = ListingColumn("LAST-SEEN", lambda row: ages.get(row.name, ""))
    lines = _format_table(status, _list_rows(status), [*columns, seen, conditions])
    if removed := [each.name for each in status.clusters if each.is_removed]:
        lines.append(build_text(quiet(f"Clusters that were removed: {', '.join(removed)}")))
    return lines + format_models(status, len(status.accelerators))


def format_models(status: FederationStatus, max_rows: int) -> list[StyledText]:
    """Format an empty line and a table of the most numerous accelerator models, if it is needed."""
    if not needs_model_table(status.accelerators):
        return []
    ranked = sorted(status.accelerators, key=lambda each: -each.allocatable)
    headings, *rows = format_model_table(sorted(ranked[:max_rows], key=lambda each: each.model))
    lines = [(), build_text(quiet(headings)), *map(build_text, rows)] if rows else []
    if more := len(ranked) - len(rows):
        lines.append(
            build_text(quiet(f"{'Other' if rows else 'Accelerator'} models: {more:,} (-o wide)"))
        )
    return lines


def format_short_cluster_table(
    status: FederationStatus, max_rows: int, width: int
) -> tuple[list[StyledText], list[str]]:
    """Format a table with the most relevant clusters, and with the columns that fit in a width.

    Returns:
        The lines of the table, and phrases that describe what was left out, such as `3 more
        clusters (3 Ready)`.
    """
    accelerators = _list_accelerators(status)
    ranked = _rank_clusters(_list_rows(status), accelerators)
    rows, hidden = sorted(ranked[:max_rows], key=lambda row: row.name), ranked[max_rows:]
    for shown_count, columns in _list_layouts(accelerators):  # noqa: B007 (used after the loop)
        lines = _format_table(status, rows, columns)
        if max(len(line[0].text) for line in lines) <= width:
            break
    omitted = []
    if hidden:
        counts = Counter(row.status for row in hidden)
        statuses = ", ".join(f"{counts[each]} {each}" for each in ClusterStatus if each in counts)
        omitted.append(f"{len(hidden)} more cluster{'s' * (len(hidden) > 1)} ({statuses})")
    if more := len(accelerators) - shown_count:
        omitted.append(f"{more} more accelerator type{'s' * (more > 1)}")
    return lines, omitted


def _list_rows(status: FederationStatus) -> list[ClusterRow]:
    return [each.row for each in status.clusters if each.row is not None]


def _list_accelerators(status: FederationStatus) -> list[str]:
    """Return the accelerators of the federation, scarcest first."""
    return [each.name for each in status.resources if is_accelerator(each.name)]


def _rank_clusters(rows: Sequence[ClusterRow], accelerators: Sequence[str]) -> list[ClusterRow]:
    """Sort clusters by their amount of the scarcest accelerator, and then by their number of pods.

    Clusters with problems alternate with the other clusters, so that a short table shows both.
    """

    def measure_size(row: ClusterRow) -> tuple[list[int], int]:
        return [row.allocatable.get(name, 0) for name in accelerators], row.pods

    by_size = sorted(rows, key=measure_size, reverse=True)
    troubled = [row for row in by_size if row.conditions]
    healthy = [row for row in by_size if not row.conditions]
    return [row for pair in zip_longest(troubled, healthy) for row in pair if row is not None]


def _list_layouts(accelerators: Sequence[str]) -> Iterator[tuple[int, list[ListingColumn]]]:
    """Yield the possible layouts of the table, starting with the widest.

    A layout is a pair of the number of accelerator types that it shows, and its columns. The caller
    uses the first layout that fits in the terminal.
    """
    total = len(accelerators)
    for count in dict.fromkeys((total, min(total, MAX_ACCELERATOR_COLUMNS), min(total, 1))):
        columns = build_cluster_columns(accelerators[:count], is_wide=False)
        yield count, columns
        for heading in _OPTIONAL_HEADINGS:
            columns = [column for column in columns if column.heading != heading]
            yield count, columns


def _format_table(
    status: FederationStatus, rows: Sequence[ClusterRow], columns: Sequence[ListingColumn]
) -> list[StyledText]:
    cells = [[column.heading for column in columns], *format_cells(columns, rows, empty="-")]
    styles: list[Callable[[str], TextSpan]] = [quiet, *(_LINE_STYLES[row.status] for row in rows)]
    if len(_list_rows(status)) > 1:
        (total,) = format_cells(columns, [_sum_clusters(status)], empty="")
        # The row of totals has no cluster name and no status, so replace its first two cells.
        cells.append(["TOTAL", "", *total[2:]])
        styles.append(verb)
    lines = align_columns(cells)
    return [build_text(style(line)) for style, line in zip(styles, lines, strict=True)]


def _sum_clusters(status: FederationStatus) -> ClusterRow:
    """Add up all clusters in one row. The amounts do not include lost clusters."""
    rows = _list_rows(status)
    # A sum over several models would mislead, so the table of models takes its place.
    models = Counter(each.resource for each in status.accelerators)
    return ClusterRow(
        name="",
        status=ClusterStatus.READY,
        conditions=(),
        roles=(),
        labels={},
        kubernetes="",
        nodes=sum(row.nodes for row in rows),
        ready_nodes=sum(row.ready_nodes for row in rows),
        allocatable={
            each.name: each.allocatable for each in status.resources if models[each.name] <= 1
        },
        used={each.name: each.used for each in status.resources},
        free={each.name: each.free for each in status.resources},
        idle_reserved={each.name: each.idle_reserved for each in status.resources},
        pods=sum(row.pods for row in rows),
    )
