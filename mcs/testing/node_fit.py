"""Checks whether a pod fits on a node, for the simulated kube-scheduler.

These checks are independent of the scheduling code of mcs.
"""

from __future__ import annotations

from typing import Final

from mcs.kubernetes.kinds import (
    Node,
    NodeAffinitySpec,
    NodeSelectorSpec,
    Pod,
    RequirementSpec,
    TaintSpec,
    TermSpec,
    TolerationSpec,
)
from mcs.quantities import parse

GPU: Final = "nvidia.com/gpu"
RESOURCES: Final = ("cpu", "memory", GPU)
APP_LABEL: Final = "app"
REFUSED_APPS: Final = "mcs.demo/refused-apps"
"""A node annotation that keeps pods off the node, with a comma-separated list of `app` labels.

It stands for the scheduling rules that mcs does not evaluate, such as pod anti-affinity.
"""


def list_node_fit_failures(pod: Pod, node: Node, free: dict[str, int]) -> list[str]:
    """Return kube-scheduler's reasons why a pod does not fit on a node, or an empty list.

    Only the first filter that fails is reported.
    """
    conditions = {each.type: each.status for each in node.status.conditions or ()}
    if node.spec.unschedulable:
        return ["node(s) were unschedulable"]
    tolerations = pod.spec.tolerations or ()
    taints = [taint for taint in node.spec.taints or () if taint.effect != "PreferNoSchedule"]
    if any(not any(_tolerates(each, taint) for each in tolerations) for taint in taints):
        return ["node(s) had untolerated taint(s)"]
    if conditions.get("Ready") != "True":
        return ["node(s) were not ready"]
    if not _matches_required_rules(pod, node):
        return ["node(s) didn't match Pod's node affinity/selector"]
    refused = (node.metadata.annotations or {}).get(REFUSED_APPS)
    if refused and (pod.metadata.labels or {}).get(APP_LABEL) in refused.split(","):
        return ["node(s) didn't match pod anti-affinity rules"]
    shortages = [] if free["pods"] >= 1 else ["Too many pods"]
    requested = sum_container_requests(pod)
    return shortages + [
        f"Insufficient {name}"
        for name, amount in requested.items()
        if amount > max(free.get(name, 0), 0)
    ]


def sum_matching_preferences(pod: Pod, node: Node) -> int:
    """Return the total weight of the pod's preferred node affinity terms that a node matches."""
    terms = _get_node_affinity(pod).preferred_during_scheduling_ignored_during_execution or ()
    return sum(term.weight for term in terms if _matches_term(term.preference, node))


def matches_node_selector(selector: NodeSelectorSpec | None, node: Node) -> bool:
    """Return whether a node matches any term of a selector. None selects all nodes."""
    return selector is None or any(
        _matches_term(term, node) for term in selector.node_selector_terms or ()
    )


def sum_container_requests(pod: Pod) -> dict[str, int]:
    """Return the sum of the CPU, memory and GPU requests of a pod's regular containers.

    GPUs are left out if the pod requests none. This is a simplification.
    `mcs.kubernetes.pods.resource_requests` implements the full rule.
    """
    totals = {}
    for name in RESOURCES:
        amounts = [
            parse(
                name,
                str(((container.resources and container.resources.requests) or {}).get(name, 0)),
            )
            for container in pod.spec.containers
        ]
        if name != GPU or any(amounts):
            totals[name] = sum(amounts)
    return totals


def _get_node_affinity(pod: Pod) -> NodeAffinitySpec:
    return (pod.spec.affinity and pod.spec.affinity.node_affinity) or NodeAffinitySpec()


def _matches_required_rules(pod: Pod, node: Node) -> bool:
    labels = node.metadata.labels or {}
    if any(labels.get(key) != value for key, value in (pod.spec.node_selector or {}).items()):
        return False
    required = _get_node_affinity(pod).required_during_scheduling_ignored_during_execution
    return matches_node_selector(required, node)


def _matches_term(term: TermSpec, node: Node) -> bool:
    labels, fields = node.metadata.labels or {}, {"metadata.name": node.metadata.name}
    results = [
        *(_satisfies(labels.get(each.key), each) for each in term.match_expressions or ()),
        *(_satisfies(fields.get(each.key), each) for each in term.match_fields or ()),
    ]
    # An empty term matches no node.
    return bool(results) and all(results)


def _satisfies(value: str | None, requirement: RequirementSpec) -> bool:
    values = requirement.values or ()
    match requirement.operator:
        case "In" | "NotIn":
            return (value in values) == (requirement.operator == "In")
        case "Exists" | "DoesNotExist":
            return (value is not None) == (requirement.operator == "Exists")
        case _:
            try:
                difference = int(value or "") - int(values[0])
            except ValueError:
                return False
            return difference > 0 if requirement.operator == "Gt" else difference < 0


def _tolerates(toleration: TolerationSpec, taint: TaintSpec) -> bool:
    if toleration.effect and toleration.effect != taint.effect:
        return False
    if toleration.key and toleration.key != taint.key:
        return False
    if toleration.operator == "Exists":
        return True
    return bool(toleration.key) and (toleration.value or "") == (taint.value or "")


# Earlier releases used these names, which must stay importable.
problems = list_node_fit_failures
requests = sum_container_requests
