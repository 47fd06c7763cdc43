"""A stand-in for `os.fork` that runs the given function immediately in the current process."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from mcs.errors import Unavailable


class InlineFork:
    """An implementation of the `Fork` port that does not fork."""

    def start(self, work: Callable[[], bytes]) -> Awaitable[bytes]:
        """Run `work` immediately, and return an awaitable for its result."""
        try:
            result: bytes | None = work()
        except Exception:  # noqa: BLE001 (a real fork does not return its exception either)
            result = None
        return _return_result(result)


async def _return_result(result: bytes | None) -> bytes:
    if result is None:
        raise Unavailable("the function in the simulated fork ended without a result")
    return result
