"""The effect of a HorizontalPodAutoscaler on the replicas of a workload in the same manifest.

Source: `reconcileAutoscaler` in pkg/controller/podautoscaler/horizontal.go of Kubernetes 1.36.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from mcs.errors import CannotTell
from mcs.planning.workloads.manifest_objects import ManifestObject
from mcs.planning.workloads.rules import AUTOSCALER, RuleContext, RuleTable, get_scale_target
from mcs.planning.workloads.templates import PodTemplate

_SCALED_KINDS: Final = frozenset(
    {"Deployment", "LeaderWorkerSet", "ReplicaSet", "ReplicationController", "StatefulSet"}
)
"""The kinds whose rules call `count_replicas`."""


def count_replicas(item: ManifestObject, context: RuleContext) -> int:
    """Return `spec.replicas` of a workload, within the bounds of its autoscaler if it has one."""
    replicas = item.spec.get_count("replicas", 1)
    autoscaler = context.objects.find_autoscaler(item)
    if autoscaler is None:
        return replicas
    lowest = autoscaler.spec.get_count("minReplicas", 1)
    highest = autoscaler.spec.get_count("maxReplicas", 0)
    if highest < max(1, lowest):
        raise autoscaler.spec.build_error("maxReplicas", f"must be at least {max(1, lowest)}")
    # Scaling a workload to zero turns its autoscaler off.
    if replicas == 0 and lowest > 0:
        return 0
    replicas = min(max(replicas, lowest), highest)
    context.notes.append(
        f"{autoscaler.title} keeps it between {lowest} and {highest} replicas, and mcs checks "
        f"{replicas}"
    )
    return replicas


def _check_autoscaler(item: ManifestObject, context: RuleContext) -> Iterable[PodTemplate]:
    kind, name = get_scale_target(item)
    target = f"{kind[1][:60]}/{name[:253]}"
    if context.objects.find(kind, name, item.namespace) is None:
        raise CannotTell(f"it may add pods to {target}, which is not in the manifest")
    if kind[1] not in _SCALED_KINDS:
        raise CannotTell(f"mcs does not know how it scales {target}")
    return ()


RULES: Final[RuleTable] = {AUTOSCALER: _check_autoscaler}
