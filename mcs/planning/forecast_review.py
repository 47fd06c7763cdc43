"""Measures how often forecasts held, by repeating them for past states of the log.

A forecast depends only on the state, so the log contains every forecast that could have been made.
Fold the log with a `ForecastReviewer`, and compare its forecasts with the actual waits.
"""

from __future__ import annotations

import msgspec

from mcs.events.decisions import PodDeferred, PodPlaced
from mcs.events.forecasts import Forecast
from mcs.planning.forecast import forecast
from mcs.projections.state import DecodedDecision, Listener, State


class Review(msgspec.Struct, kw_only=True):
    """A forecast for a pod, made at ``made_ns``. ``waited_s``: from then on, so far if it was not
    ``placed``.
    """

    source: str
    namespace: str
    name: str
    made_ns: int
    forecast: Forecast
    waited_s: float = 0.0
    placed: bool = False

    def held(self, limit_s: int | None) -> bool | None:
        """Whether the pod was placed within a time of its forecast; None if that is not known."""
        if limit_s is None or not (self.placed or self.waited_s > limit_s):
            return None
        return self.waited_s <= limit_s


class Score(msgspec.Struct, frozen=True, kw_only=True):
    """How many forecasts of one kind held, ``of`` those whose outcome is known."""

    held: int
    of: int


def score(reviews: list[Review], field: str) -> Score:
    """The score of all ``likely_s`` or ``within_s``."""
    known = [each.held(getattr(each.forecast, field)) for each in reviews]
    return Score(held=known.count(True), of=known.count(True) + known.count(False))


class ForecastReviewer(Listener):
    """A listener that makes a forecast when a pod is deferred, at most one in `every_s`."""

    def __init__(self, every_s: float) -> None:
        self._reviews: dict[str, Review] = {}
        self._every_ns = int(every_s * 1e9)
        self._deferred: list[str] = []
        self._due_ns = 0

    def collect_reviews(self, state: State) -> list[Review]:
        """Return all reviews, oldest first, with the waits up to the time of `state`."""
        for uid, review in self._reviews.items():
            if not review.placed and uid in state.backlog.proxies:
                review.waited_s = (state.now_ns - review.made_ns) / 1e9
        return list(self._reviews.values())

    def after_decision(self, state: State, message: DecodedDecision) -> None:
        """Record which pods were deferred or placed, and make a forecast after a whole cycle."""
        frame = message.frame
        for event in frame.events:
            if isinstance(event, PodDeferred) and event.group is None:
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
        self._reviews[proxy.uid] = Review(
            source=proxy.source,
            namespace=proxy.namespace,
            name=proxy.name,
            made_ns=state.now_ns,
            forecast=forecast(state, [proxy.uid])[proxy.uid],
        )
