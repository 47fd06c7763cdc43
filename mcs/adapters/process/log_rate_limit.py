"""Rate limit for the warnings and errors that each logging statement writes.

Another cluster or a user can trigger such a line with every invalid frame, request or object.
Without a limit, they could fill the node's disk and push all other lines out of the container's
log.
"""

from __future__ import annotations

import logging
from typing import Final

LINES_PER_WINDOW: Final = 100
WINDOW_S: Final = 60.0
MAX_CHARACTERS: Final = 4000


class LogRateLimit(logging.Filter):
    """A logging filter that drops repeated warnings and errors, and truncates long ones.

    Lines below WARNING always pass, because they record what happened to each pod.
    """

    def __init__(self) -> None:
        super().__init__()
        # This maps a source location (file and line) to the start of its current time window and
        # the number of lines logged in that window.
        self._windows: dict[tuple[str, int], tuple[float, int]] = {}

    def filter(self, record: logging.LogRecord) -> bool:
        """Return whether to write a logging record, whose message this filter may modify.

        A long message is truncated, and a message after dropped lines reports their number.
        """
        if record.levelno < logging.WARNING:
            return True
        location = record.pathname, record.lineno
        start_s, count = self._windows.get(location, (record.created, 0))
        note = ""
        if not 0 <= record.created - start_s < WINDOW_S:
            if count > LINES_PER_WINDOW:
                note = f" ({count - LINES_PER_WINDOW} similar lines were dropped before this one)"
            start_s, count = record.created, 0
        count += 1
        self._windows[location] = start_s, count
        if count > LINES_PER_WINDOW:
            return False
        if count == LINES_PER_WINDOW:
            note = f" (similar lines are dropped for up to {WINDOW_S:g} s)"
        message = record.getMessage()
        if len(message) > MAX_CHARACTERS:
            message = f"{message[:MAX_CHARACTERS]}... (truncated)"
        record.msg, record.args = message + note, None
        return True
