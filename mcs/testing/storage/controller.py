"""The PersistentVolume controller and the protection controllers of kube-controller-manager.

Each function makes at most one write. The write triggers the next step, so other clients can act
between any two steps.
"""

from __future__ import annotations

from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, VOLUMES
from mcs.kubernetes.volumes.locations import SELECTED_NODE
from mcs.testing.api_server import Json
from mcs.testing.storage.objects import (
    BIND_COMPLETED,
    CLAIM_PROTECTION,
    NO_PROVISIONER,
    STORAGE_PROVISIONER,
    VOLUME_PROTECTION,
    StoredVolumeObjects,
    build_claim_reference,
    get_annotation,
    get_claim_names,
    is_terminating,
    refers_to,
)


async def sync_claim(objects: StoredVolumeObjects, claim: Json) -> None:
    """Take the next step to bind a claim or to finish its deletion."""
    if _waits_for_finalizer(claim, CLAIM_PROTECTION) and not _is_mounted(objects, claim):
        await _remove_finalizer(objects, claim, CLAIM_PROTECTION)
        return
    named = objects.api.find(VOLUMES, claim["spec"].get("volumeName", ""))
    if named is not None and refers_to(named, claim):
        await _bind(objects, claim, named)
    elif get_annotation(claim, BIND_COMPLETED):
        if named is not None and not named["spec"].get("claimRef"):
            await _bind(objects, claim, named)
        else:
            await _set_phase(objects, claim, "Lost")
    else:
        await _find_or_request_volume(objects, claim)


async def sync_volume(objects: StoredVolumeObjects, volume: Json) -> None:
    """Mark a volume without a claim as Available or Released, or finish its deletion."""
    reference = volume["spec"].get("claimRef") or {}
    if _waits_for_finalizer(volume, VOLUME_PROTECTION) and volume["status"]["phase"] != "Bound":
        await _remove_finalizer(objects, volume, VOLUME_PROTECTION)
    elif not reference.get("uid"):
        await _set_phase(objects, volume, "Available")
    else:
        claim = objects.api.find(VOLUME_CLAIMS, reference["name"], reference["namespace"])
        # Kubernetes also releases a provisioned volume whose claim was bound to another volume.
        if (
            claim is None
            or not refers_to(volume, claim)
            or claim["spec"].get("volumeName", "") not in {"", volume["metadata"]["name"]}
        ):
            await _set_phase(objects, volume, "Released")


async def _find_or_request_volume(objects: StoredVolumeObjects, claim: Json) -> None:
    waits = objects.waits_for_consumer(claim)
    for volume in objects.list_matching_volumes(claim):
        if not waits or refers_to(volume, claim):
            await _bind(objects, claim, volume)
            return
    if claim["spec"].get("volumeName") or (waits and not get_annotation(claim, SELECTED_NODE)):
        return
    provisioner = objects.find_class(claim).get("provisioner", NO_PROVISIONER)
    if provisioner not in {NO_PROVISIONER, get_annotation(claim, STORAGE_PROVISIONER)}:
        await objects.update(
            claim, {"metadata": {"annotations": {STORAGE_PROVISIONER: provisioner}}}
        )


async def _bind(objects: StoredVolumeObjects, claim: Json, volume: Json) -> None:
    spec = volume["spec"]
    if not (spec.get("claimRef") or {}).get("uid"):
        await objects.update(volume, {"spec": {"claimRef": build_claim_reference(claim)}})
    elif volume["status"]["phase"] != "Bound":
        await _set_phase(objects, volume, "Bound")
    elif not get_annotation(claim, BIND_COMPLETED):
        metadata, name = {"annotations": {BIND_COMPLETED: "yes"}}, volume["metadata"]["name"]
        await objects.update(claim, {"metadata": metadata, "spec": {"volumeName": name}})
    elif claim["status"]["phase"] != "Bound":
        # Kubernetes copies the volume's capacity to the claim only once, when it binds the claim.
        # After an expansion, the CSI resizer updates the claim's capacity.
        copied = {key: spec.get(key) for key in ("capacity", "accessModes")}
        await objects.update(claim, {"status": {"phase": "Bound", **copied}})


def _is_mounted(objects: StoredVolumeObjects, claim: Json) -> bool:
    """Return whether any scheduled pod refers to a claim, even if that pod has ended."""
    return any(
        pod["spec"].get("nodeName")
        and pod["metadata"]["namespace"] == claim["metadata"]["namespace"]
        and claim["metadata"]["name"] in get_claim_names(pod).values()
        for pod in objects.api.objects(PODS)
    )


def _waits_for_finalizer(item: Json, finalizer: str) -> bool:
    return is_terminating(item) and finalizer in item["metadata"].get("finalizers", ())


async def _remove_finalizer(objects: StoredVolumeObjects, item: Json, finalizer: str) -> None:
    others = [name for name in item["metadata"]["finalizers"] if name != finalizer]
    await objects.update(item, {"metadata": {"finalizers": others}})


async def _set_phase(objects: StoredVolumeObjects, item: Json, phase: str) -> None:
    if item["status"]["phase"] != phase:
        await objects.update(item, {"status": {"phase": phase}})
