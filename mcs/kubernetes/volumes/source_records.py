"""Builds the holds and placeholders with which a source records where a claim's data is.

Each patch of a claim has its resourceVersion as a precondition. kube-scheduler starts provisioning
by updating the same object, so either kube-scheduler or mcs gets the claim, but never both.
"""

from __future__ import annotations

from typing import Any

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.volumes.kinds import PersistentVolume, PersistentVolumeClaim
from mcs.kubernetes.volumes.locations import (
    PLACEHOLDER_DRIVER,
    VolumeLocation,
    format_placeholder_name,
)
from mcs.kubernetes.volumes.sizes import format_size
from mcs.names import Keys


def build_hold_patch(claim: PersistentVolumeClaim, target: str, guest_uid: str, keys: Keys) -> Json:
    """Build the patch that keeps the source from provisioning a claim."""
    patch = _build_end_of_hold(claim, keys)
    patch["metadata"]["labels"] = {keys.claim_hold: guest_uid, keys.volume_cluster_label: target}
    # Without the finalizer, a deleted claim would leave no record of its data.
    patch["metadata"]["finalizers"].append(keys.claim_hold)
    return patch


def build_release_patch(claim: PersistentVolumeClaim, guest_uid: str, keys: Keys) -> Json:
    """Build the patch that detaches a claim from a guest claim.

    The patch annotates even a claim that is not held, so a late hold for that guest claim fails.
    """
    patch = _build_end_of_hold(claim, keys)
    patch["metadata"]["labels"][keys.volume_cluster_label] = None
    patch["metadata"]["annotations"] = {keys.abandoned_guest_annotation: guest_uid}
    return patch


def build_binding_patch(claim: PersistentVolumeClaim, keys: Keys) -> Json:
    """Build the patch that replaces a claim's hold with a reference to its placeholder."""
    name = format_placeholder_name(claim.metadata.uid)
    return {**_build_end_of_hold(claim, keys), "spec": {"volumeName": name}}


def _build_end_of_hold(claim: PersistentVolumeClaim, keys: Keys) -> dict[str, Any]:
    meta = claim.metadata
    return {
        "metadata": {
            "resourceVersion": meta.resource_version,
            "labels": {keys.claim_hold: None},
            "finalizers": [each for each in meta.finalizers or () if each != keys.claim_hold],
        }
    }


def build_placeholder(
    claim: PersistentVolumeClaim,
    location: VolumeLocation,
    keys: Keys,
    *,
    capacity: int,
    reclaim_policy: str,
) -> Json:
    """Build the PersistentVolume that stands for a guest claim in the source."""
    meta = claim.metadata
    # No node has this label, so kube-scheduler binds no pod that mounts the placeholder.
    nowhere = {"key": keys.volume_cluster_label, "operator": "In", "values": [location.cluster]}
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {
            "name": format_placeholder_name(meta.uid),
            "labels": {keys.volume_cluster_label: location.cluster},
            # This annotation makes Kubernetes leave the deletion of a Released volume to mcs.
            "annotations": {"pv.kubernetes.io/provisioned-by": PLACEHOLDER_DRIVER},
        },
        "spec": {
            "accessModes": list(claim.spec.access_modes),
            "capacity": {"storage": format_size(capacity)},
            "claimRef": {
                "apiVersion": "v1",
                "kind": "PersistentVolumeClaim",
                "namespace": meta.namespace,
                "name": meta.name,
                "uid": meta.uid,
            },
            "csi": {"driver": PLACEHOLDER_DRIVER, "volumeHandle": location.format_handle()},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [nowhere]}]}},
            "persistentVolumeReclaimPolicy": reclaim_policy,
            "storageClassName": claim.spec.storage_class_name or "",
            "volumeMode": claim.spec.volume_mode,
        },
    }


def is_due_for_deletion(placeholder: PersistentVolume) -> bool:
    """Return whether a placeholder has the policy `Delete`, and its claim was deleted."""
    spec = placeholder.spec
    # The phase lags behind when an administrator changes the `claimRef` to reuse the volume.
    was_bound = spec.claim_ref is not None and bool(spec.claim_ref.uid)
    is_released = was_bound and placeholder.status.phase == "Released"
    return is_released and spec.persistent_volume_reclaim_policy == "Delete"
