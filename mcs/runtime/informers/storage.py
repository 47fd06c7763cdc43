"""An informer for a cluster's claims, PersistentVolumes and StorageClasses."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from mcs.errors import ClusterError, Forbidden
from mcs.events.volumes import ReportedClaim, StorageProfile
from mcs.kubernetes.kinds import Object
from mcs.kubernetes.volumes.classes import describe_storage_classes
from mcs.kubernetes.volumes.kinds import (
    VOLUME_CLAIMS,
    VOLUME_CLASSES,
    VOLUMES,
    PersistentVolume,
    PersistentVolumeClaim,
    StorageClass,
)
from mcs.kubernetes.volumes.locations import VolumeLocation, find_placeholder_location
from mcs.kubernetes.volumes.source_claims import SourceStorage, classify_claim
from mcs.names import Keys
from mcs.ports import Clock, Cluster
from mcs.runtime.endless_tasks import EndlessTaskGroup
from mcs.runtime.informers.informer import Informer
from mcs.runtime.retry import retry

# The interval at which the agent checks whether it has got the permission to list volumes.
PERMISSION_POLL_S: Final = 60.0
# The longest time for which a new pod waits for the watch to deliver its claim.
CATCH_UP_S: Final = 5.0

_logger = logging.getLogger(__name__)


class StorageInformer:
    """A cache of the storage objects of the cluster `name`. Callbacks must not block or raise.

    Attributes:
        synced: Set after the first lists, or once it is known that the agent may not list volumes.
        is_available: Whether the cache is filled. No claim is announced to callbacks before that.
        classes: The profile of each StorageClass, by name.
        unbound: The volumes that a claim could still get, by name.
        on_classes_changed: Called after `classes` has changed.
        on_placeholder_changed: Called with each placeholder that was added or changed.
    """

    def __init__(self, name: str, cluster: Cluster, clock: Clock, keys: Keys) -> None:
        self.synced = asyncio.Event()
        self.is_available = False
        self.classes: dict[str, StorageProfile] = {}
        self.unbound: dict[str, PersistentVolume] = {}
        self.on_classes_changed: Callable[[], None] = lambda: None
        self.on_placeholder_changed: Callable[[PersistentVolume], None] = lambda _: None
        self._name, self._cluster, self._clock, self._keys = name, cluster, clock, keys
        self._callbacks: list[Callable[[str, str], None]] = []
        # The namespace and name of each unbound claim, whose state also depends on other objects.
        self._pending: dict[tuple[str, str], None] = {}
        # The names of the claims whose `volumeName` refers to a placeholder, by namespace.
        self._remote: dict[str, set[str]] = {}
        self._claim_changed = asyncio.Event()
        self._claims = Informer(
            cluster, VOLUME_CLAIMS, clock, keep=_shrink, on_change=self._on_claim
        )
        self._volumes = Informer(
            cluster, VOLUMES, clock, keep=lambda each: each, on_change=self._on_volume
        )
        self._classes = Informer(
            cluster, VOLUME_CLASSES, clock, keep=lambda each: each, on_change=self._on_class
        )

    async def run(self) -> None:
        """List and watch the objects until cancelled."""
        while not await retry(
            self._may_list_volumes,
            self._clock,
            on=ClusterError,
            what="cannot list PersistentVolumes",
            wait_s=0.1,
            max_wait_s=10.0,
        ):
            self.synced.set()
            await self._clock.sleep(PERMISSION_POLL_S)
        informers = (self._claims, self._volumes, self._classes)
        async with EndlessTaskGroup() as tasks:
            for informer in informers:
                tasks.create_task(informer.run())
            for informer in informers:
                await informer.synced.wait()
            self.is_available = True
            for namespace, claims in self._claims.objects.items():
                for name in claims:
                    self._announce(namespace, name)
            self.synced.set()

    def subscribe(self, callback: Callable[[str, str], None]) -> None:
        """Call `callback` with the namespace and name of each claim that may have changed."""
        self._callbacks.append(callback)

    def get_claim(self, namespace: str, name: str) -> PersistentVolumeClaim | None:
        """Return a cached claim, or None."""
        return self._claims.objects.get(namespace, {}).get(name)

    def list_claim_names(self, namespace: str) -> list[str]:
        """Return the names of the claims in a namespace."""
        return list(self._claims.objects.get(namespace, ())) if self.is_available else []

    def get_volume(self, name: str) -> PersistentVolume | None:
        """Return a cached PersistentVolume, or None."""
        return self._volumes.objects.get("", {}).get(name)

    def get_class(self, name: str) -> StorageClass | None:
        """Return a cached StorageClass, or None."""
        return self._classes.objects.get("", {}).get(name)

    def classify(
        self, claim: PersistentVolumeClaim, volume: PersistentVolume | None
    ) -> ReportedClaim:
        """Return where a claim's data is. `volume` is the volume that the claim names, if any."""
        storage = SourceStorage(self._name, self.classes, self.unbound.values())
        return classify_claim(claim, volume, storage, self._keys)

    def find_remote_location(self, namespace: str, name: str) -> VolumeLocation | None:
        """Return the guest claim behind a claim that names a placeholder, or else None."""
        claim = self.get_claim(namespace, name)
        volume = self.get_volume(claim.spec.volume_name) if claim is not None else None
        return find_placeholder_location(volume) if volume is not None else None

    def has_remote_claims(self, namespace: str) -> bool:
        """Return whether any claim in a namespace names a placeholder."""
        return namespace in self._remote

    async def wait_for_claim(self, claim: Object) -> None:
        """Wait briefly until the cache has a claim that was just read from the API server."""
        meta = claim.metadata
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(CATCH_UP_S):
                while self.is_available:
                    cached = self.get_claim(meta.namespace, meta.name)
                    if cached is not None and cached.metadata.uid == meta.uid:
                        return
                    self._claim_changed.clear()
                    await self._claim_changed.wait()

    async def _may_list_volumes(self) -> bool:
        try:
            await self._cluster.list(VOLUMES, fields="metadata.name=none")
        except Forbidden as error:
            _logger.warning(
                "claims cannot follow their pods, because the agent cannot list volumes (%s): "
                "run `mcs install` or `helm upgrade` again",
                error,
            )
            return False
        return True

    def _on_claim(
        self, before: PersistentVolumeClaim | None, after: PersistentVolumeClaim | None
    ) -> None:
        claim = after or before
        assert claim is not None, "a change has an old or a new state"
        key = claim.metadata.namespace, claim.metadata.name
        if after is not None and after.status.phase != "Bound":
            self._pending[key] = None
        else:
            self._pending.pop(key, None)
        self._announce(*key)
        self._claim_changed.set()

    def _on_volume(self, before: PersistentVolume | None, after: PersistentVolume | None) -> None:
        if before is not None:
            self.unbound.pop(before.metadata.name, None)
        if after is not None and after.status.phase in {"", "Pending", "Available"}:
            self.unbound[after.metadata.name] = after
        for volume in filter(None, (before, after)):
            if reference := volume.spec.claim_ref:
                self._announce(reference.namespace, reference.name)
            else:
                self._announce_pending()
        if after is not None and find_placeholder_location(after):
            self.on_placeholder_changed(after)

    def _on_class(self, *_: object) -> None:
        self.classes = describe_storage_classes(self._classes.objects.get("", {}).values())
        self.on_classes_changed()
        self._announce_pending()

    def _announce_pending(self) -> None:
        for key in self._pending if self.is_available else ():
            self._announce(*key)

    def _announce(self, namespace: str, name: str) -> None:
        if not self.is_available:
            return
        remote = self._remote.setdefault(namespace, set())
        if self.find_remote_location(namespace, name):
            remote.add(name)
        else:
            remote.discard(name)
        if not remote:
            del self._remote[namespace]
        for callback in self._callbacks:
            callback(namespace, name)


def _shrink(claim: PersistentVolumeClaim) -> PersistentVolumeClaim:
    """Drop the large `managedFields`, which matter only until the claim has a volume."""
    if not claim.spec.volume_name:
        return claim
    return replace(claim, metadata=replace(claim.metadata, managed_fields=None))
