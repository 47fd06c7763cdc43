"""A reflector modeled on client-go's, which lists and watches one kind to keep a store current.

The reflector lists all objects once and then watches for changes. When a watch ends or breaks, the
next one starts at the last resourceVersion seen. Bookmarks advance that version while nothing
changes. If the version has expired, or if the watch fails repeatedly, all objects are listed again,
so no change is missed. API errors never end the loop.

The store's methods are synchronous, so its content is consistent between any two calls.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from random import Random
from typing import Final, Generic, Protocol, TypeVar

from mcs.errors import Busy, ClusterError, Expired
from mcs.kubernetes.kinds import Kind, Object
from mcs.ports import Clock, Cluster, WatchEvent, WatchEventType
from mcs.runtime.informers.isolation import skip_object_on_error
from mcs.runtime.informers.shared_watches import deliver_watch_events

T = TypeVar("T", bound=Object)
T_contra = TypeVar("T_contra", bound=Object, contravariant=True)

BACKOFF_S: Final = 0.1
MAX_BACKOFF_S: Final = 10.0
# The maximum delay before a failed request is retried. The limit applies even if the API server's
# Retry-After header requests a longer delay.
MAX_RETRY_AFTER_S: Final = 60.0
# After this many consecutive watch failures, all objects are listed again.
MAX_WATCH_FAILURES: Final = 3
# A watch that ends sooner than this without any event counts as a failure.
SHORT_WATCH_S: Final = 1.0

_MATCH_NOTHING: Final = {"namespace": "default", "fields": "metadata.name=none"}
"""List options that match no object, to get the current resourceVersion by reading a single key."""

_logger = logging.getLogger(__name__)


class ReflectorStore(Protocol[T_contra]):
    """The cache that a reflector updates, whose methods must not block or raise."""

    def replace(self, items: Sequence[T_contra], /) -> None:
        """Replace the cache with the result of a list request, dropping all other objects."""

    def update(self, item: T_contra, /) -> None:
        """Store an object that was created or modified."""

    def delete(self, item: T_contra, /) -> None:
        """Remove a deleted object, given its final state."""


class Reflector(Generic[T]):
    """A list-and-watch loop that keeps `store` up to date with one kind in one cluster.

    With `only_new`, existing objects are not listed. The store receives an empty list, followed by
    the changes. The back-off jitter is seeded with the kind's name, so that runs are reproducible.

    Attributes:
        synced: Set after the first full list.
    """

    def __init__(
        self,
        cluster: Cluster,
        kind: Kind[T],
        clock: Clock,
        store: ReflectorStore[T],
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
        self._selectors = {"namespace": namespace, "labels": labels, "fields": fields}
        self._list_options = _MATCH_NOTHING if only_new else self._selectors
        self._random = Random(kind.name)  # noqa: S311 - jitter, not security
        self._backoff_s = BACKOFF_S
        # The resourceVersion of the most recent list response or watch event.
        self._resource_version = ""

    async def run(self) -> None:
        """List and watch the objects until cancelled."""
        while True:
            if await self._list():
                await self._watch()

    async def _list(self) -> bool:
        """List all objects into the store, or back off and return False if the request fails."""
        try:
            listed = await self._cluster.list(self._kind, **self._list_options)
        except ClusterError as error:
            await self._back_off(error)
            return False
        self._backoff_s = BACKOFF_S
        self._resource_version = listed.resource_version
        self._store.replace(listed.items)
        _logger.debug("%s: listed %d objects", self._kind.plural, len(listed.items))
        self.synced.set()
        return True

    async def _watch(self) -> None:
        """Run one watch after another, and return when all objects must be listed again."""
        failures = 0
        while failures < MAX_WATCH_FAILURES:
            start_version, started_s = self._resource_version, self._clock.monotonic()
            error: ClusterError | None = None
            try:
                await self._watch_once()
            except Expired:
                expired = self._resource_version
                _logger.info(
                    "%s: resourceVersion %s expired, listing again", self._kind.plural, expired
                )
                return
            except ClusterError as caught:
                error = caught
            progress = self._resource_version != start_version
            if progress:
                failures = 0
                self._backoff_s = BACKOFF_S
            short = self._clock.monotonic() - started_s < SHORT_WATCH_S
            if error is not None or (short and not progress):
                failures += 1
                await self._back_off(error)

    async def _watch_once(self) -> None:
        await deliver_watch_events(
            self._cluster, self._kind, self._apply, self._resource_version, **self._selectors
        )

    def _apply(self, event: WatchEvent[T]) -> None:
        with skip_object_on_error(self._kind, event.object.metadata):
            if event.change is WatchEventType.DELETED:
                self._store.delete(event.object)
            elif event.change is not WatchEventType.BOOKMARK:
                self._store.update(event.object)
        self._resource_version = event.object.metadata.resource_version

    async def _back_off(self, error: ClusterError | None) -> None:
        """Sleep with exponential back-off and jitter before the next request."""
        wait_s = self._backoff_s * self._random.uniform(0.5, 1.0)
        if isinstance(error, Busy):
            wait_s = min(max(wait_s, error.retry_after_s), MAX_RETRY_AFTER_S)
        self._backoff_s = min(self._backoff_s * 2, MAX_BACKOFF_S)
        if error is not None:
            _logger.warning("%s: %s; retrying in %.1f s", self._kind.plural, error, wait_s)
        await self._clock.sleep(wait_s)
