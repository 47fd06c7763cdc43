"""Handling of local pods, which wait for a cluster again if no local node accepts them."""

from __future__ import annotations

import logging

from mcs.agent.context import AgentContext
from mcs.agent.pod_state_writer import PodStateWriter
from mcs.errors import Conflict, Forbidden, Invalid, NotFound
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pod_state import find_hold
from mcs.kubernetes.pods.pod_groups import parse_pod_group_leniently
from mcs.lifecycle.delegate_reconciler import BindToVirtualNode, NoActionNeeded, ReturnToQueue
from mcs.names import format_virtual_node_name
from mcs.runtime.pod_writes import get_pod_key

_logger = logging.getLogger(__name__)


class LocalPodMover:
    """The part of the executor that ends the placements of local pods that have no node."""

    def __init__(self, context: AgentContext) -> None:
        self._keys, self._holds = context.keys, context.holds
        self._writer = PodStateWriter(context.cluster, context.keys)
        self._virtual_node = format_virtual_node_name(context.name)

    async def apply(
        self, pod: Pod, step: ReturnToQueue | BindToVirtualNode | NoActionNeeded
    ) -> float | None:
        """Work on ending a local pod's placement, and return the seconds until the next step.

        A move can take several requests, and kube-scheduler may bind the pod to a real node in
        between. The pod then stays, and a later call reverts the changes.

        Raises:
            ClusterError: A request failed. A retry may succeed.
        """
        try:
            match step:
                case ReturnToQueue() if parse_pod_group_leniently(pod, self._keys):
                    return await self._return_member(pod)
                case ReturnToQueue():
                    await self._writer.wait_locally(pod)
                    _logger.debug("local pod %s waits for a cluster again", get_pod_key(pod))
                case BindToVirtualNode(node=node):
                    await self._writer.bind_instead_of_holding(pod, node)
                    _logger.debug("moved local pod %s to virtual node %s", get_pod_key(pod), node)
                case NoActionNeeded() if find_hold(pod, self._keys):
                    await self._writer.end_hold(pod, keep_finalizer=False)
                case NoActionNeeded():
                    await self._writer.cancel_binding(pod)
        except (NotFound, Conflict):
            # The pod was deleted, bound or changed, which the pod watch will report.
            pass
        return None

    async def _return_member(self, pod: Pod) -> float | None:
        """End the placement of a group member, once its source can no longer bind the pod.

        When the placement has ended, the scheduler may move the group or evict its other members.
        The pod would then start alone if its hold had not taken effect yet.
        """
        uid = pod.metadata.uid
        if not (hold := find_hold(pod, self._keys)):
            await self._writer.hold(pod)
            return None
        try:
            delay_s = await self._holds.verify(pod, hold, self._virtual_node)
            if not (self._holds.is_verified(uid, hold) or self._holds.is_ineffective(uid)):
                return delay_s
        except (Forbidden, Invalid) as error:
            # Another admission policy has refused the dry run. Requeue the pod anyway, or its group
            # could never leave the source.
            _logger.warning("cannot verify the hold of pod %s: %s", get_pod_key(pod), error)
        await self._writer.requeue(pod)
        _logger.debug("local pod %s waits for its group again", get_pod_key(pod))
        return None
