"""A target asks the source of a delegate whether it may be evicted.

Disruption budgets are in the source cluster and select proxies. So when a node of the target is
drained, the source evicts the delegate's proxy first, as its budgets allow; the proxy is deleted,
and its owner replaces it. If they do not, or the source does not answer, the eviction is refused
with status 429, as by a budget in the target.
"""

from __future__ import annotations

import logging
from typing import Final

import msgspec

from mcs.agent.context import AgentContext
from mcs.errors import Busy, ClusterError, NotFound, Unavailable
from mcs.events import subjects
from mcs.kubernetes.admission.eviction_review import EvictionReview, eviction_review
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import PODS, Pod
from mcs.kubernetes.observations import phase_of
from mcs.kubernetes.pods.ownership import owner
from mcs.names import Keys, split_placement, virtual_node
from mcs.ports import Cluster, Requests
from mcs.runtime.control.responder import answer
from mcs.runtime.log_fields import proxy_fields
from mcs.runtime.pod_writes import key_of, post_to_pod

EVICT: Final = "evict"
TIMEOUT_S: Final = 8.0  # the API server waits ten seconds for the webhook
_OK: Final = 200
_BAD_REQUEST: Final = 400
_encode: Final = msgspec.json.Encoder().encode

_logger = logging.getLogger(__name__)


class EvictionRequest(msgspec.Struct, frozen=True, kw_only=True):
    """What a target asks a source: evict the proxy with this uid."""

    uid: str
    namespace: str
    name: str
    dry_run: bool = False


class EvictionReviewer:
    """Reviews evictions of pods in target ``name``. ``requests`` is None until NATS was found."""

    def __init__(
        self, name: str, cluster: Cluster, keys: Keys, requests: Requests | None = None
    ) -> None:
        self.requests = requests
        self._name = name
        self._cluster = cluster
        self._keys = keys

    async def answer(self, body: bytes) -> tuple[int, bytes]:
        """HTTP status and body of the response to an AdmissionReview."""
        try:
            review = eviction_review(body)
        except (msgspec.DecodeError, UnicodeError) as error:
            return _BAD_REQUEST, _encode({"message": f"not a review of an eviction: {error}"})
        try:
            refusal = await self._refusal(review)
        except ClusterError as error:
            _logger.warning("eviction of pod %s: %s", review.pod, error)
            refusal = f"pod {review.pod} cannot be read: {error.message}"
        return _OK, review.answer(refusal)

    async def _refusal(self, review: EvictionReview) -> str:
        """Why the pod may not be evicted now; empty if it may."""
        try:
            pod = await self._cluster.get(PODS, review.pod.name, namespace=review.pod.namespace)
        except NotFound:
            return ""
        owned = owner(pod, self._keys)
        if owned is None or pod.metadata.deletion_timestamp or phase_of(pod).ended:
            return ""
        annotations = pod.metadata.annotations or {}
        request = EvictionRequest(
            uid=split_placement(owned.placement)[0],
            namespace=annotations.get(self._keys.proxy_namespace, ""),
            name=annotations.get(self._keys.proxy_name, ""),
            dry_run=review.dry_run,
        )
        subject = subjects.control(owned.source, self._name, EVICT)
        try:
            if self.requests is None:
                raise Unavailable("NATS was not found yet")
            answer = await self.requests.ask(subject, _encode(request), timeout_s=TIMEOUT_S)
            return answer.decode(errors="replace")
        except Unavailable:
            return (
                f"pod {review.pod} runs for {request.namespace}/{request.name} of cluster "
                f"{owned.source}, which does not answer, so its disruption budgets are unknown: "
                f"try again when it does"
            )


class ProxyEvictor:
    """Answers the eviction requests of all targets to this source."""

    def __init__(self, context: AgentContext) -> None:
        self._name = context.name
        self._cluster = context.cluster
        self._pods = context.pods
        self._requests = context.requests

    async def run(self) -> None:
        """Answer requests, until cancelled.

        Raises:
            Unavailable: there is no connection.
        """
        await self._pods.synced.wait()
        await answer(self._requests, self._name, EVICT, self._reply)

    async def _reply(self, target: str, data: bytes) -> bytes:
        request = msgspec.json.decode(data, type=EvictionRequest)
        proxy = self._pods.proxies.get(request.uid)
        if proxy is None or proxy.metadata.deletion_timestamp:
            return b""
        if proxy.spec.node_name != virtual_node(target):
            return b""  # it runs nothing there that a budget could count
        return (await self._evict(proxy, dry_run=request.dry_run)).encode()

    async def _evict(self, proxy: Pod, *, dry_run: bool) -> str:
        """Evict the proxy; returns why that is refused, or nothing."""
        metadata = proxy.metadata
        where = f"pod {key_of(proxy)} of cluster {self._name}"
        options: dict[str, object] = {"preconditions": {"uid": metadata.uid}}
        if dry_run:
            options["dryRun"] = ["All"]
        eviction: Json = {
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": metadata.name, "namespace": metadata.namespace},
            "deleteOptions": options,
        }
        try:
            await post_to_pod(self._cluster, proxy, "eviction", eviction)
        except NotFound:
            return ""
        except Busy as error:
            return f"{where}: {error.message}"
        except ClusterError as error:
            _logger.warning("%s cannot be evicted: %s", where, error, extra=proxy_fields(proxy))
            return f"{where} cannot be evicted: {error.message}"
        _logger.info(
            "evicted %s, whose delegate is being evicted", where, extra=proxy_fields(proxy)
        )
        return ""
