"""Checks that mcs never loses or forks the data of a claim (I17).

- All pods of a claim start with the same disk, even after that disk was deleted.
- No pod starts with the disk of another claim, such as an earlier claim with the same name.
- A disk that a pod has used is deleted only after a user has deleted its claim under the policy
  Delete, or after the target's administrator has deleted its guest claim.

The checks ignore the names, labels and reports of mcs. Instead, every new claim requests a
different size, so the size of a disk or guest claim shows for which claim it was created.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from math import inf
from typing import Final

from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS
from mcs.ports import WatchEventType
from mcs.testing.api_server import Json
from mcs.testing.storage.objects import get_request
from mcs.testing.storage.provisioner import SimulatedDisk
from simulator.checkers.violations import Violations
from simulator.storage_cluster import ClusterWithStorage

ORIGIN: Final = "simulation.mcs/origin"
"""The pod annotation with the pod's source cluster and creation time, separated by a space."""
EXPANSION_BYTES: Final = 2**30
"""The amount by which a claim grows. All new claims are smaller."""
_MEBIBYTE: Final = 2**20


@dataclass(eq=False)
class Dataset:
    """The data of a claim. If a new claim reuses a retained volume, both share one dataset.

    Attributes:
        cluster: The source cluster.
        name: The name of the claim.
        size: The first request of the claim, in bytes.
        is_retained: Whether the user has chosen the policy Retain.
        is_discarded: Whether the user has requested the deletion of the claim.
        gone_s: The time at which the claim disappeared, or infinity while it exists.
        destroyed_in: The clusters whose administrator has deleted a guest claim of the dataset.
        disk: The disk with which the first pod started.
    """

    cluster: str
    name: str
    size: int
    is_retained: bool
    is_discarded: bool = False
    gone_s: float = inf
    destroyed_in: set[str] = field(default_factory=set)
    disk: SimulatedDisk | None = None

    def __str__(self) -> str:
        return f"claim {self.cluster}/{self.name} ({self.size // _MEBIBYTE}Mi)"


class DatasetChecker:
    """A checker of every start of a pod and every deletion of a disk.

    For the coverage report, it adds a description of each situation that occurs to `reached`.
    """

    def __init__(
        self, clusters: Mapping[str, ClusterWithStorage], violations: Violations, reached: set[str]
    ) -> None:
        self._violations, self._reached = violations, reached
        self._by_size: dict[int, Dataset] = {}
        for name, cluster in clusters.items():
            cluster.storage.on_start = self.check_start
            cluster.storage.provisioner.on_delete = self.check_deletion
            cluster.api.observers.append(partial(self._on_write, name))

    def add(self, cluster: str, name: str, *, is_retained: bool) -> Dataset:
        """Return the dataset for a new claim, which must request the dataset's size."""
        size = (len(self._by_size) + 1) * _MEBIBYTE
        return self._by_size.setdefault(size, Dataset(cluster, name, size, is_retained))

    def find(self, size: int) -> Dataset | None:
        """Return the dataset of a claim, volume or disk with the given size in bytes."""
        return self._by_size.get(size % EXPANSION_BYTES)

    def check_start(self, pod: Pod, disks: Mapping[str, SimulatedDisk]) -> None:
        """Check the disks of a pod that starts. Each volume has the name of the user's claim."""
        for name, disk in disks.items():
            source, created_s = (pod.metadata.annotations or {})[ORIGIN].split()
            dataset = self.find(disk.size)
            start = f"pod {pod.metadata.name} started with {disk.cluster}/{disk.name}"
            if dataset is None or (dataset.cluster, dataset.name) != (source, name):
                self._violations.add("I17", f"{start}, which belongs to {dataset}")
            elif dataset.gone_s < float(created_s):
                self._violations.add("I17", f"{start}, which belongs to the earlier {dataset}")
            elif (first := dataset.disk) is not None and first is not disk:
                role = "an empty replacement" if first.is_deleted else "a second volume"
                text = f"{start}, which is {role} for {dataset} after {first.cluster}/{first.name}"
                self._violations.add("I17", text)
            else:
                dataset.disk = disk
                place = "local" if disk.cluster == source else "remote"
                self._reached.add(f"a {'later' if first else 'first'} pod used a {place} disk")

    def check_deletion(self, disk: SimulatedDisk) -> None:
        """Check that a disk which was just destroyed held no data that a user wants to keep."""
        dataset = self.find(disk.size)
        if dataset is None or disk.cluster in dataset.destroyed_in:
            return
        if disk.cluster != dataset.cluster:
            self._reached.add(f"{'a used' if disk.pods else 'an unused'} remote disk was deleted")
        is_released = dataset.is_discarded and dataset.gone_s < inf
        if disk.pods and (dataset.is_retained or not is_released):
            reason = "has the policy Retain" if is_released else "was not deleted by its user"
            text = f"the used disk {disk.cluster}/{disk.name} was deleted, but {dataset} {reason}"
            self._violations.add("I17", text)

    def _on_write(
        self, cluster: str, change: WatchEventType, _resource: str, item: Json, _old: object
    ) -> None:
        dataset = self.find(get_request(item)) if item.get("kind") == VOLUME_CLAIMS.name else None
        if dataset is not None and dataset.cluster == cluster:
            dataset.gone_s = self._violations.now_s() if change is WatchEventType.DELETED else inf
