"""A simulated CSI driver, whose disks record the pods that have started with them."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from mcs.kubernetes.kinds import EVENTS, NODES, Pod
from mcs.kubernetes.volumes.kinds import VOLUMES
from mcs.kubernetes.volumes.locations import SELECTED_NODE
from mcs.ports import Clock
from mcs.testing.api_server import Json
from mcs.testing.api_server.object_rules import timestamp
from mcs.testing.storage.objects import (
    STORAGE_PROVISIONER,
    StoredVolumeObjects,
    build_claim_reference,
    can_provision,
    get_annotation,
    get_capacity,
    get_request,
    is_terminating,
)

DRIVER: Final = "disks.mcs.demo"
TOPOLOGY_KEY: Final = "topologyKey"
"""A StorageClass parameter. It names the node label, such as a zone, for a volume's affinity."""
FAILURE_BACKOFF_S: Final = 10.0


@dataclass(eq=False)
class SimulatedDisk:
    """The storage behind a volume.

    Attributes:
        cluster: The name of its cluster.
        name: The name of its volume.
        claim: The name of the claim for which it was provisioned.
        size: Its capacity in bytes before any expansion.
        pods: The pods whose containers have started with it, in order.
        is_deleted: Whether its data has been destroyed.
    """

    cluster: str
    name: str
    claim: str
    size: int
    pods: list[Pod] = field(default_factory=list, repr=False)
    is_deleted: bool = False


