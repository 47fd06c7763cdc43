"""Models of the controllers that create and replace the members of a group.

Like the real controllers, the models see only the pods in the source cluster.
"""

from __future__ import annotations

import asyncio
import itertools
import math
from contextlib import suppress
from typing import Final, NamedTuple

from msgspec.structs import replace

from mcs.errors import Busy, NotFound, Unreachable
from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.objects.jobs import JOBS
from mcs.kubernetes.objects.revisions import CONTROLLER_REVISIONS, REPLICA_SETS
from mcs.kubernetes.pods.tolerations import NOT_READY_TAINT
from mcs.testing.api_server import Json
from mcs.testing.api_server.registry import Request
from mcs.testing.kubelet import RUN_FOR
from mcs.testing.storage.system import build_claim_volumes
from simulator.checkers.object_history import TrackedPod
from simulator.clusters import NAMESPACE
from simulator.group_plan import GroupWorkload, UpdateGroup
from simulator.volumes.datasets import ORIGIN
from simulator.world import World

HEAD_MILLI: Final = 100


class Member(NamedTuple):
    """A pod in the source cluster, with its ordinal and the number of its pod template."""

    pod: TrackedPod
    ordinal: int
    revision: int

    @property
    def is_active(self) -> bool:
        """Whether the pod has neither ended nor been deleted."""
        return not (self.pod.gone or self.pod.deleting or self.pod.ended)

    @property
    def is_ready(self) -> bool:
        """Whether the pod is active, and its Ready condition is true."""
        conditions = self.pod.manifest["status"].get("conditions") or ()
        return self.is_active and any(
            (each["type"], each["status"]) == ("Ready", "True") for each in conditions
        )


