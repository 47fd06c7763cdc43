"""A small kube-scheduler: binds pods of ``default-scheduler`` to the node with most free cpu.

It checks readiness, cordons, taints, node selectors, cpu, memory and the number of pods, with code
of its own, so that it can disagree with mcs. For a pod that fits nowhere it preempts less important
ones; else that gets kube-scheduler's message, and is tried again after every change.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from typing import Final, TypeVar

from mcs.errors import ClusterError
from mcs.kubernetes.kinds import NODES, PODS, Kind, Node, Object, Pod
from mcs.ports import Clock, Cluster, Patch
from mcs.quantities import parse
from mcs.runtime.informers.informer import Informer
from mcs.testing.node_fit import RESOURCES, problems, requests

T = TypeVar("T", bound=Object)

NAME: Final = "default-scheduler"
RETRY_S: Final = 1.0


class KubeScheduler:
    """Schedules the pods of one cluster; ``run`` until cancelled. ``delay_s``: how long it takes to
    notice a change, as a real one does whose pods back off.
    """

    delay_s = 0.0

    def __init__(self, cluster: Cluster, clock: Clock) -> None:
        self._cluster = cluster
        self._clock = clock
        self._changed = asyncio.Event()
        self._pods = self._informer(PODS)
        self._nodes = self._informer(NODES)
        self._bound: dict[str, str] = {}  # uid to node: bound, but not yet seen as bound

    async def run(self) -> None:
        """Schedule pods until cancelled."""
        async with asyncio.TaskGroup() as group:
            for informer in (self._pods, self._nodes):
                group.create_task(informer.run())
                await informer.synced.wait()
            self._changed.set()
            while True:
                await self._changed.wait()
                if self.delay_s:
                    await self._clock.sleep(self.delay_s)
                self._changed.clear()
                for pod in self._waiting():
                    await self._schedule(pod)

    def _informer(self, kind: Kind[T]) -> Informer[T, T]:
        return Informer(
            self._cluster,
            kind,
            self._clock,
            keep=lambda item: item,
            on_change=lambda _before, _after: self._changed.set(),
        )

    def _all_pods(self) -> list[Pod]:
        return [pod for named in self._pods.objects.values() for pod in named.values()]

    def _waiting(self) -> list[Pod]:
        found = [
            pod
            for pod in self._all_pods()
            if pod.spec.scheduler_name == NAME
            and not pod.spec.node_name
            and not pod.spec.scheduling_gates
            and pod.metadata.deletion_timestamp is None
            and pod.metadata.uid not in self._bound
        ]
        return sorted(
            found,
            key=lambda pod: (
                -(pod.spec.priority or 0),
                pod.metadata.creation_timestamp or "",
                int(pod.metadata.resource_version),
            ),
        )

    async def _schedule(self, pod: Pod) -> None:
        reasons: Counter[str] = Counter()
        best: tuple[int, str] | None = None
        for node in self._nodes.objects.get("", {}).values():
            free = self._free(node)
            found = problems(pod, node, free)
            reasons.update(found)
            choice = (-free["cpu"], node.metadata.name)
            if not found and (best is None or choice < best):
                best = choice
        try:
            if best is None:
                await self._refuse(pod, reasons, await self._preempt(pod))
            else:
                await self._bind(pod, best[1])
        except ClusterError:  # deleted, already bound, or the API server is down: retry
            await self._clock.sleep(RETRY_S)
            self._changed.set()

    async def _bind(self, pod: Pod, node: str) -> None:
        name, uid = pod.metadata.name, pod.metadata.uid
        binding = {
            "metadata": {"name": name, "uid": uid},
            "target": {"kind": "Node", "name": node},
        }
        await self._cluster.create(
            PODS, binding, namespace=pod.metadata.namespace, name=name, subresource="binding"
        )
        self._bound[uid] = node

    async def _preempt(self, pod: Pod) -> str:
        """Delete the least important pods that leave enough room, unless some are leaving already.
        Returns their node, if there is one.
        """
        found = []
        for node in self._nodes.objects.get("", {}).values():
            name, free = node.metadata.name, self._free(node)
            lower = [each for each in self._on(name) if _priority(each) < _priority(pod)]
            leaving = any(each.metadata.deletion_timestamp for each in lower)
            if leaving and name == pod.status.nominated_node_name:
                return name
            for each in lower:
                _use(free, each, -1)
            if lower and not problems(pod, node, free):
                _use(free, pod)
                victims = []
                for each in sorted(lower, key=_priority, reverse=True):
                    _use(free, each)
                    if min(free.values()) < 0:
                        _use(free, each, -1)
                        victims.append(each)
                found.append((max(map(_priority, victims), default=0), len(victims), name, victims))
        if not found:
            return ""
        *_, name, victims = min(found, key=lambda each: each[:3])
        for each in victims:
            metadata = each.metadata
            await self._cluster.delete(
                PODS, metadata.name, namespace=metadata.namespace, uid=metadata.uid
            )
        return name

    async def _refuse(self, pod: Pod, reasons: Counter[str], nominated: str) -> None:
        count = len(self._nodes.objects.get("", {}))
        counts = ", ".join(f"{number} {reason}" for reason, number in sorted(reasons.items()))
        condition = {
            "type": "PodScheduled",
            "status": "False",
            "reason": "Unschedulable",
            "message": f"0/{count} nodes are available: {counts}."
            if count
            else "no nodes available to schedule pods",
        }
        status: dict[str, object] = {"conditions": [condition]}
        if nominated or pod.status.nominated_node_name:
            status["nominatedNodeName"] = nominated or None
        await self._cluster.patch(
            PODS,
            pod.metadata.name,
            {"metadata": {"uid": pod.metadata.uid}, "status": status},
            namespace=pod.metadata.namespace,
            subresource="status",
            type=Patch.STRATEGIC,
        )

    def _free(self, node: Node) -> dict[str, int]:
        allocatable = node.status.allocatable or {}
        free = {name: parse(name, allocatable.get(name, "0")) for name in (*RESOURCES, "pods")}
        for pod in self._on(node.metadata.name):
            _use(free, pod)
        return free

    def _on(self, node: str) -> list[Pod]:
        """The pods on a node that have not ended."""
        found = []
        for pod in self._all_pods():
            uid = pod.metadata.uid
            if pod.spec.node_name:
                self._bound.pop(uid, None)
            home = pod.spec.node_name or self._bound.get(uid)
            if home == node and pod.status.phase not in {"Succeeded", "Failed"}:
                found.append(pod)
        return found


def _priority(pod: Pod) -> int:
    return pod.spec.priority or 0


def _use(free: dict[str, int], pod: Pod, sign: int = 1) -> None:
    """Subtract what a pod uses; with ``sign`` -1, give it back."""
    free["pods"] -= sign
    for name, amount in requests(pod).items():
        free[name] -= sign * amount
