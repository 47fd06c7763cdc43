"""Errors for queries about something that the log does not contain."""

from __future__ import annotations

from mcs.errors import McsError


class NotInLog(McsError):
    """The log has no pod or cluster with the requested name."""
