"""Binds a held claim to a placeholder, and keeps both consistent with the guest claim."""

from __future__ import annotations

import contextlib
import logging
from typing import Final

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.volumes.claim_events import ClaimEventRecorder
from mcs.agent.volumes.cluster_queues import PerClusterQueue
from mcs.agent.volumes.messages import GuestStatus, SyncGuest, send_request
from mcs.agent.volumes.reads import fetch_if_exists
from mcs.errors import AlreadyExists, Conflict, Forbidden, Invalid, NotFound, Unreachable
from mcs.events import Decision, Observation
from mcs.events.volumes import GuestState
from mcs.kubernetes.consent import includes_target, list_targets_of_storage
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.volumes.kinds import (
    VOLUME_CLAIMS,
    VOLUME_CLASSES,
    VOLUMES,
    PersistentVolume,
    PersistentVolumeClaim,
)
from mcs.kubernetes.volumes.locations import (
    VolumeLocation,
    find_held_location,
    format_placeholder_name,
)
from mcs.kubernetes.volumes.sizes import format_size, get_requested_size, parse_storage
from mcs.kubernetes.volumes.source_records import (
    build_binding_patch,
    build_placeholder,
    build_release_patch,
)
from mcs.names import NAMESPACE_ENABLED, STORAGE_LABELS
from mcs.ports import StoredMessage
from mcs.projections.placement import Placement

# While a claim is held or being expanded, its target is polled at growing intervals in this range.
FIRST_POLL_S: Final = 0.25
MAX_POLL_S: Final = 15.0
# The interval for any other claim, whose guest claim only an administrator can change.
IDLE_POLL_S: Final = 600.0
# A claim has its own conditions too, so only the conditions about expansion are copied.
_RESIZE_CONDITIONS: Final = frozenset(
    {"Resizing", "FileSystemResizePending", "ControllerResizeError", "NodeResizeError"}
)

_logger = logging.getLogger(__name__)


