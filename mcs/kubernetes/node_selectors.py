"""Converts the node affinity of pods and volumes to the format of the event log."""

from __future__ import annotations

from mcs.events.constraints import NodeSelectorTerm, Requirement
from mcs.kubernetes.kinds import NodeSelectorSpec, RequirementSpec, TermSpec


def convert_node_selector(selector: NodeSelectorSpec | None) -> tuple[NodeSelectorTerm, ...] | None:
    """Return the terms of a required node affinity, or None if there is no such affinity."""
    if selector is None:
        return None
    return tuple(map(convert_term, selector.node_selector_terms or ()))


def convert_term(term: TermSpec) -> NodeSelectorTerm:
    """Convert one node selector term."""
    return NodeSelectorTerm(
        labels=tuple(map(_convert_requirement, term.match_expressions or ())),
        fields=tuple(map(_convert_requirement, term.match_fields or ())),
    )


def _convert_requirement(item: RequirementSpec) -> Requirement:
    return Requirement(key=item.key, operator=item.operator, values=tuple(item.values or ()))
