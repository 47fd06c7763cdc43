"""Computes answers that describe only the namespaces which a user may read.

An answer may also describe what all tenants share: the clusters, their nodes and their total usage.
"""

from __future__ import annotations

import logging
import zlib
from collections.abc import Callable
from typing import Final, NamedTuple

import msgspec

from mcs.durations import SECOND_NS
from mcs.errors import (
    BadGroup,
    BadManifest,
    BadName,
    BadQuantity,
    BadSettings,
    McsError,
    NoSuchMoment,
)
from mcs.planning.ask.report import AskReport, build_ask_report
from mcs.projections.run_history import parse_timestamp
from mcs.projections.state import State
from mcs.query.ask import discover_pods, simulate_pods
from mcs.query.errors import NotInLog
from mcs.query.listings.claims import list_claims
from mcs.query.listings.pods import list_pods
from mcs.query.pods.references import PodOrWorkload
from mcs.query.progress import ignore_progress_or_notice
from mcs.query.scoped.manifests import refuse_pods_in_other_namespaces, unpack_manifest
from mcs.query.scoped.messages import (
    MAX_ANSWER_BYTES,
    AskQuery,
    ClaimsQuery,
    PodsQuery,
    ScopedClaimList,
    ScopedPodList,
    ScopedQuery,
    WhyQuery,
)
from mcs.query.why.answer import WhyAnswer
from mcs.query.why.answers import answer_in_namespace
from mcs.runtime.control.queries import MAX_BODY_BYTES, QueryResponse, build_error_response

_USER_ERRORS: Final = (
    *(BadGroup, BadManifest, BadName, BadQuantity, BadSettings),
    *(NoSuchMoment, NotInLog),
)
"""The errors whose messages are safe to show, because they reveal no other namespace."""
# A namespace and its pods can get their creation times from different API server replicas, whose
# clocks can differ. A pod may therefore appear to be this much older than its own namespace.
_API_SERVER_CLOCK_SKEW_NS: Final = 5 * SECOND_NS
_MAX_ERROR_LENGTH: Final = 4000
_SIZE_REMEDIES: Final = {AskQuery: "pass fewer objects", ClaimsQuery: "list one namespace"}
_SEE_SERVER_LOG: Final = "ask your administrator to read the log of the Deployment mcs-query-server"

_logger = logging.getLogger(__name__)


class QueryScope(NamedTuple):
    """The pods that an answer may describe.

    Attributes:
        source: The cluster in which the pods were created.
        namespace: The namespace of the pods, or None for all namespaces of that cluster.
        created_ns: The Unix time at which the namespace was created, or 0 if it is not known.
    """

    source: str
    namespace: str | None
    created_ns: int = 0

    @property
    def oldest_pod_ns(self) -> int:
        """The earliest creation time, as Unix time, of the pods that the user may see.

        An older pod belonged to a deleted namespace with the same name, and must be hidden. The
        state keeps such a pod until its target cluster has confirmed that the pod is gone.
        """
        return max(0, self.created_ns - _API_SERVER_CLOCK_SKEW_NS)


def compute_response(
    state: State, time_ns: int, scope: QueryScope, query: ScopedQuery
) -> QueryResponse:
    """Answer a query, or describe why it failed. This function can modify `state`.

    `time_ns` is the Unix time that the state belongs to.
    """
    return build_response(lambda: _compute_answer(state, time_ns, scope, query), query)


def build_response(compute: Callable[[], object], query: ScopedQuery) -> QueryResponse:
    """Return the response with the answer that `compute` returns, or with its error."""
    try:
        encoded = msgspec.json.encode(compute())
        body = zlib.compress(encoded)
    except MemoryError:
        return build_error_response(
            BadSettings,
            "the query needs more memory than the query server allows: ask for less, or run the "
            "command with NATS credentials",
        )
    except Exception as error:  # noqa: BLE001 (reported to the user and logged)
        return describe_failure(error)
    if len(body) > MAX_BODY_BYTES or len(encoded) > MAX_ANSWER_BYTES:
        remedy = _SIZE_REMEDIES.get(type(query), "select fewer pods")
        return build_error_response(
            BadSettings,
            f"the compressed answer exceeds the limit of {MAX_BODY_BYTES >> 10} KiB: {remedy}",
        )
    return QueryResponse(body=body)


