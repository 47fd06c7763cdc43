"""Updates to proxies on the API server, with a cache of updated pods until the watch catches up.

The cache lets feedback always compare against the latest state. A delayed watch event causes no
second write, and a change by another client is still corrected.
"""

from __future__ import annotations

import logging
from typing import Final, assert_never

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.feedback.job_retries import prepare_retry_exemption
from mcs.agent.feedback.refused_metadata import RefusedMetadataTracker
from mcs.agent.pod_state_writer import PodStateWriter
from mcs.errors import ClusterError, Conflict, NotFound
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import PODS, Condition, Pod
from mcs.kubernetes.nodes.virtual_nodes import get_kubelet_ip
from mcs.kubernetes.pod_state import UNDECIDED_STATES, get_pod_state
from mcs.kubernetes.pods.scale_down import build_deletion_cost_annotation
from mcs.kubernetes.status import scheduled_condition
from mcs.kubernetes.status.reachability import FORCE_DELETED, has_condition
from mcs.lifecycle import proxy_status
from mcs.lifecycle.proxy_reconciler import (
    BindProxy,
    CollectWorkflowResults,
    DeleteProxy,
    FinishProxy,
    MarkDisrupted,
    ProxyStep,
    ReleaseProxy,
    ShowDelegateStatus,
    ShowWaitReason,
)
from mcs.names import format_virtual_node_name
from mcs.runtime.log_fields import get_proxy_log_fields
from mcs.runtime.optional_writes import may_be_refusal
from mcs.runtime.pod_writes import get_pod_key, require_version
from mcs.runtime.timestamps import format_metav1_time

# If the watch has not reported a deletion after this time, the proxy is assumed to still exist.
DELETION_TIMEOUT_S: Final = 10.0

_logger = logging.getLogger(__name__)


