"""The ledger: all placements, folded from decisions and from observations of their delegates.

Schedulers fold every placement. An agent's executor folds the placements in its target cluster, and
its feedback controller folds those from its source cluster.

Agents read the two streams independently, so their events can interleave in any order. All folds
here therefore commute. Stages and intents never go back, and an observation of an unknown placement
creates a record that the decision completes later.
"""

from __future__ import annotations

from bisect import bisect_right
from itertools import islice
from typing import assert_never

import msgspec

from mcs.errors import BadName
from mcs.events.decisions import (
    DelegateUpdated,
    PlacementDecision,
    PlacementRestated,
    PlacementWithdrawn,
    PodPlaced,
    ProxyReleased,
)
from mcs.events.observations import (
    DelegateDelayed,
    DelegateGone,
    DelegateObserved,
    DelegateRejected,
    UnsentManifest,
)
from mcs.names import split_placement_id
from mcs.projections.digest import TableDigest
from mcs.projections.placement import (
    DECIDED,
    ENDED,
    GONE,
    PENDING,
    REJECTED,
    RELEASED,
    STARTED,
    WITHDRAWN,
    WITHDRAWN_IF_UNSTARTED,
    Placement,
    PlacementDesiredState,
    PlacementStage,
)

DelegateEvent = DelegateObserved | DelegateDelayed | DelegateRejected | DelegateGone
LedgerEvent = (
    PodPlaced
    | DelegateUpdated
    | PlacementWithdrawn
    | PlacementRestated
    | ProxyReleased
    | DelegateEvent
)
"""The union of all events that the ledger folds."""


class LedgerDump(msgspec.Struct):
    """The content of a `Ledger`, as it is stored in a snapshot.

    Each entry of `names` is a target, a namespace, a delegate name and a placement id.
    """

    placements: list[Placement] = []
    names: list[tuple[str, str, str, str]] = []
    attention: list[str] = []


