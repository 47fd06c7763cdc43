"""The work of ``mcs status --forecasts``: how often forecasts held in this log."""

from __future__ import annotations

from typing import Final

from mcs.app.log_source import LogSource, open_log
from mcs.commands.output import Output, echo_json
from mcs.commands.read_log import fold_shown, moment_of
from mcs.log.reader import stored_at
from mcs.log.starting_state import starting_state
from mcs.planning.forecast_review import Reviewing, Score, score
from mcs.ports import Stream
from mcs.text.amounts import clock_time
from mcs.text.phrases import phrase, quiet
from mcs.text.styles import paint

_MOST: Final = 40
"""Forecasts that are made: each takes a second or two, and more in a large federation."""


async def forecasts(source: LogSource, *, as_json: bool) -> None:
    """Print how often forecasts held. Raises LogLost, Unavailable."""
    async with open_log(source, name="mcs status") as log:
        end = await moment_of(source, log, "")
        first = (await log.info(Stream.OBSERVATIONS)).first
        begin_ns = await stored_at(log, Stream.OBSERVATIONS, first)
        every_s = (end.time_ns - begin_ns) / 1e9 / _MOST
        state = await starting_state(
            log, log.snapshots, end.ends, lambda: Reviewing(every_s), whole=True
        )
        await fold_shown(log, state, end.ends)
    reviews = state.reviews
    surely, likely = score(reviews, "within_s"), score(reviews, "likely_s")
    if as_json:
        echo_json({"within": surely, "likely": likely, "forecasts": reviews})
        return
    console = Output()
    if not reviews:
        text = "No forecast could be made: no pod waited after enough others had ended."
        console.print(paint(phrase(text)))
        return
    since = f"{clock_time(begin_ns, date=True)} UTC"
    console.print(
        paint(
            phrase(
                f"{len(reviews)} forecast{'s' if len(reviews) != 1 else ''} ",
                f"for pods that waited since {since}, ",
                "made from what the log held then",
            )
        )
    )
    console.print(paint(phrase("  nine in ten: ", *_words(surely))))
    console.print(paint(phrase("  likely time: ", *_words(likely))))
    if unknown := sum(each.forecast.likely_s is None for each in reviews):
        text = f"  {unknown} said nothing: too few earlier runs of what ran then"
        console.print(paint(phrase(quiet(text))))


def _words(found: Score) -> tuple[str, ...]:
    if not found.of:
        return ("none to compare yet",)
    return (f"{found.held} of {found.of} held ({found.held / found.of:.0%})",)
