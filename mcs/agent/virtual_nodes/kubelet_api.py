"""Answers what API servers ask the kubelets of virtual nodes: logs, exec, attach, port-forward.

The pod runs in another cluster, whose agent opens the same request at its own API server.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.peers.pod_streams import PodStreamRequest, TextResponse
from mcs.agent.peers.usage import fetch_usage
from mcs.agent.virtual_nodes.kubelet_authorization import KubeletAuthorization
from mcs.errors import NoAnswer, Refused, Unavailable
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.nodes import kubelet_api
from mcs.kubernetes.nodes.kubelet_api import PodRequest
from mcs.kubernetes.nodes.resource_metrics import exposition
from mcs.names import VIRTUAL_NODE_PREFIX
from mcs.ports import Exchange, HttpRequest

_NO_MACHINE: Final = {"/metrics", "/metrics/cadvisor", "/metrics/probes"}
"""Metrics of a kubelet and its machine. Prometheus raises an alert if it does not get them."""


class KubeletApi:
    """The API of all virtual nodes in this cluster. ``last_seen`` says when a target's last
    heartbeat came, for people.
    """

    def __init__(
        self,
        context: AgentContext,
        authorization: KubeletAuthorization,
        last_seen: Callable[[str], str],
    ) -> None:
        self._authorization = authorization
        self._pods = context.pods
        self._sealed = context.sealed
        self._streams = context.streams
        self._last_seen = last_seen

    async def answer(
        self, node: str, request: HttpRequest, certificate: Mapping[str, Any] | None
    ) -> Exchange:
        """Answer a request to virtual node ``node``; ``certificate`` is the client's."""
        if refusal := await self._authorization.refusal(node, request, certificate):
            return TextResponse(*refusal)
        if request.target == "/healthz":
            return TextResponse(200, "ok")
        if request.target in _NO_MACHINE:
            return TextResponse(200, "")
        target = node.removeprefix(VIRTUAL_NODE_PREFIX)
        if request.target == "/metrics/resource":
            return await self._usage(node, target)
        asked = kubelet_api.parse(request.method, request.target, request.headers)
        if asked is None:
            return TextResponse(404, "404 page not found")
        pod = self._pod(node, asked)
        if pod is None:
            return TextResponse(400, f'pod "{asked.pod}" has no containers: nothing runs on {node}')
        return await self._ask(target, pod, asked)

    async def _usage(self, node: str, target: str) -> Exchange:
        """What the pods of a virtual node use."""
        try:
            found = await fetch_usage(self._sealed, target)
        except Unavailable as error:
            return self._failed(target, error)
        proxies = ((uid, self._pods.proxies.get(uid)) for uid in found)
        used = {
            (pod.metadata.namespace, pod.metadata.name): found[uid]
            for uid, pod in proxies
            if pod is not None and pod.spec.node_name == node
        }
        return TextResponse(200, exposition(used))

    def _pod(self, node: str, asked: PodRequest) -> Pod | None:
        wanted = asked.namespace, asked.pod, node
        for pod in self._pods.proxies.values():
            if (pod.metadata.namespace, pod.metadata.name, pod.spec.node_name) == wanted:
                return pod
        return None

    async def _ask(self, target: str, pod: Pod, asked: PodRequest) -> Exchange:
        question = msgspec.msgpack.encode(PodStreamRequest(pod.metadata.uid, asked))
        try:
            return await self._streams.open(target, question)
        except Unavailable as error:
            return self._failed(target, error)

    def _failed(self, target: str, error: Unavailable) -> Exchange:
        """The answer while a target cannot be asked, or refuses."""
        match error:
            case Refused():
                text = str(error)
            case NoAnswer():
                text = (
                    f"cluster {target}, where the pod runs, does not answer; its last heartbeat "
                    f"came at {self._last_seen(target) or 'an unknown time'}"
                )
            case _:
                text = f"the agent of this cluster does not reach NATS: {error}"
        return TextResponse(500, text)
