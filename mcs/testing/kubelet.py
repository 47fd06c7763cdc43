"""Kubelets without containers: an annotation sets how long a pod runs.

One ``Kubelet`` serves all nodes of a small cluster. A pod runs for ``mcs.demo/run-for`` seconds
(without it, until it is annotated or deleted), and exits with ``mcs.demo/exit-code`` (0). A deleted
pod gets its grace period, at most ``MAX_STOP_S``, and is then removed. Phase, conditions and
container statuses are those of a real kubelet. So are the ways in which a pod cannot start
(``Trouble``).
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
from mcs.testing.api_server.object_rules import timestamp, unix
from mcs.testing.pod_status import pod_status

RUN_FOR: Final = "mcs.demo/run-for"
EXIT_CODE: Final = "mcs.demo/exit-code"
START_S: Final = 0.1  # from bound to Running
MAX_STOP_S: Final = 1.0
RETRY_S: Final = 0.5
SIGTERM: Final = 143  # 128 + 15: what a container ended by SIGTERM exits with
UNKNOWN: Final = {"exitCode": 137, "reason": "ContainerStatusUnknown", "startedAt": None}
"""How a container ends that never ran."""


class Trouble(Enum):
    """Why pods cannot start."""

    CONFIG = "config"  # a Secret is missing: container statuses say so
    MOUNT = "mount"  # a ConfigMap is missing: only Events say so
    REFUSED = "refused"  # the kubelet ends the pod as Failed


class Kubelet:
    """Runs the pods on ``nodes``; ``run`` until cancelled. While there is ``trouble``, no pod
    starts.
    """

    trouble: Trouble | None = None

    def __init__(self, cluster: Cluster, clock: Clock, nodes: Collection[str]) -> None:
        self._cluster = cluster
        self._clock = clock
        self._nodes = nodes
        self._lives: dict[str, asyncio.Task[None]] = {}
        self._stopping: set[str] = set()
        self._exits: dict[str, dict[str, Any]] = {}  # terminated states; they never change
        self._reported: set[str] = set()  # uids whose end was reported
        self._started: set[str] = set()  # uids whose containers run, reported or not
        self._reflector = Reflector(cluster, PODS, clock, self)

    async def run(self) -> None:
        """Start, end and remove pods until cancelled."""
        try:
            await self._reflector.run()
        finally:
            for task in self._lives.values():
                task.cancel()
            await asyncio.gather(*self._lives.values(), return_exceptions=True)

    def replace(self, pods: Sequence[Pod]) -> None:
        """Handle a full list of pods."""
        named = {pod.metadata.uid for pod in pods}
        for uid in [uid for uid in self._lives if uid not in named]:
            self._end(uid)
        for pod in pods:
            self.update(pod)

    def update(self, pod: Pod) -> None:
        """Start a new pod; stop one that is being deleted."""
        uid = pod.metadata.uid
        if pod.spec.node_name not in self._nodes:
            return
        if pod.metadata.deletion_timestamp is not None:
            if uid not in self._stopping:
                if uid in self._lives:
                    self._lives[uid].cancel()
                self._stopping.add(uid)
                self._lives[uid] = asyncio.create_task(self._stop(pod))
        elif pod.status.phase in {"Pending", "Running"} and self._starts(pod):
            self._lives[uid] = asyncio.create_task(self._live(pod))

    def delete(self, pod: Pod) -> None:
        """Forget a deleted pod."""
        self._end(pod.metadata.uid)

    def _end(self, uid: str) -> None:
        self._stopping.discard(uid)
        self._exits.pop(uid, None)
        self._reported.discard(uid)
        self._started.discard(uid)
        task = self._lives.pop(uid, None)
        if task is not None:
            task.cancel()

    def _starts(self, pod: Pod) -> bool:
        """Whether the pod is new here, or ran without an end until it was annotated."""
        uid, life = pod.metadata.uid, self._lives.get(pod.metadata.uid)
        annotated = RUN_FOR in (pod.metadata.annotations or {})
        return life is None or (annotated and life.done() and uid not in self._exits)

    async def _live(self, pod: Pod) -> None:
        annotations = pod.metadata.annotations or {}
        begun = self._clock.now() + START_S
        if pod.status.phase == "Pending":
            await self._clock.sleep(START_S / 2)
            while self.trouble is not None:
                await self._fail(pod, self.trouble)
                await self._clock.sleep(RETRY_S)
            self._started.add(pod.metadata.uid)
            started = timestamp(self._clock.now())
            await self._clock.sleep(START_S / 2)
            running = {"running": {"startedAt": started}}
            await self._report(pod, "Running", running, started)
        else:  # it was already running when this kubelet started
            started = pod.status.start_time or timestamp(self._clock.now())
            begun = unix(started)
        if RUN_FOR not in annotations:
            return
        left_s = begun + float(annotations[RUN_FOR]) - self._clock.now()
        await self._clock.sleep(max(0.0, left_s))
        await self._finish(pod, int(annotations.get(EXIT_CODE, "0")), started)

    async def _fail(self, pod: Pod, trouble: Trouble) -> None:
        """Report why a pod cannot start."""
        now = timestamp(self._clock.now())
        waiting = {"reason": "ContainerCreating"}
        if trouble is Trouble.REFUSED:
            await self._patch(pod, {"phase": "Failed", "reason": "OutOfcpu", "startTime": now})
            await asyncio.Event().wait()  # it never runs; its deletion ends this
        if trouble is Trouble.CONFIG:
            waiting = {"reason": "CreateContainerConfigError", "message": 'secret "x" not found'}
        await self._report(pod, "Pending", {"waiting": waiting}, now)
        if trouble is Trouble.MOUNT:
            event, namespace = _failed_mount(pod, now), pod.metadata.namespace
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
        if uid in self._reported:  # it ended before it was stopped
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
        # retry unless the pod is gone or replaced
        while True:
            try:
                await write()
                return
            except (NotFound, Conflict):
                return
            except ClusterError:
                await self._clock.sleep(RETRY_S)


def _failed_mount(pod: Pod, now: str) -> dict[str, Any]:
    metadata = pod.metadata
    about = {"kind": "Pod", "name": metadata.name, "uid": metadata.uid}
    return {
        "metadata": {"generateName": "failed-mount-", "namespace": metadata.namespace},
        "involvedObject": {**about, "namespace": metadata.namespace},
        "type": "Warning",
        "reason": "FailedMount",
        "message": 'MountVolume.SetUp failed for volume "v" : configmap "x" not found',
        "source": {"component": "kubelet", "host": pod.spec.node_name},
        "firstTimestamp": now,
        "lastTimestamp": now,
        "count": 1,
    }
