"""Indexes of the pods that mount each claim, and of the storage that guest claims request.

Both indexes are derived from other tables, so they are neither hashed nor stored in snapshots.
"""

from __future__ import annotations

from collections import Counter
from typing import NamedTuple

from mcs.events.volumes import GuestState, ReportedGuestClaim, format_claim_scope, parse_report
from mcs.kubernetes.objects.dependencies import CLAIM
from mcs.projections.changes import ChangeCounters
from mcs.projections.equivalence import EquivalenceKey
from mcs.projections.placement import Placement
from mcs.projections.proxy import Proxy


class ClaimKey(NamedTuple):
    """The cluster, namespace and name of a PersistentVolumeClaim."""

    cluster: str
    namespace: str
    name: str

    @property
    def scope(self) -> str:
        """The `<namespace>/<name>` under which the claim is reported."""
        return format_claim_scope(self.namespace, self.name)


def list_claim_keys(pod: Proxy | EquivalenceKey) -> list[ClaimKey]:
    """Return the claims that a pod mounts."""
    return [ClaimKey(pod.source, pod.namespace, e.name) for e in pod.needs if e.kind == CLAIM]


class ClaimUse(NamedTuple):
    """The state of a placed pod that mounts a claim.

    Attributes:
        cluster: The cluster in which the pod is placed.
        is_immovable: Whether it is too late to withdraw the pod, usually because it has started.
        is_wanted: Whether the pod should still run in that cluster.
    """

    cluster: str
    is_immovable: bool
    is_wanted: bool


class ClaimUsers:
    """An index of the placed pods that mount each PersistentVolumeClaim.

    Attributes:
        keys: The claims that each pod mounts, by pod UID. Pods without claims are omitted.
        by_claim: The UIDs of the placed pods, by claim and by the state of their placement.
        starting: The claims of each placed pod that has not started, by source, target and UID.
        changes: A counter for each claim that increases when its entry in `by_claim` changes.
        departures: A counter for each target that increases when a pod is removed from `starting`.
    """

    def __init__(self) -> None:
        self.keys: dict[str, list[ClaimKey]] = {}
        self.by_claim: dict[ClaimKey, dict[ClaimUse, set[str]]] = {}
        self.starting: dict[tuple[str, str], dict[str, list[ClaimKey]]] = {}
        self.changes = ChangeCounters()
        self.departures = ChangeCounters()
        self._placed: dict[str, tuple[ClaimUse, list[ClaimKey]]] = {}

    def observe(self, proxy: Proxy) -> None:
        """Record which claims a proxy mounts. Call `update` afterwards."""
        if (keys := list_claim_keys(proxy)) or proxy.uid in self.keys:
            self.keys[proxy.uid] = list(dict.fromkeys(keys))

    def update(self, proxy: Proxy, live: Placement | None) -> None:
        """Update the index after a change to a pod that mounts claims, or to its placement."""
        uid, entry = proxy.uid, None
        # Once a pod is gone, its claims can be deleted and recreated under the same names. Forget
        # the pod, so that it does not tie the new claims to its cluster.
        if proxy.gone or not self.keys[uid]:
            del self.keys[uid]
        elif live is not None:
            is_in_source = live.target == live.source
            if keys := [key for key in self.keys[uid] if is_in_source or key.name in live.claims]:
                entry = ClaimUse(live.target, live.is_immovable, live.should_delegate_run), keys
        if entry == self._placed.get(uid):
            return
        if uid in self._placed:
            self._remove(proxy, *self._placed.pop(uid))
        if entry is not None:
            self._placed[uid] = entry
            self._add(proxy, *entry)

    def _add(self, proxy: Proxy, use: ClaimUse, keys: list[ClaimKey]) -> None:
        for key in keys:
            self.by_claim.setdefault(key, {}).setdefault(use, set()).add(proxy.uid)
            self.changes.increment(key.scope)
        if not use.is_immovable:
            self.starting.setdefault((proxy.source, use.cluster), {})[proxy.uid] = keys

    def _remove(self, proxy: Proxy, use: ClaimUse, keys: list[ClaimKey]) -> None:
        for key in keys:
            uses = self.by_claim[key]
            uses[use].remove(proxy.uid)
            if not uses[use]:
                del uses[use]
            if not uses:
                del self.by_claim[key]
            self.changes.increment(key.scope)
        if not use.is_immovable:
            del self.starting[proxy.source, use.cluster][proxy.uid]
            if not self.starting[proxy.source, use.cluster]:
                del self.starting[proxy.source, use.cluster]
            self.departures.increment(use.cluster)


class GuestTotals:
    """The storage that the reported guest claims request.

    Attributes:
        sizes: The requested bytes, by source and target.
        unused: The number of guest claims that no pod has used yet. The key is the claim in the
            source and the name of the target.
    """

    def __init__(self) -> None:
        self.sizes: Counter[tuple[str, str]] = Counter()
        self.unused: Counter[tuple[ClaimKey, str]] = Counter()
        self._guests: dict[tuple[str, str], ReportedGuestClaim] = {}

    def update(self, target: str, scope: str, value: str | None) -> None:
        """Update the totals from a guest claim's report. `value` is None after its deletion."""
        if (before := self._guests.pop((target, scope), None)) is not None:
            self._count(target, scope, before, -1)
        if (guest := parse_report(value, ReportedGuestClaim)) is not None:
            self._guests[target, scope] = guest
            self._count(target, scope, guest, 1)

    def _count(self, target: str, scope: str, guest: ReportedGuestClaim, sign: int) -> None:
        self.sizes[guest.source, target] += sign * guest.size
        if not self.sizes[guest.source, target]:
            del self.sizes[guest.source, target]
        if guest.state in {GuestState.CREATED, GuestState.OPEN}:
            key = ClaimKey(guest.source, scope.partition("/")[0], guest.claim), target
            self.unused[key] += sign
            if not self.unused[key]:
                del self.unused[key]
