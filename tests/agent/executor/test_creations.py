"""A create request without an answer may take effect until it times out or is settled."""

import pytest

from mcs.agent.executor.creations import CreateTracker
from mcs.decisions.delegate_reconciler import Creation


@pytest.fixture
def quick():
    """The times are the real ones here."""


class HandClock:
    def __init__(self):
        self.seconds = 100.0

    def monotonic(self):
        return self.seconds


def sent():
    clock = HandClock()
    requests = CreateTracker(clock)
    requests.mark_sent("p")
    return requests, clock


def test_a_request_is_open_before_it_is_sent():
    requests, _ = sent()

    assert requests.get_state("p") is Creation.OPEN
    assert requests.get_state("q") is Creation.NONE


def test_a_rejected_request_counts_as_not_sent():
    requests, _ = sent()
    requests.mark_refused("p")

    assert requests.get_state("p") is Creation.NONE


def test_a_rejection_does_not_settle_an_earlier_request_without_an_answer():
    requests, clock = sent()
    requests.mark_unanswered("p")
    clock.seconds += 5
    requests.mark_sent("p")
    requests.mark_refused("p")

    assert requests.get_state("p") is Creation.OPEN
    assert requests.is_unanswered("p")
    assert requests.get_remaining_s("p") == 60.0


def test_an_observed_delegate_stays_created_after_any_answer():
    requests, _ = sent()
    requests.mark_created("p")
    requests.mark_unanswered("p")
    requests.mark_refused("p")

    assert requests.get_state("p") is Creation.MADE
    assert not requests.is_unanswered("p")


def test_a_request_without_an_answer_is_settled_after_a_time_limit():
    requests, clock = sent()
    requests.mark_unanswered("p")
    clock.seconds += 65

    assert requests.get_remaining_s("p") == 0.0
    assert requests.is_unanswered("p")


def test_a_delegate_that_was_found_or_vanished_settles_its_request():
    for settle, state in (("mark_created", Creation.MADE), ("mark_vanished", Creation.LOST)):
        requests, _ = sent()
        requests.mark_unanswered("p")
        getattr(requests, settle)("p")

        assert requests.get_state("p") is state
        assert not requests.is_unanswered("p")
        assert requests.get_remaining_s("p") == 0.0