class Controller:
    """A controller that replaces each lost pod at once, as KubeRay does.

    For bare pods, this class stands for a person who creates the lost pods again.

    Attributes:
        spec: The current description of the workload.
        templates: The description from which the pods of each revision are built.
        members: Every pod that the workload has had.
        is_stopped: Whether the workload was deleted or has failed, so that it needs no pods.
        changed: The event that makes the controller reconcile its pods.
    """

    def __init__(self, world: World, spec: GroupWorkload) -> None:
        self.spec, self.templates = spec, [spec]
        self.members: list[Member] = []
        self.is_stopped = False
        self.changed = asyncio.Event()
        self.api = world.clusters[spec.cluster].api
        self._world, self._uid = world, f"uid-of-{spec.name}"
        self._revision_uids: dict[int, str] = {}
        self._random = world.create_random(f"controller/{spec.name}")
        world.checkers.history.pod_listeners.append(lambda *_: self.changed.set())
        self.api.validators.append(self._enforce_budget)

    @property
    def revision(self) -> int:
        """The number of the newest pod template."""
        return len(self.templates) - 1

    @property
    def active(self) -> list[Member]:
        """The members that have neither ended nor been deleted."""
        return [each for each in self.members if each.is_active]

    def list_ordinals(self) -> list[int]:
        """List the ordinals of the pods that should be running."""
        return [] if self.is_stopped else list(range(self.spec.replicas))

    def get_milli(self, ordinal: int, revision: int = -1) -> int:
        """Return the CPU request of a pod."""
        is_head = self.spec.kind == "RayCluster" and not ordinal
        return HEAD_MILLI if is_head else self.templates[revision].milli

    def count_retries(self) -> float:
        """Return how many more lost pods would be replaced, which is negative past the limit."""
        return -1 if self.spec.kind == "Pod" else math.inf

    def allows_evictions(self, count: int) -> bool:
        """Return whether the PodDisruptionBudget allows the eviction of `count` ready pods."""
        unavailable = len(self.list_ordinals()) - sum(each.is_ready for each in self.members)
        return self.spec.budget is None or unavailable + count <= self.spec.budget

    def update(self, item: UpdateGroup) -> None:
        """Change the number of replicas, and start a rollout if the item requests that."""
        self.spec = replace(self.spec, replicas=item.replicas)
        if item.rolls_out:
            self.spec = replace(self.spec, size=item.size, milli=item.milli)
            self.templates.append(self.spec)
        self.changed.set()

    async def run(self) -> None:
        """Reconcile the pods shortly after each change, until cancelled."""
        while True:
            self.changed.clear()
            try:
                if self.is_stopped:
                    await self.delete([each for each in self.members if not each.pod.gone])
                else:
                    await self._reconcile()
            except Unreachable:
                self.changed.set()
            await self.changed.wait()
            await asyncio.sleep(self._random.choice((0.01, 0.1, 0.5)))

    async def delete(self, members: list[Member]) -> None:
        """Delete pods, regardless of the PodDisruptionBudget."""
        for pod, _, _ in members:
            if not (pod.deleting or pod.gone):
                with suppress(NotFound):
                    await self.api.delete(PODS, pod.name, namespace=NAMESPACE)

    async def _reconcile(self) -> None:
        for ordinal in self.list_ordinals():
            if all(each.ordinal != ordinal for each in self.active):
                await self._create(ordinal, self.revision)

    async def _create(self, ordinal: int, revision: int) -> None:
        if self.spec.kind in {"Deployment", "StatefulSet"} and revision not in self._revision_uids:
            await self._create_revision(revision)
        manifest = self._build_pod(ordinal, revision)
        created = await self.api.create(PODS, manifest, namespace=NAMESPACE)
        pod = self._world.checkers.history.pods[created.metadata.uid]
        self.members.append(Member(pod, ordinal, revision))

    async def _create_revision(self, revision: int) -> None:
        """Create the ReplicaSet or the ControllerRevision that numbers a pod template."""
        metadata: Json = {"name": f"{self.spec.name}-r{revision}"}
        manifest: Json = {"metadata": metadata}
        if self.spec.kind == "StatefulSet":
            kind, manifest["revision"] = CONTROLLER_REVISIONS, revision + 1
        else:
            kind = REPLICA_SETS
            metadata["annotations"] = {"deployment.kubernetes.io/revision": str(revision + 1)}
        created = await self.api.create(kind, manifest, namespace=NAMESPACE)
        self._revision_uids[revision] = created.metadata.uid

    def _build_pod(self, ordinal: int, revision: int) -> Json:
        keys, name = self._world.keys, self.spec.name
        annotations = {keys.elect_annotation: ""}
        if size := self.templates[revision].size:
            annotations |= {keys.group_annotation: name, keys.group_size_annotation: str(size)}
        if ordinal < self.spec.finishing:
            annotations[RUN_FOR] = "1.5"
        metadata = {"name": f"{name}-{ordinal}-{len(self.members)}", "annotations": annotations}
        resources = {"requests": {"cpu": f"{self.get_milli(ordinal, revision)}m"}}
        toleration = {"key": NOT_READY_TAINT, "operator": "Exists", "effect": "NoExecute"}
        container: Json = {"name": "main", "image": f"work:{revision}", "resources": resources}
        spec = {
            "restartPolicy": "Never" if self.spec.kind in {"Job", "JobSet"} else "Always",
            "terminationGracePeriodSeconds": 2,
            "tolerations": [{**toleration, "tolerationSeconds": 2}],
            "containers": [container],
        }
        if self.spec.kind == "StatefulSet" and not size:
            spec["subdomain"], container["args"] = name, [f"--join={name}-0.{name}"]
        if self.spec.claim:
            spec["volumes"] = build_claim_volumes(self.spec.claim.format(ordinal))
            annotations[ORIGIN] = f"{self.spec.cluster} {self._world.clock.monotonic()}"
        return {"metadata": metadata | self._build_metadata(ordinal, revision), "spec": spec}

    def _build_metadata(self, ordinal: int, revision: int) -> Json:
        """Build the metadata that depends on the kind of the workload."""
        name, kind = self.spec.name, self.spec.kind
        owner = {"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": self._uid}
        metadata: Json = {}
        match kind:
            case "RayCluster":
                owner["apiVersion"], role = "ray.io/v1", "worker" if ordinal else "head"
                metadata["labels"] = {"ray.io/cluster": name, "ray.io/node-type": role}
            case "Job" | "JobSet":
                owner |= {"apiVersion": "batch/v1", "kind": "Job"}
                metadata["labels"] = {"batch.kubernetes.io/job-name": name}
                if kind == "JobSet":
                    metadata["labels"]["jobset.sigs.k8s.io/jobset-name"] = name
            case "StatefulSet":
                metadata["name"] = f"{name}-{ordinal}"
                metadata["labels"] = {"controller-revision-hash": f"{name}-r{revision}"}
            case "Deployment":
                uid = self._revision_uids[revision]
                owner |= {"kind": "ReplicaSet", "name": f"{name}-r{revision}", "uid": uid}
                metadata["labels"] = {"pod-template-hash": f"r{revision}"}
            case _:
                return {}
        return {**metadata, "ownerReferences": [{**owner, "controller": True}]}

    def _enforce_budget(self, request: Request) -> None:
        """Deny an eviction as the API server does. A Pending pod can always be evicted."""
        for member in self.active if request.subresource == "eviction" else ():
            is_protected = member.pod.name == request.name and member.pod.phase == "Running"
            if is_protected and not self.allows_evictions(int(member.is_ready)):
                text = "Cannot evict pod as it would violate the pod's disruption budget."
                raise Busy(text, retry_after_s=10.0)


