"""Selects the claims that `mcs get claims` lists, from the event log or from an agent's answer."""

from __future__ import annotations

from collections.abc import Sequence

from mcs.errors import BadName
from mcs.projections.state import State
from mcs.query.get.not_found import (
    find_similar_names,
    format_time_phrase,
    join_first_names,
    require_cluster,
    suggest_names,
)
from mcs.query.get.request import Listing, ListingRequest, parse_statuses
from mcs.query.get.sorting import sort_rows
from mcs.query.listings.claims import ClaimRow, ClaimStatus, list_claims


def parse_claim_names(request: ListingRequest) -> list[tuple[str, str]]:
    """Return the namespace and the name of each argument. An empty namespace matches all.

    Raises:
        BadName: An argument is neither `NAME` nor `NAMESPACE/NAME`.
    """
    parsed = []
    for text in request.names:
        namespace, _, name = text.rpartition("/")
        if "/" in namespace or not all(text.split("/")):
            raise BadName(f"{text!r} is not the name of a claim: use NAME or NAMESPACE/NAME")
        parsed.append((namespace or request.default_namespace, name))
    return parsed


def list_requested_claims(state: State, time_ns: int, request: ListingRequest) -> Listing:
    """Return the rows that `mcs get claims` lists, based on the scheduler's state.

    Raises:
        NotInLog: The request names a cluster that does not exist.
    """
    rows = list_claims(state)
    # Volumes outlive the event log, so a claim can name a cluster that has never joined this log.
    mentioned = {name for row in rows for name in (row.source, row.cluster)}
    for cluster in (request.source, request.cluster):
        if cluster not in mentioned:
            require_cluster(state, cluster, request.at)
    return select_requested_claims(rows, time_ns, request)


def select_requested_claims(
    known: Sequence[ClaimRow], time_ns: int, request: ListingRequest
) -> Listing:
    """Filter and sort claims as the options and arguments of `mcs get claims` specify."""
    known = [row for row in known if request.source in {"", row.source}]
    statuses = parse_statuses(request.statuses, ClaimStatus) or tuple(ClaimStatus)
    matching = {r for r in known if r.status in statuses and request.cluster in {"", r.cluster}}
    candidates, problems = dict[ClaimRow, None](), []
    for namespace, name in parse_claim_names(request) or [(request.default_namespace, "")]:
        found = [
            r for r in known if namespace in {"", r.namespace} and name in {"", r.name, r.guest}
        ]
        candidates |= dict.fromkeys(found)
        if name and not found:
            problems.append(_describe_missing_claim(namespace, name, known, request.at))
    rows, notes = [row for row in candidates if row in matching], []
    if matching and not (rows or request.names):
        others = join_first_names(sorted({row.namespace for row in matching}))
        notes.append(f"Use -A to list the claims in other namespaces ({others}).")
    return Listing(
        time_ns=time_ns,
        rows=sort_rows("claim", rows, request.sort_by),
        candidates=list(candidates),
        notes=tuple(notes),
        not_found="\n".join(problems),
    )


def _describe_missing_claim(namespace: str, name: str, known: Sequence[ClaimRow], at: str) -> str:
    where = (f" in namespace {namespace}" if namespace else "") + format_time_phrase(at)
    namespaces = {row.name: row.namespace for row in known}
    similar = [f"{namespaces[each]}/{each}" for each in find_similar_names(name, namespaces)]
    remedy = suggest_names(similar) if similar else "check that its namespace is enabled for mcs"
    return f"the event log has no claim {name}{where}: {remedy}"
