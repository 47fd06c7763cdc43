"""The target's answers to a source that inspects, expands or deletes one of its guest claims."""

from __future__ import annotations

import logging

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.volumes.messages import (
    MAX_EVENTS,
    DeleteGuest,
    GuestEvent,
    GuestStatus,
    SyncGuest,
    encode_response,
)
from mcs.agent.volumes.reads import fetch_if_exists
from mcs.agent.volumes.storage_limits import StorageLimitGuard
from mcs.errors import Forbidden, Invalid
from mcs.kubernetes.kinds import EVENTS
from mcs.kubernetes.volumes.guest_claims import find_guest_source, get_guest_state
from mcs.kubernetes.volumes.kinds import POD_VOLUMES, VOLUME_CLAIMS, PersistentVolumeClaim
from mcs.kubernetes.volumes.locations import CLAIM_PROTECTION
from mcs.kubernetes.volumes.sizes import format_size, get_requested_size, parse_storage
from mcs.lifecycle.user_messages import MAX_MESSAGE

_decoder = msgspec.msgpack.Decoder(SyncGuest | DeleteGuest)
_logger = logging.getLogger(__name__)


class GuestResponder:
    """A handler that gives each source access to its own guest claims, and to no other claim."""

    def __init__(self, context: AgentContext, limits: StorageLimitGuard) -> None:
        self._cluster, self._storage, self._keys = context.cluster, context.storage, context.keys
        self._limits = limits

    async def handle_request(self, source: str, payload: bytes) -> bytes:
        """Answer an encoded `SyncGuest` or `DeleteGuest`."""
        return await encode_response(self._answer(source, _decoder.decode(payload)))

    async def _answer(self, source: str, request: SyncGuest | DeleteGuest) -> GuestStatus:
        namespace, name, uid = request.namespace, request.name, request.uid
        guest = await fetch_if_exists(self._cluster, VOLUME_CLAIMS, name, namespace)
        if guest is None or (find_guest_source(guest, self._keys), guest.metadata.uid) != (
            source,
            uid,
        ):
            return GuestStatus()
        state = get_guest_state(guest, self._keys)
        if isinstance(request, DeleteGuest):
            if not guest.metadata.deletion_timestamp:
                await self._cluster.delete(VOLUME_CLAIMS, name, namespace=namespace, uid=uid)
                _logger.info("deleted guest claim %s/%s for cluster %s", namespace, name, source)
            else:
                await self._end_protection(guest)
            return GuestStatus(state=state)
        volume = self._storage.get_volume(guest.spec.volume_name)
        return GuestStatus(
            state=state,
            capacity=parse_storage(guest.status.capacity),
            is_retained=volume is None or volume.spec.persistent_volume_reclaim_policy != "Delete",
            conditions=guest.status.conditions,
            refusal=await self._resize(source, guest, request.size),
            events=await self._list_events(guest) if request.wants_events else (),
        )

    async def _end_protection(self, guest: PersistentVolumeClaim) -> None:
        """Let a deleted guest claim disappear if only finished pods still refer to it.

        Argo Workflows does the same in the source. Otherwise, each finished workflow would keep its
        disk for as long as its pods exist.
        """
        meta = guest.metadata
        if CLAIM_PROTECTION not in (finalizers := meta.finalizers or ()):
            return
        active = await self._cluster.list(
            POD_VOLUMES,
            namespace=meta.namespace,
            fields="status.phase!=Succeeded,status.phase!=Failed",
        )
        if not any(meta.name in each.list_claims() for each in active.items):
            others = [each for each in finalizers if each != CLAIM_PROTECTION]
            patch = {"metadata": {"resourceVersion": meta.resource_version, "finalizers": others}}
            await self._cluster.patch(VOLUME_CLAIMS, meta.name, patch, namespace=meta.namespace)

    async def _resize(self, source: str, guest: PersistentVolumeClaim, size: int) -> str:
        """Request a size that exceeds the guest claim's capacity. Return any refusal, or ""."""
        meta, capacity = guest.metadata, parse_storage(guest.status.capacity)
        # This is negative if the user lowers the request after an expansion has failed.
        added = size - get_requested_size(guest)
        if not (added and 0 < capacity < size):
            return ""
        patch = {
            "metadata": {"resourceVersion": meta.resource_version},
            "spec": {"resources": {"requests": {"storage": format_size(size)}}},
        }
        try:
            async with self._limits.admit(source, guest.spec.storage_class_name or "", added):
                await self._cluster.patch(VOLUME_CLAIMS, meta.name, patch, namespace=meta.namespace)
        except (Forbidden, Invalid) as error:
            return error.message
        return ""

    async def _list_events(self, guest: PersistentVolumeClaim) -> tuple[GuestEvent, ...]:
        meta = guest.metadata
        listed = await self._cluster.list(
            EVENTS, namespace=meta.namespace, fields=f"involvedObject.uid={meta.uid}"
        )
        events = [
            GuestEvent(
                reason=each.reason or "",
                message=(each.message or "")[:MAX_MESSAGE],
                is_warning=each.type == "Warning",
                count=max(each.series.count if each.series else each.count or 1, 1),
                created=each.metadata.creation_timestamp or "",
            )
            for each in listed.items
        ]
        return tuple(sorted(events, key=lambda each: each.created)[-MAX_EVENTS:])
