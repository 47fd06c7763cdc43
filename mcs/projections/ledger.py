"""The ledger: all placements, folded from decisions and from observations of their delegates.

Schedulers fold every placement, an executor those of its target, feedback those of its source.
Agents read the two streams independently, so the events of one may arrive before or after those of
the other. All folds here therefore commute: stages and intents never go back, and an observation of
an unknown placement creates a record that the decision completes.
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
)
from mcs.names import split_placement
from mcs.projections.digest import Digest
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
    Intent,
    Placement,
    Stage,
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
"""What the ledger folds."""


class LedgerDump(msgspec.Struct):
    """Everything a ledger holds, in its order; names: (target, namespace, delegate, placement)."""

    placements: list[Placement] = []
    names: list[tuple[str, str, str, str]] = []
    attention: list[str] = []


class Ledger:
    """All placements, by id and by proxy.

    ``names`` maps the live delegates of each target (by namespace and name) to placements.
    """

    def __init__(self) -> None:
        self.placements: dict[str, Placement] = {}
        self.by_proxy: dict[str, dict[int, Placement]] = {}
        self.names: dict[tuple[str, str, str], str] = {}
        self.living: dict[str, dict[str, None]] = {}  # the live ones, by target
        self.attention: dict[str, None] = {}  # stuck, evictable or releasable
        self._digest: Digest[str] = Digest()
        self.cache: tuple[int, list[str]] = (0, [])  # for ``decided_before``

    def apply(
        self, event: LedgerEvent, *, sequence: int = 0, elapsed_ms: int = 0
    ) -> Placement | None:
        """Fold one event; returns its placement, None if the event has no valid placement id.

        ``sequence`` is the event's, ``elapsed_ms`` its log time.
        """
        placement = self.placements.get(event.placement)
        if placement is None:
            try:
                placement = self._record(event.placement)
            except BadName:
                return None  # a proxy that was never placed, or a foreign label
        match event:
            case DelegateObserved():
                _observe(placement, event, elapsed_ms)
            case PodPlaced():
                _name(placement, event)
                placement.digest = event.digest
                placement.node = event.node
                placement.requests = event.requests
                placement.decided = sequence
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
        self._digest.touch(placement.id)
        return placement

    def evict(self, id: str) -> None:
        """Record that the proxy of this placement was evicted."""
        if placement := self.placements.get(id):
            placement.evicted = True
            self._attend(placement)
            self._digest.touch(id)

    def forget_delays(self) -> None:
        """Drop why delegates could not be created: an older scheduler decides without it."""
        for id in [id for id in self.attention if self.placements[id].stage is DECIDED]:
            self.placements[id].message = ""
            self._attend(self.placements[id])
            self._digest.touch(id)

    def orphan(self, target: str) -> None:
        """Record that a cluster was removed: the placements that are live there can be released."""
        for id in self.living.get(target, ()):
            placement = self.placements[id]
            placement.orphaned = True
            self._attend(placement)
            self._digest.touch(id)

    def of(self, uid: str) -> list[Placement]:
        """The placements of a proxy, oldest attempt first."""
        attempts = self.by_proxy.get(uid, {})
        return [attempts[number] for number in sorted(attempts)]

    def latest(self, uid: str) -> Placement | None:
        """The newest attempt for a proxy."""
        attempts = self.by_proxy.get(uid)
        return attempts[max(attempts)] if attempts else None

    def live(self, uid: str) -> Placement | None:
        """The proxy's live placement, if any. Only the newest can be."""
        attempts = self.by_proxy.get(uid)
        if not attempts:
            return None
        latest = attempts[max(attempts)]
        return latest if latest.live else None

    def decided_before(self, sequence: int, *, after: str, limit: int) -> list[str]:
        """The first placements by id, beyond ``after``, that were decided before ``sequence``."""

        def is_older(id: str) -> bool:
            placement = self.placements.get(id)
            return placement is not None and 0 < placement.decided < sequence

        if self.cache[0] != sequence:
            self.cache = sequence, sorted(filter(is_older, self.placements))
        ids = self.cache[1]
        rest = islice(ids, bisect_right(ids, after), None)
        return list(islice(filter(is_older, rest), limit))

    def forget(self, uid: str) -> None:
        """Remove every placement of a proxy that is gone."""
        for placement in self.by_proxy.pop(uid, {}).values():
            self._unname(placement)
            self.attention.pop(placement.id, None)
            del self.placements[placement.id]
            self._digest.remove(placement.id)

    def dump(self) -> LedgerDump:
        """Everything as data; not a copy."""
        names = [(*key, placement) for key, placement in self.names.items()]
        placements, attention = list(self.placements.values()), list(self.attention)
        return LedgerDump(placements=placements, names=names, attention=attention)

    def restore(self, dump: LedgerDump) -> None:
        """Load a dump into a new ledger."""
        for placement in dump.placements:
            self.placements[placement.id] = placement
            self.by_proxy.setdefault(placement.uid, {})[placement.attempt] = placement
            self._digest.touch(placement.id)
            if placement.decided and placement.live:
                self.living.setdefault(placement.target, {})[placement.id] = None
        self.names = {(target, space, name): id for target, space, name, id in dump.names}
        self.attention = dict.fromkeys(dump.attention)

    def digest(self) -> str:
        """Digest of all placements."""
        return self._digest.settle(self.placements.get)

    def _record(self, id: str) -> Placement:
        """Add an unknown placement. Raises BadName."""
        uid, attempt = split_placement(id)
        placement = Placement(id=id, uid=uid, attempt=attempt)
        self.placements[id] = placement
        self.by_proxy.setdefault(uid, {})[attempt] = placement
        return placement

    def _index(self, placement: Placement) -> None:
        if placement.decided and placement.live:
            self.names[placement.target, placement.namespace, placement.delegate] = placement.id
            self.living.setdefault(placement.target, {})[placement.id] = None
        else:
            self._unname(placement)
        self._attend(placement)

    def _attend(self, placement: Placement) -> None:
        if placement.evictable or placement.stuck or placement.releasable:
            self.attention[placement.id] = None
        else:
            self.attention.pop(placement.id, None)

    def _unname(self, placement: Placement) -> None:
        self.living.get(placement.target, {}).pop(placement.id, None)
        key = (placement.target, placement.namespace, placement.delegate)
        if self.names.get(key) == placement.id:
            del self.names[key]


def _name(placement: Placement, event: PlacementDecision) -> None:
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
    _name(placement, event)  # an executor that starts late may read only the withdrawal


def _restate(placement: Placement, event: PlacementRestated) -> None:
    """Take over what events said that were trimmed. Of the delegate, more may be known already:
    observations are read independently.
    """
    _name(placement, event)
    placement.decided = event.decided
    placement.digest = event.digest
    if event.stage > placement.stage or event.intent > placement.intent:
        placement.reason = event.reason
    if event.stage > placement.stage or not placement.message:
        placement.message = event.message
    placement.grace_s = event.grace_s
    placement.node = event.node or placement.node
    placement.stage = max(placement.stage, Stage(event.stage))
    placement.intent = max(placement.intent, Intent(event.intent))
    placement.seen = placement.seen or event.seen
    placement.started = placement.started or event.started
    placement.deleting = placement.deleting or event.deleting
    placement.evicted = placement.evicted or event.evicted
    placement.end = placement.end or event.end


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
