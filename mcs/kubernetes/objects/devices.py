"""Devices of dynamic resource allocation (`resource.k8s.io`), counted as extended resources.

Kubernetes gives each DeviceClass an extended resource name. Under that name, devices count as
capacity of nodes and claims count as requests of pods, so placement needs no separate mechanism for
devices.

CEL expressions select the devices of a class. This module evaluates only comparisons with a
constant, which is the form that drivers install, and treats anything else as true. The counts are
therefore upper bounds, and kube-scheduler makes the final decision.

A shared device counts once for each claim that it could serve, and every partition counts as a
device (see `device_sharing`). Shares and partitions that no longer fit count as used.
"""

from __future__ import annotations

import re
import sys
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from mcs.kubernetes.kinds import CamelCaseStruct, Kind, Object, TaintSpec
from mcs.kubernetes.objects.device_sharing import (
    CounterName,
    CounterSetSpec,
    DeviceCapacitySpec,
    Quantity,
    SharedCapacity,
    count_free_shares,
    parse_counters,
    parse_shared_capacities,
    parse_thousandths,
)
from mcs.quantities import Resources

DEVICE_CLASS_PREFIX: Final = "deviceclass.resource.kubernetes.io/"
"""The prefix of a DeviceClass's resource name (`ResourceDeviceClassPrefix` in Kubernetes)."""

DEVICE_API: Final = "resource.k8s.io/v1"
"""The API version of dynamic resource allocation, which Kubernetes serves from 1.34 on."""
_STRING: Final = r"""'[^']*'|"[^"]*\""""
_TOKEN: Final = re.compile(rf"{_STRING}|&&|.", re.DOTALL)
_COMPARISON: Final = re.compile(
    rf"\s*device\.(?:driver|attributes\[(?P<domain>{_STRING})\]\.(?P<name>\w+))\s*==\s*"
    rf"(?P<value>{_STRING}|true|false|-?\d+)\s*"
)
_UNSUPPORTED_SYNTAX: Final = re.compile(r"\\|//|\|\||\?")
"""Escapes, comments and alternatives, which make the whole expression count as true."""
_BLOCKING_EFFECTS: Final = ("NoSchedule", "NoExecute")
"""The effects of device taints that prevent allocation. Kubernetes ignores all other effects."""


class _Expression(CamelCaseStruct, frozen=True, kw_only=True):
    expression: str = ""


class _Selector(CamelCaseStruct, frozen=True, kw_only=True):
    cel: _Expression = _Expression()


class _ClassSpec(CamelCaseStruct, frozen=True, kw_only=True):
    selectors: tuple[_Selector, ...] | None = None
    extended_resource_name: str | None = None


class DeviceClass(Object, frozen=True, kw_only=True):
    """A DeviceClass, which selects the devices that a claim can request."""

    spec: _ClassSpec = _ClassSpec()


class _Device(CamelCaseStruct, frozen=True, kw_only=True):
    name: str = ""
    attributes: dict[str, dict[str, Any]] | None = None
    taints: tuple[TaintSpec, ...] | None = None
    node_name: str | None = None
    allow_multiple_allocations: bool | None = None
    capacity: dict[str, DeviceCapacitySpec] | None = None
    consumes_counters: tuple[CounterSetSpec, ...] | None = None


class _Pool(CamelCaseStruct, frozen=True, kw_only=True):
    name: str = ""
    generation: int = 0


class _SliceSpec(CamelCaseStruct, frozen=True, kw_only=True):
    driver: str = ""
    pool: _Pool = _Pool()
    node_name: str | None = None
    devices: tuple[_Device, ...] | None = None
    shared_counters: tuple[CounterSetSpec, ...] | None = None


class ResourceSlice(Object, frozen=True, kw_only=True):
    """A ResourceSlice, in which a driver publishes devices."""

    spec: _SliceSpec = _SliceSpec()


class _Result(CamelCaseStruct, frozen=True, kw_only=True):
    driver: str = ""
    pool: str = ""
    device: str = ""
    admin_access: bool | None = None
    consumed_capacity: dict[str, Quantity] | None = None


class _Results(CamelCaseStruct, frozen=True, kw_only=True):
    results: tuple[_Result, ...] | None = None


class _Allocation(CamelCaseStruct, frozen=True, kw_only=True):
    devices: _Results = _Results()


class _Consumer(CamelCaseStruct, frozen=True, kw_only=True):
    uid: str = ""


class _ClaimStatus(CamelCaseStruct, frozen=True, kw_only=True):
    allocation: _Allocation | None = None
    reserved_for: tuple[_Consumer, ...] | None = None


class ResourceClaim(Object, frozen=True, kw_only=True):
    """A ResourceClaim, whose status lists the devices that are allocated to pods."""

    status: _ClaimStatus = _ClaimStatus()


DEVICE_CLASSES: Final = Kind(
    DeviceClass, "DeviceClass", "deviceclasses", api=DEVICE_API, namespaced=False
)
RESOURCE_SLICES: Final = Kind(
    ResourceSlice, "ResourceSlice", "resourceslices", api=DEVICE_API, namespaced=False
)
RESOURCE_CLAIMS: Final = Kind(ResourceClaim, "ResourceClaim", "resourceclaims", api=DEVICE_API)
DEVICE_KINDS: Final[tuple[Kind[Object], ...]] = (DEVICE_CLASSES, RESOURCE_SLICES, RESOURCE_CLAIMS)
"""The kinds that an agent watches to count devices."""


