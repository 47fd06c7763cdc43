"""Node filters: whether a pod fits on a node, by the filters of kube-scheduler that apply.

Sources: k8s.io/kubernetes/pkg/scheduler/framework/plugins (nodeunschedulable, tainttoleration,
nodeaffinity, noderesources) and k8s.io/component-helpers/scheduling/corev1/nodeaffinity.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from mcs.decisions.taints import tolerated
from mcs.events.constraints import Constraints, Term
from mcs.events.decisions import Excluded, Exclusion
from mcs.projections.nodes import NodeState
from mcs.quantities import PODS, Resources

_BARRING: Final = {"NoSchedule", "NoExecute"}
DEFAULT_PODS: Final = 110
"""kubelet's ``--max-pods``, used if a node states no limit."""
MAX_REPLICAS: Final = 1 << 40
"""The most replicas counted on one node, for pods that request next to nothing."""


def filter_reason(constraints: Constraints, node: NodeState) -> Excluded | None:
    """Why the filters exclude a node, apart from its free capacity; None: it passes them."""
    if not node.ready:
        return Excluded(reason=Exclusion.NODE_NOT_READY)
    if node.cordoned:
        return Excluded(reason=Exclusion.NODE_CORDONED)
    for taint in node.taints:
        if taint.effect in _BARRING and not tolerated(taint, constraints.tolerations):
            return Excluded(reason=Exclusion.TAINT, detail=taint.key)
    for key in sorted(constraints.selector):
        if node.labels.get(key) != constraints.selector[key]:
            return Excluded(reason=Exclusion.NODE_SELECTOR, detail=key)
    if constraints.affinity is not None and not any(
        _term(term, node) for term in constraints.affinity
    ):
        return Excluded(reason=Exclusion.NODE_AFFINITY)
    return None


def replicas(requests: Resources, node: NodeState, used: Mapping[str, int]) -> tuple[int, str]:
    """How many such pods fit on the node now, and the resource that limits them.

    A node without an extended resource has 0 of it. A request of 0 limits nothing.
    """
    room, limit = node.allocatable.get(PODS, DEFAULT_PODS) - used.get(PODS, 0), PODS
    for name in sorted(requests):
        asked = requests[name]
        if asked <= 0:
            continue
        free = node.allocatable.get(name, 0) - used.get(name, 0)
        if free // asked < room:
            room, limit = free // asked, name
    return min(max(room, 0), MAX_REPLICAS), limit


def fits_empty(requests: Resources, constraints: Constraints, node: NodeState) -> bool:
    """Whether the node would take such a pod if nothing else ran there."""
    return replicas(requests, node, {})[0] > 0 and not filter_reason(constraints, node)


def _term(term: Term, node: NodeState) -> bool:
    if not term.labels and not term.fields:
        return False
    fields = {"metadata.name": node.name}
    return all(requirement.holds(node.labels) for requirement in term.labels) and all(
        requirement.holds(fields) for requirement in term.fields
    )
