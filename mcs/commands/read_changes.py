"""The work of ``mcs status --since``: what has changed from one moment to another."""

from __future__ import annotations

from mcs.app.log_source import LogSource, open_log
from mcs.commands.output import Output, echo_json
from mcs.commands.read_log import begin_of, fold_shown, moment_of, state_at
from mcs.log.moments import parse_moment
from mcs.projections.runs import Remembering
from mcs.query.status.changes_since import changes, changes_view, seen


async def changed(source: LogSource, since: str, *, as_json: bool) -> None:
    """Print what has changed since then, or since the log begins if it is younger.

    Raises:
        BadSettings, LogLost, Unavailable.
    """
    parse_moment(since, 0.0)  # reject a wrong one before connecting
    async with open_log(source, name="mcs status") as log:
        end = await moment_of(source, log, "")
        begin = await begin_of(source, log, since)
        state = await state_at(log, begin, Remembering)
        before = seen(state, begin.time_ns)
        state.remember()
        await fold_shown(log, state, end.ends)
    runs = (*state.runs.ended, *state.runs.running.values())
    found = changes(
        before,
        seen(state, end.time_ns),
        (begin.time_ns, end.time_ns),
        placed=sum(run.placed_ms > 0 for run in runs),
        ended=len(state.runs.ended),
    )
    if as_json:
        echo_json(found)
    else:
        Output(highlight=False).print(changes_view(found))
