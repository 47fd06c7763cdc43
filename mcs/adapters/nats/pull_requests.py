"""Tracking of the messages that a consumer's open pull requests can still deliver.

The server serves pull requests in the order in which they were sent. Each message or heartbeat
therefore proves that the oldest open request has arrived, but proves nothing about later ones.
While no request has arrived, new messages wait in the stream, where a trim could remove them before
they are read.
"""

from __future__ import annotations

from collections import deque


class PullRequestTracker:
    """A count of the messages that a JetStream consumer has requested but not yet received."""

    def __init__(self) -> None:
        self.confirmed = 0
        """The number of messages still due from requests that the server has received."""
        # These are the batch sizes of the pull requests that the server might not have received
        # yet, oldest first.
        self._unconfirmed: deque[int] = deque()

    @property
    def outstanding_message_count(self) -> int:
        """The number of messages that were requested but have not arrived yet."""
        return self.confirmed + sum(self._unconfirmed)

    def add(self, count: int) -> None:
        """Record that a pull request for `count` messages was sent."""
        self._unconfirmed.append(count)

    def confirm_oldest_request(self) -> None:
        """Mark the oldest open pull request as received by the server."""
        if not self.confirmed and self._unconfirmed:
            self.confirmed = self._unconfirmed.popleft()

    def subtract_outstanding_messages(self, count: int = 1) -> None:
        """Reduce the number of outstanding messages, after they arrived or their request ended."""
        # This is the fast path for almost every message. The messages belong to a pull request that
        # the server is already known to have received.
        if count <= self.confirmed:
            self.confirmed -= count
            return
        while count > 0 and self.outstanding_message_count:
            self.confirm_oldest_request()
            part = min(count, self.confirmed)
            self.confirmed -= part
            count -= part
