"""A reflector, as client-go's: lists and watches one kind of object, and keeps a store up to date.

It lists all objects once, then watches for changes. When a watch ends or breaks, the next one
starts at the last resourceVersion seen (bookmarks advance it while nothing changes). If that has
expired, or if a watch fails repeatedly, all objects are listed again, so no change is missed. No
error ends the loop.

The store's methods are synchronous: between two calls its content is consistent.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from random import Random
from typing import Final, Generic, Protocol, TypeVar

from mcs.errors import Busy, ClusterError, Expired
from mcs.kubernetes.kinds import Kind, Object
from mcs.ports import Change, Clock, Cluster
from mcs.runtime.informers.isolation import isolated

T = TypeVar("T", bound=Object)
T_contra = TypeVar("T_contra", bound=Object, contravariant=True)

BACKOFF_S: Final = 0.1
MAX_BACKOFF_S: Final = 10.0
MAX_RETRY_AFTER_S: Final = 60.0  # the longest wait, even if the server asks for more
MAX_WATCH_FAILURES: Final = 3  # in a row, before all objects are listed again
SHORT_WATCH_S: Final = 1.0  # a watch that ends sooner without any event counts as failed

_NOTHING: Final = {"namespace": "default", "fields": "metadata.name=none"}
"""Selects no object. The API server reads one key for it, and answers with the resourceVersion."""

_logger = logging.getLogger(__name__)


class Store(Protocol[T_contra]):
    """Where a reflector puts objects. Its methods must neither block nor raise."""

    def replace(self, items: Sequence[T_contra], /) -> None:
        """Take a full list: objects that are not in it were deleted."""

    def update(self, item: T_contra, /) -> None:
        """Take an object that was created or changed."""

    def delete(self, item: T_contra, /) -> None:
        """Take the last state of an object that was deleted."""


class Reflector(Generic[T]):
    """Keeps ``store`` up to date with one kind in one cluster, narrowed by selectors.

    ``synced`` is set after the first full list. With ``only_new``, nothing is listed: the store
    gets an empty list, then what changes. The jitter of its waits is seeded with the kind's name:
    runs can be repeated.
    """

    def __init__(
        self,
        cluster: Cluster,
        kind: Kind[T],
        clock: Clock,
        store: Store[T],
        *,
        namespace: str = "",
        labels: str = "",
        fields: str = "",
        only_new: bool = False,
    ) -> None:
        self.synced = asyncio.Event()
        self._cluster = cluster
        self._kind = kind
        self._clock = clock
        self._store = store
        self._namespace = namespace
        self._labels = labels
        self._fields = fields
        self._selected = {"namespace": namespace, "labels": labels, "fields": fields}
        if only_new:
            self._selected = _NOTHING
        self._random = Random(kind.name)  # noqa: S311 - jitter, not security
        self._backoff_s = BACKOFF_S
        self._resource_version = ""  # of the last list or event

    async def run(self) -> None:
        """List and watch, until cancelled."""
        while True:
            if await self._list():
                await self._watch()

    async def _list(self) -> bool:
        """List all objects into the store; False after an error and its wait."""
        try:
            listed = await self._cluster.list(self._kind, **self._selected)
        except ClusterError as error:
            await self._wait(error)
            return False
        self._backoff_s = BACKOFF_S
        self._resource_version = listed.resource_version
        self._store.replace(listed.items)
        _logger.debug("%s: listed %d objects", self._kind.plural, len(listed.items))
        self.synced.set()
        return True

    async def _watch(self) -> None:
        """Watch, again and again; return when all objects must be listed again."""
        failures = 0
        while failures < MAX_WATCH_FAILURES:
            begin, begin_s = self._resource_version, self._clock.monotonic()
            error: ClusterError | None = None
            try:
                await self._watch_once()
            except Expired:
                expired = self._resource_version
                _logger.info(
                    "%s: resourceVersion %s expired: list again", self._kind.plural, expired
                )
                return
            except ClusterError as caught:
                error = caught
            progress = self._resource_version != begin
            if progress:
                failures = 0
                self._backoff_s = BACKOFF_S
            short = self._clock.monotonic() - begin_s < SHORT_WATCH_S
            if error is not None or (short and not progress):
                failures += 1
                await self._wait(error)

    async def _watch_once(self) -> None:
        async with self._cluster.watch(
            self._kind,
            since=self._resource_version,
            namespace=self._namespace,
            labels=self._labels,
            fields=self._fields,
        ) as events:
            async for event in events:
                with isolated(self._kind, event.object.metadata):
                    if event.change is Change.DELETED:
                        self._store.delete(event.object)
                    elif event.change is not Change.BOOKMARK:
                        self._store.update(event.object)
                self._resource_version = event.object.metadata.resource_version

    async def _wait(self, error: ClusterError | None) -> None:
        """Back off, with jitter, before the next request."""
        wait_s = self._backoff_s * self._random.uniform(0.5, 1.0)
        if isinstance(error, Busy):
            wait_s = min(max(wait_s, error.retry_after_s), MAX_RETRY_AFTER_S)
        self._backoff_s = min(self._backoff_s * 2, MAX_BACKOFF_S)
        if error is not None:
            _logger.warning("%s: %s; retrying in %.1f s", self._kind.plural, error, wait_s)
        await self._clock.sleep(wait_s)
