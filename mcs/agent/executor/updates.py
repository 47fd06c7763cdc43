"""Propagation of changes from a proxy to its delegate.

The log holds the digest of each proxy's current manifest. An annotation on the delegate holds the
digest that was last applied. If the two differ, the current manifest is fetched from the source.
"""

from __future__ import annotations

import logging
from typing import Final, cast

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.peers.manifests import SourcePodManifestFetcher, build_delegate
from mcs.errors import BadManifest, Conflict, Forbidden, Invalid, NotFound
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.delegate_patches import (
    build_delegate_conditions_patch,
    build_delegate_metadata_patch,
    build_delegate_spec_patch,
)
from mcs.projections.placement import Placement
from mcs.runtime.log_fields import get_placement_log_fields
from mcs.runtime.pod_writes import get_pod_key, patch_pod
from mcs.runtime.timestamps import format_metav1_time

CHANGE_REFUSED: Final = "ChangeRefused"
# The delay before a delegate update that failed with a conflict is retried. Usually, the watch
# event for the conflicting change triggers the retry earlier.
RETRY_S: Final = 1.0

_logger = logging.getLogger(__name__)


class DelegateUpdater:
    """The part of the executor that patches delegates to match their proxies."""

    def __init__(self, context: AgentContext, manifests: SourcePodManifestFetcher) -> None:
        self._cluster = context.cluster
        self._clock = context.clock
        self._keys = context.keys
        self._recorder = context.recorder
        self._manifests = manifests

    async def update(self, placement: Placement, pod: Pod) -> float | None:
        """Patch a delegate if its proxy has changed since the delegate was last updated.

        Returns:
            The seconds after which to retry, or None if no retry is needed.

        Raises:
            ClusterError: A request failed. A retry may succeed.
        """
        digest = placement.digest
        if (pod.metadata.annotations or {}).get(self._keys.manifest_digest_annotation) == digest:
            return None
        text = self._manifests.get(placement)
        if text is None:
            # The pod manifest has not arrived from the source yet. No retry is needed, because
            # `SourcePodManifestFetcher` requeues the placement when the manifest arrives.
            return None
        try:
            await self._apply_manifest(pod, placement, text, digest)
        except NotFound:
            # The delegate has been deleted. No retry is needed, because the pod watch will report
            # the deletion.
            return None
        except Conflict:
            return RETRY_S
        except BadManifest as error:
            _logger.warning(
                "cannot update delegate %s: %s",
                pod.metadata.name,
                error,
                extra=get_placement_log_fields(placement),
            )
        self._manifests.forget(placement)
        return None

    async def _apply_manifest(self, pod: Pod, placement: Placement, text: str, digest: str) -> None:
        desired, at = (
            build_delegate(placement, text, self._keys),
            format_metav1_time(self._clock.now()),
        )
        if placement.source == placement.target:
            # This delegate runs in its own source cluster, so an older agent (event schema 2)
            # created it. That agent renamed the delegate's label keys to prevent a Service from
            # selecting both the proxy and the delegate. Keep the renamed labels unchanged.
            cast(Json, desired["metadata"])["labels"] = {**(pod.metadata.labels or {})}
        conditions = msgspec.json.decode(text, type=Pod).status.conditions or ()
        if spec := build_delegate_spec_patch(pod, desired, self._keys):
            pod = await self._patch(pod, spec)
        if status := build_delegate_conditions_patch(pod, conditions, self._keys, at=at):
            pod = await self._patch(pod, status, subresource="status")
        # The metadata patch sets the annotation that marks the delegate as up to date. Apply this
        # patch last. If the update is interrupted before this point, the delegate is still marked
        # as outdated, and the update is repeated.
        await self._patch(
            pod, build_delegate_metadata_patch(pod, desired, self._keys, digest=digest)
        )

    async def _patch(self, pod: Pod, patch: Json, *, subresource: str = "") -> Pod:
        """Patch a delegate and return its new state.

        If the API server refuses the patch, record a warning Event and return the pod unchanged.
        """
        try:
            pod = await patch_pod(self._cluster, pod, patch, subresource)
        except (Invalid, Forbidden) as error:
            message = (
                f"this cluster refused a change that was made to the elected pod: {error.message}"
            )
            self._recorder.warn(pod, CHANGE_REFUSED, message)
        else:
            _logger.debug("updated delegate %s", get_pod_key(pod))
        return pod
