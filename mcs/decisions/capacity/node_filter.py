"""Evaluates node filters once per node kind, which is a set of nodes with equal labels and taints.

Nodes of one kind have the same taints, readiness, cordon and labels, apart from the hostname label.
A cluster with thousands of nodes has only a few kinds. If a pod's constraints refer to node names,
the filters are evaluated for each node.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec
import numpy as np
import numpy.typing as npt

from mcs.decisions.capacity.node_fit import find_node_exclusion
from mcs.decisions.policies.cheapest import DEAREST
from mcs.errors import BadQuantity
from mcs.events.constraints import HOSTNAME_LABEL, Constraints, NodeSelectorTerm, Requirement, Taint
from mcs.events.decisions import Excluded, Exclusion
from mcs.events.node_pools import LabelChoices
from mcs.projections.node_usage import Column, Rows
from mcs.projections.nodes import NodeState, get_label_choices
from mcs.quantities import CPU, parse

_Key = tuple[bool, bool, tuple[Taint, ...], tuple[tuple[str, str], ...], LabelChoices | None]
NO_NODE: Final = 0
"""The kind number of a row that has no node."""
_MAX_COMBINED_TERMS: Final = 256
_MAX_CACHED_LABELS: Final = 256
_MIN_KINDS_FOR_ARRAYS: Final = 16
_UNMATCHED_AFFINITY: Final = Excluded(reason=Exclusion.NODE_AFFINITY)
_NO_NODE: Final = Excluded(reason=Exclusion.NO_NODES)


class NodeKindRegistry:
    """A registry that gives nodes with the same labels, taints and status the same kind number.

    It also stores an example node and the price of each kind.
    """

    def __init__(self) -> None:
        self.examples: list[NodeState | None] = [None]
        self.prices: list[int] = [DEAREST]
        self.has_label_choices = False
        self._numbers: dict[_Key, int] = {}
        # Each label key maps to a pair. The first item assigns a number to each distinct value of
        # the label. The second item holds that number for each node kind.
        self._labels: dict[str, tuple[dict[str | None, int], Rows]] = {}

    def match(self, requirement: Requirement) -> npt.NDArray[np.bool_]:
        """Return for each node kind whether its labels satisfy a requirement."""
        key = requirement.key
        values, indexes = self._labels.get(key) or ({}, np.zeros(0, np.intp))
        if len(indexes) < len(self.examples):
            labels = (
                each.labels.get(key) if each else None for each in self.examples[len(indexes) :]
            )
            indexes = np.append(indexes, [values.setdefault(each, len(values)) for each in labels])
            if len(self._labels) >= _MAX_CACHED_LABELS:
                self._labels.clear()
            self._labels[key] = values, indexes
        if requirement.operator == "In":
            flags = [*map(set[str | None](requirement.values).__contains__, values)]
        else:
            flags = [requirement.holds({} if each is None else {key: each}) for each in values]
        return np.array(flags, np.bool_)[indexes]

    def get_kind_number(self, node: NodeState | None) -> int:
        """Return the number shared by nodes with this node's labels, taints and status.

        A node that resembles no earlier node gets a new kind number.
        """
        if node is None:
            return NO_NODE
        labels = tuple(item for item in node.labels.items() if item != (HOSTNAME_LABEL, node.name))
        key = (node.ready, node.cordoned, node.taints, labels, get_label_choices(node))
        number = self._numbers.get(key)
        if number is None:
            number = self._numbers[key] = len(self.examples)
            self.examples.append(node)
            self.has_label_choices |= key[-1] is not None
            self.prices.append(_parse_price(node))
        return number


def _parse_price(node: NodeState) -> int:
    """Return a node's `price` label in thousandths. An invalid price counts as the highest."""
    try:
        return min(max(parse(CPU, node.labels.get("price", "0")), 0), DEAREST)
    except BadQuantity:
        return DEAREST


