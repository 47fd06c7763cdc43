"""Checks each request with which mcs ends a running member of a group (I16).

- mcs evicts no pod that its controller would not replace.
- mcs evicts no pod of a workload whose pods are all running.
- mcs does not bypass a PodDisruptionBudget by deleting a running member.
- mcs restarts a workload at most once for each operation or fault of the plan.
"""

from __future__ import annotations

from typing import Final

from mcs.kubernetes.kinds import PODS
from mcs.testing.api_server.registry import Request
from simulator.checkers.object_history import TrackedPod
from simulator.groups.controllers import Controller
from simulator.groups.truth import GroupTruth
from simulator.world import World

REACTION_S: Final = 1.0
"""Time within which mcs must cancel its evictions once all pods of a workload are running."""

RECONNECT_S: Final = 15.0
"""Time after a fault during which the processes may still act on outdated information."""


class EvictionChecker:
    """A checker of the evictions and deletions that concern one workload."""

    def __init__(self, world: World, truth: GroupTruth, group: Controller) -> None:
        self._world, self._truth, self._group = world, truth, group
        self._evicted: set[str] = set()
        self._informed_s = max(
            (e.at_s + getattr(e, "for_s", getattr(e, "down_s", 0)) for e in world.plan.faults),
            default=-RECONNECT_S,
        )
        self._whole_since_s: float | None = None
        # The API server has already executed a request when the checker sees it. This attribute
        # therefore holds the running members just before the last request to end a pod.
        self._running: set[str] = set()
        self._was_whole = False
        world.checkers.history.pod_listeners.append(lambda *_: self._track_wholeness())
        world.checkers.write_listeners.append(self._check_write)
        for cluster in world.clusters.values():
            cluster.api.validators.append(self._remember_state)

    def _track_wholeness(self) -> None:
        if not self._truth.is_whole(self._group):
            self._whole_since_s = None
        elif self._whole_since_s is None:
            self._whole_since_s = self._world.clock.monotonic()

    def _remember_state(self, request: Request) -> None:
        if _ends_pod(request):
            self._track_wholeness()
            self._running = {each.pod.uid for each, _ in self._truth.list_running(self._group)}
            since_s, now_s = self._whole_since_s, self._world.clock.monotonic()
            self._was_whole = since_s is not None and now_s > max(
                since_s + REACTION_S, self._informed_s + RECONNECT_S
            )

    def _check_write(self, cluster: str, request: Request) -> None:
        pod = self._world.checkers.history.names.get((cluster, request.namespace, request.name))
        is_member = pod is not None and (pod.proxy_uid or pod.uid) in self._running
        if pod and is_member and _ends_pod(request) and (text := self._find_problem(pod, request)):
            self._world.checkers.violations.add("I16", f"mcs ended the running pod {pod}, {text}")

    def _find_problem(self, pod: TrackedPod, request: Request) -> str:
        group, plan = self._group, self._world.plan
        if request.verb == "delete":
            return "and bypassed the Eviction API"
        self._evicted.add(pod.uid)
        self._world.mechanisms.reached.add(f"mcs evicted a member of a {group.spec.kind}")
        if group.count_retries() < 0:
            return "which no controller replaces"
        if self._was_whole:
            return "although its workload ran whole"
        if len(self._evicted) > group.spec.replicas * (len(plan.workload) + len(plan.faults)):
            return f"which makes {len(self._evicted)} evictions from its workload"
        return ""


def _ends_pod(request: Request) -> bool:
    return request.kind is PODS and (request.verb == "delete" or request.subresource == "eviction")