class Ledger:
    """The table of all placements.

    Attributes:
        placements: The placements by id.
        by_proxy: The placements by proxy UID and attempt number.
        names: The id of each live placement, by the target, namespace and name of its delegate.
        living: The ids of the live placements, by target.
        attention: The ids of the placements that are stuck, evictable or releasable.
        cache: The start sequence of a compaction, and the sorted ids of the placements before it.
    """

    def __init__(self) -> None:
        self.placements: dict[str, Placement] = {}
        self.by_proxy: dict[str, dict[int, Placement]] = {}
        self.names: dict[tuple[str, str, str], str] = {}
        self.living: dict[str, dict[str, None]] = {}
        self.attention: dict[str, None] = {}
        self._digest: TableDigest[str] = TableDigest()
        self.cache: tuple[int, list[str]] = (0, [])

    def apply(
        self, event: LedgerEvent, *, sequence: int = 0, elapsed_ms: int = 0
    ) -> Placement | None:
        """Update the placement that an event refers to, and return that placement.

        Args:
            event: A decision about a placement, or an observation of its delegate.
            sequence: The sequence of the event's message.
            elapsed_ms: The log time of the event.

        Returns:
            The placement, or None if the event has no valid placement id.
        """
        placement = self.placements.get(event.placement)
        is_new = placement is None
        if placement is None:
            try:
                placement = self._record(event.placement)
            except BadName:
                # The placement id is invalid. Either the event releases a proxy that was never
                # placed, or it describes a pod whose placement label mcs did not write.
                return None
        match event:
            case DelegateObserved():
                _observe(placement, event, elapsed_ms)
            case PodPlaced():
                _copy_names(placement, event)
                placement.digest = event.digest
                placement.node = event.node
                placement.requests = event.requests
                placement.decided = sequence
                placement.gang = event.gang
                placement.preferred_node = event.node if event.prefers_node else ""
                placement.avoids = event.avoids
                _copy_source_access(placement, event)
            case DelegateUpdated():
                placement.digest = event.digest
            case PlacementWithdrawn():
                _withdraw(placement, event)
            case PlacementRestated():
                _restate(placement, event)
            case ProxyReleased():
                placement.intent = RELEASED
                placement.reason = event.reason.value
            case DelegateDelayed():
                placement.since_ms = placement.since_ms or elapsed_ms
                placement.message = event.message
            case DelegateRejected():
                placement.stage = max(placement.stage, REJECTED)
                placement.reason = event.reason
                placement.message = event.message
            case DelegateGone():
                placement.stage = GONE
                placement.end = event.end
            case _:
                assert_never(event)
        self._index(placement)
        # A pod that has only just been placed cannot need attention, so skip the checks.
        if not (is_new and isinstance(event, PodPlaced)):
            self._update_attention(placement)
        self._digest.mark_changed(placement.id)
        return placement

    def restore_booking(self, event: PodPlaced) -> None:
        """Add the node and the requests of an original decision to its restated placement."""
        if placement := self.placements.get(event.placement):
            placement.node = placement.node or event.node
            placement.requests = event.requests
            self._digest.mark_changed(placement.id)

    def mark_evicted(self, id: str) -> None:
        """Record that the proxy of this placement was evicted."""
        if placement := self.placements.get(id):
            placement.evicted = True
            self._update_attention(placement)
            self._digest.mark_changed(id)

    def record_unsent_manifest(self, uid: str, unsent: UnsentManifest | None, now_ms: int) -> bool:
        """Record a source's statement about a pod's manifest, and return whether it is new."""
        live = self.get_live_placement(uid)
        if live is None:
            return False
        if unsent and (unsent.placement != live.id or live.seen or live.runs_locally):
            unsent = None
        if unsent and unsent.is_final and live.should_delegate_run:
            unsent = UnsentManifest(placement=live.id)
        if unsent == live.unsent:
            return False
        live.unsent = unsent
        live.since_ms = (live.since_ms or now_ms) if live.problem else 0
        self._update_attention(live)
        self._digest.mark_changed(live.id)
        return True

    def clear_creation_errors(self) -> None:
        """Clear the error messages of placements whose delegate could not be created yet.

        A scheduler before schema 2 ignores the events that report these errors.
        """
        for id in [id for id in self.attention if self.placements[id].stage is DECIDED]:
            self.placements[id].message = ""
            self._update_attention(self.placements[id])
            self._digest.mark_changed(id)

    def mark_target_removed(self, target: str) -> None:
        """Mark the live placements in a removed target, so that their proxies will be released."""
        for id in self.living.get(target, ()):
            placement = self.placements[id]
            placement.orphaned = True
            self._update_attention(placement)
            self._digest.mark_changed(id)

    def list_attempts(self, uid: str) -> list[Placement]:
        """Return the placements of a proxy, oldest attempt first."""
        attempts = self.by_proxy.get(uid, {})
        return [attempts[number] for number in sorted(attempts)]

    def get_latest_placement(self, uid: str) -> Placement | None:
        """Return the newest placement of a proxy, or None if it has none."""
        attempts = self.by_proxy.get(uid)
        return attempts[max(attempts)] if attempts else None

    def get_live_placement(self, uid: str) -> Placement | None:
        """Return the proxy's placement whose delegate exists or may still be created, if any.

        Only the newest placement of a proxy can be live.
        """
        attempts = self.by_proxy.get(uid)
        if not attempts:
            return None
        latest = attempts[max(attempts)]
        return latest if latest.live else None

    def list_placement_ids_before(self, sequence: int, *, after: str, limit: int) -> list[str]:
        """Return up to `limit` sorted ids of placements that were decided before `sequence`.

        Args:
            sequence: A sequence of DECISIONS.
            after: The last id of the previous page.
            limit: The most ids to return.
        """

        def is_older(id: str) -> bool:
            placement = self.placements.get(id)
            return placement is not None and 0 < placement.decided < sequence

        if self.cache[0] != sequence:
            self.cache = sequence, sorted(filter(is_older, self.placements))
        ids = self.cache[1]
        rest = islice(ids, bisect_right(ids, after), None)
        return list(islice(filter(is_older, rest), limit))

    def remove_placements_of_proxy(self, uid: str) -> None:
        """Remove every placement of a proxy that is gone."""
        for placement in self.by_proxy.pop(uid, {}).values():
            self._unindex(placement)
            self.attention.pop(placement.id, None)
            del self.placements[placement.id]
            self._digest.remove(placement.id)

    def dump(self) -> LedgerDump:
        """Return the ledger's content for a snapshot, without copying the content."""
        names = [(*key, placement) for key, placement in self.names.items()]
        placements, attention = list(self.placements.values()), list(self.attention)
        return LedgerDump(placements=placements, names=names, attention=attention)

    def restore(self, dump: LedgerDump) -> None:
        """Load a snapshot into an empty ledger."""
        for placement in dump.placements:
            self.placements[placement.id] = placement
            self.by_proxy.setdefault(placement.uid, {})[placement.attempt] = placement
            self._digest.mark_changed(placement.id)
            if placement.decided and placement.live:
                self.living.setdefault(placement.target, {})[placement.id] = None
        self.names = {(target, space, name): id for target, space, name, id in dump.names}
        self.attention = dict.fromkeys(dump.attention)

    def digest(self) -> str:
        """Return the digest of all placements."""
        return self._digest.compute(self.placements.get)

    def _record(self, id: str) -> Placement:
        """Create an empty `Placement` for a new id, and add it to the ledger.

        Raises:
            BadName: The id is not valid.
        """
        uid, attempt = split_placement_id(id)
        placement = Placement(id=id, uid=uid, attempt=attempt)
        self.placements[id] = placement
        self.by_proxy.setdefault(uid, {})[attempt] = placement
        return placement

    def _index(self, placement: Placement) -> None:
        if placement.decided and placement.live:
            self.names[placement.target, placement.namespace, placement.delegate] = placement.id
            self.living.setdefault(placement.target, {})[placement.id] = None
        else:
            self._unindex(placement)

    def _update_attention(self, placement: Placement) -> None:
        if (
            placement.needs_proxy_eviction
            or placement.is_delegate_stuck
            or placement.needs_proxy_release
            or placement.is_due_for_eviction
        ):
            self.attention[placement.id] = None
        else:
            self.attention.pop(placement.id, None)

    def _unindex(self, placement: Placement) -> None:
        self.living.get(placement.target, {}).pop(placement.id, None)
        key = (placement.target, placement.namespace, placement.delegate)
        if self.names.get(key) == placement.id:
            del self.names[key]


