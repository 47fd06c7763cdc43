"""Adds up the resources that pods held over a period, for `mcs usage`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from mcs.errors import BadSettings
from mcs.events.checkpoints import Checkpoint
from mcs.log.points_in_time import ResolvedPointInTime, include_resulting_decisions
from mcs.projections.usage import (
    GROUP_FIELDS,
    UsageHours,
    add_usage_totals,
    to_usage_hours,
)
from mcs.projections.usage_meter import UsageMeter
from mcs.query.reader import StateReader

_NS_PER_MS: Final = 1_000_000


class UsageReport(msgspec.Struct, frozen=True, kw_only=True):
    """The resources that pods held in a period.

    Attributes:
        checkpoint: The checkpoint of the log at the end, for `mcs verify --expect`.
        rows: The hours of each group, most cores first. `History.usage` counts only elected pods
            here, because existing programs rely on that.
        all_rows: The hours of all pods, whether or not they are elected, as in `mcs usage`.
    """

    begin_ns: int
    end_ns: int
    checkpoint: str
    rows: list[UsageHours]
    all_rows: list[UsageHours] = []


def check_grouping(by: Sequence[str]) -> None:
    """Raise `BadSettings` unless each name in `by` is in `GROUP_FIELDS`."""
    if unknown := [name for name in by if name not in GROUP_FIELDS]:
        raise BadSettings(
            f"cannot group usage by {unknown[0]!r}: choose from {', '.join(GROUP_FIELDS)}"
        )


async def read_usage(
    reader: StateReader, begin: ResolvedPointInTime, end: ResolvedPointInTime, by: Sequence[str]
) -> UsageReport:
    """Read the usage between two points in time, grouped by the given fields of `UsageKey`.

    Raises:
        BadSettings: `by` contains another name.
    """
    check_grouping(by)
    begin = await include_resulting_decisions(reader.log, begin)
    end = await include_resulting_decisions(reader.log, end)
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
        rows=to_usage_hours({key: each for key, each in held.items() if key.is_elected}, by),
        all_rows=to_usage_hours(held, by),
    )
