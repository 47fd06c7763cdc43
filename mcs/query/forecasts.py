"""Measures the accuracy of forecasts of pod start times, for `mcs status --forecasts`."""

from __future__ import annotations

from collections import Counter
from typing import Final

import msgspec
from rich.console import Group, RenderableType

from mcs.events.forecasts import NoForecastCause
from mcs.planning.forecast_review import (
    ForecastAccuracyTracker,
    ForecastHitCount,
    ForecastWithActualWait,
    score_forecasts,
)
from mcs.ports import Stream
from mcs.query.reader import StateReader
from mcs.text.amounts import format_clock_time
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import build_text, quiet

# `review_forecasts` tests the accuracy of forecasts at up to this many points in the log. The
# number is limited because each forecast takes a second or two, and longer in a large federation.
_MAX_FORECASTS: Final = 40

_CAUSE_TEXTS: Final = {
    NoForecastCause.CANNOT_START: "the pod could not start in any cluster",
    NoForecastCause.UNPREDICTABLE_PODS: "the pod waited for Deployments or unmanaged pods",
    NoForecastCause.TOO_FAR_AHEAD: "too many other pods came first",
    NoForecastCause.WAITS_FOR_GROUP: "the pod's group ran only in part",
}


class ForecastAccuracy(msgspec.Struct, frozen=True, kw_only=True):
    """Forecasts of pod start times at past points in the log, compared with the actual waits.

    Attributes:
        begin_ns: The Unix time at which the log begins.
        within: How often pods started within the forecast's 90th percentile.
        likely: How often pods started within the likely time.
        forecasts: Each forecast with its outcome, oldest first.
    """

    begin_ns: int
    within: ForecastHitCount
    likely: ForecastHitCount
    forecasts: list[ForecastWithActualWait]


async def review_forecasts(reader: StateReader) -> ForecastAccuracy:
    """Forecast pod start times at regular points in the log, and compare with actual starts."""
    end = await reader.locate_point_in_time()
    begin_ns = await reader.read_oldest_message_time_ns(Stream.OBSERVATIONS)
    reviewer = ForecastAccuracyTracker(every_s=(end.time_ns - begin_ns) / 1e9 / _MAX_FORECASTS)
    state = await reader.load_initial_state()
    state.add_listener(reviewer)
    await reader.fold(state, end.ends)
    reviews = reviewer.collect_reviews(state)
    return ForecastAccuracy(
        begin_ns=begin_ns,
        within=score_forecasts(reviews, "within_s"),
        likely=score_forecasts(reviews, "likely_s"),
        forecasts=reviews,
    )


def forecast_accuracy_to_json(accuracy: ForecastAccuracy) -> dict[str, object]:
    """Return the data that `mcs status --forecasts --json` prints."""
    return {"within": accuracy.within, "likely": accuracy.likely, "forecasts": accuracy.forecasts}


def format_forecast_accuracy(accuracy: ForecastAccuracy) -> RenderableType:
    """Format the number of forecasts, and how often pods started within the forecast time."""
    count = len(accuracy.forecasts)
    if not count:
        text = "No forecast could be made: no pod waited after enough earlier pods had ended."
        return to_rich_text(build_text(text))
    lines = [
        build_text(
            f"{count} forecast{'s' if count != 1 else ''} ",
            f"for pods that waited since {format_clock_time(accuracy.begin_ns, date=True)} UTC, ",
            "each based only on earlier events",
        ),
        build_text("  started within the 90% bound: ", _format_score(accuracy.within)),
        build_text("  started within the likely time: ", _format_score(accuracy.likely)),
    ]
    causes = Counter(
        review.forecast.cause for review in accuracy.forecasts if review.forecast.likely_s is None
    )
    for cause, number in causes.items():
        text = _CAUSE_TEXTS[cause] if cause else "too few earlier runs of the running workloads"
        lines.append(build_text(quiet(f"  {number} had no estimate: {text}")))
    return Group(*map(to_rich_text, lines))


def _format_score(result: ForecastHitCount) -> str:
    if not result.of:
        return "none to compare yet"
    return f"{result.held} of {result.of} ({result.held / result.of:.0%})"
