"""ResourceClaimTemplates (`resource.k8s.io`), through which a pod requests devices.

The requested devices count as extended resources (see `devices`), and the template is copied to the
pod's target. If the claims of a template cannot be counted that way, the template is not copied,
and the pod can run only in its source cluster.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from mcs.events.constraints import Dependency
from mcs.events.observations import ProxyObserved
from mcs.kubernetes.kinds import CamelCaseStruct, Kind, Object, TolerationSpec
from mcs.kubernetes.objects.dependencies import CLAIM_TEMPLATE
from mcs.kubernetes.objects.devices import DEVICE_API, DEVICE_CLASS_PREFIX
from mcs.quantities import Resources, add, clamp_amounts

_COUNTABLE_MODES: Final = (None, "", "ExactCount")


class _Exactly(CamelCaseStruct, frozen=True, kw_only=True):
    device_class_name: str = ""
    allocation_mode: str | None = None
    count: int | None = None
    admin_access: bool | None = None
    tolerations: tuple[TolerationSpec, ...] | None = None


class _Request(CamelCaseStruct, frozen=True, kw_only=True):
    exactly: _Exactly | None = None


class _Devices(CamelCaseStruct, frozen=True, kw_only=True):
    requests: tuple[_Request, ...] | None = None


class _Claim(CamelCaseStruct, frozen=True, kw_only=True):
    devices: _Devices = _Devices()


class _Spec(CamelCaseStruct, frozen=True, kw_only=True):
    spec: _Claim = _Claim()


class ClaimTemplate(Object, frozen=True, kw_only=True):
    """A ResourceClaimTemplate, from which Kubernetes creates a ResourceClaim for each pod."""

    spec: _Spec = _Spec()


CLAIM_TEMPLATES: Final = Kind(
    ClaimTemplate, CLAIM_TEMPLATE, "resourceclaimtemplates", api=DEVICE_API
)


def add_device_claim_requests(
    proxy: ProxyObserved, templates: Mapping[str, ClaimTemplate]
) -> ProxyObserved:
    """Return a proxy observation with the devices of its claim templates added to its requests.

    A template remains among the proxy's dependencies only if it is unknown or cannot be copied.
    """
    requests: Resources = proxy.requests
    remaining: list[Dependency] = []
    for dependency in proxy.dependencies:
        template = templates.get(dependency.name) if dependency.kind == CLAIM_TEMPLATE else None
        if template is None:
            remaining.append(dependency)
        elif obstacle := _find_copy_obstacle(template):
            # The claim template cannot be copied to another cluster, so the pod must stay local. To
            # enforce that, append the obstacle to the kind of the dependency. No target has an
            # object of the resulting kind, and the user sees the obstacle in its name.
            remaining.append(
                msgspec.structs.replace(dependency, kind=f"{dependency.kind} with {obstacle}")
            )
        else:
            requests = add(requests, _count_requested_devices(template))
    return msgspec.structs.replace(
        proxy, requests=clamp_amounts(requests), dependencies=tuple(remaining)
    )


def _count_requested_devices(template: ClaimTemplate) -> Resources:
    requested: Resources = {}
    for request in template.spec.spec.devices.requests or ():
        if request.exactly is not None:
            name = DEVICE_CLASS_PREFIX + request.exactly.device_class_name
            requested = add(requested, {name: request.exactly.count or 1})
    return requested


def _find_copy_obstacle(template: ClaimTemplate) -> str:
    """Return why a ResourceClaimTemplate cannot be copied to a target, or "" if it can be.

    The text becomes part of a dependency's kind in the log, so it must keep its spelling.
    """
    # A finalizer shows that a device driver created the ResourceClaimTemplate for an object that
    # exists only in this cluster.
    if template.metadata.finalizers:
        return f"finalizer {template.metadata.finalizers[0]}"
    requests = template.spec.spec.devices.requests
    if not requests:
        return "no requests"
    for request in requests:
        if request.exactly is None:
            return "firstAvailable"
        if request.exactly.allocation_mode not in _COUNTABLE_MODES:
            return f"allocationMode {request.exactly.allocation_mode}"
        if request.exactly.admin_access:
            return "adminAccess"
        if request.exactly.tolerations:
            return "tolerations"
    return ""
