"""Classifies pods and nodes by the labels and annotations of mcs."""

from __future__ import annotations

from collections.abc import Set as AbstractSet
from enum import Enum
from typing import Final, NamedTuple

from mcs.errors import BadName
from mcs.kubernetes.kinds import Gate, Node, Pod, TolerationSpec
from mcs.names import (
    GATE,
    PROVIDER,
    SCHEDULER_NAME,
    VIRTUAL_NODE_TAINT,
    ClusterName,
    Keys,
    PlacementId,
    cluster_name,
    is_virtual_name,
    placement_id,
    split_placement,
)

_GATE: Final = Gate(name=GATE)
_TOLERATION: Final = TolerationSpec(
    key=VIRTUAL_NODE_TAINT, operator="Equal", value=PROVIDER, effect="NoSchedule"
)


class Owner(NamedTuple):
    """The source cluster and the placement of a delegate."""

    source: ClusterName
    placement: PlacementId


class Role(Enum):
    """What a pod is to mcs."""

    PROXY = "proxy"
    DELEGATE = "delegate"
    HOME = "home"  # an elected pod that runs in its own cluster: its own delegate
    FOREIGN = "foreign"  # a pod of others on a virtual node, or made for one node and not yet bound
    OTHER = "other"  # any other pod


def owner(pod: Pod, keys: Keys) -> Owner | None:
    """The owner of a delegate, by its labels; None: the pod is no delegate."""
    labels = pod.metadata.labels or {}
    uid, attempt, source = (
        labels.get(key, "") for key in (keys.proxy_uid, keys.attempt, keys.source)
    )
    if not uid or not source:
        return None
    try:
        split_placement(f"{uid}.{attempt}")
        return Owner(source=cluster_name(source), placement=placement_id(uid, int(attempt)))
    except BadName:
        return None


def role(pod: Pod, keys: Keys, *, virtual_nodes: AbstractSet[str] = frozenset()) -> Role:
    """What the pod is to mcs; ``virtual_nodes``: the names of this cluster's virtual nodes."""
    if owner(pod, keys) is not None:
        return Role.DELEGATE
    if is_proxy(pod):
        return Role.PROXY
    if home_placement(pod, keys) is not None:
        return Role.HOME
    node = node_of(pod)
    foreign = node in virtual_nodes or (node and not pod.spec.node_name)
    return Role.FOREIGN if foreign else Role.OTHER


def is_proxy(pod: Pod) -> bool:
    """Whether the pod is a proxy: it waits for its cluster, or runs in another one.

    The former has a gate of mcs, or its scheduler; the latter the toleration of virtual nodes, and
    their selector or one of them. None of these can be removed from a pod but the gate, so it
    remains a proxy after its release. Only mcs gives them to pods; in namespaces where its webhook
    is not called, an admission policy refuses them.
    """
    if is_gated(pod):
        return True
    ours = (
        pod.spec.scheduler_name == SCHEDULER_NAME
        or (pod.spec.node_selector or {}).get(VIRTUAL_NODE_TAINT) == PROVIDER
        or is_virtual_name(pod.spec.node_name)
    )
    return ours and tolerates_as_proxy(pod)


def tolerates_as_proxy(pod: Pod) -> bool:
    """Return whether the pod has exactly the toleration that mcs gives to proxies."""
    return _TOLERATION in (pod.spec.tolerations or ())


def is_gated(pod: Pod) -> bool:
    """Whether a gate of mcs keeps the pod from running in its own cluster."""
    return _GATE in (pod.spec.scheduling_gates or ())


def home_placement(pod: Pod, keys: Keys) -> PlacementId | None:
    """The placement of an elected pod that runs in its own cluster; None: it is no such pod.

    A copy of one has its annotation, but another uid.
    """
    found = (pod.metadata.annotations or {}).get(keys.placement, "")
    uid, _, attempt = found.rpartition(".")
    if not uid or uid != pod.metadata.uid:
        return None
    return placement_id(uid, int(attempt)) if attempt.isdecimal() else None


def node_of(pod: Pod) -> str:
    """The node that the pod is bound to, or the one that its DaemonSet made it for; else empty.

    The DaemonSet controller names the node in each term of the pod's node affinity.
    """
    if pod.spec.node_name or not of_daemon_set(pod):
        return pod.spec.node_name or ""
    affinity = pod.spec.affinity.node_affinity if pod.spec.affinity else None
    required = affinity.required_during_scheduling_ignored_during_execution if affinity else None
    terms = (required.node_selector_terms or ()) if required else ()
    fields = [field for term in terms for field in term.match_fields or ()]
    return next((field.values[0] for field in fields if field.values), "")


def of_daemon_set(pod: Pod) -> bool:
    """Whether a DaemonSet controls the pod."""
    owners = pod.metadata.owner_references or ()
    return any(owner.controller and owner.kind == "DaemonSet" for owner in owners)


def is_virtual(node: Node) -> bool:
    """Whether the node is a virtual node of mcs."""
    return (node.metadata.labels or {}).get(VIRTUAL_NODE_TAINT) == PROVIDER
