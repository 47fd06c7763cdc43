"""Checks whether a pod fits on a node, for the simulated kube-scheduler.

These checks are independent of the scheduling code of mcs.
"""

from __future__ import annotations

from typing import Final

from mcs.kubernetes.kinds import Node, Pod, TaintSpec, TolerationSpec
from mcs.quantities import parse

RESOURCES: Final = ("cpu", "memory")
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
    labels = node.metadata.labels or {}
    if node.spec.unschedulable:
        return ["node(s) were unschedulable"]
    tolerations = pod.spec.tolerations or ()
    taints = [taint for taint in node.spec.taints or () if taint.effect != "PreferNoSchedule"]
    if any(not any(_tolerates(each, taint) for each in tolerations) for taint in taints):
        return ["node(s) had untolerated taint(s)"]
    if conditions.get("Ready") != "True":
        return ["node(s) were not ready"]
    if any(labels.get(key) != value for key, value in (pod.spec.node_selector or {}).items()):
        return ["node(s) didn't match Pod's node affinity/selector"]
    refused = (node.metadata.annotations or {}).get(REFUSED_APPS)
    if refused and (pod.metadata.labels or {}).get(APP_LABEL) in refused.split(","):
        return ["node(s) didn't match pod anti-affinity rules"]
    shortages = [] if free["pods"] >= 1 else ["Too many pods"]
    requested = sum_container_requests(pod)
    return shortages + [
        f"Insufficient {name}" for name in RESOURCES if requested[name] > max(free[name], 0)
    ]


def sum_container_requests(pod: Pod) -> dict[str, int]:
    """Return the sum of the CPU and memory requests of a pod's regular containers.

    This is a simplification. `mcs.kubernetes.pods.resource_requests` implements the full rule.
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
        totals[name] = sum(amounts)
    return totals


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