class DeviceId(NamedTuple):
    """The driver, pool and name that identify a device in its cluster."""

    driver: str
    pool: str
    name: str


class Device(NamedTuple):
    """A device that can be allocated to pods.

    Attributes:
        id: The identity of the device.
        node: The node that has the device, or an empty string if several nodes can reach it.
        attributes: The attributes by qualified name, and the driver under the empty key.
        capacities: The capacities that claims share, or None if only one claim can use the device.
        consumes: The counters that the device consumes while it is allocated.
        pool_counters: The totals of the counters in its pool. `select_current_devices` sets them.
    """

    id: DeviceId
    node: str
    attributes: Mapping[str, object]
    capacities: tuple[SharedCapacity, ...] | None
    consumes: Mapping[CounterName, int]
    pool_counters: Mapping[CounterName, int] = {}

    @property
    def shares(self) -> int:
        """The most claims that can use the device at the same time."""
        return 1 if self.capacities is None else count_free_shares(self.capacities, {})


class ResourceSliceDevices(NamedTuple):
    """The devices of one ResourceSlice.

    Attributes:
        pool: The driver and the name of the slice's pool.
        generation: The pool generation. Only the slices with a pool's highest generation count.
        devices: The devices that are not tainted.
        counters: The totals of the counters that the slice defines for its whole pool.
    """

    pool: tuple[str, str]
    generation: int
    devices: tuple[Device, ...]
    counters: Mapping[CounterName, int]


class DeviceSelector(NamedTuple):
    """The parsed form of a DeviceClass.

    Attributes:
        names: The resource names under which the devices of the class count.
        required: The attribute values that a device must have. The empty key stands for the driver.
    """

    names: tuple[str, ...]
    required: tuple[tuple[str, object], ...]


class DeviceWithClasses(NamedTuple):
    """A device, and the resource names of all DeviceClasses that select it."""

    device: Device
    names: frozenset[str]


class DeviceAllocation(NamedTuple):
    """The devices of the pod with the UID `pod`, each with the capacity that the pod consumes."""

    pod: str
    devices: tuple[tuple[DeviceId, Mapping[str, int]], ...]


def parse_device_class(item: DeviceClass) -> DeviceSelector:
    """Return the resource names and the required device attributes of a DeviceClass."""
    names = [DEVICE_CLASS_PREFIX + item.metadata.name]
    if item.spec.extended_resource_name:
        names.append(item.spec.extended_resource_name)
    required = [
        comparison
        for selector in item.spec.selectors or ()
        for comparison in _parse_comparisons(selector.cel.expression)
    ]
    return DeviceSelector(tuple(names), tuple(required))


def parse_resource_slice(item: ResourceSlice) -> ResourceSliceDevices:
    """Return the devices of a ResourceSlice, except those that a taint makes unavailable."""
    driver, pool = sys.intern(item.spec.driver), sys.intern(item.spec.pool.name)
    usable = tuple(
        Device(
            DeviceId(driver, pool, sys.intern(device.name)),
            sys.intern(item.spec.node_name or device.node_name or ""),
            dict(_list_attributes(driver, device)),
            parse_shared_capacities(device.capacity or {})
            if device.allow_multiple_allocations
            else None,
            parse_counters(device.consumes_counters or ()),
        )
        for device in item.spec.devices or ()
        if not any(taint.effect in _BLOCKING_EFFECTS for taint in device.taints or ())
    )
    counters = parse_counters(item.spec.shared_counters or ())
    return ResourceSliceDevices((driver, pool), item.spec.pool.generation, usable, counters)


def select_current_devices(slices: Iterable[ResourceSliceDevices]) -> Iterator[Device]:
    """Return the devices in the highest generation of each pool.

    Drivers update their slices one at a time, so older generations can still exist.
    """
    all_slices, highest = list(slices), dict[tuple[str, str], int]()
    for item in all_slices:
        highest[item.pool] = max(item.generation, highest.get(item.pool, 0))
    current = [item for item in all_slices if item.generation == highest[item.pool]]
    counters: defaultdict[tuple[str, str], dict[CounterName, int]] = defaultdict(dict)
    for item in current:
        counters[item.pool].update(item.counters)
    return (
        device._replace(pool_counters=counters[item.pool]) if device.consumes else device
        for item in current
        for device in item.devices
    )


def parse_resource_claim(item: ResourceClaim) -> DeviceAllocation | None:
    """Return the devices that are allocated to a ResourceClaim, or None if there are none.

    If several pods share the claim, the devices count for the first pod. Devices that are claimed
    for admin access stay free.
    """
    allocation, pods = item.status.allocation, item.status.reserved_for
    if allocation is None or not pods:
        return None
    taken = tuple(
        (
            DeviceId(result.driver, result.pool, result.device),
            {
                name: parse_thousandths(each)
                for name, each in (result.consumed_capacity or {}).items()
            },
        )
        for result in allocation.devices.results or ()
        if not result.admin_access
    )
    return DeviceAllocation(pods[0].uid, taken) if taken else None