class PlaceholderController:
    """The source's controller for held and remote claims. It needs no state from the log.

    Create it before the informers start, so that it misses no claim.
    """

    def __init__(self, context: AgentContext) -> None:
        self._context, self._keys = context, context.keys
        self._cluster, self._storage = context.cluster, context.storage
        self._events = ClaimEventRecorder(context)
        self._queue = PerClusterQueue(self._reconcile, context.clock, "remote claims")
        self._poll_s: dict[tuple[str, str], float] = {}
        context.storage.subscribe(self._on_claim)

    async def run(self) -> None:
        """Reconcile the claims until cancelled."""
        await self._context.namespaces.synced.wait()
        await self._queue.run()

    def on_ledger_changed(
        self, _stored: StoredMessage, _event: Decision | Observation, placement: Placement | None
    ) -> None:
        """Poll sooner for the claims of a pod that has started."""
        if placement is not None and placement.started:
            for name in placement.claims:
                if (placement.namespace, name) in self._poll_s:
                    self._on_claim(placement.namespace, name)

    def _on_claim(self, namespace: str, name: str) -> None:
        if location := self._find_location(namespace, name):
            self._poll_s[namespace, name] = FIRST_POLL_S
            self._queue.add(location.cluster, (location.cluster, namespace, name))
        else:
            self._poll_s.pop((namespace, name), None)

    def _find_location(self, namespace: str, name: str) -> VolumeLocation | None:
        claim = self._storage.get_claim(namespace, name)
        held = find_held_location(claim, self._context.name, self._keys) if claim else None
        return held or self._storage.find_remote_location(namespace, name)

    async def _reconcile(self, key: tuple[str, str, str]) -> float | None:
        target, namespace, name = key
        claim, location = (
            self._storage.get_claim(namespace, name),
            self._find_location(namespace, name),
        )
        if claim is None or location is None or location.cluster != target:
            return None
        try:
            if find_held_location(claim, self._context.name, self._keys):
                await self._bind_if_used(claim, location)
            elif await self._sync_remote_claim(claim, location):
                self._poll_s.pop((namespace, name), None)
                return IDLE_POLL_S
        except (NotFound, Conflict, Unreachable) as error:
            # A lost cluster would otherwise fill the agent's log with a warning for each claim.
            _logger.debug("claim %s/%s: %s", namespace, name, error)
        except (Forbidden, Invalid) as error:
            self._events.warn(claim, "PlaceholderFailed", error.message)
        delay_s = self._poll_s.get((namespace, name), MAX_POLL_S)
        if self._find_location(namespace, name):
            self._poll_s[namespace, name] = min(2 * delay_s, MAX_POLL_S)
        return delay_s

    async def _bind_if_used(self, claim: PersistentVolumeClaim, location: VolumeLocation) -> None:
        meta, volume_name = claim.metadata, claim.spec.volume_name
        if volume_name and volume_name != format_placeholder_name(meta.uid):
            message = (
                f"The claim was bound to {volume_name} although it was held. Claim {location.name} "
                f"in cluster {location.cluster} may have other data, and is kept."
            )
            self._events.warn(claim, "HoldIgnored", message)
            await self._patch(claim, build_release_patch(claim, location.uid, self._keys))
            return
        if not volume_name:
            try:
                status = await self._fetch_status(claim, location, 0, wants_events=True)
            except Unreachable:
                if not meta.deletion_timestamp:
                    raise
                status = GuestStatus()
            # A deleted claim gets its placeholder even without a status, to record its location.
            cannot_wait = meta.deletion_timestamp is not None and status.state is None
            if status.state is not GuestState.USED and not cannot_wait:
                return
            await self._create_placeholder(claim, location, status)
        await self._patch(claim, build_binding_patch(claim, self._keys))
        _logger.info("claim %s/%s is stored in %s", meta.namespace, meta.name, location.cluster)

    async def _create_placeholder(
        self, claim: PersistentVolumeClaim, location: VolumeLocation, status: GuestStatus
    ) -> None:
        # With an outdated claim, this could recreate a placeholder that a user has set to `Retain`
        # and then deleted.
        meta = claim.metadata
        current = await self._cluster.get(VOLUME_CLAIMS, meta.name, namespace=meta.namespace)
        if current.metadata.resource_version != meta.resource_version:
            raise Conflict("the cached claim is outdated")
        own_class = await fetch_if_exists(
            self._cluster, VOLUME_CLASSES, claim.spec.storage_class_name
        )
        is_retained = own_class.reclaim_policy != "Delete" if own_class else status.is_retained
        manifest = build_placeholder(
            claim,
            location,
            self._keys,
            capacity=status.capacity or get_requested_size(claim),
            reclaim_policy="Retain" if is_retained else "Delete",
        )
        with contextlib.suppress(AlreadyExists):
            await self._cluster.create(VOLUMES, manifest)

    async def _sync_remote_claim(
        self, claim: PersistentVolumeClaim, location: VolumeLocation
    ) -> bool:
        """Request an expansion of the guest claim if needed, and copy its status to `claim`.

        Returns:
            False while the guest claim is being resized or is smaller than requested.
        """
        placeholder = self._storage.get_volume(claim.spec.volume_name)
        is_bound = claim.status.phase == "Bound"
        if (
            not is_bound
            or placeholder is None
            or self._storage.classify(claim, placeholder).problem
        ):
            return True
        size = get_requested_size(claim)
        is_growing = size > parse_storage(claim.status.capacity)
        refusal = self._check_consent(location) if is_growing else ""
        sent_size = size if is_growing and not refusal else 0
        status = await self._fetch_status(claim, location, sent_size, wants_events=is_growing)
        if refusal := refusal or status.refusal:
            message = f"Cannot expand the volume in cluster {location.cluster}: {refusal}"
            self._events.warn(claim, "VolumeResizeFailed", message)
        if status.capacity:
            await self._copy_status(claim, placeholder, status)
        is_resizing = any(each.type in _RESIZE_CONDITIONS for each in status.conditions)
        return status.state is None or not (is_resizing or status.capacity < size)

    def _check_consent(self, location: VolumeLocation) -> str:
        namespace = self._context.namespaces.get(location.namespace)
        targets = list_targets_of_storage(namespace.metadata.labels if namespace else None)
        if includes_target(targets, location.cluster):
            return ""
        label = f"{STORAGE_LABELS}{location.cluster}={NAMESPACE_ENABLED}"
        return f"the namespace lacks the label {label}"

    async def _fetch_status(
        self,
        claim: PersistentVolumeClaim,
        location: VolumeLocation,
        size: int,
        *,
        wants_events: bool,
    ) -> GuestStatus:
        """Return the status of a guest claim, and record its Events or its loss on the claim."""
        target, namespace, name, uid = location
        request = SyncGuest(namespace, name, uid, size, wants_events)
        status = await send_request(self._context.sealed, target, request, GuestStatus)
        self._events.copy(claim, target, status.events)
        # Report a missing guest claim as lost only if the claim still refers to it. The target also
        # deletes abandoned guest claims, but only after the source has removed the hold.
        if status.state is None and self._find_location(namespace, claim.metadata.name) == location:
            message = (
                f"Claim {name}, which had the data in cluster {target}, no longer exists. Restore "
                "the data from a backup, or recreate this claim to get an empty volume."
            )
            self._events.warn(claim, "VolumeLost", message)
        return status

    async def _copy_status(
        self, claim: PersistentVolumeClaim, placeholder: PersistentVolume, status: GuestStatus
    ) -> None:
        capacity = {"storage": format_size(status.capacity)}
        if parse_storage(placeholder.spec.capacity) != status.capacity:
            patch = {"metadata": {"uid": placeholder.metadata.uid}, "spec": {"capacity": capacity}}
            await self._cluster.patch(VOLUMES, placeholder.metadata.name, patch)
        conditions = (
            *(each for each in claim.status.conditions if each.type not in _RESIZE_CONDITIONS),
            *(each for each in status.conditions if each.type in _RESIZE_CONDITIONS),
        )
        shown = parse_storage(claim.status.capacity), set(claim.status.conditions)
        if shown != (status.capacity, set(conditions)):
            change: Json = {
                "metadata": {"resourceVersion": claim.metadata.resource_version},
                "status": {"capacity": capacity, "conditions": msgspec.to_builtins([*conditions])},
            }
            await self._patch(claim, change, "status")

    async def _patch(
        self, claim: PersistentVolumeClaim, patch: Json, subresource: str = ""
    ) -> None:
        meta = claim.metadata
        await self._cluster.patch(
            VOLUME_CLAIMS, meta.name, patch, namespace=meta.namespace, subresource=subresource
        )
