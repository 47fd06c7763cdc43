"""Adds up the resources that elected pods held over a period, for `mcs usage`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec
from rich.console import Group, RenderableType

from mcs.errors import BadSettings
from mcs.events.checkpoints import Checkpoint
from mcs.log.points_in_time import ResolvedPointInTime
from mcs.projections.usage import (
    UsageHours,
    UsageKey,
    UsageMeter,
    add_usage_totals,
    group_usage,
    to_usage_hours,
)
from mcs.query.reader import StateReader
from mcs.text.amounts import format_clock_time, format_iso_time
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import build_text, quiet
from mcs.text.tables import create_table

_NS_PER_MS: Final = 1_000_000
_HEADINGS: Final = {
    "pod_hours": "pod h",
    "core_hours": "core h",
    "memory_gib_hours": "GiB h",
    "gpu_hours": "GPU h",
}


class UsageReport(msgspec.Struct, frozen=True, kw_only=True):
    """The resources that elected pods held in a period, as `mcs usage` reports them.

    Attributes:
        checkpoint: The checkpoint of the log at the end, for `mcs verify --expect`.
        rows: The hours of each group, most cores first.
    """

    begin_ns: int
    end_ns: int
    checkpoint: str
    rows: list[UsageHours]


async def read_usage(
    reader: StateReader, begin: ResolvedPointInTime, end: ResolvedPointInTime, by: Sequence[str]
) -> UsageReport:
    """Read the usage between two points in time, grouped by the given fields of `UsageKey`.

    Raises:
        BadSettings: `by` contains another name.
    """
    fields = UsageKey.__struct_fields__
    if unknown := [name for name in by if name not in fields]:
        raise BadSettings(f"cannot group usage by {unknown[0]!r}: choose from {', '.join(fields)}")
    state, meter = await reader.state_at(begin.ends), UsageMeter()
    state.add_listener(meter)
    before = meter.get_totals(max(begin.time_ns, state.now_ns) // _NS_PER_MS)
    await reader.fold(state, end.ends)
    held = add_usage_totals(
        meter.get_totals(max(end.time_ns, state.now_ns) // _NS_PER_MS), before, -1
    )
    return UsageReport(
        begin_ns=begin.time_ns,
        end_ns=end.time_ns,
        checkpoint=str(Checkpoint(decided=state.decided, observed=state.observed)),
        rows=to_usage_hours(group_usage(held, by)),
    )


def usage_to_json(report: UsageReport) -> dict[str, object]:
    """Return the data that `mcs usage --json` prints."""
    return {
        "from": format_iso_time(report.begin_ns),
        "to": format_iso_time(report.end_ns),
        "checkpoint": report.checkpoint,
        "rows": report.rows,
    }


def format_usage(report: UsageReport, by: Sequence[str]) -> RenderableType:
    """Format the period and a table with one column for each field in `by`."""
    table = create_table(*by, *_HEADINGS.values(), right=tuple(_HEADINGS.values()))
    for row in report.rows:
        names = (to_rich_text(build_text(getattr(row, name))) for name in by)
        table.add_row(*names, *(_format_hours(getattr(row, name)) for name in _HEADINGS))
    times = " to ".join(format_clock_time(ns, date=True) for ns in (report.begin_ns, report.end_ns))
    return Group(
        to_rich_text(build_text("From ", times, " UTC")),
        table
        if report.rows
        else to_rich_text(build_text(quiet("No elected pod used any resources."))),
    )


def _format_hours(amount: float) -> str:
    return f"{amount:,.2f}" if amount >= 0.01 or not amount else "< 0.01"
