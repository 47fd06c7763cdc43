"""Polls for a condition during an installation, and reports progress while waiting."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Final, Protocol

from mcs.errors import Busy, NotFound, NotReady, Unavailable, Unreachable

POLL_S: Final = 1.0
# The default timeout leaves enough time to pull images and to provision nodes.
DEFAULT_TIMEOUT_S: Final = 300.0


class InstallProgress(Protocol):
    """A display for the progress of an installation."""

    def waiting(self, subject: str, text: str) -> None:
        """Show that `subject` is waiting for `text`, or remove the message if `text` is empty."""

    def done(self, text: str) -> None:
        """Report a completed step."""

    def warn(self, text: str) -> None:
        """Report a problem that does not stop the installation."""


async def poll_until_ready(
    progress: InstallProgress,
    subject: str,
    poll: Callable[[], Awaitable[str]],
    limit_s: float = DEFAULT_TIMEOUT_S,
) -> None:
    """Call `poll` every second until it returns an empty string instead of a reason to wait.

    Transient errors from `poll` are retried, and all other errors are raised.

    Args:
        progress: The progress display.
        subject: The cluster or component to wait for.
        poll: A function that describes what is still pending, or returns "" when nothing is.
        limit_s: The timeout in seconds.

    Raises:
        NotReady: The timeout has expired. The message includes the last result of `poll`.
    """
    deadline = time.monotonic() + limit_s
    try:
        while True:
            try:
                pending = await poll()
            except (Busy, NotFound, Unavailable, Unreachable) as error:
                pending = str(error)
            if not pending:
                return
            if time.monotonic() > deadline:
                raise NotReady(f"{subject}: still not ready after {limit_s:.0f} s: {pending}")
            progress.waiting(subject, pending)
            await asyncio.sleep(POLL_S)
    finally:
        progress.waiting(subject, "")
