"""Patches that remove the scheduling gate of an elected pod, and that hold a pod without a gate.

A pod that is placed in its source cluster becomes an ordinary pod, which kube-scheduler binds to a
node. A pod that is placed in another cluster becomes a proxy that fits only on a virtual node.
kube-scheduler sees that proxy for a few milliseconds until the agent binds it, and finds no node
for it.

A pod for which no cluster has room loses its gate too, so that the schedulers and autoscalers of
its source see it. A gate cannot be added again. While another cluster tries to start such a pod,
the pod therefore has a hold label instead (see `mcs.admission.hold_policy`).

The API server lets a patch add tolerations and change their time limits, but not remove them
(`validateOnlyAddedTolerations` in pkg/apis/core/validation). Each patch is a strategic merge patch
with the pod's UID as a precondition, and is safe to repeat.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, cast

import msgspec

from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.nodes.virtual_nodes import build_binding
from mcs.kubernetes.pod_state import (
    PodState,
    find_hold,
    find_local_placement,
    get_pod_state,
    has_broad_toleration,
    has_finalizer,
)
from mcs.kubernetes.pods.proxy import (
    add_proxy_tolerations,
    has_proxy_tolerations,
    restore_toleration_seconds,
)
from mcs.kubernetes.pods.steering_mark import PREFERRED
from mcs.kubernetes.pods.tolerations import PROXY_TOLERATIONS
from mcs.names import (
    GATE,
    PROVIDER,
    VIRTUAL_NODE_TAINT,
    Keys,
    PlacementId,
    format_placement_id,
    format_waiting_mark,
)

_REMOVE_GATE: Final[Json] = {"schedulingGates": [{"$patch": "delete", "name": GATE}]}
_encoder: Final = msgspec.json.Encoder(order="deterministic")


def build_run_local_patch(
    pod: Pod,
    placement: PlacementId,
    keys: Keys,
    tolerations: Sequence[Json] = (),
    preferences: Sequence[Json] = (),
) -> Json:
    """Return the patch that lets a proxy run in its source cluster.

    The patch adds `tolerations`. If there are `preferences`, they replace the pod's preferred node
    affinity, which the API server allows only if the pod still has a scheduling gate.
    """
    metadata: Json = {
        **_build_release_metadata(pod, keys),
        "annotations": {
            keys.placement_annotation: placement,
            keys.delegate_name_annotation: pod.metadata.name,
        },
    }
    spec = dict(_REMOVE_GATE)
    if tolerations:
        spec["tolerations"] = [*_get_tolerations(pod), *tolerations]
    if preferences:
        spec["affinity"] = {"nodeAffinity": {PREFERRED: list(preferences)}}
    return {"metadata": metadata, "spec": spec}


def build_wait_locally_patch(pod: Pod, keys: Keys) -> Json:
    """Return the patch that makes an elected pod an ordinary Pending pod that mcs may still move.

    The pod can be gated, held, local without a node, or a pod that the webhook has missed. No
    delegate of the pod may exist.
    """
    annotations = {**_build_waiting_mark(pod, keys), keys.delegate_name_annotation: None}
    metadata = {**_build_release_metadata(pod, keys), "annotations": annotations}
    is_gated = get_pod_state(pod, keys) is PodState.GATED
    return {"metadata": metadata, **({"spec": _REMOVE_GATE} if is_gated else {})}


def build_hold_patch(pod: Pod, placement: str, keys: Keys, *, replace_gate: bool = False) -> Json:
    """Return the patch that holds a pod for a placement, and gives a proxy the finalizer of mcs.

    `placement` is "" if the pod has none. With `replace_gate`, the patch also removes the
    scheduling gate.
    """
    hold = placement or format_placement_id(pod.metadata.uid, 0)
    metadata: Json = {**_get_preconditions(pod), "labels": {keys.hold_label: hold}}
    if not has_finalizer(pod, keys) and get_pod_state(pod, keys) is not PodState.PLACED_LOCALLY:
        metadata["finalizers"] = [keys.proxy_finalizer]
    if replace_gate:
        mark = _build_waiting_mark(pod, keys)
        return {"metadata": {**metadata, "annotations": mark}, "spec": _REMOVE_GATE}
    return {"metadata": metadata}


def build_requeue_patch(pod: Pod, keys: Keys) -> Json:
    """Return the patch that turns a local pod into a proxy, and keeps the pod's hold."""
    annotations = {**_build_waiting_mark(pod, keys), keys.delegate_name_annotation: None}
    marks = {"annotations": annotations, "finalizers": [keys.proxy_finalizer]}
    return {"metadata": {**_get_preconditions(pod), **marks}}


def build_end_hold_patch(pod: Pod, keys: Keys, *, keep_finalizer: bool) -> Json:
    """Return the patch that removes the hold label of a pod that cannot be bound anymore."""
    if keep_finalizer:
        return {"metadata": {"uid": pod.metadata.uid, "labels": {keys.hold_label: None}}}
    return {"metadata": _build_release_metadata(pod, keys)}


