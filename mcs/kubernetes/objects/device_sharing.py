"""The two ways in which claims divide the hardware behind DRA devices.

- A *shared* device (`allowMultipleAllocations`) serves several claims, each of which consumes a
  part of the device's capacity.
- *Partitions* are devices that consume the counters of a common counter set (`consumesCounters`).
  A driver lists every possible partition of a GPU, although most of them overlap.

All amounts are in thousandths. An amount that cannot be parsed counts as 0, and limits nothing.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from mcs.errors import BadQuantity
from mcs.kubernetes.kinds import CamelCaseStruct
from mcs.quantities import CPU, parse

MAX_SHARES: Final = 1000
"""The number of claims that a shared device is assumed to serve if nothing limits their number."""

Quantity = str | int | float
CounterName = tuple[str, str]
"""The name of a counter set, and the name of a counter in that set."""


class _ValidRange(CamelCaseStruct, frozen=True, kw_only=True):
    min: Quantity = 0


class _RequestPolicy(CamelCaseStruct, frozen=True, kw_only=True):
    default: Quantity | None = None
    valid_values: tuple[Quantity, ...] | None = None
    valid_range: _ValidRange | None = None


class DeviceCapacitySpec(CamelCaseStruct, frozen=True, kw_only=True):
    """An entry of a device's `capacity`."""

    value: Quantity = 0
    request_policy: _RequestPolicy | None = None


class _Counter(CamelCaseStruct, frozen=True, kw_only=True):
    value: Quantity = 0


class CounterSetSpec(CamelCaseStruct, frozen=True, kw_only=True):
    """An entry of `sharedCounters`, which has a `name`, or of `consumesCounters`."""

    name: str = ""
    counter_set: str = ""
    counters: dict[str, _Counter] | None = None


class SharedCapacity(NamedTuple):
    """One capacity of a shared device, and the least that a claim consumes of it."""

    name: str
    total: int
    smallest_share: int


def parse_shared_capacities(specs: Mapping[str, DeviceCapacitySpec]) -> tuple[SharedCapacity, ...]:
    """Return the capacities that limit how many claims can share a device."""
    capacities = (
        SharedCapacity(name, parse_thousandths(spec.value), _find_smallest_share(spec))
        for name, spec in specs.items()
    )
    return tuple(each for each in capacities if each.total > 0 and each.smallest_share > 0)


def count_free_shares(capacities: Iterable[SharedCapacity], consumed: Mapping[str, int]) -> int:
    """Return the most claims that fit on a shared device in addition to the `consumed` amounts."""
    counts = (
        (each.total - consumed.get(each.name, 0)) // each.smallest_share for each in capacities
    )
    return max(0, min([MAX_SHARES, *counts]))


def parse_counters(sets: Iterable[CounterSetSpec]) -> dict[CounterName, int]:
    """Return the amounts of the counters that a slice defines or that a device consumes."""
    return {
        (each.name or each.counter_set, name): parse_thousandths(counter.value)
        for each in sets
        for name, counter in (each.counters or {}).items()
    }


def parse_thousandths(quantity: Quantity) -> int:
    """Return a quantity in thousandths, or 0 if it is invalid."""
    try:
        return parse(CPU, str(quantity))
    except BadQuantity:
        return 0


def _find_smallest_share(spec: DeviceCapacitySpec) -> int:
    policy = spec.request_policy or _RequestPolicy()
    if policy.valid_values:
        return min(map(parse_thousandths, policy.valid_values))
    if policy.valid_range is not None:
        return parse_thousandths(policy.valid_range.min)
    # A claim can request any amount. It consumes nothing if it omits a capacity whose default is 0.
    return 1 if policy.default is None else min(1, parse_thousandths(policy.default))
