"""Retries with back-off: tenacity on the ``Clock`` port, with one way to wait and to log.

For plain retries only. Loops in which a failure changes what is sent next (settling an append, the
publisher, leader election, reflectors, the work queue) have their own loops.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from typing import TypeVar

from tenacity import AsyncRetrying, RetryCallState, retry_if_exception_type, wait_exponential

from mcs.errors import McsError
from mcs.ports import Clock

T = TypeVar("T")
_logger = logging.getLogger(__name__)


async def retry(
    work: Callable[[], Awaitable[T]],
    clock: Clock,
    *,
    on: type[McsError] | tuple[type[McsError], ...],
    what: str,
    wait_s: float,
    max_wait_s: float = 0.0,
) -> T:
    """Await ``work()`` until it succeeds, and return its result; there is no limit of attempts.

    The wait after a failure is ``wait_s`` seconds, doubled each time up to ``max_wait_s``. There is
    no jitter: it would draw from the global random generator, and the simulator replays runs.
    ``what`` names the work in the log: a new error is a warning, the same one again a debug line.

    Raises: what ``work`` raises, but for ``on``.
    """
    logged = ""

    async def attempt() -> T:  # tenacity does not await what a lambda returns
        return await work()

    def log(state: RetryCallState) -> None:
        nonlocal logged
        error = str(state.outcome.exception() if state.outcome else "")
        level = logging.DEBUG if error == logged else logging.WARNING
        _logger.log(level, "%s: %s; retrying in %.3g s", what, error, state.upcoming_sleep)
        logged = error

    attempts = AsyncRetrying(
        sleep=clock.sleep,
        wait=wait_exponential(multiplier=wait_s, max=max(wait_s, max_wait_s)),
        retry=retry_if_exception_type(on),
        before_sleep=log,
    )
    return await attempts(attempt)