class JobController(Controller):
    """The controller of an Indexed Job, which counts a deleted pod as a failure."""

    def __init__(self, world: World, spec: GroupWorkload) -> None:
        super().__init__(world, spec)
        self._reported: int | None = None
        self._is_suspended = False
        self._uncounted: set[str] = set()
        self._succeeded: set[str] = set()
        world.checkers.history.pod_listeners.append(lambda _, pod, _old: self._record_success(pod))

    def _record_success(self, pod: TrackedPod) -> None:
        # A terminating pod has already been counted as a failure.
        if pod.phase == "Succeeded" and not pod.deleting:
            self._succeeded.add(pod.uid)

    async def suspend_and_resume(self) -> None:
        """Delete all active pods without counting them as failures, and then replace them."""
        self._is_suspended = True
        self._uncounted |= {each.pod.uid for each in self.active}
        try:
            await self.delete(self.active)
        finally:
            self._is_suspended = False
            self.changed.set()

    def list_ordinals(self) -> list[int]:
        """List the indexes that have not succeeded."""
        done = {each.ordinal for each in self.members if each.pod.uid in self._succeeded}
        return [each for each in super().list_ordinals() if each not in done]

    def count_retries(self) -> float:
        """Return how many more pods may fail within the Job's `backoffLimit`."""
        return self.spec.backoff_limit - self._count_failures()

    def _count_failures(self) -> int:
        counted = (each for each in self.members if each.pod.uid not in self._uncounted)
        return sum(not each.is_active and each.pod.uid not in self._succeeded for each in counted)

    async def _reconcile(self) -> None:
        name, count = self.spec.name, self.spec.replicas
        if self._reported is None:
            spec = {"parallelism": count, "completions": count, "completionMode": "Indexed"}
            spec["backoffLimit"] = self.spec.backoff_limit
            manifest = {"metadata": {"name": name}, "spec": spec}
            job = await self.api.create(JOBS, manifest, namespace=NAMESPACE)
            self._uid, self._reported = job.metadata.uid, 0
        if (failures := self._count_failures()) != self._reported:
            status = {"status": {"failed": failures}}
            await self.api.patch(JOBS, name, status, namespace=NAMESPACE, subresource="status")
            self._reported = failures
        if self.count_retries() < 0:
            self.is_stopped = True
            self.changed.set()
        await self.delete([e for e in self.active if e.ordinal not in self.list_ordinals()])
        if not self._is_suspended:
            await super()._reconcile()


class StatefulSetController(Controller):
    """A controller that replaces a pod only after it is gone, and updates one pod at a time."""

    async def _reconcile(self) -> None:
        existing = {each.ordinal: each for each in self.members if not each.pod.gone}
        await self.delete([each for each in existing.values() if each.pod.ended])
        for ordinal in range(replicas := self.spec.replicas):
            if ordinal not in existing:
                await self._create(ordinal, self.revision)
                existing[ordinal] = self.members[-1]
            if self.spec.cautious and not existing[ordinal].is_ready:
                return
        await self.delete([each for each in existing.values() if each.ordinal >= replicas])
        for ordinal in reversed(range(replicas)):
            if existing[ordinal].revision != self.revision:
                await self.delete([existing[ordinal]])
            if not existing[ordinal].is_ready:
                return


class DeploymentController(Controller):
    """A controller with `maxSurge: 1`, whose old ReplicaSets keep replacing their own pods."""

    def __init__(self, world: World, spec: GroupWorkload) -> None:
        super().__init__(world, spec)
        # The replica count of each ReplicaSet, indexed by revision.
        self._scales = [spec.replicas]

    def update(self, item: UpdateGroup) -> None:
        """Scale the largest ReplicaSet, and add a ReplicaSet for a rollout."""
        largest = self._scales.index(max(self._scales))
        self._scales[largest] = max(self._scales[largest] + item.replicas - self.spec.replicas, 0)
        self._scales += [0] * item.rolls_out
        super().update(item)

    async def _reconcile(self) -> None:
        self._advance_rollout()
        for revision, scale in enumerate(self._scales):
            pods = [each for each in self.active if each.revision == revision]
            pods.sort(key=lambda each: (not each.is_ready, not each.pod.node))
            await self.delete(pods[scale:])
            for _ in range(scale - len(pods)):
                await self._create(0, revision)

    def _advance_rollout(self) -> None:
        """Scale the new ReplicaSet up and the old ReplicaSets down, unready pods first."""
        scales, replicas = self._scales, self.spec.replicas
        scales[-1] = min(replicas, scales[-1] + max(replicas + 1 - sum(scales), 0))
        ready = [
            min(scale, sum(each.is_ready and each.revision == revision for each in self.members))
            for revision, scale in enumerate(scales)
        ]
        spare = sum(scales[:-1]) + ready[-1] - (replicas if self.spec.cautious else replicas - 1)
        for keeps_ready, revision in itertools.product((True, False), range(self.revision)):
            removed = max(min(spare, scales[revision] - keeps_ready * ready[revision]), 0)
            scales[revision] -= removed
            spare -= removed
            if removed:
                self.changed.set()


CONTROLLERS: Final[dict[str, type[Controller]]] = {
    "Pod": Controller,
    "RayCluster": Controller,
    "Job": JobController,
    "JobSet": JobController,
    "StatefulSet": StatefulSetController,
    "Deployment": DeploymentController,
}
