"""Fails a run if a controller has caught an unexpected exception.

A controller logs such an exception and retries, so a run could pass despite a bug in mcs. The same
applies to a bug in a checker, because some checkers run within the requests of a controller.
"""

from __future__ import annotations

import logging

from simulator.checkers.violations import Violations


class LoggedBugChecker(logging.Handler):
    """A handler of the `mcs` logger that reports tracebacks. Call `close` at the end of a run."""

    def __init__(self, violations: Violations) -> None:
        super().__init__(logging.ERROR)
        self._violations = violations
        logging.getLogger("mcs").addHandler(self)

    def close(self) -> None:
        """Remove this handler from the `mcs` logger."""
        logging.getLogger("mcs").removeHandler(self)
        super().close()

    def emit(self, record: logging.LogRecord) -> None:
        """Record a violation if a log record has an exception."""
        if record.exc_info:
            self._violations.add("I2", f"{record.getMessage()}: {record.exc_info[1]!r}")
