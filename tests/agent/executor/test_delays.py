"""Tests for the rate at which failing delegate creations are reported."""

import pytest

from mcs.agent.executor.delays import CreationDelayTracker
from mcs.projections.placement import Placement

PLACEMENT = Placement(id="u.1", uid="u", attempt=1, namespace="default", delegate="d")


@pytest.fixture
def quick():
    """Override the fixture that shortens timeouts, so that the real values apply."""


class HandClock:
    seconds = 100.0

    def monotonic(self):
        return self.seconds


def reports(*tries, every_s=10):
    """Fail one attempt for each reason, and return the time and message of each report."""
    clock = HandClock()
    delays, found = CreationDelayTracker(clock), []
    for why in tries:
        if event := delays.record_failure(PLACEMENT, why, clock.seconds):
            found.append((clock.seconds - 100, event.message))
        clock.seconds += every_s
    return found


def test_a_short_delay_in_creating_a_delegate_is_not_reported():
    assert reports("a", "a", "a", every_s=4) == []


def test_a_single_slow_attempt_to_create_a_delegate_is_reported_as_a_delay():
    clock = HandClock()
    delays = CreationDelayTracker(clock)

    assert delays.record_failure(PLACEMENT, "no answer in time", clock.seconds - 35).name == "d"


def test_a_delegate_creation_delay_with_the_same_reason_is_reported_at_growing_intervals():
    times = [at_s for at_s, _ in reports(*["a"] * 100)]

    assert times == [10, 70, 140, 280, 560]


def test_a_delegate_creation_delay_whose_reason_changes_is_reported_at_most_once_a_minute():
    assert reports(*"ababababab") == [(10, "b"), (70, "b")]


def test_the_delay_tracker_resets_the_creation_delay_of_a_placement_that_it_forgets():
    clock = HandClock()
    delays = CreationDelayTracker(clock)
    delays.record_failure(PLACEMENT, "a", clock.seconds - 5)
    delays.forget("u.1")

    assert delays.record_failure(PLACEMENT, "a", clock.seconds - 6) is None
