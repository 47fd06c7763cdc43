"""Tests for when a failure has lasted long enough to be shown."""

from types import SimpleNamespace

from mcs.runtime.lasting_failures import LastingFailureTracker


def build_tracker(*times_s):
    return LastingFailureTracker(SimpleNamespace(monotonic=iter(times_s).__next__))


def test_a_failure_is_shown_after_ten_seconds_and_its_message_changes_at_most_once_a_minute():
    tracker = build_tracker(0, 9, 10, 69, 70)

    assert [tracker.record("pod", message) for message in "abcde"] == ["", "", "c", "c", "e"]


def test_a_success_restarts_the_wait():
    tracker = build_tracker(0, 20)
    tracker.record("pod", "a")
    tracker.forget("pod")

    assert tracker.record("pod", "a") == ""
