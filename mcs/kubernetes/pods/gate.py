"""Opens the scheduling gate of an elected pod, once its cluster is chosen.

In its own cluster the pod then is an ordinary one: the cluster's scheduler finds it a node. To run
elsewhere it becomes a proxy that only a virtual node takes: kube-scheduler sees it for some
milliseconds until it is bound, and finds no node for it. Of existing tolerations the API server
lets only the limits change (``validateOnlyAddedTolerations`` in pkg/apis/core/validation).

Each patch is a strategic merge with the pod's uid as a precondition, and may be sent again.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, cast

import msgspec

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.proxy import limited, tolerant
from mcs.kubernetes.pods.tolerations import is_proxys
from mcs.names import GATE, PROVIDER, VIRTUAL_NODE_TAINT, Keys, PlacementId

_OPEN: Final[Json] = {"schedulingGates": [{"$patch": "delete", "name": GATE}]}
_encoder: Final = msgspec.json.Encoder(order="deterministic")


def run_here(
    pod: Pod, placement: PlacementId, keys: Keys, tolerations: Sequence[Json] = ()
) -> Json:
    """Return the patch that lets a pod run in its own cluster, and adds ``tolerations`` to it."""
    metadata: Json = {
        "uid": pod.metadata.uid,
        "annotations": {keys.placement: placement, keys.delegate_name: pod.metadata.name},
        "$deleteFromPrimitiveList/finalizers": [keys.finalizer],
    }
    if not tolerations:
        return {"metadata": metadata, "spec": _OPEN}
    # The patch replaces the whole list, so it must conflict if the pod has changed.
    metadata["resourceVersion"] = pod.metadata.resource_version
    return {"metadata": metadata, "spec": {**_OPEN, "tolerations": [*_stated(pod), *tolerations]}}


def run_elsewhere(pod: Pod, keys: Keys) -> Json:
    """The patch that leaves a pod to virtual nodes."""
    patch = _tolerant(pod, keys)
    selector = {VIRTUAL_NODE_TAINT: PROVIDER}
    return {**patch, "spec": {**cast(Json, patch["spec"]), **_OPEN, "nodeSelector": selector}}


def leave(pod: Pod, keys: Keys) -> Json:
    """The patch that prepares a pod whose gate is open for a virtual node. It holds until then that
    any node here may take it.
    """
    patch = _tolerant(pod, keys)
    return {**patch, "metadata": {**cast(Json, patch["metadata"]), "finalizers": [keys.finalizer]}}


def stay(pod: Pod, keys: Keys) -> Json | None:
    """The patch for a pod that did not leave, as it has got a node here or is being deleted; None:
    it needs none.
    """
    settled = pod.spec.node_name or pod.metadata.deletion_timestamp
    if not settled or keys.finalizer not in (pod.metadata.finalizers or ()):
        return None
    metadata: Json = {
        "uid": pod.metadata.uid,
        "annotations": {keys.set_aside: None},
        "$deleteFromPrimitiveList/finalizers": [keys.finalizer],
    }
    aside = (pod.metadata.annotations or {}).get(keys.set_aside, "")
    return {"metadata": metadata, "spec": {"tolerations": limited(_stated(pod), aside)}}


def _tolerant(pod: Pod, keys: Keys) -> Json:
    stated = _stated(pod)
    metadata: Json = {"uid": pod.metadata.uid}
    if is_proxys(stated):
        return {"metadata": metadata, "spec": {}}  # it has them already
    tolerations, aside = tolerant(stated)
    if aside:
        metadata["annotations"] = {keys.set_aside: _encoder.encode(aside).decode()}
    return {"metadata": metadata, "spec": {"tolerations": tolerations}}


def _stated(pod: Pod) -> list[Json]:
    return cast(list[Json], msgspec.to_builtins(pod.spec.tolerations or ()))
