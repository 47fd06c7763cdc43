"""Detection of objects that pending proxies reference but that do not exist in the source.

This covers ConfigMaps, Secrets, PersistentVolumeClaims and ResourceClaimTemplates. Each object is
read by name, and polled every few seconds while it is missing. Its creation is therefore noticed
quickly, without a watch and without permission to list Secrets.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Final, NamedTuple

from mcs.errors import Forbidden, NotFound
from mcs.events.constraints import Dependency
from mcs.kubernetes.kinds import CLAIMS, CONFIG_MAPS, SECRETS, Kind, Object
from mcs.kubernetes.objects.claim_templates import CLAIM_TEMPLATES, ClaimTemplate
from mcs.kubernetes.objects.dependencies import CLAIM_TEMPLATE
from mcs.kubernetes.pods.spark_executors import (
    SPARK_CONFIG_MAPS,
    SparkExecutors,
    estimate_spark_executors,
    is_spark_config_map,
)
from mcs.ports import Clock, Cluster
from mcs.runtime.workqueue import WorkQueue

RETRY_S: Final = 2.0
# The maximum number of requests per second for polling all missing objects together.
POLLS_PER_SECOND: Final = 20
WORKERS: Final = 8

_KINDS: Final[dict[str, Kind[Any]]] = {
    kind.name: kind for kind in (CONFIG_MAPS, SECRETS, CLAIMS, CLAIM_TEMPLATES)
}
_logger = logging.getLogger(__name__)


class ObjectKey(NamedTuple):
    """The kind, namespace and name of a referenced object."""

    kind: str
    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.kind} {self.namespace}/{self.name}"


class MissingObjectTracker:
    """A tracker of the objects, such as Secrets, that proxies reference but that do not exist.

    `notify` is called with the uid of a proxy whenever its result from `get_missing` may have
    changed.

    Attributes:
        wait_for_claim: Returns once a claim has been reported. If its pod were reported first, the
            scheduler would assume that the claim is local.
    """

    wait_for_claim: Callable[[Object], Awaitable[None]] | None = None

    def __init__(self, cluster: Cluster, clock: Clock, notify: Callable[[str], None]) -> None:
        self._cluster = cluster
        self._notify = notify
        self._needed: dict[str, tuple[ObjectKey, ...]] = {}
        self._users: dict[ObjectKey, dict[str, None]] = {}
        # The result of each lookup. None means missing, and no entry means not yet looked up.
        self._found: dict[ObjectKey, Object | None] = {}
        # This `asyncio.Event` wakes `wait_for_lookups`. It is set and replaced whenever a lookup
        # finishes or becomes unnecessary.
        self._progress = asyncio.Event()
        self._queue = WorkQueue(
            self._look_up,
            clock,
            name="references",
            workers=WORKERS,
            # The `/debug/placements` endpoint shows this description without authentication. Leave
            # out the object's name, because the object might be a Secret.
            describe=lambda key: (f"a {key.kind} in {key.namespace}", {}),
        )

    def get_missing(
        self, uid: str, namespace: str, dependencies: Sequence[Dependency]
    ) -> tuple[Dependency, ...] | None:
        """Return the objects that a proxy references but that do not exist, and keep polling them.

        The result is None until all of the objects have been looked up.
        """
        needed = {
            ObjectKey(item.kind, namespace, item.name): item
            for item in dependencies
            if item.kind in _KINDS and not item.optional
        }
        if self._needed.get(uid, ()) != tuple(needed):
            self.forget(uid)
            self._track(uid, tuple(needed))
        if any(key not in self._found for key in needed):
            return None
        return tuple(item for key, item in needed.items() if self._found[key] is None)

    def get_resource_claim_templates(self, uid: str) -> dict[str, ClaimTemplate]:
        """Return the existing ResourceClaimTemplates that a proxy references, by name."""
        found = ((key.name, self._found.get(key)) for key in self._needed.get(uid, ()))
        return {name: item for name, item in found if isinstance(item, ClaimTemplate)}

    def get_spark_executors(self, uid: str) -> SparkExecutors | None:
        """Return the executors that a proxy will create if it is a Spark driver, or else None."""
        found = (self._found.get(key) for key in self._needed.get(uid, ()))
        return next((item for item in found if isinstance(item, SparkExecutors)), None)

    def forget(self, uid: str) -> None:
        """Stop tracking the dependencies of a proxy."""
        for key in self._needed.pop(uid, ()):
            users = self._users[key]
            del users[uid]
            if not users:
                del self._users[key]
                self._found.pop(key, None)
                self._wake()

    async def run(self) -> None:
        """Look up referenced objects until cancelled."""
        await self._queue.run()

    async def wait_for_lookups(self) -> None:
        """Wait until every object that is currently needed has been looked up once."""
        for key in list(self._users):
            while key in self._users and key not in self._found:
                await self._progress.wait()

    def _wake(self) -> None:
        self._progress.set()
        self._progress = asyncio.Event()

    def _track(self, uid: str, keys: tuple[ObjectKey, ...]) -> None:
        if keys:
            self._needed[uid] = keys
        for key in keys:
            self._users.setdefault(key, {})[uid] = None
            if key not in self._found:
                self._queue.add(key)

    async def _look_up(self, key: ObjectKey) -> float | None:
        if key not in self._users:
            return None
        found = await self._get(key)
        users = self._users.get(key)
        if users is None:
            # While the request was in flight, the last proxy that references this object was
            # removed. The result is no longer needed.
            return None
        changed = key not in self._found or self._found[key] != found
        self._found[key] = found
        self._wake()
        if changed:
            for uid in list(users):
                self._notify(uid)
        if _is_final(key, found):
            return None
        polled = sum(not _is_final(*entry) for entry in self._found.items())
        return max(RETRY_S, polled / POLLS_PER_SECOND)

    async def _get(self, key: ObjectKey) -> Object | None:
        kind = _KINDS[key.kind]
        try:
            if is_spark_config_map(key.kind, key.name):
                settings = await self._cluster.get(
                    SPARK_CONFIG_MAPS, key.name, namespace=key.namespace
                )
                return estimate_spark_executors(settings) or Object()
            found: Object = await self._cluster.get(kind, key.name, namespace=key.namespace)
        except NotFound:
            return None
        except Forbidden as error:
            if key not in self._found:
                _logger.warning("no permission to read %s, assuming that it exists: %s", key, error)
            return Object()
        if kind is CLAIMS and self.wait_for_claim is not None:
            await self.wait_for_claim(found)
        # Keep the content only of ResourceClaimTemplates, which determine device requests. For
        # other kinds, it is enough to know that the object exists.
        return found if kind is CLAIM_TEMPLATES else Object()


def _is_final(key: ObjectKey, found: Object | None) -> bool:
    """Return whether polling for an object can stop because the object was found.

    A ResourceClaimTemplate counts as found only once its content has been read.
    """
    return found is not None and (key.kind != CLAIM_TEMPLATE or isinstance(found, ClaimTemplate))
