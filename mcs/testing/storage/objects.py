"""Access to the claims, volumes and classes of an in-memory cluster, as plain manifests."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

import msgspec

from mcs.kubernetes.kinds import PODS, Node, NodeSelectorSpec, Pod
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, VOLUME_CLASSES, VOLUMES
from mcs.ports import WatchEventType
from mcs.quantities import parse
from mcs.testing.api_server import Json
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.node_fit import matches_node_selector

BIND_COMPLETED: Final = "pv.kubernetes.io/bind-completed"
DEFAULT_CLASS: Final = "storageclass.kubernetes.io/is-default-class"
STORAGE_PROVISIONER: Final = "volume.kubernetes.io/storage-provisioner"
NO_PROVISIONER: Final = "kubernetes.io/no-provisioner"
CLAIM_PROTECTION: Final = "kubernetes.io/pvc-protection"
VOLUME_PROTECTION: Final = "kubernetes.io/pv-protection"
_KINDS: Final = {kind.name: kind for kind in (VOLUME_CLAIMS, VOLUMES, VOLUME_CLASSES)}


class StoredVolumeObjects:
    """The claims, volumes and StorageClasses of a cluster, read directly from its object store.

    Attributes:
        api: The API server.
        listeners: Functions to call when a storage object changes or a pod with claims is removed.
    """

    def __init__(self, api: MemoryCluster) -> None:
        self.api = api
        self.listeners: list[Callable[[], None]] = []
        api.observers.append(self._notify)

    def _notify(self, change: WatchEventType, _resource: str, item: Json, _old: object) -> None:
        is_removed_pod = change is WatchEventType.DELETED and item.get("kind") == PODS.name
        if item.get("kind") in _KINDS or (is_removed_pod and get_claim_names(item)):
            for listener in self.listeners:
                listener()

    def find_class(self, claim: Json) -> Json:
        """Return the StorageClass of a claim, or an empty dictionary if it has none."""
        return self.api.find(VOLUME_CLASSES, claim["spec"].get("storageClassName", "")) or {}

    def waits_for_consumer(self, claim: Json) -> bool:
        """Return whether kube-scheduler must choose a node before a claim gets a volume."""
        mode = self.find_class(claim).get("volumeBindingMode")
        return mode == "WaitForFirstConsumer" and not claim["spec"].get("volumeName")

    def find_bound_volume(self, claim: Json) -> Json | None:
        """Return a claim's volume if the claim and the volume refer to each other, or else None."""
        volume = self.api.find(VOLUMES, claim["spec"].get("volumeName", ""))
        is_bound = get_annotation(claim, BIND_COMPLETED) and volume and refers_to(volume, claim)
        return volume if is_bound else None

    def list_matching_volumes(self, claim: Json) -> list[Json]:
        """Return the volumes to which a claim could be bound. Pre-bound volumes take precedence."""
        spec = claim["spec"]
        fitting = [
            volume
            for volume in self.api.objects(VOLUMES)
            if get_capacity(volume["spec"]) >= get_request(claim)
            and volume["spec"].get("volumeMode") == spec.get("volumeMode")
            and set(spec.get("accessModes", ())) <= set(volume["spec"].get("accessModes", ()))
            and spec.get("volumeName", "") in {"", volume["metadata"]["name"]}
            and not is_terminating(volume)
        ]
        return [volume for volume in fitting if refers_to(volume, claim)] or [
            volume
            for volume in fitting
            if not volume["spec"].get("claimRef")
            and volume["spec"].get("storageClassName", "") == spec.get("storageClassName", "")
        ]

    def find_claims(self, pod: Pod) -> dict[str, Json | None] | None:
        """Return a pod's claims by volume name, or None if the pod is gone.

        The value for a missing claim is None.
        """
        namespace = pod.metadata.namespace
        stored = self.api.find(PODS, pod.metadata.name, namespace)
        if stored is None or stored["metadata"]["uid"] != pod.metadata.uid:
            return None
        return {
            volume: self.api.find(VOLUME_CLAIMS, name, namespace)
            for volume, name in get_claim_names(stored).items()
        }

    async def update(self, item: Json, changes: Json) -> None:
        """Patch a storage object. A patch with the key `status` goes to the status subresource.

        Raises:
            ClusterError: The object has changed since it was read, or the request failed.
        """
        metadata = item["metadata"]
        version = {"resourceVersion": metadata["resourceVersion"]}
        await self.api.patch(
            _KINDS[item["kind"]],
            metadata["name"],
            {**changes, "metadata": changes.get("metadata", {}) | version},
            namespace=metadata.get("namespace", ""),
            subresource="status" if "status" in changes else "",
        )


def get_claim_names(pod: Json) -> dict[str, str]:
    """Return the names of the claims that a pod mounts, by volume name."""
    return {
        volume["name"]: volume["persistentVolumeClaim"]["claimName"]
        for volume in pod["spec"].get("volumes") or ()
        if "persistentVolumeClaim" in volume
    }


def get_annotation(item: Json, key: str) -> str:
    """Return the value of an object's annotation, or ""."""
    return str((item["metadata"].get("annotations") or {}).get(key, ""))


def get_request(claim: Json) -> int:
    """Return the storage that a claim requests, in bytes."""
    requests = claim["spec"].get("resources", {}).get("requests", {})
    return parse("storage", requests.get("storage", "0"))


def get_capacity(part: Json) -> int:
    """Return the capacity in a volume's spec or in a claim's status, in bytes."""
    return parse("storage", part.get("capacity", {}).get("storage", "0"))


def is_terminating(item: Json) -> bool:
    """Return whether the deletion of an object has been requested."""
    return "deletionTimestamp" in item["metadata"]


def build_claim_reference(claim: Json) -> Json:
    """Return an ObjectReference to a claim, for use as `claimRef` or `involvedObject`."""
    identity = {key: claim["metadata"][key] for key in ("namespace", "name", "uid")}
    return {"apiVersion": "v1", "kind": VOLUME_CLAIMS.name, **identity}


def refers_to(volume: Json, claim: Json) -> bool:
    """Return whether the `claimRef` of a volume names a claim. The reference may omit the UID."""
    metadata = claim["metadata"]
    reference = {"uid": metadata["uid"], **(volume["spec"].get("claimRef") or {})}
    return all(reference.get(key) == metadata[key] for key in ("namespace", "name", "uid"))


def is_reachable(volume: Json, node: Node) -> bool:
    """Return whether a node satisfies the node affinity of a volume."""
    required = volume["spec"].get("nodeAffinity", {}).get("required")
    return not required or matches_node_selector(msgspec.convert(required, NodeSelectorSpec), node)


def can_provision(storage_class: Json, labels: Mapping[str, str]) -> bool:
    """Return whether a StorageClass can provision a volume for a node with the given labels."""
    return storage_class.get("provisioner", NO_PROVISIONER) != NO_PROVISIONER and any(
        all(labels.get(each["key"]) in each["values"] for each in term["matchLabelExpressions"])
        for term in storage_class.get("allowedTopologies") or [{"matchLabelExpressions": ()}]
    )
