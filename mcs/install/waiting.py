"""Waits for clusters, with what is missing shown meanwhile and in the error at the end."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Final, Protocol

from mcs.errors import Busy, NotFound, NotReady, Unavailable, Unreachable

POLL_S: Final = 1.0
LIMIT_S: Final = 300.0  # for images to be pulled, and nodes to be added


class Steps(Protocol):
    """Shows the progress of an installation."""

    def waiting(self, subject: str, text: str) -> None:
        """Show what a cluster waits for now; empty: nothing."""

    def done(self, text: str) -> None:
        """Show what is done."""

    def warn(self, text: str) -> None:
        """Show what is not right, though the installation goes on."""


async def wait(
    steps: Steps, subject: str, look: Callable[[], Awaitable[str]], limit_s: float = LIMIT_S
) -> None:
    """Await ``look()`` every second until it returns nothing; it returns what is missing.

    Raises:
        NotReady: something is still missing after ``limit_s`` seconds; or what ``look`` raises, but
            for failures that may pass.
    """
    deadline = time.monotonic() + limit_s
    try:
        while True:
            try:
                missing = await look()
            except (Busy, NotFound, Unavailable, Unreachable) as error:
                missing = str(error)
            if not missing:
                return
            if time.monotonic() > deadline:
                raise NotReady(f"{subject}: still not ready after {limit_s:.0f} s: {missing}")
            steps.waiting(subject, missing)
            await asyncio.sleep(POLL_S)
    finally:
        steps.waiting(subject, "")
