"""Measures the accuracy of wait forecasts by recomputing them for past states of the log.

A forecast depends only on the state, so the log determines every forecast that could have been
made. Fold the log with a `ForecastAccuracyTracker`, and compare its forecasts with the actual
waits.
"""

from __future__ import annotations

import msgspec

from mcs.events.decisions import PodDeferred, PodPlaced
from mcs.events.forecasts import Forecast
from mcs.planning.forecast import forecast
from mcs.projections.state import DecodedDecision, Listener, State


class ForecastWithActualWait(msgspec.Struct, kw_only=True):
    """A wait forecast for one pod, together with the pod's actual wait.

    Attributes:
        made_ns: The Unix time at which the forecast was made.
        waited_s: The wait since the forecast. If the pod was not placed, this is the wait so far.
        placed: Whether the pod has been placed.
    """

    source: str
    namespace: str
    name: str
    made_ns: int
    forecast: Forecast
    waited_s: float = 0.0
    placed: bool = False

    def was_placed_within(self, limit_s: int | None) -> bool | None:
        """Return whether the pod was placed within `limit_s` seconds of the forecast.

        The result is None if there is no limit, or if the pod still waits and the limit has not
        passed.
        """
        if limit_s is None or not (self.placed or self.waited_s > limit_s):
            return None
        return self.waited_s <= limit_s


class ForecastHitCount(msgspec.Struct, frozen=True, kw_only=True):
    """The accuracy of forecasts: `held` were correct, and `of` have a known outcome."""

    held: int
    of: int


def score_forecasts(reviews: list[ForecastWithActualWait], forecast_field: str) -> ForecastHitCount:
    """Count how many pods were placed within their forecast time.

    `forecast_field` selects the time, and is either `likely_s` or `within_s`.
    """
    outcomes = [
        review.was_placed_within(getattr(review.forecast, forecast_field)) for review in reviews
    ]
    return ForecastHitCount(
        held=outcomes.count(True), of=outcomes.count(True) + outcomes.count(False)
    )


class ForecastAccuracyTracker(Listener):
    """A log listener that forecasts a deferred pod's wait, at most once per `every_s` seconds."""

    def __init__(self, every_s: float) -> None:
        self._reviews: dict[str, ForecastWithActualWait] = {}
        self._every_ns = int(every_s * 1e9)
        self._deferred: list[str] = []
        self._due_ns = 0

    def collect_reviews(self, state: State) -> list[ForecastWithActualWait]:
        """Return all forecasts, oldest first, each with the pod's actual wait so far."""
        for uid, review in self._reviews.items():
            if not review.placed and uid in state.backlog.proxies:
                review.waited_s = (state.now_ns - review.made_ns) / 1e9
        return list(self._reviews.values())

    def after_decision(self, state: State, message: DecodedDecision) -> None:
        """Record which pods were deferred or placed, and make a forecast after a whole cycle."""
        frame = message.frame
        for event in frame.events:
            if isinstance(event, PodDeferred) and event.group is None and not event.is_restated:
                self._deferred.append(event.uid)
            elif isinstance(event, PodPlaced):
                review = self._reviews.get(event.uid)
                if review is not None and not review.placed:
                    review.waited_s = (state.now_ns - review.made_ns) / 1e9
                    review.placed = True
        if frame.index + 1 == frame.count:
            self._make_forecast(state)

    def _make_forecast(self, state: State) -> None:
        deferred, self._deferred = self._deferred, []
        new = [uid for uid in deferred if uid not in self._reviews]
        if not new or state.now_ns < self._due_ns or not state.history.kinds:
            return
        self._due_ns = state.now_ns + self._every_ns
        proxy = state.backlog.proxies[new[0]]
        self._reviews[proxy.uid] = ForecastWithActualWait(
            source=proxy.source,
            namespace=proxy.namespace,
            name=proxy.name,
            made_ns=state.now_ns,
            forecast=forecast(state, [proxy.uid])[proxy.uid],
        )
