"""Pods of this cluster that run in it themselves, and leave it if no node here takes them."""

from __future__ import annotations

import contextlib
import logging

from mcs.errors import Conflict, NotFound
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.nodes.virtual_nodes import binding
from mcs.kubernetes.pods.gate import leave, stay
from mcs.names import Keys
from mcs.ports import Cluster
from mcs.runtime.pod_writes import key_of, patch_pod, post_to_pod

_logger = logging.getLogger(__name__)


async def settle(cluster: Cluster, keys: Keys, pod: Pod, node: str) -> None:
    """Leave a pod that runs here to a virtual ``node``; without one, or if a node here was faster,
    it stays.

    Raises:
        ClusterError: a later try may succeed.
    """
    patch = leave(pod, keys) if node else stay(pod, keys)
    if patch is None:
        return
    with contextlib.suppress(NotFound, Conflict):  # the watch will show it
        await patch_pod(cluster, pod, patch)
        if node:
            left = binding(pod, node, annotations={keys.placement: ""})
            await post_to_pod(cluster, pod, "binding", left)
            _logger.debug("%s leaves this cluster for node %s", key_of(pod), node)
