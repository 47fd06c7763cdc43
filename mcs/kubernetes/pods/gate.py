"""Patches that remove the scheduling gate of an elected pod once its cluster is chosen.

A pod that is placed in its source cluster becomes an ordinary pod, which kube-scheduler binds to a
node. A pod that is placed in another cluster becomes a proxy that fits only on a virtual node.
kube-scheduler sees that proxy for a few milliseconds until the agent binds it, and finds no node
for it.

The API server lets a patch add tolerations and change their time limits, but not remove them
(`validateOnlyAddedTolerations` in pkg/apis/core/validation). Each patch is a strategic merge patch
with the pod's UID as a precondition, and is safe to repeat.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, cast

import msgspec

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.proxy import add_proxy_tolerations, restore_toleration_seconds
from mcs.kubernetes.pods.tolerations import contains_proxy_toleration
from mcs.names import GATE, PROVIDER, VIRTUAL_NODE_TAINT, Keys, PlacementId

_REMOVE_GATE: Final[Json] = {"schedulingGates": [{"$patch": "delete", "name": GATE}]}
_encoder: Final = msgspec.json.Encoder(order="deterministic")


def build_run_local_patch(
    pod: Pod, placement: PlacementId, keys: Keys, tolerations: Sequence[Json] = ()
) -> Json:
    """Return the patch that lets a gated pod run in its source cluster with extra `tolerations`."""
    metadata: Json = {
        "uid": pod.metadata.uid,
        "annotations": {
            keys.placement_annotation: placement,
            keys.delegate_name_annotation: pod.metadata.name,
        },
        "$deleteFromPrimitiveList/finalizers": [keys.proxy_finalizer],
    }
    if not tolerations:
        return {"metadata": metadata, "spec": _REMOVE_GATE}
    # The patch replaces the whole list of tolerations. The resourceVersion makes the patch fail if
    # another client has changed the pod in the meantime.
    metadata["resourceVersion"] = pod.metadata.resource_version
    return {
        "metadata": metadata,
        "spec": {**_REMOVE_GATE, "tolerations": [*_get_tolerations(pod), *tolerations]},
    }


def build_run_remote_patch(pod: Pod, keys: Keys) -> Json:
    """Return the patch that removes a pod's gate and restricts the pod to virtual nodes."""
    patch = _build_tolerations_patch(pod, keys)
    selector = {VIRTUAL_NODE_TAINT: PROVIDER}
    return {
        **patch,
        "spec": {**cast(Json, patch["spec"]), **_REMOVE_GATE, "nodeSelector": selector},
    }


def build_local_to_remote_patch(pod: Pod, keys: Keys) -> Json:
    """Return the patch that prepares an unbound local pod for binding to a virtual node.

    Until the agent binds the pod, kube-scheduler can still bind it to a real node.
    """
    patch = _build_tolerations_patch(pod, keys)
    return {
        **patch,
        "metadata": {**cast(Json, patch["metadata"]), "finalizers": [keys.proxy_finalizer]},
    }


def build_undo_local_to_remote_patch(pod: Pod, keys: Keys) -> Json | None:
    """Return the patch that undoes `build_local_to_remote_patch` for a pod that can no longer move.

    A pod cannot move once it has a local node or is being deleted. Return None if the pod can still
    move, or if there is nothing to undo.
    """
    cannot_move = pod.spec.node_name or pod.metadata.deletion_timestamp
    if not cannot_move or keys.proxy_finalizer not in (pod.metadata.finalizers or ()):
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
    if contains_proxy_toleration(current):
        return {"metadata": metadata, "spec": {}}
    tolerations, aside = add_proxy_tolerations(current)
    if aside:
        metadata["annotations"] = {keys.removed_fields_annotation: _encoder.encode(aside).decode()}
    return {"metadata": metadata, "spec": {"tolerations": tolerations}}


def _get_tolerations(pod: Pod) -> list[Json]:
    return cast(list[Json], msgspec.to_builtins(pod.spec.tolerations or ()))
