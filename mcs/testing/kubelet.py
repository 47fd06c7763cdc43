"""A simulated kubelet that runs no containers, and takes a pod's run time from an annotation.

One `Kubelet` serves all nodes of a small cluster. A pod runs for `mcs.demo/run-for` seconds and
exits with `mcs.demo/exit-code` (default 0). Without a run time, it runs until it is annotated or
deleted. A deleted pod is removed after its grace period, which is capped at `MAX_STOP_S`.

Phases, conditions and container statuses match those of a real kubelet, and so do the startup
failures in `PodStartFailure`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from enum import Enum
from typing import Any, Final

from mcs.errors import ClusterError, Conflict, NotFound
from mcs.kubernetes.kinds import EVENTS, PODS, Pod
from mcs.ports import Clock, Cluster, Patch
from mcs.runtime.informers.reflector import Reflector
from mcs.testing.api_server.object_rules import parse_timestamp_to_unix_s, timestamp
from mcs.testing.pod_status import pod_status
from mcs.testing.storage.provisioner import SimulatedDisk
from mcs.testing.storage.system import SimulatedStorage

RUN_FOR: Final = "mcs.demo/run-for"
EXIT_CODE: Final = "mcs.demo/exit-code"
# The time from a pod's binding until it is Running.
START_S: Final = 0.1
MAX_STOP_S: Final = 1.0
RETRY_S: Final = 0.5
# The exit code of a container that was terminated by SIGTERM (128 + 15).
SIGTERM: Final = 143
UNKNOWN: Final = {"exitCode": 137, "reason": "ContainerStatusUnknown", "startedAt": None}
"""The terminated state of a container that never ran."""


class PodStartFailure(Enum):
    """A simulated failure that prevents pods from starting."""

    # A Secret that the pod uses is missing. The error appears in the container statuses.
    CONFIG = "config"
    # The ConfigMap of a volume is missing. The error appears only in Kubernetes Events.
    MOUNT = "mount"
    # The kubelet rejects the pod and marks it as Failed.
    REFUSED = "refused"
    # The image cannot be pulled.
    IMAGE = "image"
    # The kubelet rejects the pod for a reason that applies to every attempt.
    FORBIDDEN = "forbidden"


_REJECTION_REASONS: Final = {
    PodStartFailure.REFUSED: "OutOfcpu",
    PodStartFailure.FORBIDDEN: "SysctlForbidden",
}


class Kubelet:
    """A simulated kubelet for the pods on `nodes`. Without `storage`, it ignores their claims.

    Attributes:
        trouble: The failure to inject. No pod starts while it is set.
        choose_failure: A function that returns the failure to inject for one pod, or None.
    """

    trouble: PodStartFailure | None = None

    def __init__(
        self,
        cluster: Cluster,
        clock: Clock,
        nodes: Collection[str],
        storage: SimulatedStorage | None = None,
    ) -> None:
        self._storage = storage
        self._cluster = cluster
        self._clock = clock
        self._nodes = nodes
        self.choose_failure: Callable[[Pod], PodStartFailure | None] = lambda _pod: None
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._stopping: set[str] = set()
        # The `terminated` container state of each pod, by pod uid. An entry never changes once it
        # is set.
        self._exits: dict[str, dict[str, Any]] = {}
        # The uids of the pods whose termination has been reported.
        self._reported: set[str] = set()
        # The uids of the pods whose containers have started, even if the pod status does not show
        # the start yet.
        self._started: set[str] = set()
        self._reflector = Reflector(cluster, PODS, clock, self)

    async def run(self) -> None:
        """Start, terminate and remove pods until cancelled."""
        try:
            await self._reflector.run()
        finally:
            for task in self._tasks.values():
                task.cancel()
            await asyncio.gather(*self._tasks.values(), return_exceptions=True)

    def replace(self, pods: Sequence[Pod]) -> None:
        """Start, stop or forget pods to match a complete list of pods from the API server."""
        listed = {pod.metadata.uid for pod in pods}
        for uid in [uid for uid in self._tasks if uid not in listed]:
            self._forget(uid)
        for pod in pods:
            self.update(pod)

    def update(self, pod: Pod) -> None:
        """Start a pod that is new, or stop a pod that is being deleted."""
        uid = pod.metadata.uid
        if pod.spec.node_name not in self._nodes:
            return
        if pod.metadata.deletion_timestamp is not None:
            if uid not in self._stopping:
                if uid in self._tasks:
                    self._tasks[uid].cancel()
                self._stopping.add(uid)
                self._tasks[uid] = asyncio.create_task(self._stop(pod))
        elif pod.status.phase in {"Pending", "Running"} and self._should_start(pod):
            self._tasks[uid] = asyncio.create_task(self._run_pod(pod))

    def delete(self, pod: Pod) -> None:
        """Forget a deleted pod."""
        self._forget(pod.metadata.uid)

    def _forget(self, uid: str) -> None:
        self._stopping.discard(uid)
        self._exits.pop(uid, None)
        self._reported.discard(uid)
        self._started.discard(uid)
        task = self._tasks.pop(uid, None)
        if task is not None:
            task.cancel()

    def _should_start(self, pod: Pod) -> bool:
        """Return whether a pod is new, or has just been annotated with how long it should run."""
        uid, task = pod.metadata.uid, self._tasks.get(pod.metadata.uid)
        annotated = RUN_FOR in (pod.metadata.annotations or {})
        return task is None or (annotated and task.done() and uid not in self._exits)

    async def _run_pod(self, pod: Pod) -> None:
        annotations = pod.metadata.annotations or {}
        started_s = self._clock.now() + START_S
        if pod.status.phase == "Pending":
            await self._clock.sleep(START_S / 2)
            disks = await self._mount_disks(pod)
            while failure := self.trouble or self.choose_failure(pod):
                await self._fail(pod, failure)
                await self._clock.sleep(RETRY_S)
            self._started.add(pod.metadata.uid)
            if self._storage is not None:
                self._storage.record_start(pod, disks)
            started = timestamp(self._clock.now())
            await self._clock.sleep(START_S / 2)
            running = {"running": {"startedAt": started}}
            await self._report(pod, "Running", running, started)
        else:
            # The pod was already running when this task started. Measure the pod's run time from
            # the start time in its status.
            started = pod.status.start_time or timestamp(self._clock.now())
            started_s = parse_timestamp_to_unix_s(started)
        if RUN_FOR not in annotations:
            return
        left_s = started_s + float(annotations[RUN_FOR]) - self._clock.now()
        await self._clock.sleep(max(0.0, left_s))
        await self._finish(pod, int(annotations.get(EXIT_CODE, "0")), started)

    async def _mount_disks(self, pod: Pod) -> Mapping[str, SimulatedDisk]:
        """Wait until all claims of a pod can be mounted, and return the disks by volume name."""
        if self._storage is None:
            return {}
        if self._storage.find_mountable_disks(pod) is None:
            waiting = {"waiting": {"reason": "ContainerCreating"}}
            await self._report(pod, "Pending", waiting, timestamp(self._clock.now()))
        while (disks := self._storage.find_mountable_disks(pod)) is None:
            await self._clock.sleep(RETRY_S)
        return disks

    async def _fail(self, pod: Pod, trouble: PodStartFailure) -> None:
        """Report why a pod cannot start."""
        now = timestamp(self._clock.now())
        waiting = {"reason": "ContainerCreating"}
        if reason := _REJECTION_REASONS.get(trouble):
            await self._patch(pod, {"phase": "Failed", "reason": reason, "startTime": now})
            # A rejected pod never runs. Wait until the pod is deleted, which cancels this task.
            await asyncio.Event().wait()
        if trouble is PodStartFailure.CONFIG:
            waiting = {"reason": "CreateContainerConfigError", "message": 'secret "x" not found'}
        if trouble is PodStartFailure.IMAGE:
            waiting = {"reason": "ImagePullBackOff", "message": "Back-off pulling image"}
        await self._report(pod, "Pending", {"waiting": waiting}, now)
        if trouble is PodStartFailure.MOUNT:
            event, namespace = _failed_mount_event(pod, now), pod.metadata.namespace
            await self._retry(lambda: self._cluster.create(EVENTS, event, namespace=namespace))

    async def _stop(self, pod: Pod) -> None:
        grace = pod.metadata.deletion_grace_period_seconds or 0
        if pod.status.phase in {"Pending", "Running"}:
            if pod.metadata.uid not in self._started and pod.status.phase == "Pending":
                await self._report(pod, "Failed", {"terminated": UNKNOWN}, None)
            else:
                if pod.metadata.uid not in self._exits:
                    await self._clock.sleep(min(grace, MAX_STOP_S))
                await self._finish(pod, SIGTERM, pod.status.start_time)
        await self._retry(
            lambda: self._cluster.delete(
                PODS,
                pod.metadata.name,
                namespace=pod.metadata.namespace,
                uid=pod.metadata.uid,
                grace_s=0,
            )
        )

    async def _finish(self, pod: Pod, code: int, started: str | None) -> None:
        uid, now = pod.metadata.uid, timestamp(self._clock.now())
        # Do not report a pod's termination twice. The pod may have finished on its own before it
        # was deleted.
        if uid in self._reported:
            return
        times = {"startedAt": started or now, "finishedAt": now}
        reason = "Error" if code else "Completed"
        exit = self._exits.setdefault(uid, {"exitCode": code, "reason": reason, **times})
        phase = "Failed" if exit["exitCode"] else "Succeeded"
        await self._report(pod, phase, {"terminated": exit}, exit["startedAt"])
        self._reported.add(uid)

    async def _report(
        self, pod: Pod, phase: str, state: Mapping[str, Any], started: str | None
    ) -> None:
        await self._patch(pod, pod_status(pod, phase, state, started, timestamp(self._clock.now())))

    async def _patch(self, pod: Pod, status: Mapping[str, Any]) -> None:
        patch = {"metadata": {"uid": pod.metadata.uid}, "status": status}
        await self._retry(
            lambda: self._cluster.patch(
                PODS,
                pod.metadata.name,
                patch,
                namespace=pod.metadata.namespace,
                subresource="status",
                type=Patch.STRATEGIC,
            )
        )

    async def _retry(self, write: Callable[[], Awaitable[object]]) -> None:
        """Retry a write until it succeeds, or until the pod is gone or has been replaced."""
        while True:
            try:
                await write()
                return
            except (NotFound, Conflict):
                return
            except ClusterError:
                await self._clock.sleep(RETRY_S)


def _failed_mount_event(pod: Pod, now: str) -> dict[str, Any]:
    metadata = pod.metadata
    reference = {"kind": "Pod", "name": metadata.name, "uid": metadata.uid}
    return {
        "metadata": {"generateName": "failed-mount-", "namespace": metadata.namespace},
        "involvedObject": {**reference, "namespace": metadata.namespace},
        "type": "Warning",
        "reason": "FailedMount",
        "message": 'MountVolume.SetUp failed for volume "v" : configmap "x" not found',
        "source": {"component": "kubelet", "host": pod.spec.node_name},
        "firstTimestamp": now,
        "lastTimestamp": now,
        "count": 1,
    }


# Earlier releases used this name, which must stay importable.
Trouble = PodStartFailure
