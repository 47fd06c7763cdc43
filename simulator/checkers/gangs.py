"""The true status of gangs (pod groups), computed from the manifests of their proxies."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from mcs.kubernetes.pods.pod_groups import SPREAD
from mcs.names import Keys
from mcs.projections.state import State
from mcs.testing.api_server import Json
from simulator.checkers.free_capacity import FreeCapacity
from simulator.checkers.object_history import ObjectHistory, TrackedPod, list_other_gates

GANG_INCOMPLETE = "its group waits for members: "
"""The text in a proxy's status message that says that its gang has too few members."""
GANG_DOES_NOT_FIT = "not enough capacity for the whole group"
"""The reason that a proxy shows for a cluster in which only a part of its gang fits."""


class GangStatus(NamedTuple):
    """The scheduling status of one gang.

    Attributes:
        size: The number of members that the gang requires.
        spread: Whether the gang may span clusters.
        unplaced: The number of members that must still be placed together.
        waiting: The members that are ready to be placed.
        required_cluster: The cluster where the other members run, or empty if any cluster is
            allowed.
    """

    size: int
    spread: bool
    unplaced: int
    waiting: tuple[TrackedPod, ...]
    required_cluster: str

    @property
    def ready(self) -> int:
        """The number of members that are ready to be placed."""
        return len(self.waiting)


class GangView:
    """A view that computes the status of gangs from the pods in the clusters.

    The run to which a member belongs depends on the order of the log, and is read from `state`.
    `GangPlacementChecker` verifies that the scheduler separates the runs.
    """

    def __init__(
        self,
        history: ObjectHistory,
        capacity: FreeCapacity,
        keys: Keys,
        state: State | None = None,
    ) -> None:
        self._proxies = state.backlog.proxies if state else {}
        self._history, self._capacity, self._keys = history, capacity, keys

    def get_status(self, proxy: TrackedPod) -> GangStatus | None:
        """Return the status of a proxy's gang, or None if the proxy is not in a gang."""
        annotations, keys = _get_annotations(proxy), self._keys
        if keys.group_annotation not in annotations:
            return None
        members = [
            member
            for member in self._history.proxies.values()
            if (member.cluster, member.namespace) == (proxy.cluster, proxy.namespace)
            and _get_annotations(member).get(keys.group_annotation)
            == annotations[keys.group_annotation]
            and not (member.gone or member.deleting)
            and self._get_run(member) == self._get_run(proxy)
        ]
        targets = {member.uid: self._find_target(member) for member in members if not member.ended}
        # A failed member counts only while another member runs.
        is_running = any(targets.values())
        placed = {
            member.uid
            for member in members
            if targets.get(member.uid)
            or member.phase == "Succeeded"
            or (member.ended and is_running)
        }
        waiting = [
            member
            for member in members
            if not (member.ended or member.uid in placed)
            and not list_other_gates(member.manifest["spec"])
        ]
        size, spread = (
            int(annotations[keys.group_size_annotation]),
            annotations.get(keys.group_placement_annotation) == SPREAD,
        )
        running = Counter(target for target in targets.values() if target)
        must_follow = running and not spread and keys.clustername_annotation not in annotations
        return GangStatus(
            size=size,
            spread=spread,
            unplaced=max(size - len(placed), 0),
            waiting=tuple(waiting),
            required_cluster=min(running, key=lambda name: (-running[name], name))
            if must_follow
            else "",
        )

    def fits(self, gang: GangStatus, spec: Json, clusters: Sequence[str]) -> bool:
        """Return whether all unplaced members of a gang fit, if each of them has this spec.

        They must fit into one of the clusters, or into all of them together if the gang may span
        clusters.
        If `spec` has the largest requests in the gang, a true result means that the gang fits in
        any order.
        """
        counts = [self._capacity.count_fitting_pods(name, spec) for name in clusters]
        return (sum(counts) if gang.spread else max(counts, default=0)) >= gang.unplaced

    def _get_run(self, proxy: TrackedPod) -> int:
        projected = self._proxies.get(proxy.uid)
        return projected.group_run if projected else 0

    def _find_target(self, proxy: TrackedPod) -> str:
        """Return the cluster of a proxy's existing delegate, or "" if it has none."""
        delegates = self._history.delegates.get(proxy.uid, [])
        return next((delegate.cluster for delegate in delegates if not delegate.gone), "")


def _get_annotations(pod: TrackedPod) -> dict[str, str]:
    return pod.manifest["metadata"].get("annotations") or {}
