"""A minimal kubelet for pods on virtual nodes that are not proxies, such as DaemonSet pods.

See `mcs.kubernetes.status.foreign_pods` for the rules. Each pod takes one binding, one status
update and one deletion. A pod that is shown as running causes no requests until it changes.
"""

from __future__ import annotations

import logging
from typing import Final

from mcs.agent.context import AgentContext
from mcs.errors import Conflict, NotFound
from mcs.kubernetes.kinds import PODS, Node, Pod
from mcs.kubernetes.nodes.virtual_nodes import VIRTUAL_NODE_LABELS, build_binding
from mcs.kubernetes.ownership import PodRole, find_node_name
from mcs.kubernetes.status import foreign_pods
from mcs.kubernetes.status.foreign_pods import NonProxyPodAction
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.pod_writes import get_pod_key, patch_pod, post_to_pod
from mcs.runtime.timestamps import format_metav1_time
from mcs.runtime.workqueue import WorkQueue

WORKERS: Final = 4

_logger = logging.getLogger(__name__)


class VirtualKubelet:
    """A controller that acts as the kubelet for non-proxy pods on virtual nodes.

    Create it before the informers start, so that it misses no event.
    """

    def __init__(self, context: AgentContext) -> None:
        self._cluster = context.cluster
        self._nodes = context.nodes
        self._pods = context.pods
        self._clock = context.clock
        self._queue = WorkQueue(
            self._reconcile, context.clock, name="foreign pods", workers=WORKERS
        )
        context.nodes.add_virtual_node_handler(self._on_node)
        context.pods.add_event_handler(self._on_pod)

    async def run(self) -> None:
        """Reconcile the non-proxy pods on virtual nodes until cancelled."""
        await self._queue.run()

    def _on_node(self, before: Node | None, after: Node | None) -> None:
        if before is None and after is not None:
            for uid, pod in self._pods.foreign.items():
                if find_node_name(pod) == after.metadata.name:
                    self._queue.add(uid)

    def _on_pod(self, event: PodEvent) -> None:
        if event.role is PodRole.FOREIGN and event.after is not None:
            self._queue.add(event.pod.metadata.uid)

    async def _reconcile(self, uid: str) -> float | None:
        pod = self._pods.foreign.get(uid)
        if pod is None or find_node_name(pod) not in self._nodes.virtual:
            return None
        try:
            # To save memory, the pod informer does not cache the containers of ordinary pods. If it
            # cached this pod before it knew that the pod's node is virtual, the containers are
            # missing. In that case, get the full pod from the API server.
            if not pod.spec.containers:
                pod = await self._cluster.get(
                    PODS, pod.metadata.name, namespace=pod.metadata.namespace
                )
            if step := foreign_pods.choose_non_proxy_pod_action(pod):
                await self._perform_step(step, pod)
        except (NotFound, Conflict):
            # The pod is gone or already bound. A watch event will follow.
            return None
        return None

    async def _perform_step(self, step: NonProxyPodAction, pod: Pod) -> None:
        meta, node = pod.metadata, find_node_name(pod)
        match step:
            case NonProxyPodAction.BIND:
                await post_to_pod(
                    self._cluster, pod, "binding", build_binding(pod, node, VIRTUAL_NODE_LABELS)
                )
            case NonProxyPodAction.WRITE_STATUS:
                patch = foreign_pods.build_non_proxy_status_patch(
                    pod, at=format_metav1_time(self._clock.now())
                )
                if patch is not None:
                    await patch_pod(self._cluster, pod, patch, "status")
            case NonProxyPodAction.REMOVE:
                await self._cluster.delete(
                    PODS, meta.name, namespace=meta.namespace, uid=meta.uid, grace_s=0
                )
        _logger.debug("%s pod %s on virtual node %s", step.value, get_pod_key(pod), node)
