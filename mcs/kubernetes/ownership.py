"""Classification of pods and nodes by the labels and annotations of mcs."""

from __future__ import annotations

from collections.abc import Set as AbstractSet
from enum import Enum
from typing import NamedTuple

from mcs.errors import BadName
from mcs.kubernetes.kinds import Node, Pod
from mcs.kubernetes.pod_state import LOCAL_STATES, PodState, get_pod_state
from mcs.names import (
    PROVIDER,
    VIRTUAL_NODE_TAINT,
    ClusterName,
    Keys,
    PlacementId,
    format_placement_id,
    parse_cluster_name,
    split_placement_id,
)


class DelegateOwner(NamedTuple):
    """The source cluster and the placement that a delegate belongs to."""

    source: ClusterName
    placement: PlacementId


class PodRole(Enum):
    """The role that a pod has for mcs.

    Attributes:
        PROXY: An elected pod that is waiting for a cluster or that runs remotely.
        DELEGATE: A pod that runs on behalf of a proxy.
        LOCAL: An elected pod that runs in its source cluster, and is its own delegate.
        FOREIGN: Another pod on a virtual node, or a DaemonSet pod that is not yet bound.
        OTHER: Any other pod.
    """

    PROXY = "proxy"
    DELEGATE = "delegate"
    LOCAL = "home"
    FOREIGN = "foreign"
    OTHER = "other"


def find_delegate_owner(pod: Pod, keys: Keys) -> DelegateOwner | None:
    """Return the source and placement in a pod's labels, or None if it is not a delegate."""
    labels = pod.metadata.labels or {}
    uid, attempt, source = (
        labels.get(key, "") for key in (keys.proxy_uid_label, keys.attempt_label, keys.source_label)
    )
    if not uid or not source:
        return None
    try:
        # This call only validates the labels.
        split_placement_id(f"{uid}.{attempt}")
        return DelegateOwner(
            source=parse_cluster_name(source), placement=format_placement_id(uid, int(attempt))
        )
    except BadName:
        return None


def classify_pod(pod: Pod, keys: Keys, *, virtual_nodes: AbstractSet[str] = frozenset()) -> PodRole:
    """Return the role of a pod, given the names of this cluster's virtual nodes."""
    if find_delegate_owner(pod, keys) is not None:
        return PodRole.DELEGATE
    if (state := get_pod_state(pod, keys)) is not PodState.ORDINARY:
        return PodRole.LOCAL if state in LOCAL_STATES else PodRole.PROXY
    node = find_node_name(pod)
    # A DaemonSet pod names its node before it is bound. That node might be a virtual node that the
    # agent has not observed yet. An unbound DaemonSet pod therefore always gets the role FOREIGN.
    foreign = node in virtual_nodes or (node and not pod.spec.node_name)
    return PodRole.FOREIGN if foreign else PodRole.OTHER


def find_node_name(pod: Pod) -> str:
    """Return the node that a pod is bound to or that its DaemonSet created it for, or else "".

    The DaemonSet controller names the node in each term of the pod's node affinity.
    """
    if pod.spec.node_name or not is_daemon_set_pod(pod):
        return pod.spec.node_name or ""
    affinity = pod.spec.affinity.node_affinity if pod.spec.affinity else None
    required = affinity.required_during_scheduling_ignored_during_execution if affinity else None
    terms = (required.node_selector_terms or ()) if required else ()
    fields = [field for term in terms for field in term.match_fields or ()]
    return next((field.values[0] for field in fields if field.values), "")


def is_daemon_set_pod(pod: Pod) -> bool:
    """Return whether a DaemonSet controls the pod."""
    owners = pod.metadata.owner_references or ()
    return any(reference.controller and reference.kind == "DaemonSet" for reference in owners)


def is_virtual_node(node: Node) -> bool:
    """Return whether a node is a virtual node of mcs."""
    return (node.metadata.labels or {}).get(VIRTUAL_NODE_TAINT) == PROVIDER
