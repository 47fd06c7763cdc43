"""Classification of pods and nodes by the labels and annotations of mcs."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from collections.abc import Set as AbstractSet
from enum import Enum
from typing import Final, NamedTuple

import msgspec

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
    format_placement_id,
    format_waiting_mark,
    is_virtual_node_name,
    parse_cluster_name,
    split_placement_id,
)

_GATE: Final = Gate(name=GATE)
_TOLERATION: Final = TolerationSpec(
    key=VIRTUAL_NODE_TAINT, operator="Equal", value=PROVIDER, effect="NoSchedule"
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
    if is_proxy(pod) or has_waiting_mark(pod, keys):
        return PodRole.PROXY
    if find_local_placement(pod, keys) is not None:
        return PodRole.LOCAL
    node = find_node_name(pod)
    # A DaemonSet pod names its node before it is bound. That node might be a virtual node that the
    # agent has not observed yet. An unbound DaemonSet pod therefore always gets the role FOREIGN.
    foreign = node in virtual_nodes or (node and not pod.spec.node_name)
    return PodRole.FOREIGN if foreign else PodRole.OTHER


def is_proxy(pod: Pod) -> bool:
    """Return whether a pod is a proxy, which waits for a cluster or runs in another cluster.

    A proxy either has the scheduling gate of mcs, or has the toleration of virtual nodes together
    with the scheduler name of mcs, the node selector for virtual nodes or a binding to one. Only
    the gate can be removed from a pod, so a released proxy is still a proxy.

    Only mcs sets these fields. In namespaces where the webhook is not called, an admission policy
    refuses them.

    A broad toleration can replace the toleration of mcs, but counts here only together with the
    scheduler name. DaemonSet pods and debug pods on virtual nodes have broad tolerations too. Other
    proxies without the toleration of mcs are recognized by their waiting mark (see `classify_pod`).
    """
    if is_gated(pod):
        return True
    if pod.spec.scheduler_name == SCHEDULER_NAME and has_broad_toleration(pod):
        return True
    return is_routed_to_mcs(pod) and has_proxy_toleration(pod)


def is_routed_to_mcs(pod: Pod) -> bool:
    """Return whether a pod names the scheduler of mcs, or selects or names a virtual node."""
    return (
        pod.spec.scheduler_name == SCHEDULER_NAME
        or (pod.spec.node_selector or {}).get(VIRTUAL_NODE_TAINT) == PROVIDER
        or is_virtual_node_name(pod.spec.node_name)
    )


def has_broad_toleration(pod: Pod) -> bool:
    """Return whether a pod has a toleration that covers the one that mcs gives to proxies."""
    return contains_broad_toleration(map(msgspec.to_builtins, pod.spec.tolerations or ()))


def contains_broad_toleration(tolerations: Iterable[Mapping[str, object]]) -> bool:
    """Return whether a toleration other than that of mcs matches the taint of virtual nodes."""
    own = msgspec.to_builtins(_TOLERATION)
    return any(
        item != own
        and item.get("effect") in {None, "", "NoSchedule"}
        and (
            item.get("key") in {None, "", VIRTUAL_NODE_TAINT}
            if item.get("operator") == "Exists"
            else (item.get("key"), item.get("value")) == (VIRTUAL_NODE_TAINT, PROVIDER)
        )
        for item in tolerations
    )


def has_proxy_toleration(pod: Pod) -> bool:
    """Return whether the pod has exactly the toleration that mcs gives to proxies."""
    return _TOLERATION in (pod.spec.tolerations or ())


def is_gated(pod: Pod) -> bool:
    """Return whether the scheduling gate of mcs keeps a pod from running in its source cluster."""
    return _GATE in (pod.spec.scheduling_gates or ())


def has_waiting_mark(pod: Pod, keys: Keys) -> bool:
    """Return whether mcs has marked a pod as a proxy that waits without the scheduling gate."""
    mark = (pod.metadata.annotations or {}).get(keys.placement_annotation)
    return mark is not None and mark == format_waiting_mark(pod.metadata.uid)


def is_ungated(pod: Pod, keys: Keys) -> bool:
    """Return whether a proxy has the spec of an ordinary pod, which its own cluster can schedule.

    Only a hold keeps such a pod from being bound.
    """
    return has_waiting_mark(pod, keys) and not (is_gated(pod) or is_routed_to_mcs(pod))


def is_bound_locally(pod: Pod, keys: Keys) -> bool:
    """Return whether the source's own scheduler has bound a proxy, which then runs there."""
    return bool(pod.spec.node_name) and is_ungated(pod, keys)


def find_hold(pod: Pod, keys: Keys) -> str:
    """Return the value of a pod's hold label, or "" if the label is missing or was cloned."""
    value = (pod.metadata.labels or {}).get(keys.hold_label, "")
    return value if value.startswith(f"{pod.metadata.uid}.") else ""


def find_local_placement(pod: Pod, keys: Keys) -> PlacementId | None:
    """Return the placement of an elected pod that runs in its source cluster, or else None."""
    value = (pod.metadata.annotations or {}).get(keys.placement_annotation, "")
    uid, _, attempt = value.rpartition(".")
    # A pod that was cloned from a local pod inherits the placement annotation. Ignore the
    # annotation unless it contains the UID of this pod.
    if not uid or uid != pod.metadata.uid:
        return None
    return format_placement_id(uid, int(attempt)) if attempt.isdecimal() else None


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
