"""The work of ``mcs usage``: fold the log over the time in question, and add up."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from mcs.app.log_source import LogSource, open_log
from mcs.commands.output import Output, echo_json
from mcs.commands.read_log import begin_of, fold_shown, moment_of, state_at
from mcs.log.moments import parse_moment
from mcs.projections.usage import Metered, held_by, hours, plus
from mcs.query.status.overview import overview
from mcs.query.status.status_table import checkpoint_line
from mcs.text.amounts import clock_time, iso_time
from mcs.text.phrases import phrase, quiet
from mcs.text.styles import paint
from mcs.text.tables import table_of

_MS = 1_000_000
_HOURS = {"core_hours": "core h", "memory_gib_hours": "GiB h", "gpu_hours": "GPU h"}


async def usage(source: LogSource, since: str, by: Sequence[str], *, as_json: bool) -> None:
    """Print what each holder had since then. Raises BadSettings, LogLost, Unavailable."""
    parse_moment(since, 0.0)  # reject a wrong one before connecting
    async with open_log(source, name="mcs usage") as log:
        end = await moment_of(source, log, "")
        begin = await begin_of(source, log, since)
        state = await state_at(log, begin, Metered)
        state.usage.begin(state)
        before = state.usage.upto(max(begin.time_ns, state.now_ns) // _MS)
        await fold_shown(log, state, end.ends)
        held = plus(state.usage.upto(max(end.time_ns, state.now_ns) // _MS), before, -1)
    rows = hours(held_by(held, by))
    view = overview(state, now_s=end.time_ns / 1e9, decided_ns=end.decided_ns)
    if as_json:
        span = {"from": iso_time(begin.time_ns), "to": iso_time(end.time_ns)}
        echo_json({**span, "checkpoint": view.checkpoint, "rows": msgspec.to_builtins(rows)})
        return
    table = table_of(*by, "pod h", *_HOURS.values(), right=("pod h", *_HOURS.values()))
    for row in rows:
        names = (paint(phrase(getattr(row, name))) for name in by)
        table.add_row(*names, *(_hours_text(getattr(row, name)) for name in ("pod_hours", *_HOURS)))
    times = " to ".join(f"{clock_time(each.time_ns, date=True)}" for each in (begin, end))
    console = Output()
    console.print(paint(phrase("From ", times, " UTC")))
    console.print(table if rows else paint(phrase(quiet("No elected pod held anything."))))
    console.print(checkpoint_line(view), soft_wrap=True)


def _hours_text(amount: float) -> str:
    return f"{amount:,.2f}" if amount >= 0.01 or not amount else "< 0.01"
