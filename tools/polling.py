"""Paces the polls of programs that do not report when they are done."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import TypeVar

T = TypeVar("T")

_SHORTEST_S, _LONGEST_S = 0.02, 0.25


async def pause(began_s: float) -> None:
    """Sleep for a tenth of the time since `began_s`, of the monotonic clock, within limits.

    So a short wait ends at once, and a long one leaves the CPU to the program that it waits for.
    """
    waited_s = time.monotonic() - began_s
    await asyncio.sleep(min(max(_SHORTEST_S, waited_s / 10), _LONGEST_S))


async def eventually(
    condition: Callable[[], Awaitable[T] | T],
    *,
    what: str = "",
    timeout_s: float = 60.0,
    ignoring: tuple[type[Exception], ...] = (),
) -> T:
    """Poll a condition until it returns a true value, and return that value.

    The timeout uses the clock of the running event loop, so it also works on virtual time.

    Args:
        condition: A function or coroutine function without arguments.
        what: A description of the awaited state, for the error message.
        timeout_s: How long to poll.
        ignoring: Exception types that mean that the condition is not met yet.

    Raises:
        TimeoutError: The condition was not met in time.
    """
    loop = asyncio.get_running_loop()
    began_s = loop.time()
    while True:
        ignored: Exception | None = None
        try:
            result = condition()
            value = await result if isinstance(result, Awaitable) else result
            if value:
                return value
        except ignoring as error:
            ignored = error
        waited_s = loop.time() - began_s
        if waited_s >= timeout_s:
            description = what or getattr(condition, "__qualname__", repr(condition))
            raise TimeoutError(
                f"timed out after {timeout_s:g} s while waiting for: {description}"
            ) from ignored
        await asyncio.sleep(min(max(_SHORTEST_S, waited_s / 10), _LONGEST_S))
