"""Devices of dynamic resource allocation (`resource.k8s.io`), counted as extended resources.

Kubernetes gives each DeviceClass an extended resource name. Under that name, devices count as
capacity of nodes and claims count as requests of pods, so placement needs no separate mechanism for
devices.

CEL expressions select the devices of a class. This module evaluates only comparisons with a
constant, which is the form that drivers install, and treats anything else as true. The counts are
therefore upper bounds, and kube-scheduler makes the final decision.
"""

from __future__ import annotations

import re
import sys
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from mcs.kubernetes.kinds import CamelCaseStruct, Kind, Object, TaintSpec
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


class _Pool(CamelCaseStruct, frozen=True, kw_only=True):
    name: str = ""
    generation: int = 0


class _SliceSpec(CamelCaseStruct, frozen=True, kw_only=True):
    driver: str = ""
    pool: _Pool = _Pool()
    node_name: str | None = None
    devices: tuple[_Device, ...] | None = None


class ResourceSlice(Object, frozen=True, kw_only=True):
    """A ResourceSlice, in which a driver publishes devices."""

    spec: _SliceSpec = _SliceSpec()


class _Result(CamelCaseStruct, frozen=True, kw_only=True):
    driver: str = ""
    pool: str = ""
    device: str = ""
    admin_access: bool | None = None
    share_id: str | None = msgspec.field(name="shareID", default=None)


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
    """

    id: DeviceId
    node: str
    attributes: Mapping[str, object]


class ResourceSliceDevices(NamedTuple):
    """The devices of one ResourceSlice.

    Attributes:
        pool: The driver and the name of the slice's pool.
        generation: The pool generation. Only the slices with a pool's highest generation count.
        devices: The devices that are not tainted.
    """

    pool: tuple[str, str]
    generation: int
    devices: tuple[Device, ...]


class DeviceSelector(NamedTuple):
    """The parsed form of a DeviceClass.

    Attributes:
        names: The resource names under which the devices of the class count.
        required: The attribute values that a device must have. The empty key stands for the driver.
    """

    names: tuple[str, ...]
    required: tuple[tuple[str, object], ...]


class DeviceWithClasses(NamedTuple):
    """The node of a device, and the resource names of all DeviceClasses that select the device."""

    node: str
    names: frozenset[str]


class DeviceAllocation(NamedTuple):
    """The devices that are allocated to the pod with the UID `pod`."""

    pod: str
    devices: tuple[DeviceId, ...]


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
        )
        for device in item.spec.devices or ()
        if all(taint.effect == "None" for taint in device.taints or ())
    )
    return ResourceSliceDevices((driver, pool), item.spec.pool.generation, usable)


def select_current_devices(slices: Iterable[ResourceSliceDevices]) -> Iterator[Device]:
    """Return the devices in the highest generation of each pool.

    Drivers update their slices one at a time, so older generations can still exist.
    """
    all_slices, highest = list(slices), dict[tuple[str, str], int]()
    for item in all_slices:
        highest[item.pool] = max(item.generation, highest.get(item.pool, 0))
    return (
        device
        for item in all_slices
        if item.generation == highest[item.pool]
        for device in item.devices
    )


def parse_resource_claim(item: ResourceClaim) -> DeviceAllocation | None:
    """Return the devices that are allocated to a ResourceClaim, or None if there are none.

    If several pods share the claim, the devices count for the first pod. Devices that several
    claims share, or that are claimed for admin access, stay free.
    """
    allocation, pods = item.status.allocation, item.status.reserved_for
    if allocation is None or not pods:
        return None
    taken = tuple(
        DeviceId(result.driver, result.pool, result.device)
        for result in allocation.devices.results or ()
        if not (result.admin_access or result.share_id)
    )
    return DeviceAllocation(pods[0].uid, taken) if taken else None


def match_devices_to_classes(
    devices: Iterable[Device], classes: Sequence[DeviceSelector]
) -> dict[DeviceId, DeviceWithClasses]:
    """Return the node and the resource names of each device.

    A device that is moving to another slice can be in both slices, but is returned only once.
    """
    return {
        device.id: DeviceWithClasses(
            device.node,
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
    return _count_by_holder((offer.node, offer) for offer in devices.values())


def count_devices_by_pod(
    devices: Mapping[DeviceId, DeviceWithClasses], allocations: Iterable[DeviceAllocation]
) -> dict[str, Resources]:
    """Return the counts of allocated devices for each pod UID."""
    return _count_by_holder(
        (allocation.pod, devices[device])
        for allocation in allocations
        for device in allocation.devices
        if device in devices
    )


def select_device_requests(requests: Resources) -> Resources:
    """Return the part of a pod's requests that is for devices of a DeviceClass."""
    return {name: count for name, count in requests.items() if name.startswith(DEVICE_CLASS_PREFIX)}


def _count_by_holder(pairs: Iterable[tuple[str, DeviceWithClasses]]) -> dict[str, Resources]:
    counts: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for holder, offer in pairs:
        counts[holder].update(offer.names)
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
