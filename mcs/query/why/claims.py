"""Explains where the claims of a pod are, and how they restrict the pod's cluster."""

from __future__ import annotations

from shlex import quote
from typing import Final

from mcs.events.volumes import GuestState
from mcs.projections.claim_indexes import ClaimKey, list_claim_keys
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.projections.volumes import find_guest, get_claim, is_claim_settled, list_following_claims
from mcs.query.listings.claims import ClaimStatus, build_claim_row
from mcs.query.why.answer import Obstacle
from mcs.text.storage_consent import explain_staying_claim, list_sharing_targets

_START_OVER: Final = (
    "If the data is gone for good, restore a backup into a new claim, and let the pod mount that "
    "claim. mcs never creates an empty replacement."
)
_REMEDIES: Final = {
    ClaimStatus.CLUSTER_LOST: (
        "Ask an administrator to run `mcs check`. The pod can start when {cluster} returns.",
        _START_OVER,
    ),
    ClaimStatus.CLUSTER_REMOVED: (
        "Ask an administrator to add {cluster} again under that name, with `mcs install`.",
        _START_OVER,
    ),
    ClaimStatus.VOLUME_MISSING: (
        "Ask the administrator of {cluster} whether its PersistentVolume still has the data.",
        _START_OVER,
    ),
    ClaimStatus.UNUSABLE: (
        "Check the claim's status, volume and pods: `kubectl describe pvc {name} -n {namespace}`.",
        "If the claim is Terminating, delete its pods, and then create the claim again.",
        "Otherwise, ask an administrator to check its PersistentVolume.",
    ),
}
"""The advice for each status with which no pod can mount a claim."""


class ClaimDiagnosis:
    """The analysis of the claims that one pod mounts.

    Attributes:
        rows: The claims that the pod's source has reported.
    """

    def __init__(self, state: State, proxy: Proxy) -> None:
        self._state, self._proxy = state, proxy
        self._claims = {k: claim for k in list_claim_keys(proxy) if (claim := get_claim(state, k))}
        self.rows = {key: build_claim_row(state, key, each) for key, each in self._claims.items()}

    def list_sentences(self) -> tuple[str, ...]:
        """Return a sentence about each claim, except those that `find_obstacle` explains."""
        is_waiting = self._proxy.is_awaiting_placement
        keys = (k for k, row in self.rows.items() if not (is_waiting and row.status in _REMEDIES))
        return tuple(f"Its claim {key.name} {self._describe(key)}." for key in keys)

    def find_obstacle(self) -> Obstacle | None:
        """Return why the claims keep the pod out of every cluster, or None if they do not."""
        if blocked := [row for row in self.rows.values() if row.status in _REMEDIES]:
            causes = (f"It cannot mount claim {row.name}, because {row.reason}." for row in blocked)
            advice = (
                e.format(cluster=row.cluster, name=quote(row.name), namespace=quote(row.namespace))
                for row in blocked
                for e in _REMEDIES[row.status]
            )
            return Obstacle(" ".join(causes), tuple(dict.fromkeys(advice)))
        state, proxy = self._state, self._proxy
        following = list_following_claims(state, proxy)
        for key, claim in following.items():
            guest = find_guest(state, key, claim)
            if guest is not None and guest.state is GuestState.ABANDONED:
                return Obstacle(
                    f"mcs is releasing the empty volume of claim {key.name} in {claim.cluster}.",
                    ("If it stays Pending, ask an administrator to run `mcs check`.",),
                )
        places = {k: e.cluster for k, e in following.items() if is_claim_settled(state, k, e)}
        if not places:
            return None
        target = next(iter(places.values()))
        for key, row in self.rows.items():
            if row.status is ClaimStatus.LOCAL and target not in list_sharing_targets(state, key):
                places[key] = proxy.source
        where = ", ".join(f"{key.name} is in {cluster}" for key, cluster in places.items())
        if len(set(places.values())) > 1:
            return Obstacle(
                f"It can never start, because its claims are in different clusters: {where}.",
                ("Copy the data into new claims in one cluster, and mount those claims.",),
            )
        if proxy.pinned_to not in {"", target}:
            return Obstacle(
                f"It can never start: it is pinned to {proxy.pinned_to}, but claim {where}.",
                (f"Remove the clustername annotation, or set it to {target}.",),
            )
        return None

    def _describe(self, key: ClaimKey) -> str:
        state, row = self._state, self.rows[key]
        place = f"{row.cluster} ({row.topology})" if row.topology else row.cluster
        if row.status in _REMEDIES:
            return f"is unavailable, because {row.reason}"
        if not row.is_in_target and (sharing := list_sharing_targets(state, key)):
            return f"is shared storage, which pods can also mount in {', '.join(sharing)}"
        if reason := explain_staying_claim(state, key, self._claims[key]):
            return f"keeps the pod in {row.source}, because {reason}"
        if row.status in {ClaimStatus.LOCAL, ClaimStatus.REMOTE}:
            return f"is stored in {place}, so the pod can run only there"
        uses = state.backlog.claim_users.by_claim.get(key, ())
        if place := place or min((use.cluster for use in uses), default=""):
            return f"is getting a volume in {place}, where all pods that mount the claim will run"
        return "has no volume yet, and will be stored in the cluster where its first pod runs"
