"""The actual and allocated resources that a proxy copies from its delegate.

A ResourceQuota charges a pod with the larger of the amounts in its spec and in its status. A proxy
therefore never shows more than its user has requested. Otherwise a target could use up the quota of
a namespace in the source, whether on purpose or through the defaults of its own LimitRange.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeVar

from msgspec.structs import replace

from mcs.errors import BadQuantity
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import ResourceRequirements
from mcs.kubernetes.status.delegate_status import ContainerStatus, DelegateStatus
from mcs.quantities import parse

_Amounts = dict[str, str | int | float]
_Status = TypeVar("_Status", ContainerStatus, DelegateStatus)


def limit_resources(
    reported: _Status, shown: _Status | None, declared: ResourceRequirements | None
) -> _Status:
    """Return a reported status whose amounts are no larger than the user has ever requested.

    Args:
        reported: The status of the delegate, or of one of its containers.
        shown: The same status as the proxy shows it now. Its amounts remain valid while a resize
            to smaller amounts is pending.
        declared: The corresponding resources in the proxy's spec.
    """
    if reported.resources is None and reported.allocated_resources is None:
        return reported
    declared = declared or ResourceRequirements()
    before = (shown.resources if shown else None) or ResourceRequirements()
    allocated_before = shown.allocated_resources if shown else None
    actual = reported.resources
    if actual is not None:
        actual = ResourceRequirements(
            requests=_limit_amounts(actual.requests, declared.requests, before.requests),
            limits=_limit_amounts(actual.limits, declared.limits, before.limits),
        )
    allocated = _limit_amounts(reported.allocated_resources, declared.requests, allocated_before)
    return replace(reported, resources=actual, allocated_resources=allocated)


def diff_pod_resources(
    current: DelegateStatus, observed: DelegateStatus, declared: ResourceRequirements | None
) -> Json:
    """Return the pod-level resources in a proxy's status that must change to match its delegate."""
    if declared is None:
        return {}
    wanted = limit_resources(observed, current, declared)
    changes: Json = {}
    if wanted.resources is not None and wanted.resources != current.resources:
        before = current.resources or ResourceRequirements()
        changes["resources"] = {
            "requests": _build_replacement(before.requests, wanted.resources.requests),
            "limits": _build_replacement(before.limits, wanted.resources.limits),
        }
    if wanted.allocated_resources != current.allocated_resources:
        changes["allocatedResources"] = _build_replacement(
            current.allocated_resources, wanted.allocated_resources
        )
    return changes


def _build_replacement(old: _Amounts | None, new: _Amounts | None) -> Mapping[str, object] | None:
    """Return the value for a merge patch that replaces the amounts `old` with `new`."""
    return {**dict.fromkeys(old or ()), **new} if new else None


def _limit_amounts(
    reported: _Amounts | None, declared: _Amounts | None, shown: _Amounts | None
) -> _Amounts | None:
    """Return the reported amounts of the declared resources, with too large amounts replaced."""
    amounts: _Amounts = {}
    for name, wanted in (declared or {}).items():
        if reported and name in reported:
            allowed = (wanted, (shown or {}).get(name, wanted))
            amounts[name] = reported[name] if _is_within(name, reported[name], allowed) else wanted
    return amounts or None


def _is_within(name: str, amount: str | float, allowed: tuple[str | float, ...]) -> bool:
    try:
        return amount in allowed or 0 <= parse(name, str(amount)) <= max(
            parse(name, str(limit)) for limit in allowed
        )
    except BadQuantity:
        return False
