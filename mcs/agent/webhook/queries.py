"""The webhook that answers PlacementQueries by forwarding them to the query server.

The API server calls this webhook only for users who may list the pods that a query is about (see
`mcs.admission.placement_queries`). The secret path of the webhook proves that a request
comes from the API server.
"""

from __future__ import annotations

import logging
from datetime import datetime
from typing import Final

import msgspec

from mcs.admission.placement_queries import PlacementQuerySpec, PlacementQueryStatus
from mcs.admission.review_response import decode_review_request, encode_review_response
from mcs.errors import BadName, BadSettings, Busy, ClusterError, NotFound, Unavailable
from mcs.kubernetes.kinds import NAMESPACES
from mcs.names import is_namespace_name
from mcs.ports import Clock, Cluster, RequestReplyClient
from mcs.runtime.control.queries import (
    QueryKind,
    QueryRequest,
    QueryResponse,
    build_error_response,
    forward_query,
)

# Each query in progress uses a connection and a few megabytes in the agent, which must also keep
# admitting pods. The agent refuses queries beyond this limit instead of queueing them, and `kubectl
# mcs` retries a refused query.
MAX_OPEN_QUERIES: Final = 12
# This limit is per namespace and not per user, because a team can create many ServiceAccounts.
MAX_OPEN_QUERIES_PER_NAMESPACE: Final = 4
_OK: Final = 200
_BAD_REQUEST: Final = 400

_logger = logging.getLogger(__name__)


class QueryAdmissionHandler:
    """An admission handler that writes the answer to a PlacementQuery into its status.

    Attributes:
        requests: The connection to NATS, or None until it is established.
    """

    def __init__(self, name: str, cluster: Cluster, clock: Clock) -> None:
        self.requests: RequestReplyClient | None = None
        self._name = name
        self._cluster = cluster
        self._clock = clock
        # This list holds the namespace of each query in progress, so a namespace can appear several
        # times.
        self._open: list[str] = []

    async def review(self, body: bytes) -> tuple[int, bytes]:
        """Handle an AdmissionReview, and return the HTTP status and the response body."""
        try:
            request = decode_review_request(body)
        except (msgspec.DecodeError, UnicodeError) as error:
            return _BAD_REQUEST, msgspec.json.encode(
                {"message": f"not an AdmissionReview: {error}"}
            )
        try:
            # The API server checks the CRD's schema only after it has called the mutating webhooks,
            # so the spec can still be invalid here.
            spec = msgspec.convert((request.object or {}).get("spec"), PlacementQuerySpec)
        except msgspec.ValidationError as error:
            response = build_error_response(BadSettings, f"invalid PlacementQuery: {error}")
        else:
            response = await self._answer_within_limits(spec)
        status = PlacementQueryStatus(
            answer=response.body, reason=response.error_kind, message=response.error
        )
        patch = [{"op": "add", "path": "/status", "value": status}]
        return _OK, encode_review_response(request.uid, patch=patch)

    async def _answer_within_limits(self, spec: PlacementQuerySpec) -> QueryResponse:
        if (
            len(self._open) >= MAX_OPEN_QUERIES
            or self._open.count(spec.pod_namespace) >= MAX_OPEN_QUERIES_PER_NAMESPACE
        ):
            return build_error_response(
                Busy, f"mcs is answering too many queries in cluster {self._name}: try again later"
            )
        self._open.append(spec.pod_namespace)
        try:
            return await self._answer(spec)
        finally:
            self._open.remove(spec.pod_namespace)

    async def _answer(self, spec: PlacementQuerySpec) -> QueryResponse:
        if spec.command not in list(QueryKind):
            return build_error_response(
                BadSettings,
                f"the mcs agent of cluster {self._name} does not support this command: ask your "
                "administrator to upgrade mcs",
            )
        if self.requests is None:
            return build_error_response(
                Unavailable,
                f"the mcs agent of cluster {self._name} is not connected to NATS yet: try again, "
                "or ask your administrator to run `mcs check`",
            )
        namespace = spec.pod_namespace
        # Validate the namespace name, because the agent puts the name into a URL that it requests
        # with its own permissions. RBAC does not validate the name: for a user who may list pods in
        # the whole cluster, RBAC authorizes any text as the namespace.
        if namespace and not is_namespace_name(namespace):
            return build_error_response(
                BadName,
                f"{namespace[:100]!r} is not a valid namespace name: use at most 63 lower-case "
                "letters, digits and '-'",
            )
        try:
            created_ns = await self._read_creation_time_ns(namespace) if namespace else 0
        except ClusterError as error:
            _logger.warning("cannot read a namespace to answer a query: %s", error)
            return build_error_response(
                Unavailable,
                f"the mcs agent of cluster {self._name} cannot read namespace {namespace}: try "
                "again, or ask your administrator to run `mcs check`",
            )
        request = QueryRequest(
            kind=QueryKind(spec.command),
            namespace=namespace,
            all_namespaces=not namespace,
            namespace_created_ns=created_ns,
            body=spec.arguments,
        )
        return await forward_query(self.requests, self._name, request)

    async def _read_creation_time_ns(self, name: str) -> int:
        """Return when a namespace was created, or the current time if it does not exist.

        A deleted namespace with the same name may have belonged to another team, so an answer must
        not include anything from before the returned time.
        """
        try:
            created = (await self._cluster.get(NAMESPACES, name)).metadata.creation_timestamp
        except NotFound:
            created = None
        created_s = datetime.fromisoformat(created).timestamp() if created else self._clock.now()
        return int(created_s) * 10**9
