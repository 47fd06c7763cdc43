"""Sums up what pods held: amount by time, for each source, namespace, user and target.

A pod holds what it requests, from the decision that places it until its delegate has ended.
The usage between two points in time is the difference of `UsageMeter.upto` at both.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

import msgspec

from mcs.projections.listeners import PlacementListener
from mcs.projections.state import State
from mcs.quantities import CPU, MEMORY, PODS, Resources, gpus

_MS_PER_HOUR = 3_600_000


class Holder(msgspec.Struct, frozen=True):
    """Whose pods, and where they run. ``user``: who created them, empty if not known."""

    source: str
    namespace: str
    user: str
    target: str


Sums = dict[Holder, Resources]
"""Amounts of resources (with pods under ``pods``), each times the milliseconds it was held."""


class Hours(msgspec.Struct, frozen=True, kw_only=True):
    """What a holder had over some time. GPUs are all resources with ``gpu`` in their name."""

    source: str
    namespace: str
    user: str
    target: str
    pod_hours: float
    core_hours: float
    memory_gib_hours: float
    gpu_hours: float


class UsageMeter(PlacementListener):
    """A listener that adds up the resources that pods hold over time.

    Attributes:
        running: The number of pods that hold resources, by target cluster.
    """

    def __init__(self, sums: Sums | None = None) -> None:
        """Create a meter that continues from `sums`, the usage before it was attached."""
        self.running: dict[str, int] = {}
        self._sums: Sums = {holder: dict(held) for holder, held in (sums or {}).items()}
        self._holding: dict[str, tuple[int, Holder, Resources]] = {}  # since when, by placement

    def on_attach(self, state: State) -> None:
        """Start metering the placements that already hold resources."""
        self.after_placement_events(state, state.ledger.placements)

    def after_placement_events(self, state: State, placements: Iterable[str]) -> None:
        """Start or stop metering these placements, depending on whether they hold resources."""
        for id in placements:
            placement = state.ledger.placements.get(id)
            if placement is not None and placement.holds_capacity:
                if id not in self._holding:
                    user = state.backlog.users.get(placement.uid, "")
                    holder = Holder(placement.source, placement.namespace, user, placement.target)
                    self._holding[id] = _ms(state), holder, placement.requests
                    self._count(holder.target, 1)
            elif ended := self._holding.pop(id, None):
                _add(self._sums, ended, _ms(state))
                self._count(ended[1].target, -1)

    def upto(self, now_ms: int) -> Sums:
        """What was held until ``now_ms`` (Unix), which is not before the last event."""
        sums = {holder: dict(held) for holder, held in self._sums.items()}
        for each in self._holding.values():
            _add(sums, each, now_ms)
        return sums

    def _count(self, target: str, change: int) -> None:
        count = self.running.get(target, 0) + change
        if count:
            self.running[target] = count
        else:
            del self.running[target]


def plus(one: Sums, other: Sums, sign: int = 1) -> Sums:
    """The sum; with ``sign`` -1, the difference."""
    sums = {holder: dict(held) for holder, held in one.items()}
    for holder, held in other.items():
        known = sums.setdefault(holder, {})
        for name, amount in held.items():
            known[name] = known.get(name, 0) + sign * amount
    return sums


def held_by(sums: Sums, fields: Collection[str]) -> Sums:
    """The sums by these fields of ``Holder`` only; the others are empty."""
    rest = {name: "" for name in Holder.__struct_fields__ if name not in fields}
    found: Sums = {}
    for holder, held in sums.items():
        found = plus(found, {msgspec.structs.replace(holder, **rest): held})
    return found


def hours(sums: Sums) -> list[Hours]:
    """Each holder's hours, most cores first; without those who held nothing."""
    rows = [
        Hours(
            source=holder.source,
            namespace=holder.namespace,
            user=holder.user,
            target=holder.target,
            pod_hours=held.get(PODS, 0) / _MS_PER_HOUR,
            core_hours=held.get(CPU, 0) / 1000 / _MS_PER_HOUR,
            memory_gib_hours=held.get(MEMORY, 0) / 2**30 / _MS_PER_HOUR,
            gpu_hours=gpus(held) / _MS_PER_HOUR,
        )
        for holder, held in sums.items()
        if any(held.values())
    ]
    return sorted(
        rows, key=lambda row: (-row.core_hours, row.source, row.namespace, row.user, row.target)
    )


def _add(sums: Sums, held: tuple[int, Holder, Resources], now_ms: int) -> None:
    since_ms, holder, requests = held
    known = sums.setdefault(holder, {})
    for name, amount in {**requests, PODS: 1}.items():
        known[name] = known.get(name, 0) + amount * (now_ms - since_ms)


def _ms(state: State) -> int:
    return state.now_ns // 1_000_000
