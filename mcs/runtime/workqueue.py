"""A work queue of keys, as client-go's: each key is reconciled by one worker at a time.

It is level-triggered: a key means that something may have changed, not what. A key that is added
twice before its turn is processed once; one that is added while it is processed, once more
afterwards. Keys are processed in the order they came. A key that fails is retried with exponential
back-off and does not delay the others.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Hashable
from typing import Any, Final, Generic, TypeVar

from mcs.errors import Busy, ClusterError, McsError
from mcs.ports import Clock
from mcs.runtime.counters import COUNTERS
from mcs.runtime.endless_tasks import EndlessTasks
from mcs.runtime.log_fields import Fields

K = TypeVar("K", bound=Hashable)

BACKOFF_S: Final = 0.1  # after a first failure: short errors of an API server are over by then
MAX_BACKOFF_S: Final = 10.0  # the longest delay after an API server's return

QUEUES: Final[dict[str, WorkQueue[Any]]] = {}
"""Those that run in this process, by name, for its metrics and ``/debug/placements``."""

_logger = logging.getLogger(__name__)


class WorkQueue(Generic[K]):
    """Calls ``reconcile(key)`` for each key added, with at most ``workers`` calls at once.

    ``reconcile`` returns the seconds after which the key is processed again, or None. A key whose
    call raises ``ClusterError`` or an unexpected exception is retried; any other ``McsError`` (a
    lost log, a stopped publisher) ends ``run``. ``name`` is the queue's in metrics; ``describe``
    gives a key's text for log messages, and the fields of their lines.
    """

    def __init__(
        self,
        reconcile: Callable[[K], Awaitable[float | None]],
        clock: Clock,
        *,
        name: str,
        workers: int,
        describe: Callable[[K], tuple[str, Fields]] = lambda key: (str(key), {}),
    ) -> None:
        self._reconcile = reconcile
        self._clock = clock
        self._name = name
        self._workers = workers
        self._describe = describe
        self._dirty: dict[K, float] = {}  # to be processed, with the time of their add (monotonic)
        self._ready: asyncio.Queue[K] = asyncio.Queue()  # of these, what is not processed now
        self._processing: set[K] = set()
        self._failures: dict[K, int] = {}
        self._timers: dict[K, tuple[float, asyncio.Task[None]]] = {}  # due time (monotonic), task
        self._running = False

    def __len__(self) -> int:
        return len(self._dirty) + len(self._processing)

    @property
    def depth(self) -> int:
        """How many keys wait for their turn, as client-go counts: without those being processed,
        unless they were added again, and without retries that are not due.
        """
        return len(self._dirty)

    @property
    def oldest(self) -> tuple[str, float] | None:
        """The key that waits longest, as ``describe`` calls it, and for how many seconds."""
        if not self._dirty:
            return None
        key, added_s = next(iter(self._dirty.items()))
        return self._describe(key)[0], self._clock.monotonic() - added_s

    def add(self, key: K) -> None:
        """Process ``key`` soon; once more if it is being processed now."""
        if key not in self._dirty:
            self._dirty[key] = self._clock.monotonic()
            if key not in self._processing:
                self._ready.put_nowait(key)

    def add_after(self, key: K, delay_s: float) -> None:
        """Add ``key`` in ``delay_s`` seconds; of several delays, the one that ends first counts."""
        if not self._running:
            self.add(key)
            return
        due_s = self._clock.monotonic() + delay_s
        if known := self._timers.get(key):
            if known[0] <= due_s:
                return
            known[1].cancel()
        self._timers[key] = due_s, asyncio.create_task(self._add_later(key, delay_s))

    async def run(self) -> None:
        """Process keys, until cancelled."""
        self._running = True
        QUEUES[self._name] = self
        try:
            async with EndlessTasks() as group:
                for _ in range(self._workers):
                    group.create_task(self._work())
        finally:
            self._running = False
            if QUEUES.get(self._name) is self:
                del QUEUES[self._name]
            for _, timer in self._timers.values():
                timer.cancel()
            self._timers.clear()

    async def _work(self) -> None:
        while True:
            key = await self._ready.get()
            del self._dirty[key]
            self._processing.add(key)
            try:
                delay_s = await self._reconcile(key)
                self._failures.pop(key, None)
            except ClusterError as error:
                delay_s = self._back_off(key, error)
            except McsError:
                raise
            except Exception as error:  # one bad key delays no other (I8)
                text, fields = self._describe(key)
                _logger.exception("%s: unexpected error, a bug in mcs", text, extra=fields)
                delay_s = self._back_off(key, error)
            finally:
                self._processing.discard(key)
            if key in self._dirty:
                if key not in self._failures:
                    self._ready.put_nowait(key)
                    continue
                del self._dirty[key]  # the retry does it
            if delay_s is not None:
                self.add_after(key, delay_s)

    def _back_off(self, key: K, error: Exception) -> float:
        """Seconds until a failed key is retried."""
        failures = self._failures[key] = self._failures.get(key, 0) + 1
        delay_s = min(BACKOFF_S * 2.0 ** min(failures - 1, 20), MAX_BACKOFF_S)
        if isinstance(error, Busy):
            delay_s = max(delay_s, error.retry_after_s)
        COUNTERS["workqueue_retries", self._name] += 1
        text, fields = self._describe(key)
        _logger.warning("%s: retrying in %.1f s: %s", text, delay_s, error, extra=fields)
        return delay_s

    async def _add_later(self, key: K, delay_s: float) -> None:
        await self._clock.sleep(delay_s)
        del self._timers[key]
        self.add(key)
