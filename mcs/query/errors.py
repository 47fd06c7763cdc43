"""The errors of queries that are not errors of the log itself."""

from __future__ import annotations

from mcs.errors import McsError


class NotInLog(McsError):
    """The log has no pod or cluster with the requested name."""
