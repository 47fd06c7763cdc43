"""Lookups of what clusters have reported about claims and storage (see `mcs.events.volumes`)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TypeVar

from mcs.events.event import EventPart
from mcs.events.volumes import (
    GUEST_CLAIM,
    SOURCE_CLAIM,
    STORAGE_CONSENT,
    STORAGE_PROFILE,
    ClaimState,
    GuestState,
    ReportedClaim,
    ReportedGuestClaim,
    StorageConsent,
    StorageProfile,
    format_claim_scope,
    parse_report,
)
from mcs.kubernetes.objects.dependencies import CLAIM
from mcs.projections.claim_indexes import ClaimKey, list_claim_keys
from mcs.projections.equivalence import EquivalenceKey
from mcs.projections.placement import Placement
from mcs.projections.proxy import Proxy
from mcs.projections.tables import ProjectionTables

_Report = TypeVar("_Report", bound=EventPart)


def get_claim(state: ProjectionTables, key: ClaimKey) -> ReportedClaim | None:
    """Return a claim of a source, or None if the source has not reported it."""
    value = state.objects.get(key.cluster, SOURCE_CLAIM, key.name, key.scope)
    return parse_report(value, ReportedClaim)


def find_guest(
    state: ProjectionTables, key: ClaimKey, claim: ReportedClaim
) -> ReportedGuestClaim | None:
    """Return the guest claim of a held or remote claim.

    The result is None if the guest claim is missing, or has another UID or source.
    """
    scope = format_claim_scope(key.namespace, claim.guest)
    value = state.objects.get(claim.cluster, GUEST_CLAIM, claim.guest, scope)
    guest = parse_report(value, ReportedGuestClaim)
    is_same = guest is not None and (guest.uid, guest.source) == (claim.guest_uid, key.cluster)
    return guest if is_same else None


def list_claims(state: ProjectionTables, source: str) -> dict[ClaimKey, ReportedClaim]:
    """Return all reported claims of a source, sorted by namespace and name."""
    return dict(_list_reports(state, source, SOURCE_CLAIM, ReportedClaim))


def list_guests(state: ProjectionTables, target: str) -> dict[ClaimKey, ReportedGuestClaim]:
    """Return all guest claims of a target, sorted by namespace and name."""
    return dict(_list_reports(state, target, GUEST_CLAIM, ReportedGuestClaim))


def get_storage_targets(state: ProjectionTables, source: str, namespace: str) -> tuple[str, ...]:
    """Return the targets, or `ALL`, that may store the new claims of a source's namespace."""
    consent = parse_report(state.objects.get(source, STORAGE_CONSENT, namespace), StorageConsent)
    return consent.targets if consent is not None else ()


def list_storage_profiles(state: ProjectionTables, cluster: str) -> dict[str, StorageProfile]:
    """Return the StorageClasses of a cluster by name."""
    scope, prefix = state.objects.clusters.get(cluster, {}).get(""), f"{STORAGE_PROFILE}/"
    return {
        key.removeprefix(prefix): profile
        for key, item in (scope.objects.items() if scope is not None else ())
        if key.startswith(prefix) and (profile := parse_report(item.value, StorageProfile))
    }


def list_following_claims(
    state: ProjectionTables, pod: Proxy | EquivalenceKey
) -> dict[ClaimKey, ReportedClaim]:
    """Return the claims of a pod whose volumes are in a target, or may be created in a target."""
    return {
        key: claim
        for key in (list_claim_keys(pod) if state.features.volumes else ())
        if (claim := get_claim(state, key)) and _is_following(state, key, claim)
    }


def is_claim_settled(state: ProjectionTables, key: ClaimKey, claim: ReportedClaim) -> bool:
    """Return whether a claim may have data in a target, so that it can never change clusters."""
    if claim.state is not ClaimState.HELD:
        return claim.state is ClaimState.REMOTE
    guest = find_guest(state, key, claim)
    return guest is not None and guest.state is GuestState.USED


def find_data_cluster(state: ProjectionTables, pods: Iterable[Proxy]) -> str:
    """Return the cluster with the existing data of a group that also has new claims, or "".

    The new claims must get their volumes in that cluster. Otherwise, the group's data would be
    split between clusters, and its members could never run together.
    """
    clusters, has_new_claim = set(), False
    for key in (key for pod in pods for key in list_claim_keys(pod)):
        if (claim := get_claim(state, key)) is None:
            continue
        if is_claim_settled(state, key, claim):
            clusters.add(claim.cluster)
        elif _is_following(state, key, claim):
            has_new_claim = True
        elif not is_shared_storage(state, key):
            clusters.add(key.cluster)
    return clusters.pop() if has_new_claim and len(clusters) == 1 else ""


def has_deleted_claim(state: ProjectionTables, placement: Placement) -> bool:
    """Return whether any claim of a pod was deleted or recreated after the pod was placed."""
    keys = (ClaimKey(placement.source, placement.namespace, name) for name in placement.claims)
    current = {claim.uid for key in keys if (claim := get_claim(state, key))}
    return not current.issuperset(placement.claim_uids)


def _is_following(state: ProjectionTables, key: ClaimKey, claim: ReportedClaim) -> bool:
    if claim.state is not ClaimState.NEW:
        return claim.state is not ClaimState.LOCAL
    if not get_storage_targets(state, key.cluster, key.namespace):
        return False
    # If a target has labeled a claim of the same name as shared storage, the data already exists.
    # A new volume would give some pods a separate, empty copy.
    return not is_shared_storage(state, key)


def is_shared_storage(state: ProjectionTables, key: ClaimKey) -> bool:
    """Return whether any target has labeled a claim of the same name as having the same data."""
    shared = (
        state.objects.get_allowed_sources(cluster, CLAIM, key.name, key.namespace)
        for cluster in state.objects.clusters
        if cluster != key.cluster
    )
    return any(each is not None and each.is_open_to(key.cluster) for each in shared)


def _list_reports(
    state: ProjectionTables, cluster: str, kind: str, report_type: type[_Report]
) -> Iterator[tuple[ClaimKey, _Report]]:
    scopes = (scope.partition("/") for scope in state.objects.clusters.get(cluster, ()))
    for key in sorted(ClaimKey(cluster, namespace, name) for namespace, _, name in scopes if name):
        value = state.objects.get(cluster, kind, key.name, key.scope)
        if (report := parse_report(value, report_type)) is not None:
            yield key, report
