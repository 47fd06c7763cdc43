"""A minimal cluster autoscaler that adds nodes to a pool for unschedulable pods.

Like a real autoscaler, it first packs pending pods onto existing and booting nodes, and provisions
a node only for a pod that is left over. It emits the same Events as Cluster Autoscaler.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final

import msgspec

from mcs.errors import ClusterError
from mcs.events.node_pools import NodePoolObserved
from mcs.kubernetes.kinds import EVENTS, NODES, PODS, Condition, Metadata, Node, NodeStatus, Pod
from mcs.kubernetes.observations import is_unschedulable
from mcs.ports import Clock, Cluster
from mcs.quantities import parse, parse_all
from mcs.testing.node_fit import RESOURCES, list_node_fit_failures, sum_container_requests

SCAN_S: Final = 1.0
COMPONENT: Final = "cluster-autoscaler"


class SimulatedNodePool(msgspec.Struct):
    """A simulated cloud node pool.

    Attributes:
        pool: The name of the pool.
        allocatable: The allocatable resources of each node.
        limit: The maximum number of nodes.
        boot_s: The time that a new node takes to boot.
        refusal: If not empty, scale-ups fail with this reason.
        bought: The name of the pod that triggered each scale-up, by node name.
    """

    pool: str
    allocatable: Mapping[str, str]
    limit: int
    boot_s: float = 60.0
    refusal: str = ""
    bought: dict[str, str] = {}

    def stated(self) -> NodePoolObserved:
        """Return the description of this node pool that belongs in `AgentSettings.pools`."""
        return NodePoolObserved(
            name=self.pool, nodes=0, limit=self.limit, allocatable=parse_all(self.allocatable)
        )


class Autoscaler:
    """A simulated autoscaler for one node pool of a cluster.

    Args:
        cluster: The API server.
        clock: The clock for scans and boot times.
        machines: The node pool.
        add: Creates the node with the given name once its machine has booted.
        ordered: Called at the start of a scale-up, with the node's name and the triggering pod.
    """

    def __init__(
        self,
        cluster: Cluster,
        clock: Clock,
        machines: SimulatedNodePool,
        add: Callable[[str], Awaitable[None]],
        *,
        ordered: Callable[[str, Pod], None] = lambda _name, _pod: None,
    ) -> None:
        self.machines = machines
        self._cluster = cluster
        self._clock = clock
        self._add = add
        self._ordered = ordered
        self._booting: set[str] = set()
        # The message of the last Kubernetes Event that was created for each pod, by pod uid.
        self._last_messages: dict[str, str] = {}

    async def run(self) -> None:
        """Scan for unschedulable pods and add nodes for them, until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            while True:
                await self._clock.sleep(SCAN_S)
                try:
                    for name in await self._scan():
                        tasks.create_task(self._boot(name))
                except ClusterError:
                    # The API server is down, so try again in the next scan.
                    continue

    async def _scan(self) -> list[str]:
        """Start the scale-ups that pending pods need, and return the names of the new nodes."""
        nodes = [*(await self._cluster.list(NODES)).items, *map(self._build_node, self._booting)]
        pods = (await self._cluster.list(PODS)).items
        capacity = [(node, _compute_free(node, pods)) for node in nodes]
        ordered: list[str] = []
        machines = self.machines
        for pod in sorted(pods, key=lambda pod: pod.metadata.creation_timestamp or ""):
            # A pod with a nominated node is waiting for preemption and needs no new node.
            is_pending = is_unschedulable(pod) and not pod.status.nominated_node_name
            if not is_pending or any(_try_allocate(node, free, pod) for node, free in capacity):
                continue
            name = f"{machines.pool}-{len(machines.bought) + 1}"
            new = self._build_node(name)
            free = _compute_free(new, ())
            size = sum(node.metadata.name.startswith(f"{machines.pool}-") for node, _ in capacity)
            fits = _try_allocate(new, free, pod)
            if machines.refusal or size >= machines.limit or not fits:
                cause = machines.refusal or ("max node group size reached" if fits else "too large")
                await self._record_event(
                    pod, "NotTriggerScaleUp", f"pod didn't trigger scale-up: {cause}"
                )
                continue
            machines.bought[name] = pod.metadata.name
            self._ordered(name, pod)
            self._booting.add(name)
            capacity.append((new, free))
            ordered.append(name)
            text = f"pod triggered scale-up: [{machines.pool} {size}->{size + 1}]"
            await self._record_event(pod, "TriggeredScaleUp", text)
        return ordered

    async def _boot(self, name: str) -> None:
        await self._clock.sleep(self.machines.boot_s)
        while True:
            try:
                await self._add(name)
                break
            except ClusterError:
                # The Node could not be created. Wait and try again, as a real kubelet does when it
                # cannot register its node.
                await self._clock.sleep(SCAN_S)
        self._booting.remove(name)

    def _build_node(self, name: str) -> Node:
        ready = Condition(type="Ready", status="True")
        status = NodeStatus(allocatable=dict(self.machines.allocatable), conditions=(ready,))
        return Node(metadata=Metadata(name=name), status=status)

    async def _record_event(self, pod: Pod, reason: str, message: str) -> None:
        uid, namespace, name = pod.metadata.uid, pod.metadata.namespace, pod.metadata.name
        if self._last_messages.get(uid) == message:
            return
        event = {
            "metadata": {"generateName": "scale-"},
            "involvedObject": {"kind": "Pod", "namespace": namespace, "name": name, "uid": uid},
            "source": {"component": COMPONENT},
            "type": "Normal",
            "reason": reason,
            "message": message,
            "count": 1,
        }
        await self._cluster.create(EVENTS, event, namespace=namespace)
        self._last_messages[uid] = message


def _try_allocate(node: Node, free: dict[str, int], pod: Pod) -> bool:
    """Subtract the pod's requests from `free` if it fits on the node, and return whether it did."""
    if list_node_fit_failures(pod, node, free):
        return False
    free["pods"] -= 1
    for name, amount in sum_container_requests(pod).items():
        free[name] -= amount
    return True


def _compute_free(node: Node, pods: Sequence[Pod]) -> dict[str, int]:
    allocatable = node.status.allocatable or {}
    free = {name: parse(name, allocatable.get(name, "0")) for name in (*RESOURCES, "pods")}
    for pod in pods:
        ended = pod.status.phase in {"Succeeded", "Failed"}
        if pod.spec.node_name == node.metadata.name and not ended:
            free["pods"] -= 1
            for name, amount in sum_container_requests(pod).items():
                free[name] -= amount
    return free


# Earlier releases used this name, which must stay importable.
Machines = SimulatedNodePool
