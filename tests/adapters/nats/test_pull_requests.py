"""Tests for counting the outstanding and confirmed messages of pull requests."""

from mcs.adapters.nats.pull_requests import PullRequests


def test_the_first_response_confirms_the_oldest_request():
    pulls = PullRequests()
    pulls.add(3)
    pulls.add(2)
    assert (pulls.outstanding, pulls.confirmed) == (5, 0)
    pulls.subtract()
    assert (pulls.outstanding, pulls.confirmed) == (4, 2)
    pulls.subtract(2)
    assert (pulls.outstanding, pulls.confirmed) == (2, 0)
    pulls.confirm()
    assert (pulls.outstanding, pulls.confirmed) == (2, 2)


def test_messages_of_an_ended_request_are_not_outstanding():
    pulls = PullRequests()
    pulls.add(3)
    pulls.add(3)
    pulls.subtract()
    # This deducts two messages from the first request and two from the second.
    pulls.subtract(4)
    assert (pulls.outstanding, pulls.confirmed) == (1, 1)


def test_unrequested_messages_are_not_counted():
    pulls = PullRequests()
    pulls.subtract(2)
    pulls.confirm()
    assert (pulls.outstanding, pulls.confirmed) == (0, 0)
