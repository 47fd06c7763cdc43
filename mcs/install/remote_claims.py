"""Finds the claims that depend on mcs, using only the API server of one cluster.

Labels of any annotation domain count. After an interrupted uninstallation, no agent is left from
which the next attempt could read the domain.
"""

from __future__ import annotations

from collections.abc import Iterator

from mcs.events.volumes import GuestState
from mcs.kubernetes.kinds import Object
from mcs.kubernetes.volumes.guest_claims import (
    find_guest_source,
    get_guest_state,
    get_source_claim_name,
)
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, VOLUMES
from mcs.kubernetes.volumes.locations import find_held_location, find_placeholder_location
from mcs.names import Keys
from mcs.ports import Cluster
from mcs.text.remote_claims import RemoteClaimName


async def fetch_remote_claims(api: Cluster, cluster: str) -> list[RemoteClaimName]:
    """Return a cluster's claims with data in a target, and the claims whose data it stores."""
    # The agent creates a placeholder before it removes the claim's hold. Read the claims before the
    # volumes, so that either the hold or the placeholder is always found.
    claims = (await api.list(VOLUME_CLAIMS)).items
    found = [each for claim in claims for each in _describe_claim(claim, cluster)]
    for volume in (await api.list(VOLUMES)).items:
        if location := find_placeholder_location(volume):
            name = (volume.spec.claim_ref or volume.metadata).name
            found.append(RemoteClaimName(cluster, location.namespace, name, location.cluster))
    return found


def is_held_claim(claim: Object) -> bool:
    """Return whether only the policy `mcs-claim-hold` keeps a claim from getting a local volume."""
    return any(keys.claim_hold in (claim.metadata.labels or {}) for keys in _list_keys(claim))


def is_guest_claim(claim: Object) -> bool:
    """Return whether a claim was created for another cluster."""
    return any(find_guest_source(claim, keys) for keys in _list_keys(claim))


def _describe_claim(claim: Object, cluster: str) -> Iterator[RemoteClaimName]:
    namespace, name = claim.metadata.namespace, claim.metadata.name
    for keys in _list_keys(claim):
        if location := find_held_location(claim, cluster, keys):
            yield RemoteClaimName(cluster, namespace, name, location.cluster)
        may_have_data = get_guest_state(claim, keys) in {GuestState.OPEN, GuestState.USED}
        if may_have_data and (source := find_guest_source(claim, keys)):
            original = get_source_claim_name(claim, keys) or name
            yield RemoteClaimName(source, namespace, original, cluster)


def _list_keys(claim: Object) -> list[Keys]:
    """Return the `Keys` for each annotation domain that occurs in a claim's labels."""
    domains = {key.partition("/")[0] for key in claim.metadata.labels or {} if "/" in key}
    return [Keys(domain) for domain in sorted(domains)]
