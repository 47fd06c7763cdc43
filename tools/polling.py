"""Polling for conditions that no event reports. All tests and tools poll through this module."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar, overload

T = TypeVar("T")

Ignored = tuple[type[Exception], ...] | Callable[[Exception], bool]
"""Exception types, or a function that returns true for each exception to ignore."""

_SHORTEST_PAUSE_S, _LONGEST_PAUSE_S = 0.005, 0.25
_ATTEMPT_LIMIT_S = 60.0


class WaitTimeout(TimeoutError):
    """The condition of `eventually` was not met in time."""


@overload
async def eventually(
    condition: Callable[[], Awaitable[T]],
    *,
    what: str = ...,
    timeout_s: float = ...,
    ignoring: Ignored = ...,
    accept: Callable[[T], object] = ...,
    interval_s: float | None = ...,
    details: Callable[[], str] | None = ...,
) -> T: ...
@overload
async def eventually(
    condition: Callable[[], T],
    *,
    what: str = ...,
    timeout_s: float = ...,
    ignoring: Ignored = ...,
    accept: Callable[[T], object] = ...,
    interval_s: float | None = ...,
    details: Callable[[], str] | None = ...,
) -> T: ...
async def eventually(
    condition: Callable[[], Awaitable[T] | T],
    *,
    what: str = "",
    timeout_s: float = 60.0,
    ignoring: Ignored = (),
    accept: Callable[[T], object] = bool,
    interval_s: float | None = None,
    details: Callable[[], str] | None = None,
) -> T:
    """Poll a condition until it returns a true value, and return that value.

    The timeout uses the clock of the running event loop, so it also works on virtual time.
    Synchronous code calls `asyncio.run(eventually(...))`.

    Args:
        condition: A function or coroutine function without arguments.
        what: A description of the awaited state, for the error message.
        timeout_s: How long to poll. An attempt that is still running at that time may finish,
            but a single attempt is cancelled after this time or a minute, whichever is longer.
        ignoring: The exceptions that mean that the condition is not met yet.
        accept: A test for the returned value, to use instead of its truth value.
        interval_s: A fixed pause between attempts. By default, the pause is a tenth of the time
            waited so far, so that short waits end promptly and long waits use little CPU.
        details: A function that returns more text for the error message, such as log lines.

    Raises:
        WaitTimeout: The condition was not met in time. This is a `TimeoutError`.
    """
    loop = asyncio.get_running_loop()
    began_s = loop.time()
    while True:
        outcome: object
        try:
            async with asyncio.timeout(max(timeout_s, _ATTEMPT_LIMIT_S)) as attempt:
                result = condition()
                value = await result if isinstance(result, Awaitable) else result
            if accept(value):
                return value
            outcome = value
        except Exception as error:
            if not attempt.expired() and not _is_ignored(error, ignoring):
                raise
            outcome = error
        waited_s = loop.time() - began_s
        if waited_s >= timeout_s or attempt.expired():
            awaited = what or _describe_condition(condition)
            message = f"timed out after {timeout_s:g} s while waiting for: {awaited}\n" + (
                details() if details else f"the last attempt gave {outcome!r}"
            )
            raise WaitTimeout(message) from (outcome if isinstance(outcome, Exception) else None)
        growing_s = min(max(_SHORTEST_PAUSE_S, waited_s / 10), _LONGEST_PAUSE_S)
        await asyncio.sleep(growing_s if interval_s is None else interval_s)


async def retry(
    call: Callable[[], Awaitable[T]], *, ignoring: Ignored, timeout_s: float = 60.0
) -> T:
    """Repeat a call while it raises an ignored exception, and return its result, even if false.

    Raises:
        WaitTimeout: The call still failed after `timeout_s`.
    """
    return await eventually(call, ignoring=ignoring, timeout_s=timeout_s, accept=lambda _: True)


def _is_ignored(error: Exception, ignoring: Ignored) -> bool:
    return isinstance(error, ignoring) if isinstance(ignoring, tuple) else ignoring(error)


def _describe_condition(condition: object) -> str:
    return getattr(condition, "__qualname__", repr(condition))
