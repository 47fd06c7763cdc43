"""Makes delegates equal to proxies that were changed.

The log has the digest of each proxy as it is now, and the delegate that of the state which it got
last. If they differ, the proxy's source is asked for its present state.
"""

from __future__ import annotations

import logging
from typing import Final, cast

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.peers.manifests import ManifestReader, delegate_of
from mcs.errors import BadManifest, Conflict, Forbidden, Invalid, NotFound
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.delegate_patches import metadata_patch, spec_patch, status_patch
from mcs.projections.placement import Placement
from mcs.runtime.log_fields import placement_fields
from mcs.runtime.pod_writes import key_of, patch_pod
from mcs.runtime.timestamps import meta_time

REFUSED: Final = "ChangeRefused"
RETRY_S: Final = 1.0  # after a conflict, if the watch does not show the delegate's change sooner

_logger = logging.getLogger(__name__)


class DelegateUpdater:
    """Patches delegates."""

    def __init__(self, context: AgentContext, manifests: ManifestReader) -> None:
        self._cluster = context.cluster
        self._clock = context.clock
        self._keys = context.keys
        self._recorder = context.recorder
        self._manifests = manifests

    async def update(self, placement: Placement, pod: Pod) -> float | None:
        """Make a delegate equal to its proxy, if the log has a change that it lacks; returns when
        to try again.

        Raises:
            ClusterError: a later try may succeed.
        """
        digest = placement.digest
        if (pod.metadata.annotations or {}).get(self._keys.updated) == digest:
            return None
        text = self._manifests.get(placement)
        if text is None:
            return None  # the reader adds it to the queue again
        try:
            await self._make(pod, placement, text, digest)
        except NotFound:
            return None  # the watch will show it
        except Conflict:
            return RETRY_S  # it was changed: the watch will show that sooner
        except BadManifest as error:
            _logger.warning(
                "delegate %s keeps its old state: %s",
                pod.metadata.name,
                error,
                extra=placement_fields(placement),
            )
        self._manifests.forget(placement)
        return None

    async def _make(self, pod: Pod, placement: Placement, text: str, digest: str) -> None:
        wanted, at = delegate_of(placement, text, self._keys), meta_time(self._clock.now())
        if placement.source == placement.target:
            # Agents of schema 2 gave it other keys, so that Services count the pod once.
            cast(Json, wanted["metadata"])["labels"] = {**(pod.metadata.labels or {})}
        conditions = msgspec.json.decode(text, type=Pod).status.conditions or ()
        if spec := spec_patch(pod, wanted, self._keys):
            pod = await self._patch(pod, spec)
        if status := status_patch(pod, conditions, self._keys, at=at):
            pod = await self._patch(pod, status, subresource="status")
        await self._patch(pod, metadata_patch(pod, wanted, self._keys, digest=digest))

    async def _patch(self, pod: Pod, patch: Json, *, subresource: str = "") -> Pod:
        """The delegate after a patch; unchanged, with an Event, if the API server refuses that."""
        try:
            pod = await patch_pod(self._cluster, pod, patch, subresource)
        except (Invalid, Forbidden) as error:
            why = f"this cluster refused a change that was made to the elected pod: {error.message}"
            self._recorder.warn(pod, REFUSED, why)
        else:
            _logger.debug("updated delegate %s", key_of(pod))
        return pod
