"""Adoption of the elected pods that the webhook has missed, such as during an outage of mcs.

Such a pod is an ordinary pod. If it gets a node, it stays one. If it is still Pending after a few
seconds, it becomes a proxy without a gate, so that mcs can place it in another cluster.
"""

from __future__ import annotations

import logging
from typing import Final

from mcs.admission.not_elected import can_be_adopted
from mcs.agent.context import AgentContext
from mcs.agent.pod_state_writer import PodStateWriter
from mcs.errors import Conflict, Forbidden, NotFound
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import PODS, Pod
from mcs.kubernetes.ownership import PodRole, classify_pod
from mcs.runtime.pod_writes import get_pod_key
from mcs.settings import TARGET

ADOPT_AFTER_S: Final = 5.0
"""The time that the source's own scheduler gets to bind a pod before the pod is adopted."""
# The retry delay after a conflict.
RETRY_S: Final = 1.0
# The retry delay while the active scheduler is too old for proxies without a gate.
UPGRADE_RETRY_S: Final = 30.0

_logger = logging.getLogger(__name__)


class PodAdopter:
    """A client that turns ordinary pods into proxies."""

    def __init__(self, context: AgentContext) -> None:
        self._context = context

    def may_adopt(self, pod: Pod) -> bool:
        """Return whether a pod should become a proxy if it stays without a node."""
        context = self._context
        namespace = context.namespaces.get(pod.metadata.namespace)
        # kube-scheduler may still bind an adopted pod here, and mcs can record such a binding only
        # if this cluster is a target.
        return TARGET in context.settings.roles and can_be_adopted(pod, namespace, context.keys)

    async def adopt(self, missed: Pod) -> Pod | float | None:
        """Try to adopt a pod.

        Returns:
            None if the pod was adopted or is gone, the seconds until the next try, or the current
            pod if it cannot be adopted.

        Raises:
            ClusterError: A request failed. A retry may succeed.
        """
        context, meta = self._context, missed.metadata
        try:
            pod = await context.cluster.get(PODS, meta.name, namespace=meta.namespace)
            if pod.metadata.uid != meta.uid or classify_pod(pod, context.keys) is not PodRole.OTHER:
                return None
            if not self.may_adopt(pod):
                return pod
            return await self.make_proxy(pod, {})
        except NotFound:
            return None
        except Forbidden as error:
            _logger.warning("cannot adopt pod %s: %s", get_pod_key(missed), error)
            return missed

    async def make_proxy(self, pod: Pod, marks: Json) -> float | None:
        """Turn this version of a pod into a proxy, and add the labels and annotations in `marks`.

        Returns:
            None if the pod was adopted or is gone, or else the seconds until the next try.

        Raises:
            ClusterError: The request failed or was refused.
        """
        context = self._context
        if not context.cluster_status.supports_ungated_pods:
            return UPGRADE_RETRY_S
        try:
            await PodStateWriter(context.cluster, context.keys).wait_locally(pod, marks)
        except NotFound:
            return None
        except Conflict:
            return RETRY_S
        cause = "mounts a remote claim" if marks else "the webhook has missed"
        _logger.info("adopted pod %s, which %s", get_pod_key(pod), cause)
        return None
