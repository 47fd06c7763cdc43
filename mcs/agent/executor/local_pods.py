"""Handling of local pods, which move to another cluster if no local node accepts them."""

from __future__ import annotations

import contextlib
import logging

from mcs.errors import Conflict, NotFound
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.nodes.virtual_nodes import build_binding
from mcs.kubernetes.pods.gate import build_local_to_remote_patch, build_undo_local_to_remote_patch
from mcs.names import Keys
from mcs.ports import Cluster
from mcs.runtime.pod_writes import get_pod_key, patch_pod, post_to_pod

_logger = logging.getLogger(__name__)


async def apply_or_cancel_local_pod_move(
    cluster: Cluster, keys: Keys, pod: Pod, virtual_node: str
) -> None:
    """Bind a local pod to `virtual_node`, or cancel that move if `virtual_node` is empty.

    Moving takes a patch and then a binding, and kube-scheduler may bind the pod to a real node in
    between. The pod then stays, and a later call with an empty `virtual_node` reverts the patch.

    Raises:
        ClusterError: A request failed. A retry may succeed.
    """
    patch = (
        build_local_to_remote_patch(pod, keys)
        if virtual_node
        else build_undo_local_to_remote_patch(pod, keys)
    )
    if patch is None:
        return
    # NotFound means that the pod was deleted, and Conflict means that kube-scheduler has bound the
    # pod first. Both errors can be ignored, because the pod watch will report the change.
    with contextlib.suppress(NotFound, Conflict):
        await patch_pod(cluster, pod, patch)
        if virtual_node:
            manifest = build_binding(pod, virtual_node, annotations={keys.placement_annotation: ""})
            await post_to_pod(cluster, pod, "binding", manifest)
            _logger.debug("moved local pod %s to virtual node %s", get_pod_key(pod), virtual_node)
