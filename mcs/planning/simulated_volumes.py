"""The volumes that simulated pods get, in the form in which real agents would report them."""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.events.observations import ObjectGone, ObjectObserved
from mcs.events.volumes import (
    GUEST_CLAIM,
    SOURCE_CLAIM,
    ClaimState,
    GuestState,
    ReportedClaim,
    ReportedGuestClaim,
    choose_storage_class,
)
from mcs.projections.claim_indexes import ClaimKey
from mcs.projections.state import State
from mcs.projections.tenancy import get_source_rule
from mcs.projections.volumes import get_claim, list_following_claims, list_storage_profiles

AFTER_ALL_RESYNCS: Final = 1 << 62
"""The resync number of simulated objects. It is so high that no recorded resync removes them."""


class SimulatedVolumes:
    """Provisions new claims in a private state, so that they stay where their first pod ran.

    Attributes:
        provisioned: The cluster of each claim that got a simulated volume.
    """

    def __init__(self, state: State) -> None:
        self._state = state
        self.provisioned: dict[ClaimKey, str] = {}

    def report(self, key: ClaimKey, claim: ReportedClaim | ReportedGuestClaim) -> None:
        """Add a claim or a guest claim to the state, or replace it."""
        kind = SOURCE_CLAIM if isinstance(claim, ReportedClaim) else GUEST_CLAIM
        value = msgspec.json.encode(claim).decode()
        event = ObjectObserved(kind=kind, name=key.name, namespace=key.scope, value=value)
        self._state.objects.observe(key.cluster, event, AFTER_ALL_RESYNCS, 0)

    def provision_for_pod(self, uid: str, cluster: str) -> None:
        """Provision the claims that follow a pod to the cluster in which it starts."""
        backlog = self._state.backlog
        if uid in backlog.claim_users.keys:
            for key in list_following_claims(self._state, backlog.proxies[uid]):
                self.provision(key, cluster)

    def provision(self, key: ClaimKey, cluster: str) -> None:
        """Give a claim a volume in a cluster, if the claim is new."""
        state = self._state
        claim = get_claim(state, key)
        if claim is None or claim.state is not ClaimState.NEW:
            return
        self.provisioned[key] = cluster
        if cluster == key.cluster:
            self.report(key, msgspec.structs.replace(claim, state=ClaimState.LOCAL))
            return
        classes, guest = list_storage_profiles(state, cluster), _get_guest_key(key, cluster)
        allowed = get_source_rule(state, cluster, key.cluster).storage_classes
        name = choose_storage_class(claim.storage_class, allowed, classes) or ""
        volume = ReportedGuestClaim(
            source=key.cluster,
            claim=key.name,
            uid=guest.name,
            state=GuestState.USED,
            size=claim.size,
            capacity=claim.size,
            storage_class=name,
            affinity=classes[name].affinity if name else None,
        )
        self.report(guest, volume)
        remote = msgspec.structs.replace(
            claim, state=ClaimState.REMOTE, cluster=cluster, guest=guest.name, guest_uid=volume.uid
        )
        self.report(key, remote)

    def delete(self, key: ClaimKey) -> None:
        """Remove a claim together with its simulated volume."""
        guest = _get_guest_key(key, self.provisioned.pop(key, ""))
        for kind, each in ((SOURCE_CLAIM, key), (GUEST_CLAIM, guest)):
            gone = ObjectGone(kind=kind, name=each.name, namespace=each.scope)
            self._state.objects.drop(each.cluster, gone)


def _get_guest_key(key: ClaimKey, cluster: str) -> ClaimKey:
    # No real claim has a "~" in its name.
    return ClaimKey(cluster, key.namespace, f"{key.cluster}~{key.name}")
