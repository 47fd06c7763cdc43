"""Forwarding of delegate evictions to the source, where the PodDisruptionBudgets are.

The budgets select proxies. When a node of the target is drained, the source therefore evicts the
delegate's proxy first, and the proxy's owner replaces it. If a budget forbids that or the source
does not respond, the target denies the eviction with status 429, as a local budget would.
"""

from __future__ import annotations

import logging
from typing import Final

import msgspec

from mcs.admission.eviction_review import EvictionReview, decode_eviction_review
from mcs.agent.context import AgentContext
from mcs.errors import Busy, ClusterError, NotFound, Unavailable
from mcs.events import subjects
from mcs.kubernetes.kinds import PODS, Pod
from mcs.kubernetes.ownership import find_delegate_owner
from mcs.kubernetes.pod_phase import get_phase
from mcs.names import Keys, format_virtual_node_name, split_placement_id
from mcs.ports import Cluster, RequestReplyClient
from mcs.runtime.control.responder import serve_requests
from mcs.runtime.log_fields import get_proxy_log_fields
from mcs.runtime.pod_writes import evict_pod, get_pod_key

EVICTION_TOPIC: Final = "evict"
# How long to wait for the source's response to an eviction request. It must be shorter than the API
# server's webhook timeout of ten seconds.
TIMEOUT_S: Final = 8.0
_OK: Final = 200
_BAD_REQUEST: Final = 400
_encode: Final = msgspec.json.Encoder().encode

_logger = logging.getLogger(__name__)


class EvictionRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A target's request that the source evict the proxy with this uid."""

    uid: str
    namespace: str
    name: str
    dry_run: bool = False


class EvictionAdmissionHandler:
    """An admission handler that allows a delegate's eviction only if its source agrees.

    The source checks its PodDisruptionBudgets by evicting the proxy.

    Attributes:
        requests: The connection to NATS, or None until it is established.
    """

    def __init__(
        self, name: str, cluster: Cluster, keys: Keys, requests: RequestReplyClient | None = None
    ) -> None:
        self.requests = requests
        self._name = name
        self._cluster = cluster
        self._keys = keys

    async def review(self, body: bytes) -> tuple[int, bytes]:
        """Handle an AdmissionReview, and return the HTTP status and the response body."""
        try:
            review = decode_eviction_review(body)
        except (msgspec.DecodeError, UnicodeError) as error:
            return _BAD_REQUEST, _encode({"message": f"not an eviction AdmissionReview: {error}"})
        try:
            refusal = await self._find_denial(review)
        except ClusterError as error:
            _logger.warning("cannot review the eviction of pod %s: %s", review.pod, error)
            refusal = f"cannot read pod {review.pod}: {error.message}"
        return _OK, review.encode_response(refusal)

    async def _find_denial(self, review: EvictionReview) -> str:
        """Return why the eviction is denied, or "" if it is allowed."""
        try:
            pod = await self._cluster.get(PODS, review.pod.name, namespace=review.pod.namespace)
        except NotFound:
            return ""
        owned = find_delegate_owner(pod, self._keys)
        if owned is None or pod.metadata.deletion_timestamp or get_phase(pod).ended:
            return ""
        annotations = pod.metadata.annotations or {}
        request = EvictionRequest(
            uid=split_placement_id(owned.placement)[0],
            namespace=annotations.get(self._keys.proxy_namespace_annotation, ""),
            name=annotations.get(self._keys.proxy_name_annotation, ""),
            dry_run=review.dry_run,
        )
        subject = subjects.build_request_subject(owned.source, self._name, EVICTION_TOPIC)
        try:
            if self.requests is None:
                raise Unavailable("not connected to NATS yet")
            response = await self.requests.ask(subject, _encode(request), timeout_s=TIMEOUT_S)
            return response.decode(errors="replace")
        except Unavailable:
            return (
                f"cannot check the disruption budgets of pod {review.pod}: it is the delegate of "
                f"{request.namespace}/{request.name} in cluster {owned.source}, which does not "
                "respond. Try again later"
            )


class ProxyEvictor:
    """The source's handler for eviction requests from targets."""

    def __init__(self, context: AgentContext) -> None:
        self._name = context.name
        self._cluster = context.cluster
        self._pods = context.pods
        self._requests = context.requests

    async def run(self) -> None:
        """Serve eviction requests until cancelled.

        Raises:
            Unavailable: There is no connection to NATS.
        """
        await self._pods.synced.wait()
        await serve_requests(self._requests, self._name, EVICTION_TOPIC, self._reply)

    async def _reply(self, target: str, data: bytes) -> bytes:
        """Evict the proxy that a target names. Return the reason for a denial, or b"" if none."""
        request = msgspec.json.decode(data, type=EvictionRequest)
        proxy = self._pods.proxies.get(request.uid)
        if proxy is None or proxy.metadata.deletion_timestamp:
            return b""
        if proxy.spec.node_name != format_virtual_node_name(target):
            # The proxy is not bound to the virtual node of the requesting target, so no
            # PodDisruptionBudget counts that target's delegate. Allow the target to evict its
            # delegate, but do not evict the proxy. Evicting the proxy would let one target remove
            # pods that run in other targets.
            return b""
        return (await self._evict(proxy, dry_run=request.dry_run)).encode()

    async def _evict(self, proxy: Pod, *, dry_run: bool) -> str:
        """Evict a proxy, and return why that was denied, or "" on success."""
        subject = f"pod {get_pod_key(proxy)} of cluster {self._name}"
        try:
            await evict_pod(self._cluster, get_pod_key(proxy), proxy.metadata.uid, dry_run=dry_run)
        except NotFound:
            return ""
        # The API server responds with status 429 if a budget forbids the eviction.
        except Busy as error:
            return f"{subject}: {error.message}"
        except ClusterError as error:
            _logger.warning(
                "%s cannot be evicted: %s", subject, error, extra=get_proxy_log_fields(proxy)
            )
            return f"{subject} cannot be evicted: {error.message}"
        _logger.info(
            "evicted %s because its delegate is being evicted",
            subject,
            extra=get_proxy_log_fields(proxy),
        )
        return ""
