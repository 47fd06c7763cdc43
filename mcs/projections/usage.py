"""Accumulates resource usage over time for each source, namespace, user and target.

A pod's requests count as used from the decision that places it until its delegate has ended. After
a resize, the CPU and memory that the delegate reports count instead. Accelerators always count as
the pod requested them, because a delegate reports a DRA device under each of the device's names.

The usage in a period is the difference between `UsageMeter.get_totals` at its end and its start.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

import msgspec

from mcs.accelerators import list_accelerators
from mcs.projections.listeners import PlacementListener
from mcs.projections.placement import Placement
from mcs.projections.state import State
from mcs.quantities import CPU, MEMORY, PODS, Resources, add, gpus

_MS_PER_HOUR = 3_600_000


class UsageKey(msgspec.Struct, frozen=True):
    """The source, namespace, user and target under which usage is accumulated.

    `user` is the creator of the pods, or an empty string if the creator is unknown.
    """

    source: str
    namespace: str
    user: str
    target: str


UsageTotals = dict[UsageKey, Resources]
"""The accumulated usage for each key, as resource amounts multiplied by milliseconds.

The resource `pods` counts the pods themselves.
"""


class UsageHours(msgspec.Struct, frozen=True, kw_only=True):
    """The usage of one source, namespace, user and target in a period, in resource-hours.

    Attributes:
        gpu_hours: The hours of whole GPUs, summed over the resources that `quantities.gpus` counts.
        accelerator_hours: The requested amount multiplied by hours, for each accelerator resource.
            The resources that make up `gpu_hours` are included.
    """

    source: str
    namespace: str
    user: str
    target: str
    pod_hours: float
    core_hours: float
    memory_gib_hours: float
    gpu_hours: float
    accelerator_hours: dict[str, float] = {}


class UsageMeter(PlacementListener):
    """A listener that accumulates the resources that are allocated to pods over time.

    Attributes:
        running: The number of pods with allocated resources, by target cluster.
    """

    def __init__(self, sums: UsageTotals | None = None) -> None:
        """Create a meter, optionally starting from the usage totals of an earlier period."""
        self.running: dict[str, int] = {}
        self._sums: UsageTotals = {holder: dict(held) for holder, held in (sums or {}).items()}
        # The start time, the `UsageKey` and the requests of each placement that currently holds
        # resources, by placement id.
        self._holding: dict[str, tuple[int, UsageKey, Resources]] = {}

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
                    holder = UsageKey(placement.source, placement.namespace, user, placement.target)
                    self._holding[id] = _get_now_ms(state), holder, placement.requests
                    self._count(holder.target, 1)
                self._follow_resize(state, placement)
            elif ended := self._holding.pop(id, None):
                _add_usage(self._sums, ended, _get_now_ms(state))
                self._count(ended[1].target, -1)

    def get_totals(self, now_ms: int) -> UsageTotals:
        """Return the usage up to the Unix time `now_ms`, which must not precede the last event."""
        sums = {holder: dict(held) for holder, held in self._sums.items()}
        for allocation in self._holding.values():
            _add_usage(sums, allocation, now_ms)
        return sums

    def _follow_resize(self, state: State, placement: Placement) -> None:
        """Meter a placement with its delegate's CPU and memory, if its proxy has been resized."""
        proxy, seen = state.backlog.proxies.get(placement.uid), placement.seen
        if not state.features.metered_resizes or proxy is None or seen is None or not seen.node:
            return
        held, requests = self._holding[placement.id], placement.requests
        for name in (CPU, MEMORY):
            # The delegate shows whether the target has accepted the resize.
            if proxy.requests.get(name) != requests.get(name) and name in seen.requests:
                requests = {**requests, name: seen.requests[name]}
        if requests != held[2]:
            _add_usage(self._sums, held, _get_now_ms(state))
            self._holding[placement.id] = _get_now_ms(state), held[1], requests

    def _count(self, target: str, change: int) -> None:
        count = self.running.get(target, 0) + change
        if count:
            self.running[target] = count
        else:
            del self.running[target]


def add_usage_totals(left: UsageTotals, right: UsageTotals, sign: int = 1) -> UsageTotals:
    """Add two usage totals, or subtract `right` if `sign` is -1."""
    sums = {holder: dict(held) for holder, held in left.items()}
    for holder, held in right.items():
        totals = sums.setdefault(holder, {})
        for name, amount in held.items():
            totals[name] = totals.get(name, 0) + sign * amount
    return sums


def group_usage(totals: UsageTotals, fields: Collection[str]) -> UsageTotals:
    """Group usage totals by the given fields of `UsageKey`, and leave its other fields empty."""
    blanks = {name: "" for name in UsageKey.__struct_fields__ if name not in fields}
    grouped: UsageTotals = {}
    for holder, held in totals.items():
        group = msgspec.structs.replace(holder, **blanks)
        grouped[group] = add(grouped.get(group, {}), held)
    return grouped


def to_usage_hours(totals: UsageTotals) -> list[UsageHours]:
    """Convert usage totals to resource-hours, sorted by descending CPU usage.

    Keys without any usage are omitted.
    """
    rows = [
        UsageHours(
            source=holder.source,
            namespace=holder.namespace,
            user=holder.user,
            target=holder.target,
            pod_hours=held.get(PODS, 0) / _MS_PER_HOUR,
            core_hours=held.get(CPU, 0) / 1000 / _MS_PER_HOUR,
            memory_gib_hours=held.get(MEMORY, 0) / 2**30 / _MS_PER_HOUR,
            gpu_hours=gpus(held) / _MS_PER_HOUR,
            accelerator_hours={name: held[name] / _MS_PER_HOUR for name in list_accelerators(held)},
        )
        for holder, held in totals.items()
        if any(held.values())
    ]
    return sorted(
        rows, key=lambda row: (-row.core_hours, row.source, row.namespace, row.user, row.target)
    )


def _add_usage(sums: UsageTotals, held: tuple[int, UsageKey, Resources], now_ms: int) -> None:
    since_ms, holder, requests = held
    totals = sums.setdefault(holder, {})
    for name, amount in {**requests, PODS: 1}.items():
        totals[name] = totals.get(name, 0) + amount * (now_ms - since_ms)


def _get_now_ms(state: State) -> int:
    return state.now_ns // 1_000_000
