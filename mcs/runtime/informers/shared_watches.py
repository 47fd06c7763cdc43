"""One watch for each kind and selector, shared by all reflectors that use the same client.

Unlike client-go's shared informers, a shared watch has no cache of complete objects. Each reflector
lists the objects when it starts, and its store keeps only the fields that it needs. The reflector
then receives exactly the changes after its own list, so it can start and stop at any time.
"""

from __future__ import annotations

import asyncio
import functools
from collections.abc import AsyncIterator, Callable, Hashable
from contextlib import AbstractAsyncContextManager
from typing import Any, TypeVar

from mcs.kubernetes.kinds import Kind, Object
from mcs.ports import Cluster, WatchEvent

T = TypeVar("T", bound=Object)
_Handler = Callable[[WatchEvent[Any]], None]
_OpenWatch = Callable[..., AbstractAsyncContextManager[AsyncIterator[WatchEvent[Any]]]]


class WatchSharingClient:
    """A `Cluster` whose reflectors and informers share their watches.

    Each event is decoded once, so only kinds with the same struct can share a watch. Handlers must
    not modify the objects that they receive.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.version, self.exchange = cluster.version, cluster.exchange
        self.list, self.watch = cluster.list, cluster.watch
        self.get, self.read = cluster.get, cluster.read
        self.create, self.patch, self.delete = cluster.create, cluster.patch, cluster.delete
        self._watches: dict[Hashable, _SharedWatch] = {}

    async def join_watch(
        self, kind: Kind[T], handler: Callable[[WatchEvent[T]], None], since: str, **selectors: str
    ) -> None:
        """Join or open the watch for a kind and selectors. See `deliver_watch_events`."""
        key = kind.type, kind.path(), frozenset(selectors.items())
        watch = self._watches.get(key)
        if watch is None or not watch.is_running:
            open_watch = functools.partial(self.watch, kind.whole, **selectors)
            watch = self._watches[key] = _SharedWatch(open_watch)
        await watch.deliver(handler, int(since))


async def deliver_watch_events(
    cluster: Cluster,
    kind: Kind[T],
    handler: Callable[[WatchEvent[T]], None],
    since: str,
    **selectors: str,
) -> None:
    """Call `handler` for each event after the resourceVersion `since`, until the watch ends.

    The watch is shared if `cluster` is a `WatchSharingClient`. `handler` must not block or raise.

    Raises:
        ClusterError: The watch failed. All callers that share the watch get the error.
    """
    # Sharing compares resourceVersions. kube-apiserver uses increasing integers, but an extension
    # API server may use any text.
    if isinstance(cluster, WatchSharingClient) and since.isdecimal():
        await cluster.join_watch(kind, handler, since, **selectors)
        return
    async with cluster.watch(kind, since=since, **selectors) as events:
        async for event in events:
            handler(event)


class _SharedWatch:
    """A watch that runs until the API server ends it, or until its last handler is removed."""

    def __init__(self, open_watch: _OpenWatch) -> None:
        self._open_watch = open_watch
        # For each handler, the resourceVersion up to which it needs no events.
        self._handlers: dict[_Handler, int] = {}
        # The resourceVersion that the watch has reached.
        self._version = 0
        # The last task reads the watch. Any earlier tasks were cancelled by `_restart`.
        self._readers: list[asyncio.Task[None]] = []

    @property
    def is_running(self) -> bool:
        return bool(self._handlers) and not self._readers[-1].done()

    async def deliver(self, handler: _Handler, since: int) -> None:
        # If the watch has advanced while the caller was listing, the caller would miss events.
        if not self._readers or since < self._version:
            self._restart(since)
        self._handlers[handler] = since
        try:
            while self.is_running:
                await asyncio.wait({self._readers[-1]})
            self._readers[-1].result()
        finally:
            del self._handlers[handler]
            if not self._handlers:
                self._readers[-1].cancel()
                await asyncio.gather(*self._readers, return_exceptions=True)

    def _restart(self, since: int) -> None:
        """Watch from `since`, without repeating any event for the current handlers."""
        if self._readers:
            self._readers[-1].cancel()
        for handler, known in self._handlers.items():
            self._handlers[handler] = max(known, self._version)
        self._version = since
        self._readers.append(asyncio.create_task(self._read(since)))

    async def _read(self, since: int) -> None:
        async with self._open_watch(since=str(since)) as events:
            async for event in events:
                self._version = int(event.object.metadata.resource_version)
                for handler, known in self._handlers.items():
                    if self._version > known:
                        handler(event)
