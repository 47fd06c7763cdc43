"""The handlers for the web UI's Usage page, which shows resource hours and resource requests."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence

import msgspec

from mcs.projections.usage import GROUP_FIELDS, group_usage, sum_gpus_by_model
from mcs.projections.usage_meter import UsageMeter
from mcs.quantities import sum_amounts
from mcs.query.cached_history import CachedHistory, PeriodUsage
from mcs.query.usage import UsageReport, check_grouping
from mcs.query.usage_output import encode_usage_csv


class UsageHandlers:
    """The HTTP handlers for the web UI's Usage view, which reports resource hours.

    In every request, `by` lists the fields of `UsageKey` to group by, separated by commas. The
    default is all fields. Every handler raises `BadSettings` if `by` names an unknown field.

    Args:
        get_history: A function that returns the history of the log.
    """

    def __init__(self, get_history: Callable[[], Awaitable[CachedHistory]]) -> None:
        self._get_history = get_history

    async def report_hours(self, query: Mapping[str, str]) -> bytes:
        """Return the resource hours that pods used between `from` and `to`."""
        return msgspec.json.encode(await self._read_hours(query))

    async def export_hours(self, query: Mapping[str, str]) -> bytes:
        """Return a JSON object whose key `csv` holds the output of `mcs usage --output csv`."""
        usage = await self._read_hours(query)
        report = UsageReport(
            begin_ns=usage.from_ms * 1_000_000,
            end_ns=usage.to_ms * 1_000_000,
            checkpoint="",
            rows=usage.rows,
        )
        text = encode_usage_csv(report, _parse_grouping(query)).decode()
        return msgspec.json.encode({"csv": text})

    async def report_requests(self, query: Mapping[str, str]) -> bytes:
        """Return the summed requests of the pods that hold resources at the time `at`."""
        history, by = await self._get_history(), _parse_grouping(query)
        meter = UsageMeter()
        meter.on_attach(await history.state_at(query.get("at", "")))
        rows = [
            {
                **{name: getattr(key, name) for name in GROUP_FIELDS},
                "requests": sum_amounts(totals.values()),
                "gpu_models": sum_gpus_by_model(totals),
                "has_elected_pods": any(each.is_elected for each in totals),
            }
            for key, totals in group_usage(meter.requests, by).items()
        ]
        return msgspec.json.encode({"rows": rows})

    async def _read_hours(self, query: Mapping[str, str]) -> PeriodUsage:
        history, by = await self._get_history(), _parse_grouping(query)
        return await history.usage(query.get("from", ""), query.get("to", ""), by)


def _parse_grouping(query: Mapping[str, str]) -> Sequence[str]:
    by = query["by"].split(",") if query.get("by") else GROUP_FIELDS
    check_grouping(by)
    return tuple(dict.fromkeys(by))
