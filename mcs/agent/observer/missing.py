"""Finds out which ConfigMaps, Secrets, claims and claim templates waiting proxies need that their
cluster lacks.

Each is looked up by name, and while it is missing again every few seconds. So its creation is soon
noticed without a watch, and without the right to list Secrets.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from typing import Any, Final, NamedTuple

from mcs.errors import Forbidden, NotFound
from mcs.events.constraints import Dependency
from mcs.kubernetes.kinds import CLAIMS, CONFIG_MAPS, SECRETS, Kind, Object
from mcs.kubernetes.objects.claim_templates import CLAIM_TEMPLATES, ClaimTemplate
from mcs.kubernetes.objects.dependencies import CLAIM_TEMPLATE
from mcs.ports import Clock, Cluster
from mcs.runtime.workqueue import WorkQueue

RETRY_S: Final = 2.0
PER_SECOND: Final = 20  # requests for missing objects, however many there are
WORKERS: Final = 8

_KINDS: Final[dict[str, Kind[Any]]] = {
    kind.name: kind for kind in (CONFIG_MAPS, SECRETS, CLAIMS, CLAIM_TEMPLATES)
}
_logger = logging.getLogger(__name__)


class ObjectKey(NamedTuple):
    """One object."""

    kind: str
    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.kind} {self.namespace}/{self.name}"


class MissingObjects:
    """What proxies need, by uid. ``notify`` is called with each proxy for which ``of`` changed."""

    def __init__(self, cluster: Cluster, clock: Clock, notify: Callable[[str], None]) -> None:
        self._cluster = cluster
        self._notify = notify
        self._needed: dict[str, tuple[ObjectKey, ...]] = {}
        self._users: dict[ObjectKey, dict[str, None]] = {}
        self._found: dict[ObjectKey, Object | None] = {}
        self._fewer = asyncio.Event()  # set, and made anew, when fewer objects are unknown
        self._queue = WorkQueue(
            self._look_up,
            clock,
            name="references",
            workers=WORKERS,
            describe=lambda key: (f"a {key.kind} in {key.namespace}", {}),
        )

    def of(
        self, uid: str, namespace: str, dependencies: Sequence[Dependency]
    ) -> tuple[Dependency, ...] | None:
        """Which of its dependencies a proxy lacks; None: that is not known yet."""
        needed = {
            ObjectKey(item.kind, namespace, item.name): item
            for item in dependencies
            if item.kind in _KINDS and not item.optional
        }
        if self._needed.get(uid, ()) != tuple(needed):
            self.forget(uid)
            self._need(uid, tuple(needed))
        if any(key not in self._found for key in needed):
            return None
        return tuple(item for key, item in needed.items() if self._found[key] is None)

    def templates(self, uid: str) -> dict[str, ClaimTemplate]:
        """The claim templates that a proxy needs, by name, as far as they exist."""
        found = ((key.name, self._found.get(key)) for key in self._needed.get(uid, ()))
        return {name: item for name, item in found if isinstance(item, ClaimTemplate)}

    def forget(self, uid: str) -> None:
        """A proxy does not wait any more."""
        for key in self._needed.pop(uid, ()):
            users = self._users[key]
            del users[uid]
            if not users:
                del self._users[key]
                self._found.pop(key, None)
                self._wake()

    async def run(self) -> None:
        """Look up objects, until cancelled."""
        await self._queue.run()

    async def settled(self) -> None:
        """Wait until all objects that are needed now were looked up."""
        for key in list(self._users):
            while key in self._users and key not in self._found:
                await self._fewer.wait()

    def _wake(self) -> None:
        self._fewer.set()
        self._fewer = asyncio.Event()

    def _need(self, uid: str, keys: tuple[ObjectKey, ...]) -> None:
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
            return None  # forgotten meanwhile
        changed = key not in self._found or self._found[key] != found
        self._found[key] = found
        self._wake()
        if changed:
            for uid in list(users):
                self._notify(uid)
        if _is_final(key, found):
            return None
        again = sum(not _is_final(*each) for each in self._found.items())
        return max(RETRY_S, again / PER_SECOND)

    async def _get(self, key: ObjectKey) -> Object | None:
        kind = _KINDS[key.kind]
        try:
            found: Object = await self._cluster.get(kind, key.name, namespace=key.namespace)
        except NotFound:
            return None
        except Forbidden as error:
            if key not in self._found:
                _logger.warning("%s counts as present: %s", key, error)
            return Object()
        return found if kind is CLAIM_TEMPLATES else Object()


def _is_final(key: ObjectKey, found: Object | None) -> bool:
    """Whether an object need not be looked up again: it exists, and a claim template was read."""
    return found is not None and (key.kind != CLAIM_TEMPLATE or isinstance(found, ClaimTemplate))
