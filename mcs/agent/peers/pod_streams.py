"""Serves logs, exec, attach and port-forward of delegates to the clusters that they come from.

A cluster reaches only its own delegates. The API server decides what else is allowed: the agent may
read logs where it may create delegates, and connect to pods only in namespaces where it is bound to
``EXEC_ROLE``. Each connection leaves an event in the log; of those to ports, one a minute does.
"""

from __future__ import annotations

import logging
import re
from typing import Final

import msgspec

from mcs.agent.context import AgentContext
from mcs.errors import ClusterError, Unavailable
from mcs.events.observations import DelegateConnected
from mcs.events.subjects import delegate_channel
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.nodes.kubelet_api import PodRequest, Subresource, passed
from mcs.kubernetes.pods.ownership import owner
from mcs.names import EXEC_ROLE
from mcs.ports import Exchange, HttpRequest, HttpResponse
from mcs.runtime.pod_writes import key_of

TEXT: Final = (("content-type", "text/plain; charset=utf-8"),)
RECORDED_S: Final = 60.0  # a page opens a dozen connections to its port
_ERROR_BYTES: Final = 64 * 1024
_REMEDY: Final = (
    ". The cluster where the pod runs allows this with: kubectl create rolebinding {role} "
    "--namespace {namespace} --clusterrole {role} --serviceaccount {agent}"
)

_AGENT: Final = re.compile(r'User "system:serviceaccount:([a-z0-9.-]+:[a-z0-9.-]+)"')

_logger = logging.getLogger(__name__)


class PodQuestion(msgspec.Struct, frozen=True, array_like=True):
    """A request for the newest delegate of the proxy with this uid."""

    proxy: str
    request: PodRequest


class TextAnswer:
    """An ``Exchange`` that was answered with a text, as kubelets answer errors. API servers show a
    text to people only if it comes with status 400 or 500.
    """

    def __init__(self, status: int, text: str) -> None:
        self.response = HttpResponse(status, TEXT)
        self._rest = text.encode()

    async def read(self) -> bytes:
        """See ``mcs.ports.Connection.read``."""
        found, self._rest = self._rest, b""
        return found

    async def write(self, data: bytes) -> None:
        """See ``mcs.ports.Connection.write``."""

    async def close(self) -> None:
        """See ``mcs.ports.Connection.close``."""


class PodStreams:
    """Answers requests about the delegates in this cluster."""

    def __init__(self, context: AgentContext) -> None:
        self._cluster = context.cluster
        self._pods = context.pods
        self._publisher = context.publisher
        self._keys = context.keys
        self._streams = context.streams
        self._clock = context.clock
        self._minute = 0.0
        self._recorded = set[str]()  # placements with a connection to a port in this minute

    async def run(self) -> None:
        """Serve, until cancelled."""
        await self._pods.synced.wait()  # else each pod would seem not to exist
        await self._streams.serve(self.open)

    async def open(self, source: str, question: bytes) -> Exchange:
        """The answer to a ``PodQuestion`` of cluster ``source``."""
        asked = msgspec.msgpack.decode(question, type=PodQuestion)
        request = asked.request
        pod = self._delegate(source, asked.proxy)
        if pod is None:
            return TextAnswer(400, f'pod "{request.pod}" does not exist in its target yet')
        meta = pod.metadata
        try:
            target = request.target(meta.namespace, meta.name)
            # The source's headers may not carry anything but the negotiation of an upgrade.
            exchange = await self._cluster.exchange(
                HttpRequest(request.method, target, passed(request.headers))
            )
            if exchange.response.status < 400:
                if request.subresource is not Subresource.LOG:
                    self._record(source, pod, request)
                return exchange
            text = (await error_text(exchange)).replace(f'"{meta.name}"', f'"{request.pod}"')
            if exchange.response.status == 403:
                named = _AGENT.search(text)
                agent = named[1] if named else "mcs-system:mcs-agent"
                text += _REMEDY.format(namespace=meta.namespace, role=EXEC_ROLE, agent=agent)
            return TextAnswer(500 if exchange.response.status >= 500 else 400, text)
        except (ClusterError, Unavailable) as error:
            return TextAnswer(500, f"the API server of the pod's cluster does not answer: {error}")

    def _delegate(self, source: str, proxy: str) -> Pod | None:
        """The newest delegate of a proxy, if it comes from ``source``."""
        found = [pod for id, pod in self._pods.delegates.items() if id.rpartition(".")[0] == proxy]
        mine = [pod for pod in found if (of := owner(pod, self._keys)) and of.source == source]
        return max(mine, key=lambda pod: pod.metadata.creation_timestamp or "", default=None)

    def _record(self, source: str, pod: Pod, request: PodRequest) -> None:
        of = owner(pod, self._keys)
        assert of is not None, "it was found by its owner"
        if request.subresource is Subresource.PORT_FORWARD:
            minute = self._clock.monotonic() // RECORDED_S
            if minute != self._minute:
                self._minute, self._recorded = minute, set()
            if of.placement in self._recorded:
                return
            self._recorded.add(of.placement)
        event = DelegateConnected(placement=of.placement, subresource=request.subresource)
        self._publisher.offer(delegate_channel(source), event)
        _logger.info("%s opens %s of %s", source, request.subresource, key_of(pod))


class _Status(msgspec.Struct):
    """``v1.Status``."""

    message: str


async def error_text(exchange: Exchange) -> str:
    """The text of an error, as API servers and agents answer it; closes the exchange."""
    body = b""
    try:
        while len(body) < _ERROR_BYTES and (data := await exchange.read()):
            body += data
    finally:
        await exchange.close()
    try:
        return msgspec.json.decode(body, type=_Status).message
    except msgspec.DecodeError:
        return body.decode(errors="replace").strip()