class NodeFilter:
    """The check of which nodes satisfy a pod's node selector, affinity and tolerations.

    `without_affinity` is the filter for the same constraints without their node affinity. If it is
    given, its results are reused, and only the affinity is evaluated, for all node kinds at once.
    This speeds up spread constraints, which often produce a new affinity.
    """

    def __init__(
        self,
        constraints: Constraints,
        kinds: NodeKindRegistry,
        without_affinity: NodeFilter | None = None,
    ) -> None:
        self._without_affinity = without_affinity
        self._constraints = constraints
        self._kinds = kinds
        self._by_name = _refers_to_node_names(constraints)
        self._hosts = _list_required_hosts(constraints)
        self._reasons: list[Excluded | None] = []
        self._open = np.zeros(0, np.bool_)

    def find_exclusion(self, node: NodeState | None, kind: int) -> Excluded | None:
        """Return why the pod may not run on a node, or None if the node passes the filters."""
        if node is None:
            return _NO_NODE
        if self._by_name:
            return find_node_exclusion(self._constraints, node)
        return self.find_exclusion_for_node_kind(kind)

    def find_exclusion_for_node_kind(self, kind: int) -> Excluded | None:
        """Return why the pod may not run on the nodes of a node kind, or None."""
        self._evaluate_new_kinds(kind)
        return self._reasons[kind]

    @property
    def pass_flags_by_node_kind(self) -> npt.NDArray[np.bool_] | None:
        """Whether the pod may run on each node kind, or None if the pod selects nodes by name."""
        if self._by_name:
            return None
        self._evaluate_new_kinds(len(self._kinds.examples) - 1)
        return self._open

    def list_exclusions(self) -> list[Excluded | None]:
        """Return for each node kind why the pod may not run on it, or None if the pod may."""
        self._evaluate_new_kinds(len(self._kinds.examples) - 1)
        return self._reasons

    def compute_pass_flags(
        self, nodes: list[NodeState | None], kinds: Column, rows: Rows | slice
    ) -> npt.NDArray[np.bool_]:
        """Return one flag for each selected node that says whether the pod may run on it."""
        by_kind = self.pass_flags_by_node_kind
        if by_kind is not None:
            return by_kind[kinds[rows]]
        selected = nodes[rows] if isinstance(rows, slice) else [nodes[row] for row in rows.tolist()]
        # The pod's constraints usually allow only a few host names, while a cluster can have
        # thousands of nodes. Filter the nodes by host name before running the slower full check.
        if hosts := self._hosts:
            selected = [
                each if each and each.labels.get(HOSTNAME_LABEL) in hosts else None
                for each in selected
            ]
        flags = [
            node is not None and not find_node_exclusion(self._constraints, node)
            for node in selected
        ]
        return np.array(flags, np.bool_)

    def _evaluate_new_kinds(self, kind: int) -> None:
        if kind < len(self._reasons):
            return
        kinds, base = self._kinds, self._without_affinity
        has_many = len(kinds.examples) - len(self._reasons) >= _MIN_KINDS_FOR_ARRAYS
        if base is not None and has_many and not kinds.has_label_choices:
            matches = np.zeros(len(kinds.examples), np.bool_)
            for term in filter(_can_match, self._constraints.affinity or ()):
                matches |= np.logical_and.reduce([*map(kinds.match, term.labels)])
            self._reasons = [
                reason or (None if is_match else _UNMATCHED_AFFINITY)
                for reason, is_match in zip(base.list_exclusions(), matches.tolist(), strict=True)
            ]
        for example in kinds.examples[len(self._reasons) :]:
            self._reasons.append(
                find_node_exclusion(self._constraints, example) if example else _NO_NODE
            )
        self._open = np.array([not reason for reason in self._reasons], np.bool_)


def add_required_affinity_term(constraints: Constraints, term: NodeSelectorTerm) -> Constraints:
    """Return the constraints with one more required node affinity term, and no preferred terms."""
    required = (
        (NodeSelectorTerm(),)
        if constraints.affinity is None
        else filter(_can_match, constraints.affinity)
    )
    both = (
        NodeSelectorTerm(labels=(*each.labels, *term.labels), fields=(*each.fields, *term.fields))
        for each in required
    )
    return msgspec.structs.replace(constraints, affinity=tuple(both), preferred=())


def intersect_required_affinity(
    constraints: Constraints, terms: Sequence[NodeSelectorTerm]
) -> Constraints:
    """Return `constraints` with the added requirement that a node matches one of `terms`.

    The result has a term for each pair of an existing term and a new term. If there are too many
    pairs, `constraints` is returned unchanged. The target's kube-scheduler still enforces `terms`.
    """
    if len(terms) > 1 and len(terms) * len(constraints.affinity or ()) > _MAX_COMBINED_TERMS:
        return constraints
    parts = (add_required_affinity_term(constraints, term) for term in filter(_can_match, terms))
    affinity = tuple(term for each in parts for term in each.affinity or ())
    return msgspec.structs.replace(constraints, affinity=affinity)


def _can_match(term: NodeSelectorTerm) -> bool:
    """Return whether a node selector term is non-empty, since an empty term matches no node."""
    return term != NodeSelectorTerm()


def _refers_to_node_names(constraints: Constraints) -> bool:
    terms = constraints.affinity or ()
    keys = [each.key for term in terms for each in term.labels]
    return any(term.fields for term in terms) or HOSTNAME_LABEL in (*constraints.selector, *keys)


def _list_required_hosts(constraints: Constraints) -> frozenset[str]:
    """Return the hostnames to which the affinity restricts a pod, or an empty set for any host."""
    hostnames: set[str] = set()
    for term in constraints.affinity or ():
        rules = (
            each for each in term.labels if (each.key, each.operator) == (HOSTNAME_LABEL, "In")
        )
        listed = next(rules, None)
        if listed is None:
            return frozenset()
        hostnames.update(listed.values)
    return frozenset(hostnames)