def _copy_names(placement: Placement, event: PlacementDecision) -> None:
    placement.source = event.source
    placement.target = event.target
    placement.namespace = event.namespace
    placement.name = event.name
    placement.delegate = event.delegate


def _withdraw(placement: Placement, event: PlacementWithdrawn) -> None:
    intent = WITHDRAWN_IF_UNSTARTED if event.unstarted_only else WITHDRAWN
    placement.intent = max(placement.intent, intent)
    placement.reason = event.reason.value
    if event.grace_s is not None:
        placement.grace_s = event.grace_s
    if event.node:
        placement.node = event.node
    placement.gang_failure = event.gang_failure or placement.gang_failure
    placement.is_revoked = placement.is_revoked or event.is_revoked
    # An agent that starts late may read the withdrawal without having read the `PodPlaced` event,
    # so copy the cluster and pod names from the withdrawal too.
    _copy_names(placement, event)


def _restate(placement: Placement, event: PlacementRestated) -> None:
    """Update a placement from the summary that a compaction wrote about it.

    Observations are read independently, so the placement may already have newer facts about its
    delegate. Those facts are kept.
    """
    _copy_names(placement, event)
    placement.decided = event.decided
    placement.digest = event.digest
    if event.stage > placement.stage or event.intent > placement.intent:
        placement.reason = event.reason
    if event.stage > placement.stage or not placement.message:
        placement.message = event.message
    placement.grace_s = event.grace_s
    placement.node = event.node or event.booked_node or placement.node
    placement.requests = event.requests or placement.requests
    placement.stage = max(placement.stage, PlacementStage(event.stage))
    placement.intent = max(placement.intent, PlacementDesiredState(event.intent))
    placement.seen = placement.seen or event.seen
    placement.started = placement.started or event.started
    placement.deleting = placement.deleting or event.deleting
    placement.evicted = placement.evicted or event.evicted
    placement.is_revoked = placement.is_revoked or event.is_revoked
    placement.end = placement.end or event.end
    placement.gang = event.gang
    placement.gang_failure = event.gang_failure
    placement.preferred_node = event.preferred_node
    placement.avoids = event.avoids
    _copy_source_access(placement, event)


def _copy_source_access(placement: Placement, event: PodPlaced | PlacementRestated) -> None:
    placement.uses_source_services = event.uses_source_services
    placement.uses_source_identity = event.uses_source_identity
    placement.claims = event.claims
    placement.claim_uids = event.claim_uids


def _observe(placement: Placement, event: DelegateObserved, now_ms: int) -> None:
    placement.started = placement.started or event.started
    stage = PENDING
    if placement.started:
        stage = ENDED if event.phase.ended else STARTED
    if event.problem and not (placement.seen and placement.seen.problem):
        placement.since_ms = now_ms
    placement.stage = max(placement.stage, stage)
    placement.seen = event
    placement.deleting = placement.deleting or event.deleting
