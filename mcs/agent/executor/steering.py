"""Applies the scheduler's choice of nodes to a new delegate or to a local pod."""

from __future__ import annotations

import msgspec

from mcs.agent.context import AgentContext
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.node_steering import (
    NodeSteering,
    build_preferences,
    select_steering,
    steer_delegate,
)
from mcs.kubernetes.nodes.node_pools import KARPENTER_POOL_LABEL
from mcs.kubernetes.pod_state import PodState, get_pod_state
from mcs.kubernetes.pods.delegate_sets import find_controller
from mcs.kubernetes.pods.steering_mark import list_user_preferences
from mcs.names import get_pool_of_prospective_node
from mcs.projections.placement import Placement


def build_steered_delegate(
    context: AgentContext, placement: Placement, manifest: Json
) -> Json | None:
    """Return a delegate's manifest with the node affinity of its placement, or None if unneeded."""
    spec = get_dict(manifest, "spec")
    steering = _select_steering(context, placement, spec)
    if not any(steering):
        return None
    own_labels: Json = {context.keys.proxy_uid_label: placement.uid}
    # Karpenter adds no node for a pod whose required affinity refers to the names of nodes
    # (`validateNodeSelectorTerm` in its provisioner).
    strict = not _waits_for_karpenter(context, placement)
    return {**manifest, "spec": steer_delegate(spec, steering, own_labels, strict=strict)}


def build_local_preferences(context: AgentContext, placement: Placement, pod: Pod) -> list[Json]:
    """Return the preferred node affinity that a local pod should get, or [] to change nothing.

    A local pod gets no required affinity. Kubernetes allows changes to the node affinity only while
    a pod has a scheduling gate, so a required term would still apply after the reservation ends.
    """
    is_needed = placement.preferred_node or placement.avoids
    if (
        not is_needed
        or get_pod_state(pod, context.keys) is not PodState.GATED
        or pod.origin is None
    ):
        return []
    spec = msgspec.json.decode(pod.origin.spec, type=Json)
    if list_user_preferences(spec) and find_controller(pod.metadata) is None:
        # The next `kubectl apply` of this pod would try to restore the user's preferred terms. It
        # would fail, because the affinity cannot change once the scheduling gate is gone.
        return []
    return build_preferences(spec, _select_steering(context, placement, spec))


def _select_steering(context: AgentContext, placement: Placement, spec: Json) -> NodeSteering:
    return select_steering(spec, placement.preferred_node, placement.avoids, context.nodes.real)


def _waits_for_karpenter(context: AgentContext, placement: Placement) -> bool:
    name = get_pool_of_prospective_node(placement.node)
    return bool(name) and any(
        pool.labels.get(KARPENTER_POOL_LABEL) == name
        for pool in context.observer.capacity.list_known_pools()
    )
