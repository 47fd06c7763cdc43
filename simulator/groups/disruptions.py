"""Disruptions of the node or the cluster that currently hosts a member of a group."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Final, assert_never

from mcs.errors import ClusterError, Unreachable
from mcs.events.observations import OperatorAction
from mcs.kubernetes.kinds import NODES, PODS
from mcs.names import VIRTUAL_NODE_PREFIX
from simulator.checkers.object_history import TrackedPod
from simulator.clusters import HIGH_PRIORITY_CLASS, NAMESPACE, SimulatedCluster
from simulator.fault_phase import FaultPhase
from simulator.group_plan import DisruptGroup, Disruption
from simulator.groups.controllers import Controller
from simulator.groups.truth import GroupTruth
from simulator.plan import NEVER_S
from simulator.world import World

_RETRY_S: Final = 1.0


async def send_request(request: Callable[[], Awaitable[object]]) -> None:
    """Repeat a request until the API server is reachable, and ignore any other API error."""
    with suppress(ClusterError):
        while True:
            with suppress(Unreachable):
                await request()
                return
            await asyncio.sleep(_RETRY_S)


class Disruptor:
    """An executor of `DisruptGroup` operations.

    Attributes:
        phase: The timer that ends all disruptions.
    """

    def __init__(self, world: World, truth: GroupTruth) -> None:
        self.phase = FaultPhase()
        self._world, self._truth = world, truth

    async def disrupt(self, group: Controller, item: DisruptGroup) -> None:
        """Start a disruption, wait for its duration, and undo it."""
        cluster, node = self._choose_node(group, item.number)
        for_s, source = item.for_s or NEVER_S, self._world.clusters[group.spec.cluster]
        self._world.note("", f"{item.kind.value} hits {node}")
        match item.kind:
            case Disruption.LOSE_NODE:
                await send_request(partial(cluster.remove_node, node))
                await self.phase.wait(for_s)
                if item.for_s:
                    await send_request(partial(cluster.add_node, f"{node}x", cluster.sizes[node]))
            case Disruption.PREEMPT:
                await self._occupy(cluster, node, f"urgent-{item.at_s:g}", for_s)
            case Disruption.CORDON_NODE | Disruption.DRAIN_NODE:
                await self._cordon(
                    cluster, [node], for_s, drains=item.kind is Disruption.DRAIN_NODE
                )
            case Disruption.DRAIN_CLUSTER:
                virtual = [VIRTUAL_NODE_PREFIX + cluster.name]
                nodes = sorted(source.nodes) if cluster is source else virtual
                await self._cordon(source, nodes, for_s, drains=True)
            case Disruption.CORDON_CLUSTER:
                await self._cordon_cluster(cluster.name, for_s)
            case Disruption.LOSE_CLUSTER:
                # A workload cannot recover without its source, so the loss of a source is
                # temporary.
                await self._lose_cluster(
                    cluster.name, min(for_s, 15) if cluster is source else for_s
                )
            case Disruption.DELETE_POD:
                chosen = group.active[item.number % max(len(group.active), 1) :][:1]
                await send_request(partial(group.delete, chosen))
            case Disruption.CLEAN_UP:
                await send_request(partial(group.delete, [e for e in group.members if e.pod.ended]))
            case _:
                assert_never(item.kind)

    def _choose_node(self, group: Controller, number: int) -> tuple[SimulatedCluster, str]:
        """Choose the node of a member, or any node if no member has a node."""
        clusters = self._world.clusters
        pods = filter(None, (self._truth.find_real_pod(each.pod) for each in group.active))
        nodes = [(clusters[pod.cluster], pod.node) for pod in pods]
        nodes = nodes or [(each, node) for each in clusters.values() for node in each.sizes]
        return nodes[number % len(nodes)]

    async def _occupy(self, cluster: SimulatedCluster, node: str, name: str, for_s: float) -> None:
        """Run a plain pod with a high priority that needs the whole node."""
        resources = {"requests": {"cpu": f"{cluster.sizes[node]}m"}}
        spec = {
            "priorityClassName": HIGH_PRIORITY_CLASS,
            "nodeSelector": {"kubernetes.io/hostname": node},
            "containers": [{"name": "main", "image": "work", "resources": resources}],
        }
        pod = {"metadata": {"name": name}, "spec": spec}
        await send_request(partial(cluster.api.create, PODS, pod, namespace=NAMESPACE))
        await self.phase.wait(for_s)
        await send_request(partial(cluster.api.delete, PODS, name, namespace=NAMESPACE))

    async def _cordon(
        self, cluster: SimulatedCluster, nodes: list[str], for_s: float, *, drains: bool
    ) -> None:
        """Cordon nodes for a while. If `drains` is set, keep evicting their pods in that time."""
        clock, history = self._world.clock, self._world.checkers.history
        end_s, patch = clock.monotonic() + for_s, partial(cluster.api.patch, NODES)
        for node in nodes:
            await send_request(partial(patch, node, {"spec": {"unschedulable": True}}))
        # Like `kubectl drain`, list the pods only once.
        pods = [pod for node in nodes for pod in history.list_pods_on_node(cluster.name, node)]
        while clock.monotonic() < end_s and not self.phase.over.is_set():
            for pod in pods if drains else ():
                if not pod.gone:
                    await self._evict(pod)
            await self.phase.wait(_RETRY_S)
        for node in nodes if not self.phase.over.is_set() else ():
            await send_request(partial(patch, node, {"spec": {"unschedulable": None}}))

    async def _evict(self, pod: TrackedPod) -> None:
        """Evict a pod. For a delegate, first evict its bound proxy, as the webhook does."""
        proxy = self._world.checkers.history.pods.get(pod.proxy_uid, pod)
        with suppress(ClusterError):
            for each in (proxy, pod):
                if each.node and not (each.deleting or each.gone):
                    await self._world.clusters[each.cluster].api.create(
                        PODS,
                        {"deleteOptions": {"preconditions": {"uid": each.uid}}},
                        namespace=NAMESPACE,
                        name=each.name,
                        subresource="eviction",
                    )

    async def _cordon_cluster(self, name: str, for_s: float) -> None:
        self._truth.cordoned.add(name)
        self._world.append_command(OperatorAction.CORDON, name)
        await self.phase.wait(for_s)
        self._truth.cordoned.discard(name)
        self._world.append_command(OperatorAction.UNCORDON, name)

    async def _lose_cluster(self, name: str, for_s: float) -> None:
        if name not in self._world.unreachable:
            self._world.set_reachable(name, reachable=False)
            await self.phase.wait(for_s)
            self._world.set_reachable(name, reachable=True)
