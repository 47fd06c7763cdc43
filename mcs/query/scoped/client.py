"""The queries of commands that reach mcs through the API server of a cluster."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import TypeVar

import msgspec

from mcs.errors import BadSettings
from mcs.planning.ask.report import AskReport
from mcs.planning.workloads.discovery import find_workloads
from mcs.query.listings.pods import PodFilter
from mcs.query.pods.references import PodOrWorkload
from mcs.query.scoped.manifests import pack_manifest
from mcs.query.scoped.messages import (
    AskQuery,
    ClaimsQuery,
    PodsQuery,
    ScopedClaimList,
    ScopedPodList,
    ScopedQuery,
    WhyQuery,
    decode_answer,
)
from mcs.query.why.answer import WhyAnswer
from mcs.runtime.control.queries import MAX_BODY_BYTES, QueryKind, QueryRequest, QueryResponse

QuerySender = Callable[[QueryRequest], Awaitable[QueryResponse]]
"""A function that delivers a request to the agent of a cluster, and returns the response."""

_T = TypeVar("_T")


class ScopedQueryClient:
    """A client that sends queries through one cluster's API server, about that cluster's pods.

    Every method raises the error that the query server reports, with its original class. The
    argument `at` is a point in time as the option `--at` accepts it.
    """

    def __init__(self, send: QuerySender) -> None:
        self._send = send

    async def pods(self, selected: PodFilter, at: str = "") -> ScopedPodList:
        """List pods (`mcs get pods`).

        If the filter has no namespace, the user needs permission to list pods in all namespaces.
        """
        query = PodsQuery(filter=selected, at=at)
        return await self._request(QueryKind.PODS, selected.namespace, query, ScopedPodList)

    async def claims(self, namespace: str, at: str = "") -> ScopedClaimList:
        """List the claims of a namespace, or of all namespaces if it is "" (`mcs get claims`)."""
        return await self._request(QueryKind.CLAIMS, namespace, ClaimsQuery(at=at), ScopedClaimList)

    async def why(self, reference: PodOrWorkload, at: str = "") -> WhyAnswer:
        """Explain the status of a pod or a workload (`mcs why`).

        Raises:
            NotInLog: The namespace has no such pod or workload.
        """
        query = WhyQuery(name=reference.name, kind=reference.kind, at=at)
        return await self._request(QueryKind.WHY, reference.namespace, query, WhyAnswer)

    async def ask(
        self,
        documents: Sequence[object],
        *,
        namespace: str,
        at: str = "",
        assume_elected: bool = False,
        podless_kinds: Sequence[str] = (),
    ) -> AskReport:
        """Find out whether the pods of parsed manifests would start (`mcs ask`).

        `namespace` applies to the objects that do not specify one. The user needs access to the
        namespace of the pods, or to all namespaces if the pods are in more than one.

        Raises:
            BadManifest: The manifest is invalid or too large.
        """
        templates = find_workloads(documents, namespace, podless_kinds).templates
        first, *others = {each.namespace for each in templates} or {namespace}
        query = AskQuery(
            manifest=pack_manifest(documents, namespace),
            default_namespace=namespace,
            at=at,
            assume_elected=assume_elected,
            podless_kinds=tuple(podless_kinds),
        )
        return await self._request(QueryKind.ASK, "" if others else first, query, AskReport)

    async def _request(
        self, kind: QueryKind, namespace: str, query: ScopedQuery, answer_type: type[_T]
    ) -> _T:
        body = msgspec.msgpack.encode(query)
        if len(body) > MAX_BODY_BYTES:
            raise BadSettings(
                f"the query is larger than {MAX_BODY_BYTES >> 10} KiB: pass fewer arguments"
            )
        request = QueryRequest(
            kind=kind, namespace=namespace, all_namespaces=not namespace, body=body
        )
        return decode_answer(await self._send(request), answer_type)
