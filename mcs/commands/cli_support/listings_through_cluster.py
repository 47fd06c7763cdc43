"""Lists pods or claims for a user of `mcs get` who has only a kubeconfig."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from mcs.commands.cli_support.cluster_access import ClusterAccess, run_cluster_query
from mcs.commands.cli_support.listing_output import ListingPrinter
from mcs.commands.cli_support.watching import WatchSession
from mcs.query.get.claims import parse_claim_names, select_requested_claims
from mcs.query.get.pods import (
    build_candidate_filter,
    build_pod_filter,
    parse_pod_names,
    select_requested_pods,
)
from mcs.query.get.request import Listing, ListingRequest
from mcs.query.listings.pods import PodFilter, PodRow

if TYPE_CHECKING:
    from mcs.query.scoped.client import ScopedQueryClient

# With only a kubeconfig, `--watch` sends a request to the API server for every update. To limit
# that load, it polls less often than a watch that reads the event log from NATS.
_WATCH_INTERVAL_S: Final = 2.0


def print_through_cluster(
    access: ClusterAccess,
    kind: str,
    request: ListingRequest,
    printer: ListingPrinter,
    *,
    watch: bool,
) -> None:
    """Request rows through the API server of a cluster, and print them once or as they change."""

    async def fetch(client: ScopedQueryClient) -> Listing:
        if kind == "claim":
            return await _fetch_claims(client, request)
        return await _fetch_pods(client, request, is_watch=watch)

    if not watch:
        printer.print_listing(run_cluster_query(access, fetch))
        return
    session = WatchSession(_WATCH_INTERVAL_S)

    async def follow(client: ScopedQueryClient) -> None:
        while True:
            listing = await fetch(client)
            await session.print_and_wait(partial(printer.print_changes, listing))

    run_cluster_query(access, lambda client: session.run(partial(follow, client)))


async def _fetch_claims(client: ScopedQueryClient, request: ListingRequest) -> Listing:
    namespaces = {each for each, _ in parse_claim_names(request)} or {request.default_namespace}
    answers = [await client.claims(each, request.at) for each in sorted(namespaces)]
    rows = [row for answer in answers for row in answer.claims]
    return select_requested_claims(rows, answers[-1].time_ns, request)


async def _fetch_pods(
    client: ScopedQueryClient, request: ListingRequest, *, is_watch: bool
) -> Listing:
    references = [argument.likeliest for argument in parse_pod_names(request)]
    if not references:
        # The size of an answer is limited, so let the query server apply as many filters as
        # possible before it sends the pods.
        wanted = build_candidate_filter(request) if is_watch else build_pod_filter(request)
        answer = await client.pods(wanted, request.at)
        return _add_node_note(
            select_requested_pods(answer.pods, answer.time_ns, request, list), request
        )

    # The API server authorizes each query for a single namespace, so send a separate query for each
    # namespace.
    namespaces = sorted({each.namespace for each in references})
    names = tuple(each.name for each in references)
    named: list[PodRow] = []
    for namespace in namespaces:
        answer = await client.pods(PodFilter(namespace=namespace, names=names), request.at)
        named += answer.pods
    listing = select_requested_pods(named, answer.time_ns, request, list)
    if not listing.not_found or is_watch:
        return listing
    # A requested pod does not exist. Fetch all pods of the namespace, so that the error message can
    # suggest similar names.
    known = (await client.pods(PodFilter(namespace=namespaces[0]), request.at)).pods
    return select_requested_pods(named, answer.time_ns, request, lambda: known)


def _add_node_note(listing: Listing, request: ListingRequest) -> Listing:
    """If the user passed `--node`, add a note that the node can have pods that are not listed."""
    if not request.node:
        return listing
    note = (
        "The node can also have pods of other namespaces and clusters, or that mcs did not place."
    )
    return replace(listing, notes=(note,))
