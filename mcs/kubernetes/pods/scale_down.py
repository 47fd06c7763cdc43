"""Annotations that control which pods and nodes are removed when a workload or cluster shrinks."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.delegate_sets import find_controller

SAFE_TO_EVICT: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict"
SAFE_TO_EVICT_VOLUMES: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
DELETION_COST: Final = "controller.kubernetes.io/pod-deletion-cost"
REMOTE_DELETION_COST: Final = "-1"
"""The deletion cost of a remote replica. A pod without the annotation has the cost 0."""

_KINDS_THAT_READ_DELETION_COST: Final = frozenset({"ReplicaSet", "ReplicationController"})
_KINDS_KNOWN_TO_AUTOSCALER: Final = _KINDS_THAT_READ_DELETION_COST | {"Job", "StatefulSet"}


def build_safe_to_evict_annotation(user_pod: Json, namespace: str) -> dict[str, str]:
    """Return the annotation that lets Cluster Autoscaler evict a delegate like the user's pod.

    By default, Cluster Autoscaler keeps the node of a pod whose controller is of an unknown kind,
    such as a DelegateSet. The annotation overrides that rule, but also the rules for `kube-system`
    and for local storage (see `simulator/drainability/rules` in Cluster Autoscaler). The result is
    therefore empty unless the user's pod passes all three rules. It is also empty if the user has
    set the annotation.
    """
    metadata = get_dict(user_pod, "metadata")
    annotations = get_dict(metadata, "annotations")
    is_replicated = any(
        owner.get("controller") and owner.get("kind") in _KINDS_KNOWN_TO_AUTOSCALER
        for owner in get_list(metadata, "ownerReferences")
    )
    if not is_replicated or namespace == "kube-system" or SAFE_TO_EVICT in annotations:
        return {}
    disposable = str(annotations.get(SAFE_TO_EVICT_VOLUMES, "")).split(",")
    has_local_data = any(
        _is_on_node_disk(volume) and volume.get("name") not in disposable
        for volume in get_list(get_dict(user_pod, "spec"), "volumes")
    )
    return {} if has_local_data else {SAFE_TO_EVICT: "true"}


def _is_on_node_disk(volume: Json) -> bool:
    is_in_memory = get_dict(volume, "emptyDir").get("medium") == "Memory"
    return "hostPath" in volume or ("emptyDir" in volume and not is_in_memory)


def build_deletion_cost_annotation(proxy: Pod) -> dict[str, str]:
    """Return the annotation that makes a ReplicaSet delete a remote replica before a local one.

    The result is empty if the pod's controller ignores the annotation, or if the user has set it.
    """
    owner = find_controller(proxy.metadata)
    is_replica = owner is not None and owner.kind in _KINDS_THAT_READ_DELETION_COST
    has_own_cost = DELETION_COST in (proxy.metadata.annotations or {})
    return {DELETION_COST: REMOTE_DELETION_COST} if is_replica and not has_own_cost else {}


def has_remote_deletion_cost(annotations: Mapping[str, str]) -> bool:
    """Return whether a proxy's annotations contain the deletion cost that mcs sets."""
    return annotations.get(DELETION_COST) == REMOTE_DELETION_COST
