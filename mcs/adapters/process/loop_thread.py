"""A second event loop in its own thread, which keeps running while the main thread computes."""

from __future__ import annotations

import asyncio
import concurrent.futures
import threading
from collections.abc import Callable, Coroutine
from typing import Any


async def run_in_own_thread(work: Callable[[], Coroutine[Any, Any, None]]) -> None:
    """Run `work()` in a new thread with its own event loop, and raise any error that it raises.

    Cancelling this call cancels the work, and waits for its cleanup. The work must not use the
    connections or other asyncio objects of the caller's event loop.
    """
    stop: concurrent.futures.Future[None] = concurrent.futures.Future()
    result: concurrent.futures.Future[None] = concurrent.futures.Future()

    async def run_until_stopped() -> None:
        task, stopped = asyncio.create_task(work()), asyncio.wrap_future(stop)
        await asyncio.wait([task, stopped], return_when=asyncio.FIRST_COMPLETED)
        stopped.cancel()
        task.cancel()
        await asyncio.wait([task])
        if not task.cancelled():
            task.result()

    def run_loop() -> None:
        try:
            asyncio.run(run_until_stopped())
        except Exception as error:  # noqa: BLE001 (raised in the caller's thread)
            result.set_exception(error)
        else:
            result.set_result(None)

    finished = asyncio.wrap_future(result)
    threading.Thread(target=run_loop, daemon=True).start()
    try:
        await asyncio.wait([finished])
    finally:
        stop.cancel()
        await asyncio.shield(finished)
