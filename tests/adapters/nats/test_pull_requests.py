"""Tests for counting the outstanding and confirmed messages of pull requests."""

from mcs.adapters.nats.pull_requests import PullRequestTracker


def test_a_delivered_message_confirms_that_the_server_received_the_oldest_pull_request():
    pulls = PullRequestTracker()
    pulls.add(3)
    pulls.add(2)
    assert (pulls.outstanding_message_count, pulls.confirmed) == (5, 0)
    pulls.subtract_outstanding_messages()
    assert (pulls.outstanding_message_count, pulls.confirmed) == (4, 2)
    pulls.subtract_outstanding_messages(2)
    assert (pulls.outstanding_message_count, pulls.confirmed) == (2, 0)
    pulls.confirm_oldest_request()
    assert (pulls.outstanding_message_count, pulls.confirmed) == (2, 2)


def test_undelivered_messages_of_an_ended_pull_request_are_no_longer_expected():
    pulls = PullRequestTracker()
    pulls.add(3)
    pulls.add(3)
    pulls.subtract_outstanding_messages()
    # This deducts two messages from the first request and two from the second.
    pulls.subtract_outstanding_messages(4)
    assert (pulls.outstanding_message_count, pulls.confirmed) == (1, 1)


def test_messages_that_no_pull_request_asked_for_leave_the_expected_message_count_at_zero():
    pulls = PullRequestTracker()
    pulls.subtract_outstanding_messages(2)
    pulls.confirm_oldest_request()
    assert (pulls.outstanding_message_count, pulls.confirmed) == (0, 0)
