"""The size limit for everything that an agent reports.

An oversized report is shortened, because the log would keep an outdated state if it was dropped.
Shortening can remove a restriction, such as a taint. The shortened report is therefore also changed
so that the scheduler places no pod that the restriction could have excluded.
"""

from __future__ import annotations

import logging
from typing import Final

import msgspec
from msgspec.structs import replace

from mcs.events.frames import FRAME_BYTES
from mcs.events.node_pools import NodePoolObserved
from mcs.events.object_values import parse_consent
from mcs.events.observations import (
    ClusterHeartbeat,
    NodeObserved,
    ObjectGone,
    ObjectObserved,
    Observation,
    PodsObserved,
    ProxyObserved,
)
from mcs.events.shortening import limit_resources, measure_encoded_size, shorten_fields
from mcs.events.tenancy import TENANCY_POLICY, ReportedSourceRule
from mcs.kubernetes.objects.dependencies import CONSENT
from mcs.kubernetes.observations import check_observation_size
from mcs.quantities import PODS

_RESOURCE_FIELDS: Final[dict[type[Observation], tuple[str, ...]]] = {
    NodeObserved: ("allocatable",),
    NodePoolObserved: ("allocatable",),
    ClusterHeartbeat: ("allocatable", "free", "growth"),
}
_OVERSIZED_RULE: Final = ReportedSourceRule(
    limits={PODS: 0}, problem="the entry is too large. Shorten its lists"
)
_MAX_CONSENT_BYTES: Final = 32 * 1024

_logger = logging.getLogger(__name__)
_encoder = msgspec.json.Encoder()


def shorten_report(event: Observation) -> list[Observation]:
    """Return smaller events that replace an event which exceeds `FRAME_BYTES`.

    A list of pods is only split, so the caller must check the size of each pod again.
    """
    if isinstance(event, PodsObserved):
        return list(event.each())
    _logger.warning(
        "shortened the report %s about %.253s, which has %d bytes, because the limit is %d",
        event.__struct_config__.tag,
        getattr(event, "name", None) or getattr(event, "placement", "this cluster"),
        measure_encoded_size(event),
        FRAME_BYTES,
    )
    return [_shorten_safely(event)]


def limit_offered_resources(event: Observation) -> Observation:
    """Limit the number of resources that a node, a node pool or a heartbeat reports.

    Any other event is returned unchanged.
    """
    for field in _RESOURCE_FIELDS.get(type(event), ()):
        amounts = getattr(event, field)
        if (kept := limit_resources(amounts)) is not amounts:
            event = replace(event, **{field: kept})
            if isinstance(event, NodeObserved | NodePoolObserved):
                message = "%.253s offers %d resources, but mcs can use only %d of them"
                _logger.warning(message, event.name, len(amounts), len(kept))
    return event


def _shorten_safely(event: Observation) -> Observation:
    short = shorten_fields(event)
    match short:
        case NodeObserved():
            # The node may have lost a taint or a label that repels pods. Some pods tolerate a
            # cordoned node, so the node also offers no pod slots.
            return replace(short, cordoned=True, allocatable=short.allocatable | {PODS: 0})
        case NodePoolObserved():
            return replace(short, allocatable={})
        case ProxyObserved() if short.digest:
            # Only a pod with a digest can get a delegate.
            return replace(short, digest="", problem=check_observation_size(event))
        case ObjectObserved() if isinstance(event, ObjectObserved):
            return _restrict_object(short, event.value)
    return short


def _restrict_object(short: ObjectObserved, value: str) -> ObjectObserved | ObjectGone:
    """Replace the truncated value of an object with a value that grants no additional access.

    A truncated value is unsafe, because it could name another cluster or lack a restriction.
    """
    if short.kind == TENANCY_POLICY:
        return replace(short, value=_encoder.encode(_OVERSIZED_RULE).decode())
    if short.kind == CONSENT:
        # Keep a part of the list of targets, because a namespace without such a list may use every
        # target.
        consent = shorten_fields(parse_consent(value), max_bytes=_MAX_CONSENT_BYTES)
        return replace(short, value=_encoder.encode(consent).decode())
    if short.namespace:
        # The value lists the sources that may use the object.
        return replace(short, value="")
    return ObjectGone(kind=short.kind, name=short.name)
