"""The VolumeBinding plugin of the simulated kube-scheduler."""

from __future__ import annotations

from typing import Final

from mcs.errors import ClusterError
from mcs.kubernetes.kinds import NODES, Node, Pod
from mcs.kubernetes.volumes.locations import SELECTED_NODE
from mcs.ports import Clock
from mcs.testing.api_server import Json
from mcs.testing.storage.objects import (
    StoredVolumeObjects,
    build_claim_reference,
    can_provision,
    get_annotation,
    is_reachable,
    is_terminating,
    refers_to,
)

BIND_TIMEOUT_S: Final = 600
"""How long kube-scheduler waits for the volumes of a pod. It checks them once per second."""


class VolumeBinder:
    """A plugin that filters nodes by a pod's volumes, and starts the binding of new claims."""

    def __init__(self, objects: StoredVolumeObjects, clock: Clock) -> None:
        self._objects, self._clock = objects, clock

    def find_conflict(self, pod: Pod, node: Node) -> str:
        """Return kube-scheduler's reason why a pod's volumes rule out a node, or ""."""
        for claim in (self._objects.find_claims(pod) or {}).values():
            if claim is None:
                return "persistentvolumeclaim not found"
            if is_terminating(claim):
                return f'persistentvolumeclaim "{claim["metadata"]["name"]}" is being deleted'
            if volume := self._objects.find_bound_volume(claim):
                if not is_reachable(volume, node):
                    return "node(s) didn't match PersistentVolume's node affinity"
            elif not self._objects.waits_for_consumer(claim):
                return "pod has unbound immediate PersistentVolumeClaims"
            elif get_annotation(claim, SELECTED_NODE) not in {"", node.metadata.name} or not (
                self._find_existing_volume(claim, node)
                or can_provision(self._objects.find_class(claim), node.metadata.labels or {})
            ):
                return "node(s) didn't find available persistent volumes to bind"
        return ""

    def has_unbound_claims(self, pod: Pod) -> bool:
        """Return whether any claim of a pod is not bound to a volume yet."""
        return bool(self._list_unbound_claims(pod))

    async def bind_claims(self, pod: Pod, node_name: str) -> str:
        """Request a pod's volumes for a node, and wait for them. Return the error, or ""."""
        try:
            node = await self._objects.api.get(NODES, node_name)
            for claim in self._list_unbound_claims(pod):
                await self._request_volume(claim, node)
        except ClusterError as error:
            return error.message
        for _ in range(BIND_TIMEOUT_S):
            await self._clock.sleep(1.0)
            if conflict := self.find_conflict(pod, node):
                return f"binding volumes: {conflict}"
            if not (unbound := self._list_unbound_claims(pod)):
                return ""
            for claim in unbound:
                volume = self._find_existing_volume(claim, node)
                if not (
                    get_annotation(claim, SELECTED_NODE) or (volume and refers_to(volume, claim))
                ):
                    name = claim["metadata"]["name"]
                    return f'binding volumes: provisioning failed for PVC "{name}"'
        return "binding volumes: context deadline exceeded"

    async def _request_volume(self, claim: Json, node: Node) -> None:
        if get_annotation(claim, SELECTED_NODE) or not self._objects.waits_for_consumer(claim):
            return
        if volume := self._find_existing_volume(claim, node):
            await self._objects.update(volume, {"spec": {"claimRef": build_claim_reference(claim)}})
        else:
            annotations = {SELECTED_NODE: node.metadata.name}
            await self._objects.update(claim, {"metadata": {"annotations": annotations}})

    def _list_unbound_claims(self, pod: Pod) -> list[Json]:
        claims = (self._objects.find_claims(pod) or {}).values()
        return [claim for claim in claims if claim and not self._objects.find_bound_volume(claim)]

    def _find_existing_volume(self, claim: Json, node: Node) -> Json | None:
        volumes = self._objects.list_matching_volumes(claim)
        return next((volume for volume in volumes if is_reachable(volume, node)), None)
