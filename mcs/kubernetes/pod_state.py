"""The state of a pod in its source cluster, derived from the marks that mcs has put on the pod.

The marks are a scheduling gate, the placement annotation, the hold label, a finalizer, a
toleration, a node selector, the scheduler name and the node name. Running pods carry them across
upgrades, so their meaning must not change. `mcs.lifecycle.transitions` lists the changes of state.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import Final

import msgspec

from mcs.kubernetes.kinds import Gate, Pod, TolerationSpec
from mcs.names import (
    GATE,
    PLACEMENT,
    PROVIDER,
    SCHEDULER_NAME,
    VIRTUAL_NODE_PREFIX,
    VIRTUAL_NODE_TAINT,
    Keys,
    PlacementId,
    format_placement_id,
    format_waiting_mark,
    is_virtual_node_name,
)

ADOPTABLE: Final = "adoptable"
"""The placement annotation of an elected pod that the webhook has admitted as an ordinary pod."""

_GATE: Final = Gate(name=GATE)
_TOLERATION: Final = TolerationSpec(
    key=VIRTUAL_NODE_TAINT, operator="Equal", value=PROVIDER, effect="NoSchedule"
)


class PodState(StrEnum):
    """The state of a pod in its source cluster. A pod can end or be deleted in any state.

    Attributes:
        ORDINARY: The pod is not elected, or the webhook has missed it.
        GATED: The scheduling gate of mcs keeps the source from binding the pod.
        WAITING: The source may bind the pod, and mcs keeps looking for another cluster.
        HELD: The pod has lost its gate, and the hold label keeps the source from binding it.
        BOUND_LOCALLY: The source has bound a waiting pod, which has no local placement yet.
        PLACED_LOCALLY: The pod has a local placement, and waits for a node.
        LOCAL: The pod has a local placement and a node.
        DELEGATING: The pod is not bound yet, and its spec lets it run only through a delegate.
        REMOTE: The pod is bound to a virtual node.
    """

    ORDINARY = "ordinary"
    GATED = "gated"
    WAITING = "waiting"
    HELD = "held"
    BOUND_LOCALLY = "bound locally"
    PLACED_LOCALLY = "placed locally"
    LOCAL = "local"
    DELEGATING = "delegating"
    REMOTE = "remote"


UNGATED_STATES: Final = frozenset({PodState.WAITING, PodState.HELD, PodState.BOUND_LOCALLY})
"""The states of a proxy that has the spec of an ordinary pod."""

UNDECIDED_STATES: Final = UNGATED_STATES | {PodState.GATED}
"""The states of a proxy that can still become a local pod."""

PROXY_STATES: Final = UNDECIDED_STATES | {PodState.DELEGATING, PodState.REMOTE}
LOCAL_STATES: Final = frozenset({PodState.PLACED_LOCALLY, PodState.LOCAL})


def get_pod_state(pod: Pod, keys: Keys) -> PodState:
    """Return the state of a pod in its source cluster."""
    if _is_gated(pod):
        return PodState.GATED
    is_bound, is_marked = bool(pod.spec.node_name), has_waiting_mark(pod, keys)
    if _is_routed_to_mcs(pod) and (is_marked or _tolerates_as_proxy(pod)):
        return PodState.REMOTE if is_bound else PodState.DELEGATING
    if is_marked and is_bound:
        return PodState.BOUND_LOCALLY
    if is_marked:
        return PodState.HELD if find_hold(pod, keys) else PodState.WAITING
    if find_local_placement(pod, keys) is not None:
        return PodState.LOCAL if is_bound else PodState.PLACED_LOCALLY
    return PodState.ORDINARY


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


def find_fixed_target(pod: Pod, keys: Keys) -> str:
    """Return the target of a pod that was bound to a virtual node after losing its gate, or ""."""
    node, annotations = pod.spec.node_name or "", pod.metadata.annotations or {}
    is_fixed = keys.placement_annotation in annotations and is_virtual_node_name(node)
    return node.removeprefix(VIRTUAL_NODE_PREFIX) if is_fixed else ""


def has_finalizer(pod: Pod, keys: Keys) -> bool:
    """Return whether a pod has the finalizer of mcs."""
    return keys.proxy_finalizer in (pod.metadata.finalizers or ())


def is_former_proxy(pod: Pod, keys: Keys) -> bool:
    """Return whether an ordinary pod may have been a proxy until another client removed its gate.

    The webhook records the creator of every proxy, and only mcs can change that annotation or the
    placement annotation. The result therefore depends on neither the log nor the agent's memory.
    """
    annotations = pod.metadata.annotations or {}
    is_adoptable = annotations.get(keys.placement_annotation) == ADOPTABLE
    return has_finalizer(pod, keys) or (keys.creator_annotation in annotations and not is_adoptable)


def find_keys_of_placement(pod: Pod) -> Keys | None:
    """Return the `Keys` for the domain of a pod's placement annotation, without using settings."""
    for key in pod.metadata.annotations or ():
        if key.endswith(f"/{PLACEMENT}"):
            return Keys(key.rpartition("/")[0])
    return None


def may_need_delegate(pod: Pod) -> bool:
    """Return whether a pod is a proxy or is placed locally, under any annotation domain."""
    if _is_gated(pod) or (_is_routed_to_mcs(pod) and _tolerates_as_proxy(pod)):
        return True
    return any(
        not pod.spec.node_name or value == format_waiting_mark(pod.metadata.uid)
        for key, value in (pod.metadata.annotations or {}).items()
        if key.endswith(f"/{PLACEMENT}")
    )


def is_hidden_from_kube_scheduler(pod: Pod) -> bool:
    """Return whether only mcs can bind an unbound pod, whether or not the pod is elected."""
    return not pod.spec.node_name and (_is_gated(pod) or _is_routed_to_mcs(pod))


def has_waiting_mark(pod: Pod, keys: Keys) -> bool:
    """Return whether mcs has marked a pod as a proxy that waits without the scheduling gate."""
    mark = (pod.metadata.annotations or {}).get(keys.placement_annotation)
    return mark is not None and mark == format_waiting_mark(pod.metadata.uid)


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


def _is_gated(pod: Pod) -> bool:
    """Return whether the scheduling gate of mcs keeps a pod from running in its source cluster."""
    return _GATE in (pod.spec.scheduling_gates or ())


def _is_routed_to_mcs(pod: Pod) -> bool:
    """Return whether a pod names the scheduler of mcs, or selects or names a virtual node."""
    return (
        pod.spec.scheduler_name == SCHEDULER_NAME
        or (pod.spec.node_selector or {}).get(VIRTUAL_NODE_TAINT) == PROVIDER
        or is_virtual_node_name(pod.spec.node_name)
    )


def _tolerates_as_proxy(pod: Pod) -> bool:
    """Return whether the tolerations of a pod that is routed to mcs identify it as a proxy.

    Only mcs sets this combination. In namespaces where the webhook is not called, an admission
    policy refuses it.

    A broad toleration can replace the toleration of mcs, but counts only together with the
    scheduler name, because DaemonSet pods and debug pods on virtual nodes have broad tolerations
    too. Other proxies without the toleration of mcs have the waiting mark.
    """
    return has_proxy_toleration(pod) or (
        pod.spec.scheduler_name == SCHEDULER_NAME and has_broad_toleration(pod)
    )
