"""Marks guest claims as used or abandoned, and deletes the abandoned ones."""

from __future__ import annotations

import contextlib
import logging
from typing import Final

from mcs.agent.context import AgentContext
from mcs.agent.volumes.cluster_queues import PerClusterQueue
from mcs.agent.volumes.messages import ReleaseClaim, send_request
from mcs.errors import Conflict, NotFound
from mcs.events import Decision, Observation
from mcs.events.volumes import GuestState
from mcs.kubernetes.volumes.guest_claims import (
    build_state_patch,
    find_guest_source,
    get_guest_state,
    get_source_claim_name,
    list_guest_users,
)
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, PersistentVolumeClaim
from mcs.lifecycle.guest_claims import decide_guest_state, get_user_placement_id
from mcs.ports import StoredMessage
from mcs.projections.placement import Placement

# The interval between checks of a delegate that has no placement in the event log.
UNKNOWN_DELEGATE_POLL_S: Final = 5.0

_logger = logging.getLogger(__name__)


class GuestStateController:
    """The target's controller that takes each guest claim to a final state.

    Create it before the informers start, and run it after the log and the pods have been read.
    """

    def __init__(self, context: AgentContext, leader: str) -> None:
        assert context.placements is not None, "only a target has guest claims"
        self._context, self._keys = context, context.keys
        self._ledger = context.placements.ledger
        self._leader = leader
        self._queue = PerClusterQueue(self._reconcile, context.clock, "guest claims")
        # For each placement ID, the guest claims to reconcile when that placement changes.
        self._waiting: dict[str, set[str]] = {}
        self._uncertain: set[tuple[str, str]] = set()
        context.storage.subscribe(self._on_claim)
        context.placements.subscribe(self._on_event)

    async def run(self) -> None:
        """Reconcile the guest claims until cancelled."""
        await self._queue.run()

    def mark_uncertain(self, namespace: str, name: str) -> None:
        """Record that a delegate may mount a guest claim without ever appearing in the log."""
        self._uncertain.add((namespace, name))

    def _on_claim(self, namespace: str, name: str) -> None:
        claim = self._context.storage.get_claim(namespace, name)
        if claim is not None and (source := find_guest_source(claim, self._keys)):
            self._queue.add(source, (namespace, name))

    def _on_event(
        self, _stored: StoredMessage, _event: Decision | Observation, placement: Placement | None
    ) -> None:
        if placement is not None and placement.id in self._waiting:
            for name in sorted(self._waiting.pop(placement.id)):
                self._on_claim(placement.namespace, name)

    async def _reconcile(self, key: tuple[str, str]) -> float | None:
        namespace, name = key
        guest = self._context.storage.get_claim(namespace, name)
        if guest is None or (state := get_guest_state(guest, self._keys)) is GuestState.USED:
            self._uncertain.discard(key)
            return None
        if state is GuestState.ABANDONED:
            await self._delete(guest)
            return None
        users, placements = list_guest_users(guest, self._keys), self._ledger.placements
        ids = [*map(get_user_placement_id, users)]
        trusted = "" if key in self._uncertain else self._leader
        decided = decide_guest_state(
            state, users, placements, leader=trusted, has_volume=bool(guest.spec.volume_name)
        )
        if decided is state:
            for id in ids:
                if id in placements and not placements[id].stage.is_final:
                    self._waiting.setdefault(id, set()).add(name)
            return None
        # After the loss of the log, a delegate can exist without a placement.
        if decided is GuestState.ABANDONED and any(
            id in self._context.pods.delegates for id in ids
        ):
            return UNKNOWN_DELEGATE_POLL_S
        # The patch fails if the cached claim is outdated. The watch then queues the claim again.
        with contextlib.suppress(NotFound, Conflict):
            patch = build_state_patch(guest, decided, self._keys)
            await self._context.cluster.patch(VOLUME_CLAIMS, name, patch, namespace=namespace)
        return None

    async def _delete(self, guest: PersistentVolumeClaim) -> None:
        meta, source = guest.metadata, find_guest_source(guest, self._keys)
        # Remove the hold first. Otherwise, the source would mistake this deletion for the
        # loss of its data, and would keep the hold forever.
        claim = get_source_claim_name(guest, self._keys)
        request = ReleaseClaim(meta.namespace, claim, meta.name, meta.uid)
        await send_request(self._context.sealed, source, request, bool)
        if meta.deletion_timestamp:
            return
        with contextlib.suppress(NotFound, Conflict):
            await self._context.cluster.delete(
                VOLUME_CLAIMS, meta.name, namespace=meta.namespace, uid=meta.uid
            )
            _logger.info("deleted the unused guest claim %s/%s", meta.namespace, meta.name)
