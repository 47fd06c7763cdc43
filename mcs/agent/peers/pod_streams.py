"""The target's side of `kubectl logs`, `exec`, `attach` and `port-forward` for delegates.

A source can reach only its own delegates, and the target's RBAC rules decide the rest. The agent
may read logs wherever it may create delegates. It may connect to pods only in namespaces where it
is bound to `EXEC_ROLE`. Every exec and attach is recorded in the event log. Port forwarding is
recorded at most once a minute for each pod.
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
from mcs.kubernetes.nodes.kubelet_api import (
    PodStreamSubresource,
    PodSubresourceRequest,
    select_upgrade_headers,
)
from mcs.kubernetes.ownership import find_delegate_owner
from mcs.names import EXEC_ROLE
from mcs.ports import HttpExchange, HttpRequest, HttpResponse
from mcs.projections.placement import PlacementStage
from mcs.runtime.pod_writes import get_pod_key

TEXT_HEADERS: Final = (("content-type", "text/plain; charset=utf-8"),)
# Port forwarding to a pod is recorded in the event log at most once in this interval, because one
# web page opens many connections.
RECORD_INTERVAL_S: Final = 60.0
_ERROR_BYTES: Final = 64 * 1024
_LOGS_REMEDY: Final = (
    ". The namespace must be enabled for mcs in the cluster where the pod runs. "
    "To check this, run: mcs check -n {namespace}"
)
_EXEC_REMEDY: Final = (
    ". The cluster where the pod runs allows this with: kubectl create rolebinding {role} "
    "--namespace {namespace} --clusterrole {role} --serviceaccount {agent}"
)

_SERVICE_ACCOUNT_PATTERN: Final = re.compile(
    r'User "system:serviceaccount:([a-z0-9.-]+:[a-z0-9.-]+)"'
)

_logger = logging.getLogger(__name__)


class PodStreamRequest(msgspec.Struct, frozen=True, array_like=True):
    """A request for logs, exec, attach or port forwarding, sent to the target of a remote pod.

    It addresses the newest delegate of the proxy whose uid is `proxy`.
    """

    proxy: str
    request: PodSubresourceRequest


class TextResponse:
    """A fixed plain-text HTTP response, such as a kubelet sends for errors, as an `HttpExchange`.

    An API server shows the text to the user only if the status is 400 or 500.
    """

    def __init__(self, status: int, text: str) -> None:
        self.response = HttpResponse(status, TEXT_HEADERS)
        self._rest = text.encode()

    async def read(self) -> bytes:
        """Return the whole text on the first call, and an empty result afterwards."""
        data, self._rest = self._rest, b""
        return data

    async def write(self, data: bytes) -> None:
        """Discard the data, because the response is fixed."""

    async def close(self) -> None:
        """Do nothing, because there is no connection to close."""


def _format_remedy(subresource: PodStreamSubresource, namespace: str, error: str) -> str:
    """Return the sentence to append to the API server's message for a forbidden request."""
    if subresource is PodStreamSubresource.LOG:
        return _LOGS_REMEDY.format(namespace=namespace)
    match = _SERVICE_ACCOUNT_PATTERN.search(error)
    agent = match[1] if match else "mcs-system:mcs-agent"
    return _EXEC_REMEDY.format(namespace=namespace, role=EXEC_ROLE, agent=agent)


class PodStreamServer:
    """The target's handler for `kubectl logs`, `exec`, `attach` and `port-forward` to delegates."""

    def __init__(self, context: AgentContext) -> None:
        self._name = context.name
        self._placements = context.placements
        self._cluster = context.cluster
        self._pods = context.pods
        self._publisher = context.publisher
        self._keys = context.keys
        self._streams = context.streams
        self._clock = context.clock
        self._minute = 0.0
        # The placements whose port forwarding was already recorded in the current minute.
        self._recorded = set[str]()

    async def run(self) -> None:
        """Serve requests from sources for logs, exec, attach and port-forward until cancelled."""
        # Wait for the pod informer to sync, or requests would fail as if their pod did not exist.
        await self._pods.synced.wait()
        await self._streams.serve(self.open)

    async def open(self, source: str, payload: bytes) -> HttpExchange:
        """Forward an encoded `PodStreamRequest` to the API server, and return the connection."""
        decoded = msgspec.msgpack.decode(payload, type=PodStreamRequest)
        request = decoded.request
        pod = self._find_delegate(source, decoded.proxy)
        if pod is None:
            cause = self._explain_missing_delegate(source, decoded.proxy)
            return TextResponse(400, f'pod "{request.pod}" {cause}')
        meta = pod.metadata
        try:
            target = request.build_path(meta.namespace, meta.name)
            # Of the HTTP headers that the source sent, forward only those that negotiate a protocol
            # upgrade to the API server.
            exchange = await self._cluster.exchange(
                HttpRequest(request.method, target, select_upgrade_headers(request.headers))
            )
            if exchange.response.status < 400:
                if request.subresource is not PodStreamSubresource.LOG:
                    self._record(source, pod, request)
                return exchange
            # The API server's error message names the delegate, but the user knows only the proxy's
            # name. Replace the delegate's name with the proxy's name.
            text = (await read_error_text(exchange)).replace(f'"{meta.name}"', f'"{request.pod}"')
            if exchange.response.status == 403:
                text += _format_remedy(request.subresource, meta.namespace, text)
            return TextResponse(500 if exchange.response.status >= 500 else 400, text)
        except (ClusterError, Unavailable) as error:
            return TextResponse(500, f"cannot reach the API server of the pod's target: {error}")

    def _find_delegate(self, source: str, proxy: str) -> Pod | None:
        """Return the newest delegate of a proxy, provided that it belongs to `source`."""
        delegates = [
            pod for id, pod in self._pods.delegates.items() if id.rpartition(".")[0] == proxy
        ]
        permitted = [
            pod
            for pod in delegates
            if (owned := find_delegate_owner(pod, self._keys)) and owned.source == source
        ]
        return max(permitted, key=lambda pod: pod.metadata.creation_timestamp or "", default=None)

    def _explain_missing_delegate(self, source: str, proxy: str) -> str:
        """Return why a proxy of `source` has no delegate, to follow the pod's name in a message."""
        latest = self._placements.ledger.get_live_placement(proxy) if self._placements else None
        if (
            latest is not None
            and latest.source == source
            and latest.stage is PlacementStage.DECIDED
        ):
            return (
                f"has not been created in cluster {self._name} yet: try again when it has started"
            )
        # The executor forgets a placement some time after its delegate is gone.
        return (
            f"was deleted in cluster {self._name}, where it ran, and its logs were deleted with it"
        )

    def _record(self, source: str, pod: Pod, request: PodSubresourceRequest) -> None:
        owned = find_delegate_owner(pod, self._keys)
        assert owned is not None, "`_find_delegate` returns only pods with an owner"
        if request.subresource is PodStreamSubresource.PORT_FORWARD:
            minute = self._clock.monotonic() // RECORD_INTERVAL_S
            if minute != self._minute:
                self._minute, self._recorded = minute, set()
            if owned.placement in self._recorded:
                return
            self._recorded.add(owned.placement)
        event = DelegateConnected(placement=owned.placement, subresource=request.subresource)
        self._publisher.offer(delegate_channel(source), event)
        _logger.info(
            "cluster %s opened a %s stream to pod %s", source, request.subresource, get_pod_key(pod)
        )


class _Status(msgspec.Struct):
    """The `message` field of a Kubernetes `v1.Status` response."""

    message: str


async def read_error_text(exchange: HttpExchange) -> str:
    """Read the error message from an HTTP response of an API server or agent, and close it."""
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
