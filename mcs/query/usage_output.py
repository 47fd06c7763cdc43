"""Formats the report of `mcs usage` as text, JSON or CSV."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from rich.cells import cell_len
from rich.console import Group, RenderableType
from rich.text import Text

from mcs.projections.usage import UsageHours
from mcs.quantities import gpus
from mcs.query.usage import UsageReport
from mcs.text.amounts import format_clock_time, format_iso_time
from mcs.text.csv_output import encode_csv
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import build_text, quiet
from mcs.text.tables import COLUMN_GAP, create_table

_CSV_FIELDS: Final = ("pod_hours", "core_hours", "memory_gib_hours", "gpu_hours")
_HEADINGS: Final = {
    "gpu_hours": "GPU-HOURS",
    "core_hours": "CPU-HOURS",
    "memory_gib_hours": "GIB-HOURS",
    "pod_hours": "POD-HOURS",
}


class _Cells(NamedTuple):
    """The text of a table, whose first `name_count` columns are names and the others numbers."""

    headings: list[str]
    rows: list[list[str]]
    name_count: int


def usage_to_json(report: UsageReport) -> dict[str, object]:
    """Return the data that `mcs usage --output json` prints."""
    return {
        "from": format_iso_time(report.begin_ns),
        "to": format_iso_time(report.end_ns),
        "checkpoint": report.checkpoint,
        "rows": report.rows,
    }


def encode_usage_csv(report: UsageReport, by: Sequence[str]) -> bytes:
    """Encode a report as CSV, with a column for each field in `by` and for each accelerator."""
    accelerators = sorted({name for row in report.rows for name in row.accelerator_hours})
    period = format_iso_time(report.begin_ns), format_iso_time(report.end_ns)
    rows = (
        [
            *period,
            *(getattr(row, name) for name in (*by, *_CSV_FIELDS)),
            *(row.accelerator_hours.get(name, 0.0) for name in accelerators),
        ]
        for row in report.rows
    )
    return encode_csv([["from", "to", *by, *_CSV_FIELDS, *accelerators], *rows])


def format_usage(report: UsageReport, by: Sequence[str], width: int) -> RenderableType:
    """Format a report in the first layout that fits in `width` columns.

    The layouts are one table, a second table for the accelerators, and a list.
    """
    times = " to ".join(
        format_clock_time(ns, date=True).rpartition(".")[0]
        for ns in (report.begin_ns, report.end_ns)
    )
    period = _format_line(f"From {times} UTC")
    if not report.rows:
        return Group(period, to_rich_text(build_text(quiet("No elected pod used any resources."))))
    accelerators = _list_accelerator_columns(report.rows)
    layouts = [[_tabulate_totals(report.rows, by, accelerators)]]
    if accelerators:
        layouts.append(
            [_tabulate_totals(report.rows, by, ()), _tabulate_accelerators(report.rows, by)]
        )
    for tables in layouts:
        if all(_measure_table(cells) <= width for cells in tables):
            return Group(period, *(part for cells in tables for part in _render(cells)), Text())
    lines = (line for row in report.rows for line in _list_usage_lines(row, by))
    return Group(period, *map(_format_line, (*lines, "")))


def _list_accelerator_columns(rows: Sequence[UsageHours]) -> list[str]:
    """Return the accelerators that were used, except for one that would repeat the GPU hours."""
    names = sorted({name for row in rows for name in row.accelerator_hours})
    whole_gpus = [name for name in names if gpus({name: 1})]
    return [name for name in names if [name] != whole_gpus]


def _tabulate_totals(
    rows: Sequence[UsageHours], by: Sequence[str], accelerators: Sequence[str]
) -> _Cells:
    has_gpus = any(row.gpu_hours for row in rows)
    fields = [field for field in _HEADINGS if has_gpus or field != "gpu_hours"]
    headings = [*map(str.upper, by), *(_HEADINGS[field] for field in fields), *accelerators]
    cells = [
        [
            *_list_names(row, by),
            *(_format_hours(getattr(row, field)) for field in fields),
            *(_format_hours(row.accelerator_hours.get(name, 0.0)) for name in accelerators),
        ]
        for row in rows
    ]
    return _Cells(headings, cells, len(by))


def _tabulate_accelerators(rows: Sequence[UsageHours], by: Sequence[str]) -> _Cells:
    cells = [
        [*_list_names(row, by), name, _format_hours(hours)]
        for row in rows
        for name, hours in row.accelerator_hours.items()
    ]
    return _Cells([*map(str.upper, by), "ACCELERATOR", "HOURS"], cells, len(by) + 1)


def _list_names(row: UsageHours, by: Sequence[str]) -> list[str]:
    return [getattr(row, field) or "<unknown>" for field in by]


def _measure_table(cells: _Cells) -> int:
    columns = zip(cells.headings, *cells.rows, strict=True)
    return sum(max(map(cell_len, column)) + COLUMN_GAP for column in columns) - COLUMN_GAP


def _render(cells: _Cells) -> Iterator[RenderableType]:
    """Render a table below an empty line."""
    table = create_table(spaced=False)
    for index, heading in enumerate(cells.headings):
        table.add_column(
            _format_line(heading), justify="left" if index < cells.name_count else "right"
        )
    for row in cells.rows:
        table.add_row(*map(_format_line, row))
    yield Text()
    yield table


def _list_usage_lines(row: UsageHours, by: Sequence[str]) -> Iterator[str]:
    yield ""
    for field, name in zip(by, _list_names(row, by), strict=True):
        yield f"{field + ':':<11}{name}"
    for field, heading in _HEADINGS.items():
        yield f"{_format_hours(getattr(row, field)):>16} {heading}"
    for name, hours in row.accelerator_hours.items():
        yield f"{_format_hours(hours):>16} h of {name}"


def _format_line(text: str) -> Text:
    return to_rich_text(build_text(text))


def _format_hours(amount: float) -> str:
    return f"{amount:,.2f}" if amount >= 0.01 or not amount else "< 0.01"
