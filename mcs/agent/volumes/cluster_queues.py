"""A work queue with a separate worker for each other cluster."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from typing import Generic, TypeVar

from mcs.ports import Clock
from mcs.runtime.endless_tasks import EndlessTaskGroup
from mcs.runtime.workqueue import WorkQueue

K = TypeVar("K", bound=Hashable)


class PerClusterQueue(Generic[K]):
    """A `WorkQueue` for each cluster, so that an unresponsive cluster delays no other (I8).

    Each queue has one worker, because requests to a cluster run one at a time anyway.
    """

    def __init__(
        self, reconcile: Callable[[K], Awaitable[float | None]], clock: Clock, name: str
    ) -> None:
        self._reconcile, self._clock, self._name = reconcile, clock, name
        self._queues: dict[str, WorkQueue[K]] = {}
        self._unstarted: asyncio.Queue[WorkQueue[K]] = asyncio.Queue()

    def add(self, cluster: str, key: K) -> None:
        """Queue a key whose reconciliation sends requests to `cluster`."""
        if cluster not in self._queues:
            name = f"{self._name} of {cluster}"
            self._queues[cluster] = WorkQueue(self._reconcile, self._clock, name=name, workers=1)
            self._unstarted.put_nowait(self._queues[cluster])
        self._queues[cluster].add(key)

    async def run(self) -> None:
        """Process keys until cancelled."""
        async with EndlessTaskGroup() as tasks:
            while True:
                tasks.create_task((await self._unstarted.get()).run())
