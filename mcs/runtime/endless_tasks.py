"""A task group for loops that run until they are cancelled."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from contextvars import Context
from typing import Any


class EndlessTaskGroup(asyncio.TaskGroup):
    """A task group that fails, and cancels all of its tasks, as soon as any task finishes.

    `asyncio.TaskGroup` ignores a loop that returns, or that ends because a future that it awaits
    was cancelled. The process would keep running without that loop and would still look healthy.
    """

    def create_task(
        self,
        coro: Coroutine[Any, Any, object],  # type: ignore[override]  # generators are unsupported
        *,
        name: str | None = None,
        context: Context | None = None,
    ) -> asyncio.Task[Any]:
        """Start a task that raises `RuntimeError` if it ends without being cancelled."""
        task = super().create_task(_run_forever(coro), name=name, context=context)
        # If the task is cancelled before it starts, `coro` is never awaited. Closing it avoids a
        # RuntimeWarning.
        task.add_done_callback(lambda _: coro.close())
        return task


async def _run_forever(work: Coroutine[Any, Any, object]) -> None:
    task = asyncio.current_task()
    assert task is not None
    try:
        await work
    except asyncio.CancelledError:
        # A CancelledError has two possible causes. If this task was cancelled, propagate the error.
        # If a future that `work` awaited was cancelled instead, `work` has ended unexpectedly, and
        # the RuntimeError below reports that.
        if task.cancelling():
            raise
    name = getattr(work, "__qualname__", "a task")
    raise RuntimeError(f"{name} ended, but it should run until it is cancelled")
