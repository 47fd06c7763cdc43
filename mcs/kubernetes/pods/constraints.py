"""Node constraints and scheduling gates of a pod spec.

Pod affinity and topology spread stay in the delegate's manifest, where the target's own scheduler
applies them.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from mcs.events.constraints import Constraints, Preference, Requirement, Term, Toleration
from mcs.kubernetes.kinds import (
    NodeAffinitySpec,
    PodSpec,
    RequirementSpec,
    TermSpec,
    TolerationSpec,
)
from mcs.kubernetes.pods.implied_tolerations import find_implied_tolerations
from mcs.names import GATE

MAX_PREFERRED: Final = 8 * 1024
"""Bytes of preferences in the log; more are left to the scheduler of the cluster that is chosen."""

_encoder: Final = msgspec.json.Encoder()


def constraints(spec: PodSpec, admitted: Sequence[TolerationSpec] = ()) -> Constraints:
    """Return what a node must have for this pod, and should have.

    Args:
        spec: The spec of the pod.
        admitted: The tolerations that admission added in the source, if ``spec`` omits them.
    """
    stated, implied = spec.tolerations or (), find_implied_tolerations(spec, admitted)
    nodes = (spec.affinity and spec.affinity.node_affinity) or NodeAffinitySpec()
    required = nodes.required_during_scheduling_ignored_during_execution
    preferred = nodes.preferred_during_scheduling_ignored_during_execution or ()
    found = tuple(
        Preference(weight=each.weight, term=term)
        for each in preferred
        if (term := _term(each.preference)) != Term()  # an empty one prefers no node
    )
    return Constraints(
        selector=dict(sorted((spec.node_selector or {}).items())),
        affinity=None
        if required is None
        else tuple(_term(term) for term in required.node_selector_terms or ()),
        tolerations=tuple(map(to_toleration, (*stated, *implied))),
        preferred=found if len(_encoder.encode(found)) <= MAX_PREFERRED else (),
    )


def gates(spec: PodSpec) -> tuple[str, ...]:
    """The scheduling gates of others that are still closed."""
    return tuple(gate.name for gate in spec.scheduling_gates or () if gate.name != GATE)


def _term(term: TermSpec) -> Term:
    return Term(
        labels=tuple(_requirement(item) for item in term.match_expressions or ()),
        fields=tuple(_requirement(item) for item in term.match_fields or ()),
    )


def _requirement(item: RequirementSpec) -> Requirement:
    return Requirement(key=item.key, operator=item.operator, values=tuple(item.values or ()))


def to_toleration(item: TolerationSpec) -> Toleration:
    """Convert a toleration to the form that the log and the node filters use."""
    return Toleration(
        key=item.key or "",
        operator=item.operator or "Equal",
        value=item.value or "",
        effect=item.effect or "",
    )
