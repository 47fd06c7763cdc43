"""A delegate that cannot be created for long is reported, but not at each try."""

import pytest

from mcs.agent.executor.delays import CreationDelayTracker
from mcs.projections.placement import Placement

PLACEMENT = Placement(id="u.1", uid="u", attempt=1, namespace="default", delegate="d")


@pytest.fixture
def quick():
    """The times are the real ones here."""


class HandClock:
    seconds = 100.0

    def monotonic(self):
        return self.seconds


def reports(*tries, every_s=10):
    """When each of these tries, which fail for a reason, is reported."""
    clock = HandClock()
    delays, found = CreationDelayTracker(clock), []
    for why in tries:
        if event := delays.record_failure(PLACEMENT, why, clock.seconds):
            found.append((clock.seconds - 100, event.message))
        clock.seconds += every_s
    return found


def test_a_short_delay_is_normal():
    assert reports("a", "a", "a", every_s=4) == []


def test_one_try_that_takes_too_long_is_enough():
    clock = HandClock()
    delays = CreationDelayTracker(clock)

    assert delays.record_failure(PLACEMENT, "no answer in time", clock.seconds - 35).name == "d"


def test_the_same_reason_is_repeated_ever_more_rarely():
    times = [at_s for at_s, _ in reports(*["a"] * 100)]

    assert times == [10, 70, 140, 280, 560]


def test_another_reason_is_reported_at_most_once_a_minute():
    assert reports(*"ababababab") == [(10, "b"), (70, "b")]


def test_after_a_creation_the_time_begins_anew():
    clock = HandClock()
    delays = CreationDelayTracker(clock)
    delays.record_failure(PLACEMENT, "a", clock.seconds - 5)
    delays.forget("u.1")

    assert delays.record_failure(PLACEMENT, "a", clock.seconds - 6) is None
