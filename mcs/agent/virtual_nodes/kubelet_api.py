"""The kubelet API of virtual nodes: logs, exec, attach, port-forward and metrics.

A request about a pod is forwarded to the agent of its target, which sends it to its own API server.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.peers.pod_streams import PodStreamRequest, TextResponse
from mcs.agent.peers.usage import fetch_pod_metrics
from mcs.agent.virtual_nodes.kubelet_authorization import KubeletAuthorizer
from mcs.errors import NoAnswer, Refused, Unavailable
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.nodes import kubelet_api
from mcs.kubernetes.nodes.kubelet_api import PodSubresourceRequest
from mcs.kubernetes.nodes.resource_metrics import format_resource_metrics
from mcs.names import VIRTUAL_NODE_PREFIX
from mcs.ports import HttpExchange, HttpRequest

_EMPTY_METRICS_PATHS: Final = {"/metrics", "/metrics/cadvisor", "/metrics/probes"}
"""Metrics paths that get an empty response, because Prometheus alerts if a scrape fails."""


class KubeletApi:
    """The request handler for the kubelet API of all virtual nodes in this cluster.

    `last_seen` returns the time of a target's last heartbeat, for use in error messages.
    """

    def __init__(
        self,
        context: AgentContext,
        authorization: KubeletAuthorizer,
        last_seen: Callable[[str], str],
    ) -> None:
        self._authorization = authorization
        self._pods = context.pods
        self._nodes = context.nodes
        self._sealed = context.sealed
        self._streams = context.streams
        self._last_seen = last_seen

    async def handle_request(
        self, node: str, request: HttpRequest, certificate: Mapping[str, Any] | None
    ) -> HttpExchange:
        """Authorize and handle a request to a virtual node, given the client's certificate."""
        named_node = request.target.rpartition("/")[2]
        is_node_path = (
            named_node in self._nodes.virtual
            and request.target == kubelet_api.format_node_metrics_path(named_node)
        )
        if is_node_path:
            node = named_node
        if refusal := await self._authorization.find_denial(node, request, certificate):
            return TextResponse(*refusal)
        if request.target == "/healthz":
            return TextResponse(200, "ok")
        if request.target in _EMPTY_METRICS_PATHS:
            return TextResponse(200, "")
        target = node.removeprefix(VIRTUAL_NODE_PREFIX)
        if is_node_path or request.target == kubelet_api.RESOURCE_METRICS_PATH:
            return await self._serve_usage(node, target)
        pod_request = kubelet_api.parse_kubelet_request(
            request.method, request.target, request.headers
        )
        if pod_request is None:
            return TextResponse(404, "404 page not found")
        pod = self._find_proxy(node, pod_request)
        if pod is None:
            return TextResponse(
                400, f'pod "{pod_request.pod}" has no containers on virtual node {node}'
            )
        return await self._open_stream(target, pod, pod_request)

    async def _serve_usage(self, node: str, target: str) -> HttpExchange:
        """Return the resource metrics of the pods on a virtual node, in Prometheus format."""
        try:
            usage = await fetch_pod_metrics(self._sealed, target)
        except Unavailable as error:
            return self._build_error(target, error)
        proxies = ((uid, self._pods.proxies.get(uid)) for uid in usage)
        used = {
            (pod.metadata.namespace, pod.metadata.name): usage[uid]
            for uid, pod in proxies
            if pod is not None and pod.spec.node_name == node
        }
        return TextResponse(200, format_resource_metrics(used))

    def _find_proxy(self, node: str, pod_request: PodSubresourceRequest) -> Pod | None:
        wanted = pod_request.namespace, pod_request.pod, node
        for pod in self._pods.proxies.values():
            if (pod.metadata.namespace, pod.metadata.name, pod.spec.node_name) == wanted:
                return pod
        return None

    async def _open_stream(
        self, target: str, pod: Pod, pod_request: PodSubresourceRequest
    ) -> HttpExchange:
        payload = msgspec.msgpack.encode(PodStreamRequest(pod.metadata.uid, pod_request))
        try:
            return await self._streams.open(target, payload)
        except Unavailable as error:
            return self._build_error(target, error)

    def _build_error(self, target: str, error: Unavailable) -> HttpExchange:
        """Return the error response for a target that is unreachable or refuses the request."""
        match error:
            case Refused():
                text = str(error)
            case NoAnswer():
                text = (
                    f"cluster {target}, where the pod runs, does not respond. Its last heartbeat "
                    f"was at {self._last_seen(target) or 'an unknown time'}"
                )
            case _:
                text = f"the agent of this cluster cannot reach NATS: {error}"
        return TextResponse(500, text)
