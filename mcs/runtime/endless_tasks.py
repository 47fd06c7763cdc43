"""A task group for loops that run until they are cancelled."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from contextvars import Context
from typing import Any


class EndlessTasks(asyncio.TaskGroup):
    """A task group in which a task that ends by itself is an error, which ends all.

    ``asyncio.TaskGroup`` does not notice a loop that returns, or that something ended by cancelling
    what it awaits: the process would live on without it, and look healthy.
    """

    def create_task(
        self,
        coro: Coroutine[Any, Any, object],  # type: ignore[override]  # no generators
        *,
        name: str | None = None,
        context: Context | None = None,
    ) -> asyncio.Task[Any]:
        """See ``asyncio.TaskGroup.create_task``."""
        task = super().create_task(_run(coro), name=name, context=context)
        task.add_done_callback(lambda _: coro.close())  # cancelled before its first step
        return task


async def _run(work: Coroutine[Any, Any, object]) -> None:
    task = asyncio.current_task()
    assert task is not None
    try:
        await work
    except asyncio.CancelledError:
        if task.cancelling():
            raise
    name = getattr(work, "__qualname__", "a task")
    raise RuntimeError(f"{name} ended, though it should run until it is cancelled")
