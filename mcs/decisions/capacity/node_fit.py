"""Checks whether a pod fits on a node, with the applicable filters of kube-scheduler.

The logic follows k8s.io/kubernetes/pkg/scheduler/framework/plugins (nodeunschedulable,
tainttoleration, nodeaffinity, noderesources) and
k8s.io/component-helpers/scheduling/corev1/nodeaffinity.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from mcs.decisions.capacity.label_choices import can_satisfy_requirements
from mcs.decisions.capacity.taints import is_tolerated
from mcs.events.constraints import Constraints, NodeSelectorTerm, Requirement
from mcs.events.decisions import Excluded, Exclusion
from mcs.events.node_pools import LabelChoices
from mcs.projections.nodes import NodeState, get_label_choices
from mcs.quantities import PODS, Resources

_BLOCKING_EFFECTS: Final = {"NoSchedule", "NoExecute"}
DEFAULT_PODS: Final = 110
"""The default of the kubelet's `--max-pods`, which is assumed if a node declares no limit."""
MAX_REPLICAS: Final = 1 << 40
"""The cap on the replicas counted for one node, which matters for pods with tiny requests."""


def find_node_exclusion(constraints: Constraints, node: NodeState) -> Excluded | None:
    """Return the reason why a node is excluded regardless of its free capacity, or None."""
    if not node.ready:
        return Excluded(reason=Exclusion.NODE_NOT_READY)
    if node.cordoned:
        return Excluded(reason=Exclusion.NODE_CORDONED)
    for taint in node.taints:
        if taint.effect in _BLOCKING_EFFECTS and not is_tolerated(taint, constraints.tolerations):
            return Excluded(reason=Exclusion.TAINT, detail=taint.key)
    if (choices := get_label_choices(node)) is not None:
        return _find_exclusion_by_label_choices(constraints, node, choices)
    for key in sorted(constraints.selector):
        if node.labels.get(key) != constraints.selector[key]:
            return Excluded(reason=Exclusion.NODE_SELECTOR, detail=key)
    if constraints.affinity is not None and not any(
        _matches_term(term, node) for term in constraints.affinity
    ):
        return Excluded(reason=Exclusion.NODE_AFFINITY)
    return None


def count_replicas(
    requests: Resources, node: NodeState, used: Mapping[str, int]
) -> tuple[int, str]:
    """Return how many pods with these requests fit on a node, and the limiting resource.

    A node that does not list an extended resource has none of it. A request of 0 imposes no limit.
    """
    count, limit = node.allocatable.get(PODS, DEFAULT_PODS) - used.get(PODS, 0), PODS
    for name in sorted(requests):
        requested = requests[name]
        if requested <= 0:
            continue
        free = node.allocatable.get(name, 0) - used.get(name, 0)
        if free // requested < count:
            count, limit = free // requested, name
    return min(max(count, 0), MAX_REPLICAS), limit


def fits_empty_node(requests: Resources, constraints: Constraints, node: NodeState) -> bool:
    """Return whether the pod would fit on the node if nothing else ran there."""
    return count_replicas(requests, node, {})[0] > 0 and not find_node_exclusion(constraints, node)


def _find_exclusion_by_label_choices(
    constraints: Constraints, node: NodeState, choices: LabelChoices
) -> Excluded | None:
    """Return an exclusion if an autoscaler cannot label a new node as the pod requires, or None."""
    selector = [
        Requirement(key=key, operator="In", values=(value,))
        for key, value in sorted(constraints.selector.items())
    ]
    for requirement in selector:
        if not can_satisfy_requirements((requirement,), node.labels, choices):
            return Excluded(reason=Exclusion.NODE_SELECTOR, detail=requirement.key)
    # A label has only one value, so the selector and a term must be satisfied together.
    if constraints.affinity is not None and not any(
        term != NodeSelectorTerm()
        and all(each.holds({"metadata.name": node.name}) for each in term.fields)
        and can_satisfy_requirements((*selector, *term.labels), node.labels, choices)
        for term in constraints.affinity
    ):
        return Excluded(reason=Exclusion.NODE_AFFINITY)
    return None


def _matches_term(term: NodeSelectorTerm, node: NodeState) -> bool:
    if not term.labels and not term.fields:
        return False
    fields = {"metadata.name": node.name}
    return all(requirement.holds(node.labels) for requirement in term.labels) and all(
        requirement.holds(fields) for requirement in term.fields
    )