class SimulatedProvisioner:
    """The provisioner and resizer of the simulated CSI driver.

    Attributes:
        disks: All disks that were ever created, by name.
        delay_s: How long it takes to create or expand a disk.
        failure: The error with which the creation of disks fails, or "" if it succeeds.
        reschedules: Whether a failure makes kube-scheduler choose a node again.
        on_delete: A callback for each disk that is destroyed.
    """

    delay_s = 0.5
    failure = ""
    reschedules = False

    def __init__(self, objects: StoredVolumeObjects, clock: Clock) -> None:
        self._objects, self._api, self._clock = objects, objects.api, clock
        self.disks: dict[str, SimulatedDisk] = {}
        self.on_delete: Callable[[SimulatedDisk], None] = lambda _disk: None

    def find_disk(self, volume: Json) -> SimulatedDisk | None:
        """Return the disk of a volume, or None if the volume belongs to another driver."""
        csi = volume["spec"].get("csi", {})
        return self.disks.get(csi["volumeHandle"]) if csi.get("driver") == DRIVER else None

    def has_work(self, claim: Json) -> bool:
        """Return whether a claim waits for this driver to create or expand its disk."""
        if volume := self._objects.find_bound_volume(claim):
            is_small = 0 < get_capacity(claim["status"]) < get_request(claim)
            return is_small and self.find_disk(volume) is not None
        return (
            get_annotation(claim, STORAGE_PROVISIONER) == DRIVER
            and bool(self._objects.find_class(claim))
            and not (claim["spec"].get("volumeName") or is_terminating(claim))
            and self._api.find(VOLUMES, _format_volume_name(claim)) is None
            and bool(
                get_annotation(claim, SELECTED_NODE) or not self._objects.waits_for_consumer(claim)
            )
        )

    async def serve(self, claim: Json) -> None:
        """Provision or expand the disk of a claim. Call this only if `has_work` returns true."""
        if not claim["spec"].get("volumeName"):
            await self._provision(claim)
        elif volume := self._objects.find_bound_volume(claim):
            await self._expand(claim, volume)

    async def reclaim(self, volume: Json) -> None:
        """Destroy the disk of a volume, if the volume is Released and has the policy Delete."""
        disk, policy = self.find_disk(volume), volume["spec"]["persistentVolumeReclaimPolicy"]
        if disk is not None and (volume["status"]["phase"], policy) == ("Released", "Delete"):
            if not disk.is_deleted:
                disk.is_deleted = True
                self.on_delete(disk)
            await self._api.delete(VOLUMES, volume["metadata"]["name"])

    async def _provision(self, claim: Json) -> None:
        # Like a real provisioner, create the volume even if the claim is changed or deleted while
        # provisioning is in progress.
        volume, name = self._build_volume(claim), _format_volume_name(claim)
        await self._record(claim, "Provisioning", "External provisioner is provisioning volume")
        await self._clock.sleep(self.delay_s)
        if self.failure or volume is None:
            message = f"failed to provision volume: {self.failure or 'no suitable node'}"
            await self._record(claim, "ProvisioningFailed", message, "Warning")
            if self.reschedules or volume is None:
                await self._objects.update(
                    claim, {"metadata": {"annotations": {SELECTED_NODE: None}}}
                )
            await self._clock.sleep(FAILURE_BACKOFF_S)
            return
        await self._api.create(VOLUMES, volume)
        self.disks[name] = SimulatedDisk(
            self._api.name, name, claim["metadata"]["name"], get_request(claim)
        )
        await self._record(
            claim, "ProvisioningSucceeded", f"Successfully provisioned volume {name}"
        )

    def _build_volume(self, claim: Json) -> Json | None:
        """Build the PersistentVolume for a claim, or return None if no node suits its topology."""
        storage_class, name = self._objects.find_class(claim), _format_volume_name(claim)
        spec = {
            **{
                key: claim["spec"][key] for key in ("accessModes", "storageClassName", "volumeMode")
            },
            "capacity": claim["spec"]["resources"]["requests"],
            "claimRef": build_claim_reference(claim),
            "csi": {"driver": DRIVER, "volumeHandle": name},
            "persistentVolumeReclaimPolicy": storage_class.get("reclaimPolicy", "Delete"),
        }
        if key := storage_class.get("parameters", {}).get(TOPOLOGY_KEY):
            values = [
                labels[key]
                for node in self._api.objects(NODES)
                if get_annotation(claim, SELECTED_NODE) in {"", node["metadata"]["name"]}
                and key in (labels := node["metadata"].get("labels", {}))
                and can_provision(storage_class, labels)
            ]
            if not values:
                return None
            term = {"matchExpressions": [{"key": key, "operator": "In", "values": values[:1]}]}
            spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}
        annotations = {"pv.kubernetes.io/provisioned-by": DRIVER}
        return {"metadata": {"name": name, "annotations": annotations}, "spec": spec}

    async def _expand(self, claim: Json, volume: Json) -> None:
        if not claim["status"].get("conditions"):
            resizing = {"type": "Resizing", "status": "True"}
            await self._objects.update(claim, {"status": {"conditions": [resizing]}})
            return
        await self._clock.sleep(self.delay_s)
        capacity = claim["spec"]["resources"]["requests"]
        await self._objects.update(volume, {"spec": {"capacity": capacity}})
        await self._objects.update(claim, {"status": {"capacity": capacity, "conditions": None}})
        await self._record(claim, "VolumeResizeSuccessful", "Resize volume succeeded")

    async def _record(self, claim: Json, reason: str, message: str, type: str = "Normal") -> None:
        """Create an Event for a claim, or increase the count of an existing Event."""
        metadata, now = claim["metadata"], timestamp(self._clock.now())
        name, namespace = f"{metadata['uid']}.{reason.lower()}", metadata["namespace"]
        event: Json = {"message": message, "lastTimestamp": now}
        if earlier := self._api.find(EVENTS, name, namespace):
            event["count"] = earlier["count"] + 1
            await self._api.patch(EVENTS, name, event, namespace=namespace)
            return
        event |= {
            "metadata": {"name": name},
            "involvedObject": build_claim_reference(claim),
            "type": type,
            "reason": reason,
            "source": {"component": DRIVER},
            "firstTimestamp": now,
            "count": 1,
        }
        await self._api.create(EVENTS, event, namespace=namespace)


def _format_volume_name(claim: Json) -> str:
    return f"pvc-{claim['metadata']['uid']}"
