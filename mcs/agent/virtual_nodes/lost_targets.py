"""The pods of a lost target whose relay still serves some of them.

When a node becomes NotReady, Kubernetes removes all of its pods from their Services, and later
evicts them. The virtual node of a lost target therefore stays Ready while the relays confirm that
one of its pods is ready. The agent evicts the other pods after the time that Kubernetes would wait.
"""

from __future__ import annotations

import contextlib
import logging
import math
from typing import Final

from mcs.agent.context import AgentContext
from mcs.errors import Conflict, NotFound
from mcs.kubernetes.kinds import PODS, Condition, Pod
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pods.tolerations import NO_EXECUTE, NOT_READY_TAINT
from mcs.kubernetes.status.delegate_start import DISRUPTION_TARGET
from mcs.kubernetes.status.reachability import is_ready
from mcs.kubernetes.status.status_patch import diff_conditions
from mcs.runtime.pod_writes import get_pod_key, patch_pod, require_version
from mcs.runtime.timestamps import format_metav1_time

# Jobs see the same condition as after an eviction by Kubernetes.
_DISRUPTED: Final = Condition(
    type=DISRUPTION_TARGET,
    status="True",
    reason="DeletionByTaintManager",
    message="the cluster in which the pod runs is lost",
)

_logger = logging.getLogger(__name__)


class LostTargetEvictor:
    """A replacement for taint-based eviction on the virtual nodes that stay Ready while lost."""

    def __init__(self, context: AgentContext) -> None:
        self._context = context
        # The monotonic time since which each proxy has been unready, by node and uid.
        self._unready_since_s: dict[str, dict[str, float]] = {}

    def has_serving_pods(self, node: str) -> bool:
        """Return whether a proxy on a node is ready and has an address."""
        return any(is_ready(proxy) and proxy.status.pod_ip for proxy in self._list_proxies(node))

    def forget(self, node: str) -> None:
        """Stop the timers of a node whose target has recovered, or that has become NotReady."""
        self._unready_since_s.pop(node, None)

    async def evict_overdue_pods(self, node: str) -> None:
        """Delete each proxy that has been unready for longer than it tolerates a NotReady node."""
        now_s, known = self._context.clock.monotonic(), self._unready_since_s.get(node, {})
        unready = {
            each.metadata.uid: each for each in self._list_proxies(node) if not is_ready(each)
        }
        since_s = self._unready_since_s[node] = {uid: known.get(uid, now_s) for uid in unready}
        for uid, proxy in unready.items():
            if now_s - since_s[uid] >= _get_toleration_s(proxy):
                with contextlib.suppress(Conflict, NotFound):
                    await self._evict(proxy)

    def _list_proxies(self, node: str) -> list[Pod]:
        return [
            proxy
            for proxy in self._context.pods.proxies.values()
            if proxy.spec.node_name == node
            and proxy.metadata.deletion_timestamp is None
            and not get_phase(proxy).ended
        ]

    async def _evict(self, proxy: Pod) -> None:
        cluster, meta = self._context.cluster, proxy.metadata
        at = format_metav1_time(self._context.clock.now())
        if conditions := diff_conditions(proxy, [_DISRUPTED], at=at):
            patch = require_version({"status": {"conditions": conditions}}, proxy)
            await patch_pod(cluster, proxy, patch, "status")
        await cluster.delete(PODS, meta.name, namespace=meta.namespace, uid=meta.uid)
        _logger.info("evicted pod %s, because its target is lost", get_pod_key(proxy))


def _get_toleration_s(proxy: Pod) -> float:
    """Return for how long a pod tolerates a NotReady node, which may be forever."""
    matching = [
        each.toleration_seconds
        for each in proxy.spec.tolerations or ()
        if each.key in {None, "", NOT_READY_TAINT}
        and each.effect in {None, "", NO_EXECUTE}
        and not each.value
    ]
    limits = [seconds for seconds in matching if seconds is not None]
    return min(limits, default=math.inf) if matching else 0.0
