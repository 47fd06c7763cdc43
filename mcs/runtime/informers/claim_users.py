"""An index of pods by the PersistentVolumeClaims that they mount."""

from __future__ import annotations

from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.mounted_claims import list_mounted_claims


class ClaimUserIndex:
    """A set of pods that mount claims.

    Attributes:
        pods: The pods by UID.
    """

    def __init__(self) -> None:
        self.pods: dict[str, Pod] = {}
        self._by_claim: dict[tuple[str, str], dict[str, None]] = {}

    def add(self, pod: Pod) -> bool:
        """Add or update a pod if it mounts a claim, and return whether it does."""
        meta, claims = pod.metadata, list_mounted_claims(pod)
        for claim in claims:
            self.pods[meta.uid] = pod
            self._by_claim.setdefault((meta.namespace, claim), {})[meta.uid] = None
        return bool(claims)

    def discard(self, uid: str) -> None:
        """Remove a pod if it is present."""
        if (pod := self.pods.pop(uid, None)) is None:
            return
        for claim in set(list_mounted_claims(pod)):
            key = pod.metadata.namespace, claim
            del self._by_claim[key][uid]
            if not self._by_claim[key]:
                del self._by_claim[key]

    def list_users(self, namespace: str, claim: str) -> list[Pod]:
        """Return the pods that mount a claim."""
        return [self.pods[uid] for uid in self._by_claim.get((namespace, claim), ())]
