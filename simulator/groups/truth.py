"""Determines from the actual nodes and pods whether a workload fully runs, and where it fits.

This module uses no scheduling code of mcs, and does not read the event log.
"""

from __future__ import annotations

from collections import Counter
from itertools import product

from mcs.names import VIRTUAL_NODE_PREFIX
from mcs.quantities import CPU
from simulator.checkers.free_capacity import FreeCapacity
from simulator.checkers.object_history import TrackedPod
from simulator.groups.controllers import Controller, Member
from simulator.volumes.outcomes import VolumeOutcomes
from simulator.world import World


class GroupTruth:
    """A view of the true state of workloads.

    Attributes:
        cordoned: The clusters that an operator has cordoned.
    """

    def __init__(self, world: World, volumes: VolumeOutcomes) -> None:
        self._volumes = volumes
        self.cordoned: set[str] = set()
        self._world, self._history = world, world.checkers.history
        self._capacity = FreeCapacity(self._history)

    def find_real_pod(self, proxy: TrackedPod) -> TrackedPod | None:
        """Return the local pod or delegate of an elected pod, if it is on an existing node."""
        for pod in (proxy, *self._history.delegates.get(proxy.uid, ())):
            has_node = pod.node in self._world.clusters[pod.cluster].nodes
            if has_node and pod.could_run and not pod.deleting:
                return pod
        return None

    def list_running(self, group: Controller) -> list[tuple[Member, str]]:
        """List the members that run in a reachable cluster, each with that cluster."""
        pods = ((each, self.find_real_pod(each.pod)) for each in group.active)
        return [
            (member, pod.cluster)
            for member, pod in pods
            if pod and pod.started and pod.cluster not in self._world.unreachable
        ]

    def is_whole(self, group: Controller) -> bool:
        """Return whether all pods of a workload are up to date, and run in the same cluster."""
        running = self.list_running(group)
        return (
            len(running) == len(group.active) == len(group.list_ordinals())
            and all(member.revision == group.revision for member, _ in running)
            and len({cluster for _, cluster in running}) <= 1
        )

    def find_room(self, group: Controller) -> str:
        """Return a permitted cluster that can fit the whole workload, or ""."""
        for name in self._world.clusters:
            virtual = self._history.nodes[group.spec.cluster].get(VIRTUAL_NODE_PREFIX + name)
            is_cordoned = name in self.cordoned or (
                virtual and virtual["spec"].get("unschedulable")
            )
            if not is_cordoned and name not in self._world.unreachable and self._fits(group, name):
                return name
        return ""

    def _fits(self, group: Controller, cluster: str) -> bool:
        present = [member for member, name in self.list_running(group) if name == cluster]
        needed = Counter(map(group.get_milli, group.list_ordinals()))
        needed -= Counter(group.get_milli(each.ordinal) for each in present)
        # Without room for one more pod, a rollout can stall in plain Kubernetes too.
        surges = group.spec.kind == "Deployment" or not needed
        if surges and any(each.revision != group.revision for each in group.active):
            needed[group.spec.milli] += 1
        used, sizes = self._capacity.sum_requests(cluster), self._world.clusters[cluster].sizes
        nodes = self._capacity.list_eligible_nodes(cluster, {})
        free = [sizes[node] - used.get(node, {}).get(CPU, 0) for node in nodes]
        if group.spec.claim and not self._fits_with_volumes(
            group, cluster, Counter(dict(zip(nodes, free, strict=True)))
        ):
            return False
        for milli in sorted(needed.elements(), reverse=True):
            if max(free, default=0) < milli:
                return False
            free[free.index(max(free))] -= milli
        return True

    def _fits_with_volumes(self, group: Controller, cluster: str, free: Counter[str]) -> bool:
        """Return whether the missing and outdated members fit on the nodes of their volumes."""
        spec, missing = group.spec, Counter(group.list_ordinals())
        for member, name in self.list_running(group):
            pod = self.find_real_pod(member.pod)
            if name == cluster and member.revision == group.revision:
                # All pods of a Deployment are alike, and have the ordinal 0.
                del missing[
                    max(missing, default=0) if spec.kind == "Deployment" else member.ordinal
                ]
            elif pod and pod.node in free:
                free[pod.node] += group.get_milli(member.ordinal, member.revision)
        choices = (
            self._volumes.list_nodes(spec.cluster, spec.claim.format(ordinal), cluster)
            for ordinal in missing
        )
        for nodes in product(*choices):
            needed: Counter[str] = Counter()
            for ordinal, node in zip(missing, nodes, strict=True):
                needed[node] += group.get_milli(ordinal)
            if not needed - free:
                return True
        return False
