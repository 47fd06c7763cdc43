"""Retries with exponential back-off, using tenacity with the `Clock` port and uniform logging.

Use this module only to repeat an identical operation. Code in which a failure changes the next
request has its own loop. Examples are appends without a response, the publisher, leader election,
reflectors and the work queue.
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
    """Await `work()` repeatedly until it succeeds, and return its result.

    The number of attempts is unlimited. The delays have no jitter, because jitter would use the
    global random generator, and simulator runs must be reproducible. A new error is logged as a
    warning, and a repetition of the same error at debug level.

    Args:
        work: The operation to attempt.
        clock: The clock to sleep on.
        on: The exceptions that cause a retry. All other exceptions propagate.
        what: A description of the operation, for log lines.
        wait_s: The delay after the first failure. It doubles after each further failure.
        max_wait_s: The maximum delay. By default, the delay stays at `wait_s`.
    """
    last_error = ""

    # The tenacity library awaits a function's result only if the function is defined with `async
    # def`. `work` might be a plain lambda that returns an awaitable, so wrap it in an async
    # function.
    async def attempt() -> T:
        return await work()

    def log(state: RetryCallState) -> None:
        nonlocal last_error
        error = str(state.outcome.exception() if state.outcome else "")
        level = logging.DEBUG if error == last_error else logging.WARNING
        _logger.log(level, "%s: %s; retrying in %.3g s", what, error, state.upcoming_sleep)
        last_error = error

    attempts = AsyncRetrying(
        sleep=clock.sleep,
        wait=wait_exponential(multiplier=wait_s, max=max(wait_s, max_wait_s)),
        retry=retry_if_exception_type(on),
        before_sleep=log,
    )
    return await attempts(attempt)
