"""Deletes the data of deleted claims. No other code deletes a guest claim that a pod has used."""

from __future__ import annotations

import contextlib
import logging
from typing import Final

from mcs.agent.context import AgentContext
from mcs.agent.volumes.cluster_queues import PerClusterQueue
from mcs.agent.volumes.messages import DeleteGuest, GuestStatus, send_request
from mcs.agent.volumes.reads import fetch_if_exists
from mcs.errors import NotFound
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, VOLUMES, PersistentVolume
from mcs.kubernetes.volumes.locations import find_placeholder_location
from mcs.kubernetes.volumes.source_records import is_due_for_deletion

# The source checks at growing intervals in this range whether a deleted guest claim is gone.
FIRST_POLL_S: Final = 1.0
MAX_POLL_S: Final = 60.0

_logger = logging.getLogger(__name__)


class VolumeReclaimer:
    """The source's controller for Released placeholders whose reclaim policy is `Delete`.

    Create it before the informers start, so that it misses no placeholder.
    """

    def __init__(self, context: AgentContext) -> None:
        self._cluster, self._sealed = context.cluster, context.sealed
        self._queue = PerClusterQueue(self._reconcile, context.clock, "released volumes")
        self._poll_s: dict[str, float] = {}
        context.storage.on_placeholder_changed = self._on_placeholder

    async def run(self) -> None:
        """Reclaim volumes until cancelled."""
        await self._queue.run()

    def _on_placeholder(self, placeholder: PersistentVolume) -> None:
        if is_due_for_deletion(placeholder) and (
            location := find_placeholder_location(placeholder)
        ):
            self._queue.add(location.cluster, placeholder.metadata.name)

    async def _reconcile(self, name: str) -> float | None:
        delay_s = self._poll_s.pop(name, FIRST_POLL_S)
        # The cache could miss that a user has just changed the policy to `Retain`.
        placeholder = await fetch_if_exists(self._cluster, VOLUMES, name)
        if placeholder is None or not is_due_for_deletion(placeholder):
            return None
        location, reference = find_placeholder_location(placeholder), placeholder.spec.claim_ref
        if location is None or reference is None:
            return None
        # A claim that was restored from a backup has a new UID, so its placeholder is Released
        # although nobody has deleted the claim.
        claim = await fetch_if_exists(
            self._cluster, VOLUME_CLAIMS, reference.name, reference.namespace
        )
        if claim is not None and (
            claim.metadata.uid == reference.uid or claim.spec.volume_name == name
        ):
            return MAX_POLL_S
        request = DeleteGuest(location.namespace, location.name, location.uid)
        status = await send_request(self._sealed, location.cluster, request, GuestStatus)
        if status.state is not None:
            self._poll_s[name] = min(2 * delay_s, MAX_POLL_S)
            return delay_s
        with contextlib.suppress(NotFound):
            await self._cluster.delete(VOLUMES, name, uid=placeholder.metadata.uid)
            _logger.info("deleted volume %s and its data in cluster %s", name, location.cluster)
        return None
