"""Downgrades observations for an active scheduler that knows only an older event schema.

Schedulers are upgraded first. An agent that is newer than the active scheduler publishes events in
the schema which that scheduler activated (``PolicyActivated.schema``).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import msgspec

from mcs.events.constraints import Constraints
from mcs.events.frames import SCHEMA
from mcs.events.object_values import strip_class_sources
from mcs.events.observations import (
    ClusterHeartbeat,
    DelegateDelayed,
    DelegateObserved,
    NodePoolObserved,
    ObjectObserved,
    Observation,
    PodObserved,
    PodsObserved,
    ProxyObserved,
)


def _without_delays(event: Observation) -> tuple[Observation, ...]:
    return () if isinstance(event, DelegateDelayed) else (event,)


def _without_homes(event: Observation) -> tuple[Observation, ...]:
    """Older schedulers do not know pods that run in their own cluster themselves. Without the
    field, their decisions about these can be derived again.
    """
    if isinstance(event, ProxyObserved) and event.may_stay:
        return (msgspec.structs.replace(event, may_stay=False),)
    return (event,)


def _without_growth(event: Observation) -> tuple[Observation, ...]:
    """Older schedulers place pods on real nodes only, and know no preferences. Without these
    fields, their states and decisions can be derived again.
    """
    match event:
        case ProxyObserved(constraints=Constraints(preferred=(_, *_))):
            plain = msgspec.structs.replace(event.constraints, preferred=())
            return (msgspec.structs.replace(event, constraints=plain),)
        case NodePoolObserved():
            return (NodePoolObserved(name=event.name, nodes=event.nodes),)
        case DelegateObserved(refused=True):
            return (msgspec.structs.replace(event, refused=False),)
        case _:
            return (event,)


def _without_priorities(event: Observation) -> tuple[Observation, ...]:
    """Older schedulers make no room for urgent pods. Where no class is worth anything, no decision
    differs. Their states have no growth of whole clusters either.
    """
    match event:
        case ClusterHeartbeat():
            return (msgspec.structs.replace(event, growth={}),)
        case ObjectObserved(kind="PriorityClass"):
            return (msgspec.structs.replace(event, value=""),)
        case PodObserved():
            return (msgspec.structs.replace(event, priority=0),)
        case PodsObserved():
            return (msgspec.structs.replace(event, priorities=()),)
        case _:
            return (event,)


def _without_class_consent(event: Observation) -> tuple[Observation, ...]:
    """Remove the sources that may use a PriorityClass, which older schedulers cannot parse.

    Such a scheduler may place a pod with a closed class. The executor then rejects the pod.
    """
    if isinstance(event, ObjectObserved) and event.kind == "PriorityClass":
        return (msgspec.structs.replace(event, value=strip_class_sources(event.value)),)
    return (event,)


DOWNGRADES: Final[dict[int, Callable[[Observation], tuple[Observation, ...]]]] = {
    2: _without_delays,
    3: _without_homes,
    4: _without_growth,
    5: _without_priorities,
    6: _without_class_consent,
}
"""By schema: converts an event of that schema to events of the schema before it. A change that adds
a tag, or a field that older schedulers need, adds its entry here.
"""


def downgrade(event: Observation, schema: int) -> tuple[Observation, ...]:
    """``event`` as events of ``schema``."""
    events: tuple[Observation, ...] = (event,)
    for newer in range(SCHEMA, schema, -1):
        step = DOWNGRADES.get(newer)
        if step is not None:
            events = tuple(older for each in events for older in step(each))
    return events
