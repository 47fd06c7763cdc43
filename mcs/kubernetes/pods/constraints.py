"""Extraction of node constraints and scheduling gates from a pod spec.

For pod affinity and topology spread constraints, see `topology_rules`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from mcs.events.constraints import (
    Constraints,
    NodeSelectorTerm,
    Preference,
    Toleration,
    TopologyRule,
)
from mcs.kubernetes.kinds import (
    NodeAffinitySpec,
    PodSpec,
    TolerationSpec,
)
from mcs.kubernetes.node_selectors import convert_node_selector, convert_term
from mcs.kubernetes.pods.implied_tolerations import find_admission_tolerations
from mcs.kubernetes.pods.steering_mark import STEERING_KEY
from mcs.names import GATE

MAX_PREFERENCE_BYTES: Final = 8 * 1024
"""The size limit for a pod's preferred node affinity in the log.

mcs ignores larger preferences, but kube-scheduler in the target still applies them.
"""

_encoder: Final = msgspec.json.Encoder()


def extract_scheduling_constraints(
    spec: PodSpec,
    admission_tolerations: Sequence[TolerationSpec] = (),
    topology: tuple[TopologyRule, ...] = (),
) -> Constraints:
    """Return the node selector, node affinity and tolerations of a pod.

    The preferred terms that mcs has added to a local pod are omitted.

    Args:
        spec: The spec of the pod.
        admission_tolerations: The tolerations that admission added in the source, if `spec` omits
            them.
        topology: The pod's topology rules, which are included in the result.
    """
    declared, implied = (
        spec.tolerations or (),
        find_admission_tolerations(spec, admission_tolerations),
    )
    node_affinity = (spec.affinity and spec.affinity.node_affinity) or NodeAffinitySpec()
    required = node_affinity.required_during_scheduling_ignored_during_execution
    preferred = node_affinity.preferred_during_scheduling_ignored_during_execution or ()
    preferences = tuple(
        Preference(weight=preference.weight, term=term)
        for preference in preferred
        # Drop a preference with an empty term, because Kubernetes matches it with no node.
        if (term := convert_term(preference.preference)) != NodeSelectorTerm()
        and not any(requirement.key == STEERING_KEY for requirement in term.labels)
    )
    return Constraints(
        selector=dict(sorted((spec.node_selector or {}).items())),
        affinity=convert_node_selector(required),
        tolerations=tuple(map(to_toleration, (*declared, *implied))),
        preferred=preferences if len(_encoder.encode(preferences)) <= MAX_PREFERENCE_BYTES else (),
        topology=topology,
    )


def list_non_mcs_scheduling_gates(spec: PodSpec) -> tuple[str, ...]:
    """Return the names of a pod's scheduling gates, except the gate of mcs."""
    return tuple(gate.name for gate in spec.scheduling_gates or () if gate.name != GATE)


def to_toleration(item: TolerationSpec) -> Toleration:
    """Convert a toleration to the form that the log and the node filters use."""
    return Toleration(
        key=item.key or "",
        operator=item.operator or "Equal",
        value=item.value or "",
        effect=item.effect or "",
    )
