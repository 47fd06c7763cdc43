"""Handling of local pods, which wait for a cluster again if no local node accepts them."""

from __future__ import annotations

import contextlib
import logging

from mcs.agent.pod_state_writer import PodStateWriter
from mcs.errors import Conflict, NotFound
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.pod_groups import parse_pod_group_leniently
from mcs.lifecycle.delegate_reconciler import BindToVirtualNode, NoActionNeeded, ReturnToQueue
from mcs.names import Keys
from mcs.ports import Cluster
from mcs.runtime.pod_writes import get_pod_key

_logger = logging.getLogger(__name__)


async def apply_or_cancel_local_pod_move(
    cluster: Cluster, keys: Keys, pod: Pod, step: ReturnToQueue | BindToVirtualNode | NoActionNeeded
) -> None:
    """Take a local pod out of its placement, or undo that move if the pod got a node first.

    Binding a pod to a virtual node takes a patch and then a Binding, and kube-scheduler may bind
    the pod to a real node in between. The pod then stays, and a later call reverts the patch.

    Raises:
        ClusterError: A request failed. A retry may succeed.
    """
    writer = PodStateWriter(cluster, keys)
    # NotFound means that the pod was deleted, and Conflict means that kube-scheduler has bound or
    # changed the pod first. Both errors can be ignored, because the pod watch reports the change.
    with contextlib.suppress(NotFound, Conflict):
        if isinstance(step, ReturnToQueue):
            # A group member must not be bound on its own, so the same patch also holds it.
            is_member = parse_pod_group_leniently(pod, keys) is not None
            await (writer.hold(pod) if is_member else writer.wait_locally(pod))
            _logger.debug("local pod %s waits for a cluster again", get_pod_key(pod))
        elif isinstance(step, BindToVirtualNode):
            await writer.bind_instead_of_holding(pod, step.node)
            _logger.debug("moved local pod %s to virtual node %s", get_pod_key(pod), step.node)
        else:
            await writer.cancel_binding(pod)
