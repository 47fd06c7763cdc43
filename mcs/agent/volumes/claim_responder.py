"""The source's answers to targets that need a claim, or that have abandoned its guest claim."""

from __future__ import annotations

import asyncio
import logging

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.volumes.messages import MountAnswer, MountClaim, ReleaseClaim, encode_response
from mcs.agent.volumes.reads import fetch_if_exists
from mcs.errors import Conflict, Forbidden, Invalid
from mcs.events.volumes import ClaimState, ReportedClaim
from mcs.kubernetes.consent import includes_target, list_targets_of_storage
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import NAMESPACES
from mcs.kubernetes.volumes.guest_claims import VolumeRequirements
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, VOLUMES, PersistentVolumeClaim
from mcs.kubernetes.volumes.locations import (
    CLAIM_HOLD_POLICY,
    SELECTED_NODE,
    find_held_location,
    format_guest_name,
)
from mcs.kubernetes.volumes.source_records import build_hold_patch, build_release_patch
from mcs.names import NAMESPACE_ENABLED, STORAGE_LABELS
from mcs.projections.ledger import Ledger

_decoder = msgspec.msgpack.Decoder(MountClaim | ReleaseClaim)
_logger = logging.getLogger(__name__)


class ClaimResponder:
    """A handler that gives each new claim of this source to at most one target.

    `ledger` holds the placements of this cluster's proxies, and is current once `ready` is set.
    """

    def __init__(self, context: AgentContext, ledger: Ledger, ready: asyncio.Event) -> None:
        self._name, self._keys = context.name, context.keys
        self._cluster, self._storage = context.cluster, context.storage
        self._ledger, self._ready = ledger, ready

    async def handle_request(self, target: str, payload: bytes) -> bytes:
        """Answer an encoded `MountClaim` or `ReleaseClaim`."""
        request = _decoder.decode(payload)
        if isinstance(request, MountClaim):
            return await encode_response(self._mount(target, request))
        return await encode_response(self._release(target, request))

    async def _mount(self, target: str, request: MountClaim) -> MountAnswer:
        placement = self._ledger.placements.get(request.placement)
        if not (self._ready.is_set() and self._storage.is_available and placement is not None):
            raise Conflict("its agent has not read the placement and the claims yet")
        is_wanted = placement.live and placement.should_delegate_run
        if not (is_wanted and placement.target == target and request.claim in placement.claims):
            return MountAnswer(refusal=f"no pod that mounts it is placed in {target}")
        claim = await fetch_if_exists(
            self._cluster, VOLUME_CLAIMS, request.claim, placement.namespace
        )
        if claim is None or claim.metadata.deletion_timestamp:
            return MountAnswer(refusal=f"it was deleted in {self._name}")
        volume = await fetch_if_exists(self._cluster, VOLUMES, claim.spec.volume_name)
        report = self._storage.classify(claim, volume)
        if report.state is ClaimState.NEW:
            return await self._mount_new_claim(target, request, claim, report)
        if report.problem or report.cluster != target:
            elsewhere = f"its volume is in {report.cluster or self._name}"
            return MountAnswer(refusal=report.problem or elsewhere)
        return MountAnswer(guest=report.guest, guest_uid=report.guest_uid)

    async def _mount_new_claim(
        self, target: str, request: MountClaim, claim: PersistentVolumeClaim, report: ReportedClaim
    ) -> MountAnswer:
        meta = claim.metadata
        namespace = await self._cluster.get(NAMESPACES, meta.namespace)
        if not includes_target(list_targets_of_storage(namespace.metadata.labels), target):
            label = f"{STORAGE_LABELS}{target}={NAMESPACE_ENABLED}"
            return MountAnswer(refusal=f"its namespace lacks the label {label} in {self._name}")
        name = format_guest_name(self._name, meta.uid)
        if request.guest is None:
            wanted = VolumeRequirements(
                size=report.size,
                access_modes=claim.spec.access_modes,
                volume_mode="Block" if claim.spec.volume_mode == "Block" else "Filesystem",
                storage_class=report.storage_class,
            )
            return MountAnswer(guest=name, wanted=wanted)
        offered_name, uid = request.guest
        abandoned = (meta.annotations or {}).get(self._keys.abandoned_guest_annotation)
        if offered_name != name or uid == abandoned:
            raise Conflict("the claim has changed since the guest claim was created")
        patch = build_hold_patch(claim, target, uid, self._keys)
        if refusal := await self._verify_hold(claim, patch):
            return MountAnswer(refusal=refusal)
        await self._cluster.patch(VOLUME_CLAIMS, meta.name, patch, namespace=meta.namespace)
        _logger.info("holding claim %s/%s for cluster %s", meta.namespace, meta.name, target)
        return MountAnswer(guest=name, guest_uid=uid)

    async def _verify_hold(self, claim: PersistentVolumeClaim, hold: Json) -> str:
        """Return why a hold would not keep kube-scheduler from provisioning a claim, or ""."""
        meta = claim.metadata
        probe = {
            "metadata": {**get_dict(hold, "metadata"), "annotations": {SELECTED_NODE: "probe"}}
        }
        try:
            await self._cluster.patch(
                VOLUME_CLAIMS, meta.name, probe, namespace=meta.namespace, dry_run=True
            )
        except (Forbidden, Invalid) as error:
            if CLAIM_HOLD_POLICY in error.message:
                return ""
            return f"it cannot be held in {self._name}: {error.message}"
        return (
            f"the admission policy {CLAIM_HOLD_POLICY} is missing in {self._name}: "
            "run `mcs install` or `helm upgrade` again for that cluster"
        )

    async def _release(self, target: str, request: ReleaseClaim) -> bool:
        """Remove a claim's hold for an abandoned guest claim, and keep that hold from returning."""
        claim = await fetch_if_exists(
            self._cluster, VOLUME_CLAIMS, request.claim, request.namespace
        )
        if claim is None or claim.spec.volume_name:
            return True
        held = find_held_location(claim, self._name, self._keys)
        is_own_guest = request.guest == format_guest_name(self._name, claim.metadata.uid)
        if is_own_guest and (
            held is None or (held.cluster, held.uid) == (target, request.guest_uid)
        ):
            patch = build_release_patch(claim, request.guest_uid, self._keys)
            await self._cluster.patch(
                VOLUME_CLAIMS, request.claim, patch, namespace=request.namespace
            )
            _logger.info(
                "claim %s/%s was not used in cluster %s", request.namespace, request.claim, target
            )
        return True
