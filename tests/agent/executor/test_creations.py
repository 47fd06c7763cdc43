"""Tests for tracking create requests whose outcome is unknown."""

import pytest

from mcs.agent.executor.creations import CreateRequestTracker
from mcs.lifecycle.delegate_reconciler import DelegateCreationState


@pytest.fixture
def quick():
    """Override the fixture that shortens timeouts, so that the real values apply."""


class HandClock:
    def __init__(self):
        self.seconds = 100.0

    def monotonic(self):
        return self.seconds


def sent():
    clock = HandClock()
    requests = CreateRequestTracker(clock)
    requests.mark_sent("p")
    return requests, clock


def test_a_delegate_create_request_is_tracked_as_in_flight_once_it_is_sent():
    requests, _ = sent()

    assert requests.get_state("p") is DelegateCreationState.OPEN
    assert requests.get_state("q") is DelegateCreationState.NONE


def test_a_rejected_delegate_create_request_is_no_longer_tracked_as_in_flight():
    requests, _ = sent()
    requests.mark_refused("p")

    assert requests.get_state("p") is DelegateCreationState.NONE


def test_an_unanswered_delegate_create_request_stays_in_flight_even_if_its_retry_is_rejected():
    requests, clock = sent()
    requests.mark_unanswered("p")
    clock.seconds += 5
    requests.mark_sent("p")
    requests.mark_refused("p")

    assert requests.get_state("p") is DelegateCreationState.OPEN
    assert requests.is_unanswered("p")
    assert requests.get_remaining_timeout_s("p") == 60.0


def test_a_delegate_that_the_watch_reported_counts_as_created_even_if_the_request_fails():
    requests, _ = sent()
    requests.mark_created("p")
    requests.mark_unanswered("p")
    requests.mark_refused("p")

    assert requests.get_state("p") is DelegateCreationState.MADE
    assert not requests.is_unanswered("p")


def test_the_remaining_timeout_of_an_unanswered_delegate_create_request_drops_to_zero():
    requests, clock = sent()
    requests.mark_unanswered("p")
    clock.seconds += 65

    assert requests.get_remaining_timeout_s("p") == 0.0
    assert requests.is_unanswered("p")


def test_an_unanswered_create_request_is_resolved_when_the_delegate_is_known_to_have_been_created():
    for settle, state in (
        ("mark_created", DelegateCreationState.MADE),
        ("mark_delegate_vanished", DelegateCreationState.LOST),
    ):
        requests, _ = sent()
        requests.mark_unanswered("p")
        getattr(requests, settle)("p")

        assert requests.get_state("p") is state
        assert not requests.is_unanswered("p")
        assert requests.get_remaining_timeout_s("p") == 0.0
