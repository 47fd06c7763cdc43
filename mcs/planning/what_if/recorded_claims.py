"""Keeps the recorded location of a new claim out of a what-if simulation.

A new claim follows its first pod, so its later reports result from a decision of the real
scheduler. The simulation makes its own decision, and provisions the claim there.
"""

from __future__ import annotations

from mcs.events.observations import ObjectGone, ObjectObserved
from mcs.events.volumes import (
    GUEST_CLAIM,
    SOURCE_CLAIM,
    ClaimState,
    ReportedGuestClaim,
    parse_report,
)
from mcs.planning.simulated_volumes import SimulatedVolumes
from mcs.projections.claim_indexes import ClaimKey
from mcs.projections.state import State
from mcs.projections.volumes import get_claim, list_following_claims


class RecordedClaimFilter:
    """Intercepts the recorded reports about the claims that follow simulated pods."""

    def __init__(self, state: State, volumes: SimulatedVolumes) -> None:
        self._state, self._volumes = state, volumes
        # A simulated pod can run later than the real pod, and still needs its claims then.
        self._terminating: set[ClaimKey] = set()

    def intercept(self, cluster: str, event: ObjectObserved | ObjectGone) -> bool:
        """Handle a report about a simulated claim, or return False for any other report."""
        namespace = event.namespace.partition("/")[0]
        if event.kind == GUEST_CLAIM and isinstance(event, ObjectObserved):
            guest = parse_report(event.value, ReportedGuestClaim)
            key = ClaimKey(cluster, namespace, event.name)
            # A known guest claim can be retained data of an earlier claim with the same name.
            is_known = self._state.objects.get(cluster, GUEST_CLAIM, key.name, key.scope)
            if guest is None or is_known:
                return False
            return self._take_over(ClaimKey(guest.source, namespace, guest.claim))
        key = ClaimKey(cluster, namespace, event.name)
        if event.kind != SOURCE_CLAIM or not self._take_over(key):
            return False
        if isinstance(event, ObjectGone):
            self._terminating.add(key)
            self.finish_deletion(key)
        elif key in self._terminating:
            # A new claim has the name of the deleted claim.
            self._terminating.remove(key)
            self._volumes.delete(key)
            return False
        return True

    def finish_deletion(self, key: ClaimKey) -> None:
        """Remove a claim if it was deleted in the recording, and no simulated pod mounts it."""
        if key in self._terminating and not self._find_user(key):
            self._terminating.remove(key)
            self._volumes.delete(key)

    def _take_over(self, key: ClaimKey) -> bool:
        """Return whether the simulation places a claim. If so, protect the claim from resyncs."""
        if key in self._volumes.provisioned:
            return True
        claim = get_claim(self._state, key)
        if claim is None or claim.state is not ClaimState.NEW:
            return False
        pod = self._state.backlog.proxies.get(self._find_user(key))
        if pod is None or key not in list_following_claims(self._state, pod):
            return False
        self._volumes.report(key, claim)
        return True

    def _find_user(self, key: ClaimKey) -> str:
        """Return the UID of a simulated pod that mounts a claim, or ""."""
        users = self._state.backlog.claim_users.keys
        return next((uid for uid, keys in users.items() if key in keys), "")
