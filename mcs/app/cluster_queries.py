"""Delivery of a command's queries to mcs through the API server of a cluster.

See `mcs.admission.placement_queries` for how the API server and the agent handle them.
"""

from __future__ import annotations

import asyncio
import contextlib
import random
from collections.abc import AsyncGenerator
from typing import Final

import msgspec

from mcs.adapters.kubernetes.cluster import KubernetesCluster, connect
from mcs.adapters.kubernetes.login import build_impersonation_headers
from mcs.admission.placement_queries import (
    NOT_AUTHORIZED_MESSAGE,
    QUERY_PLURAL,
    PlacementQuerySpec,
    PlacementQueryStatus,
    get_placement_query_kind,
)
from mcs.errors import Busy, Forbidden, NotFound, NotReady, Unavailable, Unreachable
from mcs.kubernetes.kinds import Metadata
from mcs.names import Keys
from mcs.runtime.control.queries import QueryRequest, QueryResponse

BUSY_RETRY_DELAYS_S: Final = (0.25, 0.5, 1.0, 2.0, 4.0)
"""The average delays before a query is sent again while the agent or the API server is busy."""
_AGGREGATED_DISCOVERY: Final = (
    "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json"
)
_UNAUTHORIZED: Final = 401


class _DiscoveredResource(msgspec.Struct):
    resource: str


class _DiscoveredVersion(msgspec.Struct):
    resources: list[_DiscoveredResource] = []


class _DiscoveredGroup(msgspec.Struct):
    metadata: Metadata
    versions: list[_DiscoveredVersion] = []


class _DiscoveredGroups(msgspec.Struct):
    items: list[_DiscoveredGroup] = []


class PlacementQuerySender:
    """A client that sends each query to an API server as the dry run of a PlacementQuery."""

    def __init__(self, cluster: KubernetesCluster) -> None:
        self._cluster = cluster
        self._keys = Keys()

    async def send(self, request: QueryRequest) -> QueryResponse:
        """Send a query, and return the response of mcs.

        Raises:
            Forbidden: The user may not list the pods that the query is about.
            NotReady: The cluster does not support queries.
            Unavailable: The API server or the agent does not respond, or stays busy.
        """
        spec = PlacementQuerySpec(
            pod_namespace="" if request.all_namespaces else request.namespace,
            command=request.kind,
            arguments=request.body,
        )
        try:
            status = await self._create_with_retries(spec)
        except Busy as error:
            raise Unavailable(error.message) from error
        except Unreachable as error:
            remedy = "log in again" if error.code == _UNAUTHORIZED else "check that kubectl works"
            raise Unavailable(
                f"the request to the API server at {self._cluster.url} failed: {error.message}: "
                f"{remedy}, or choose another cluster with --context"
            ) from error
        return QueryResponse(body=status.answer, error_kind=status.reason, error=status.message)

    async def _create_with_retries(self, spec: PlacementQuerySpec) -> PlacementQueryStatus:
        for delay_s in BUSY_RETRY_DELAYS_S:
            with contextlib.suppress(Busy):
                return await self._create_in_any_group(spec)
            # Randomize the delay, so that commands that were refused at the same time do not all
            # retry at the same time.
            await asyncio.sleep(delay_s * random.uniform(0.5, 1.5))  # noqa: S311 (not a secret)
        return await self._create_in_any_group(spec)

    async def _create_in_any_group(self, spec: PlacementQuerySpec) -> PlacementQueryStatus:
        """Create a PlacementQuery, first in the default API group and then in the discovered group.

        The API group differs from the default if mcs was installed with a custom `--domain`.
        """
        try:
            return await self._create(spec)
        # Both errors can mean that the API group is wrong. The API server authorizes a request
        # before it looks up the resource type, so most users get Forbidden instead of NotFound for
        # a resource type that does not exist.
        except (Forbidden, NotFound) as error:
            if NOT_AUTHORIZED_MESSAGE in error.message:
                raise _build_permission_error(spec.pod_namespace) from error
            group = await self._discover_group()
            if group == self._keys.domain:
                raise Forbidden(
                    f"the API server refused the query: {error.message}: check that your "
                    "kubeconfig has credentials, or ask your administrator to run `mcs check`",
                    code=error.code,
                ) from error
        self._keys = Keys(group)
        return await self._create_in_any_group(spec)

    async def _create(self, spec: PlacementQuerySpec) -> PlacementQueryStatus:
        kind = get_placement_query_kind(self._keys)
        manifest = {"apiVersion": kind.api, "kind": kind.name, "metadata": {"name": "query"}}
        query = await self._cluster.create(kind, manifest | {"spec": spec}, dry_run=True)
        if query.status is None:
            raise Unavailable(
                f"no mcs agent responded in the cluster at {self._cluster.url}: try again, or ask "
                "your administrator to run `mcs check`"
            )
        if query.status.reason == Busy.__name__:
            raise Busy(query.status.message)
        return query.status

    async def _discover_group(self) -> str:
        """Return the API group of PlacementQueries.

        Raises:
            NotReady: The PlacementQuery CRD is not installed in the cluster.
        """
        try:
            body = await self._cluster.fetch("/apis", accept=_AGGREGATED_DISCOVERY)
        except Forbidden:
            # Anonymous users may not use API discovery. Return the API group that was already
            # tried, so that the caller reports why the API server refused the query.
            return self._keys.domain
        groups = {
            resource.resource: group.metadata.name
            for group in msgspec.json.decode(body, type=_DiscoveredGroups).items
            for version in group.versions
            for resource in version.resources
        }
        if QUERY_PLURAL in groups:
            return groups[QUERY_PLURAL]
        if self._keys.domain in groups.values():
            raise NotReady(
                f"mcs in the cluster at {self._cluster.url} does not answer queries, because the "
                "cluster is only a target or its mcs is too old: use --context for the cluster in "
                "which you create pods, or ask your administrator to upgrade mcs"
            )
        raise NotReady(
            f"mcs is not installed in the cluster at {self._cluster.url}, or is too old to answer "
            "queries: choose another cluster with --context, or install or upgrade mcs with "
            "`mcs install`. To try mcs without a cluster, run `mcs demo`."
        )


@contextlib.asynccontextmanager
async def open_query_sender(
    kubeconfig: str, context: str, *, as_user: str = "", as_groups: tuple[str, ...] = ()
) -> AsyncGenerator[PlacementQuerySender, None]:
    """Connect to the cluster of a kubeconfig context, and yield a client for sending queries.

    If `as_user` is set, the client impersonates that user and the groups `as_groups`.

    Raises:
        BadSettings: The kubeconfig or the context is missing or invalid.
    """
    user = {"as": as_user, "as-groups": as_groups} if as_user else {}
    cluster = await connect(kubeconfig, context, impersonation=build_impersonation_headers(user))
    try:
        yield PlacementQuerySender(cluster)
    finally:
        await cluster.close()


def _build_permission_error(namespace: str) -> Forbidden:
    if namespace:
        problem = f"in namespace {namespace}: choose another namespace with -n"
    else:
        problem = "in all namespaces: limit the command to one namespace"
    return Forbidden(
        f"you are not allowed to list pods {problem}, or ask your administrator for access",
        code=403,
    )