def match_devices_to_classes(
    devices: Iterable[Device], classes: Sequence[DeviceSelector]
) -> dict[DeviceId, DeviceWithClasses]:
    """Return the resource names of each device.

    A device that is moving to another slice can be in both slices, but is returned only once.
    """
    return {
        device.id: DeviceWithClasses(
            device,
            frozenset(
                name
                for selector in classes
                if all(device.attributes.get(key) == value for key, value in selector.required)
                for name in selector.names
            ),
        )
        for device in devices
    }


def count_devices_by_node(devices: Mapping[DeviceId, DeviceWithClasses]) -> dict[str, Resources]:
    """Return the device counts by node name, with devices that nodes share under the key ""."""
    return _count_by_holder(
        (offer.device.node, offer, offer.device.shares) for offer in devices.values()
    )


def count_devices_by_pod(
    devices: Mapping[DeviceId, DeviceWithClasses], allocations: Iterable[DeviceAllocation]
) -> dict[str, Resources]:
    """Return the counts of used devices for each pod UID.

    Allocations can leave too little for other shares or partitions. These shares and partitions
    count for one of the pods that block them, so that the capacity of a node stays constant.
    """
    holders: defaultdict[DeviceId, list[str]] = defaultdict(list)
    consumed: defaultdict[DeviceId, Counter[str]] = defaultdict(Counter)
    for allocation in allocations:
        for id, amounts in allocation.devices:
            if id in devices:
                holders[id].append(allocation.pod)
                consumed[id].update(amounts)
    used = [(pod, devices[id], 1) for id, pods in holders.items() for pod in pods]
    for id, pods in holders.items():
        device = devices[id].device
        if device.capacities is not None:
            blocked = device.shares - len(pods) - count_free_shares(device.capacities, consumed[id])
            used.append((min(pods), devices[id], max(0, blocked)))
    return _count_by_holder([*used, *_list_blocked_partitions(devices, holders)])


def select_device_requests(requests: Resources) -> Resources:
    """Return the part of a pod's requests that is for devices of a DeviceClass."""
    return {name: count for name, count in requests.items() if name.startswith(DEVICE_CLASS_PREFIX)}


def _list_blocked_partitions(
    devices: Mapping[DeviceId, DeviceWithClasses], holders: Mapping[DeviceId, Sequence[str]]
) -> Iterator[tuple[str, DeviceWithClasses, int]]:
    """Yield (blocking pod, device, shares) for each unallocated device that lacks a counter."""
    consumed = Counter[tuple[str, str, CounterName]]()
    first_pods: dict[tuple[str, str, CounterName], str] = {}
    for id in sorted(holders):
        for name, amount in devices[id].device.consumes.items():
            consumed[id.driver, id.pool, name] += amount
            first_pods.setdefault((id.driver, id.pool, name), min(holders[id]))
    for id, offer in devices.items() if consumed else ():
        for name, amount in offer.device.consumes.items() if id not in holders else ():
            key, total = (id.driver, id.pool, name), offer.device.pool_counters.get(name)
            if key in first_pods and total and consumed[key] + amount > total:
                yield first_pods[key], offer, offer.device.shares
                break


def _count_by_holder(items: Iterable[tuple[str, DeviceWithClasses, int]]) -> dict[str, Resources]:
    counts: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for holder, offer, shares in items:
        counts[holder].update(dict.fromkeys(offer.names, shares))
    return {holder: dict(sorted(count.items())) for holder, count in counts.items() if count}


def _parse_comparisons(expression: str) -> Iterator[tuple[str, object]]:
    """Yield (attribute, value) for each equality test that a device must pass in a CEL selector."""
    if _UNSUPPORTED_SYNTAX.search(expression):
        return
    # Split the expression at each `&&` that is outside of brackets and strings.
    parts, depth = [""], 0
    for lexeme in _TOKEN.findall(expression):
        if lexeme == "&&" and not depth:
            parts.append("")
            continue
        depth += (lexeme in "([{") - (lexeme in ")]}")
        parts[-1] += lexeme
    for part in parts:
        if match := _COMPARISON.fullmatch(part):
            domain, name, value = match.group("domain", "name", "value")
            yield f"{domain[1:-1]}/{name}" if domain else "", _parse_constant(value)


def _parse_constant(text: str) -> object:
    if text in {"true", "false"}:
        return text == "true"
    return text[1:-1] if text[0] in "'\"" else int(text)


def _list_attributes(driver: str, device: _Device) -> Iterator[tuple[str, object]]:
    """Yield (qualified name, value) for each attribute of a device, and ("", driver) first.

    The names have the same form as the keys of `DeviceSelector.required`.
    """
    yield "", driver
    for name, typed in (device.attributes or {}).items():
        for value in typed.values():
            if isinstance(value, str | int):
                qualified = name if "/" in name else f"{driver}/{name}"
                yield sys.intern(qualified), sys.intern(value) if isinstance(value, str) else value