class ProxyWriter:
    """A client that performs the reconciliation steps for proxies on the API server."""

    def __init__(self, context: AgentContext) -> None:
        self.refused = RefusedMetadataTracker(context)
        self._states = PodStateWriter(context.cluster, context.keys)
        self._nodes = context.nodes
        self._cluster = context.cluster
        self._pods = context.pods
        self._keys = context.keys
        self._clock = context.clock
        # The updated proxies that the API server returned and the informer has not seen yet, by
        # uid.
        self._written: dict[str, Pod] = {}
        # The monotonic time at which this process deleted each proxy, by uid.
        self._deleted: dict[str, float] = {}

    def get_latest_proxy(self, uid: str) -> Pod | None:
        """Return the latest known state of a proxy, or None if it is gone."""
        deleted_s = self._deleted.get(uid)
        if deleted_s is not None and self._clock.monotonic() - deleted_s < DELETION_TIMEOUT_S:
            return None
        return self._written.get(uid) or self._pods.proxies.get(uid)

    def on_pod(self, uid: str, pod: Pod | None) -> None:
        """Handle a watch event by dropping the cached pod, unless the cached pod is newer.

        `pod` is the pod from the event, or None for a deletion.
        """
        written = self._written.get(uid)
        if pod is None or (written is not None and not _is_older(pod, written)):
            self._written.pop(uid, None)
        if pod is None:
            self._deleted.pop(uid, None)

    def forget(self, uid: str) -> None:
        """Drop the cached result of a proxy's last update, so that the informer's copy is used."""
        self._written.pop(uid, None)

    def build_patch(
        self, step: ProxyStep, proxy: Pod, *, reachable: bool, unready: Condition | None = None
    ) -> Json | None:
        """Return a proxy's status patch for a reconciliation step, or None if nothing changes.

        Args:
            step: The reconciliation step.
            proxy: The current state of the proxy.
            reachable: Whether this cluster can reach the delegate's IP address directly.
            unready: A `Ready` condition that explains why Services cannot reach the delegate.
        """
        at = format_metav1_time(self._clock.now())
        match step:
            case ShowDelegateStatus():
                return proxy_status.build_proxy_status_patch(
                    proxy,
                    step.delegate,
                    self._keys,
                    at=at,
                    reachable=reachable,
                    unready=unready,
                    waits=step.waits,
                    host_ip=self._get_host_ip(proxy),
                )
            case ShowWaitReason():
                return scheduled_condition.build_waiting_condition_patch(
                    proxy, reason=step.reason, message=step.message, at=at
                )
            case FinishProxy():
                return proxy_status.build_terminal_phase_patch(
                    proxy, step.phase, reason=step.reason, message=step.message, at=at
                )
            case MarkDisrupted():
                return proxy_status.build_disruption_patch(
                    proxy, reason=step.reason, message=step.message, at=at
                )
            case ReleaseProxy():
                return proxy_status.build_release_patch(
                    proxy,
                    self._keys,
                    at=at,
                    delegate=step.delegate,
                    end=step.end,
                    message=step.why,
                )
            case BindProxy() | CollectWorkflowResults() | DeleteProxy():
                return None
            case _:
                assert_never(step)

    def _get_host_ip(self, proxy: Pod) -> str:
        """Return the address of a proxy's virtual node, or "" if there is no such address."""
        node = self._nodes.virtual.get(proxy.spec.node_name or "")
        return get_kubelet_ip(node) if node is not None else ""

    async def write(self, step: ProxyStep, proxy: Pod, patch: Json | None) -> Pod:
        """Apply one reconciliation step to a proxy on the API server, and return the updated pod.

        Raises:
            NotFound: The proxy is gone.
            Conflict: The proxy is already bound, or another pod has taken its name.
        """
        if isinstance(step, BindProxy):
            return await self._bind(proxy, step.node)
        if patch is not None:
            if isinstance(step, ShowWaitReason | ShowDelegateStatus) and not proxy.spec.node_name:
                # The pod can lose its gate and start in this cluster at any time. A late patch must
                # not overwrite what kube-scheduler or the kubelet has written by then.
                patch = require_version(patch, proxy)
            elif has_condition(proxy, FORCE_DELETED) and isinstance(step, ShowDelegateStatus):
                # The webhook sets this condition just before the deletion is stored. The pod may
                # become ready again only if the deletion has not happened.
                patch = require_version(patch, proxy)
            proxy = await self._patch_status(proxy, patch, type(step).__name__)
        if isinstance(step, DeleteProxy):
            await self._delete(proxy, None)
        elif isinstance(step, MarkDisrupted):
            if exemption := await prepare_retry_exemption(self._cluster, proxy):
                proxy = await self._patch_status(proxy, exemption, type(step).__name__)
        elif isinstance(step, ReleaseProxy) and step.delete:
            await self._delete(proxy, 0)
            self._remember_deletion(proxy)
        return proxy

    async def _bind(self, proxy: Pod, node: str) -> Pod:
        if get_pod_state(proxy, self._keys) in UNDECIDED_STATES:
            proxy = self._remember(await self._states.prepare_binding(proxy))
        # The API server copies the annotations of a Binding to the pod, which saves a request.
        is_remote = node != format_virtual_node_name(self._pods.home)
        cost = build_deletion_cost_annotation(proxy) if is_remote else None
        try:
            await self._states.bind(proxy, node, cost)
        except ClusterError as error:
            if not cost or isinstance(error, Conflict | NotFound) or not may_be_refusal(error):
                raise
            await self._states.bind(proxy, node)
        fields = get_proxy_log_fields(proxy)
        _logger.debug("bound proxy %s to node %s", get_pod_key(proxy), node, extra=fields)
        bound = msgspec.structs.replace(
            proxy, spec=msgspec.structs.replace(proxy.spec, node_name=node)
        )
        return self._remember(bound)

    async def _patch_status(self, proxy: Pod, patch: Json, step: str) -> Pod:
        written, refused = await self._states.write_status(proxy, patch)
        if refused:
            self.refused.record(proxy, refused)
        phase, fields = written.status.phase, get_proxy_log_fields(proxy)
        _logger.debug("patched proxy %s (%s): %s", get_pod_key(proxy), step, phase, extra=fields)
        return self._remember(written)

    async def _delete(self, proxy: Pod, grace_s: int | None) -> None:
        meta = proxy.metadata
        await self._cluster.delete(
            PODS, meta.name, namespace=meta.namespace, uid=meta.uid, grace_s=grace_s
        )
        _logger.debug("deleted proxy %s", get_pod_key(proxy), extra=get_proxy_log_fields(proxy))

    def _remember_deletion(self, proxy: Pod) -> None:
        """Treat the proxy as gone, although the watch may still deliver older events for it."""
        uid = proxy.metadata.uid
        if uid in self._pods.proxies:
            self._deleted[uid] = self._clock.monotonic()

    def _remember(self, written: Pod) -> Pod:
        """Cache an updated proxy, unless the watch has already reported its update or deletion."""
        uid = written.metadata.uid
        cached = self._pods.proxies.get(uid)
        if cached is not None and _is_older(cached, written):
            self._written[uid] = written
        return written


def _is_older(pod: Pod, other: Pod) -> bool:
    """Return whether `pod` is an earlier version of the same pod than `other`."""
    # The response to a Binding has no resourceVersion, so a proxy that this process has just bound
    # still has its old version. A pod never loses its node, so the unbound copy is the older copy.
    if bool(pod.spec.node_name) != bool(other.spec.node_name):
        return not pod.spec.node_name
    return _parse_version(pod) < _parse_version(other)


def _parse_version(pod: Pod) -> int:
    """Return a pod's resourceVersion as an integer, which grows with each change (KEP 5504)."""
    text = pod.metadata.resource_version
    return int(text) if text.isdigit() else 0