def _build_release_metadata(pod: Pod, keys: Keys) -> Json:
    """Return the metadata of a patch that removes the finalizer and the hold label of a pod."""
    is_labeled = keys.hold_label in (pod.metadata.labels or {})
    return {
        **_get_preconditions(pod),
        **({"labels": {keys.hold_label: None}} if is_labeled else {}),
        "$deleteFromPrimitiveList/finalizers": [keys.proxy_finalizer],
    }


def _get_preconditions(pod: Pod) -> Json:
    # A request can take effect long after its client has given up. With the resourceVersion, such a
    # request cannot remove a hold that was set in the meantime.
    return {"uid": pod.metadata.uid, "resourceVersion": pod.metadata.resource_version}


def _build_waiting_mark(pod: Pod, keys: Keys) -> dict[str, str]:
    return {keys.placement_annotation: format_waiting_mark(pod.metadata.uid)}


def build_run_remote_patch(pod: Pod, keys: Keys) -> Json:
    """Return the patch that removes a pod's gate and restricts the pod to virtual nodes."""
    patch = _build_tolerations_patch(pod, keys)
    if has_broad_toleration(pod):
        # The API server may drop the toleration of mcs, so the spec would not identify the proxy.
        metadata = cast(Json, patch["metadata"])
        metadata["annotations"] = get_dict(metadata, "annotations") | _build_waiting_mark(pod, keys)
    selector = {VIRTUAL_NODE_TAINT: PROVIDER}
    return {
        **patch,
        "spec": {**cast(Json, patch["spec"]), **_REMOVE_GATE, "nodeSelector": selector},
    }


def build_local_to_remote_patch(pod: Pod, keys: Keys) -> Json:
    """Return the patch that prepares a pod without a gate for binding to a virtual node.

    Unless the pod is held, kube-scheduler can still bind it to a real node first.
    """
    patch = _build_tolerations_patch(pod, keys)
    return {
        **patch,
        "metadata": {**cast(Json, patch["metadata"]), "finalizers": [keys.proxy_finalizer]},
    }


def omit_virtual_node_toleration(patch: Json, pod: Pod, keys: Keys) -> Json:
    """Return a patch for a remote pod with the waiting mark instead of the toleration of mcs.

    This is for namespaces whose admission policy allows only some tolerations. A Binding ignores
    taints, so the toleration only serves to identify a proxy.
    """
    metadata, spec = get_dict(patch, "metadata"), get_dict(patch, "spec")
    if "tolerations" not in spec:
        return patch
    annotations = {
        # Even if it is empty, this annotation shows that mcs has changed the tolerations.
        keys.removed_fields_annotation: "{}",
        **get_dict(metadata, "annotations"),
        **_build_waiting_mark(pod, keys),
    }
    allowed = [item for item in get_list(spec, "tolerations") if item != PROXY_TOLERATIONS[0]]
    return {
        "metadata": {**metadata, "annotations": annotations},
        "spec": {**spec, "tolerations": allowed},
    }


def build_remote_binding(
    pod: Pod, virtual_node: str, keys: Keys, annotations: Mapping[str, str] | None = None
) -> Json:
    """Build the Binding of an elected pod to a virtual node, which also sets `annotations`."""
    # The label exempts the Binding from the hold policy. The API server copies the annotation to
    # the pod, which ends a local placement.
    labels = {keys.hold_label: hold} if (hold := find_hold(pod, keys)) else {}
    if find_local_placement(pod, keys):
        mark = format_waiting_mark(pod.metadata.uid) if has_broad_toleration(pod) else ""
        annotations = {**(annotations or {}), keys.placement_annotation: mark}
    return build_binding(pod, virtual_node, labels, annotations)


def build_undo_local_to_remote_patch(pod: Pod, keys: Keys) -> Json | None:
    """Return the patch that undoes `build_local_to_remote_patch` for a pod that can no longer move.

    A pod cannot move once it has a local node or is being deleted. Return None if the pod can still
    move, or if there is nothing to undo.
    """
    cannot_move = pod.spec.node_name or pod.metadata.deletion_timestamp
    if not cannot_move or not has_finalizer(pod, keys):
        return None
    metadata: Json = {
        "uid": pod.metadata.uid,
        "annotations": {keys.removed_fields_annotation: None},
        "$deleteFromPrimitiveList/finalizers": [keys.proxy_finalizer],
    }
    aside = (pod.metadata.annotations or {}).get(keys.removed_fields_annotation, "")
    return {
        "metadata": metadata,
        "spec": {"tolerations": restore_toleration_seconds(_get_tolerations(pod), aside)},
    }


def _build_tolerations_patch(pod: Pod, keys: Keys) -> Json:
    """Return the patch that gives an existing pod the tolerations of a proxy."""
    current = _get_tolerations(pod)
    metadata: Json = {"uid": pod.metadata.uid}
    saved = (pod.metadata.annotations or {}).get(keys.removed_fields_annotation, "")
    if has_proxy_tolerations(current, saved):
        return {"metadata": metadata, "spec": {}}
    tolerations, aside = add_proxy_tolerations(current)
    if aside:
        metadata["annotations"] = {keys.removed_fields_annotation: _encoder.encode(aside).decode()}
    return {"metadata": metadata, "spec": {"tolerations": tolerations}}


def _get_tolerations(pod: Pod) -> list[Json]:
    return cast(list[Json], msgspec.to_builtins(pod.spec.tolerations or ()))
