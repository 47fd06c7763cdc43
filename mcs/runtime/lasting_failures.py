"""Detection of operations that keep failing, which users should see on their pods."""

from __future__ import annotations

from typing import Final, NamedTuple

from mcs.ports import Clock

REPORT_AFTER_S: Final = 10.0
"""How long a failure must last to be reported. API server restarts cause shorter failures."""

MIN_REPORT_INTERVAL_S: Final = 60.0
"""The minimum time between two different messages, because some errors differ on each retry."""


class _Failure(NamedTuple):
    # The monotonic time from which a new message may be shown.
    due_s: float
    message: str = ""


class LastingFailureTracker:
    """A record of the keys whose operation has failed on every attempt since some time."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._failures: dict[str, _Failure] = {}

    def record(self, key: str, message: str) -> str:
        """Record a failed attempt, and return the message to show, or "" if it is too early."""
        now_s = self._clock.monotonic()
        failure = self._failures.setdefault(key, _Failure(now_s + REPORT_AFTER_S))
        if now_s >= failure.due_s and message != failure.message:
            failure = self._failures[key] = _Failure(now_s + MIN_REPORT_INTERVAL_S, message)
        return failure.message

    def forget(self, key: str) -> None:
        """Forget the failed attempts of an operation that succeeded or is no longer needed."""
        self._failures.pop(key, None)