def describe_failure(error: Exception) -> QueryResponse:
    """Convert an exception to a response that reveals nothing about other namespaces."""
    if isinstance(error, _USER_ERRORS):
        return build_error_response(type(error), str(error)[:_MAX_ERROR_LENGTH])
    # The message of an unexpected error could mention objects of any namespace. Write the message
    # to the server's log, and send the user only the type of the error.
    _logger.error("cannot answer a query", exc_info=error)
    kind = type(error) if isinstance(error, McsError) else McsError
    return build_error_response(
        kind, f"the query server failed with {type(error).__name__}: {_SEE_SERVER_LOG}"
    )


def _compute_answer(
    state: State, time_ns: int, scope: QueryScope, query: ScopedQuery
) -> ScopedPodList | ScopedClaimList | WhyAnswer | AskReport:
    # `PodFilter` treats an empty source or namespace as a wildcard, which would reveal the pods of
    # other tenants. Make sure that neither is empty.
    assert scope.source
    assert scope.namespace != ""
    if isinstance(query, PodsQuery):
        return _list_pods(state, time_ns, scope, query)
    if isinstance(query, ClaimsQuery):
        return _list_claims(state, time_ns, scope)
    if isinstance(query, WhyQuery):
        return _explain(state, time_ns, scope, query)
    assert isinstance(query, AskQuery)
    return _simulate(state, scope, query)


def _list_pods(state: State, time_ns: int, scope: QueryScope, query: PodsQuery) -> ScopedPodList:
    if query.filter.source not in {"", scope.source}:
        raise BadSettings(
            f"this kubeconfig gives access only to the pods that were created in {scope.source}: "
            "remove --source, or use the kubeconfig of the other cluster"
        )
    selected = msgspec.structs.replace(
        query.filter, source=scope.source, namespace=scope.namespace or query.filter.namespace
    )
    rows = [
        row
        for row in list_pods(state, selected)
        if (parse_timestamp(row.created) or 0) >= scope.oldest_pod_ns // SECOND_NS
    ]
    return ScopedPodList(time_ns=time_ns, source=scope.source, pods=rows)


def _list_claims(state: State, time_ns: int, scope: QueryScope) -> ScopedClaimList:
    rows = list_claims(state, source=scope.source, namespace=scope.namespace or "")
    # Retained data outlives its namespace, so it can belong to an earlier namespace with the same
    # name. Like a Released PersistentVolume, it is visible only with access to the whole cluster.
    visible = [row for row in rows if scope.namespace is None or not row.is_unclaimed]
    return ScopedClaimList(time_ns=time_ns, claims=visible)


def _explain(state: State, time_ns: int, scope: QueryScope, query: WhyQuery) -> WhyAnswer:
    if scope.namespace is None:
        raise BadSettings("`mcs why` needs the namespace of the pod: use --namespace")
    reference = PodOrWorkload(namespace=scope.namespace, name=query.name, kind=query.kind)
    return answer_in_namespace(
        state, scope.source, reference, time_ns=time_ns, created_since_ns=scope.oldest_pod_ns
    )


def _simulate(state: State, scope: QueryScope, query: AskQuery) -> AskReport:
    documents = unpack_manifest(query.manifest)
    contents = discover_pods(
        documents, query.default_namespace, query.podless_kinds, ignore_progress_or_notice
    )
    if scope.namespace is not None:
        refuse_pods_in_other_namespaces(contents, scope.namespace)
    result = simulate_pods(
        state,
        contents,
        cluster=scope.source,
        assume_elected=query.assume_elected,
        own_namespace_only=True,
    )
    return build_ask_report(result)
