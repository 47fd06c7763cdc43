"""Invariant violations, and the collector that defers raising them.

A checker often detects a violation in a callback that mcs code has triggered, where an exception
would be caught by mcs or change its behavior. So violations are stored until the simulation calls
`Violations.check`.
"""

from __future__ import annotations

from mcs.ports import Clock


class Violation(AssertionError):
    """The error raised when an invariant does not hold.

    Attributes:
        invariant: The ID of the invariant, such as "I5".
        text: The description of what went wrong.
        at_s: The virtual time at which the violation was detected.
    """

    def __init__(self, invariant: str, text: str, at_s: float) -> None:
        super().__init__(f"{invariant}: {text} (at {at_s:.3f} s)")
        self.invariant, self.text, self.at_s = invariant, text, at_s


class Violations:
    """A collector of invariant violations, which keeps them in the order of their detection."""

    def __init__(self, clock: Clock) -> None:
        self.found: list[Violation] = []
        self._clock = clock

    def now_s(self) -> float:
        """Return the current time of the clock that timestamps the violations."""
        return self._clock.monotonic()

    def add(self, invariant: str, text: str) -> None:
        """Record a violation of `invariant` without raising it."""
        self.found.append(Violation(invariant, text, self.now_s()))

    def check(self) -> None:
        """Raise the first recorded violation, if there is one."""
        if self.found:
            raise self.found[0]
