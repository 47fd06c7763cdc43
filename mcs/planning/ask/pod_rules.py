"""The required pod affinity, anti-affinity and topology spread among the pods of a dry run.

The mcs scheduler leaves most of these rules to the target's kube-scheduler. Rules that keep pods on
separate nodes are enforced with `node_slots`. After the dry run, this module checks all rules
against the chosen nodes, and adds a caveat for each rule that might keep a pod from starting.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Final, cast

import msgspec

from mcs.decisions.capacity.node_fit import count_replicas, find_node_exclusion
from mcs.events.constraints import HOSTNAME_LABEL, Constraints, Toleration
from mcs.kubernetes.json_data import get_dict
from mcs.kubernetes.pods.topology_rules import DeclaredTerm, list_declared_terms
from mcs.planning.ask.empty_federation import assume_healthy
from mcs.planning.ask.new_pods import NewPods, PredictedStart
from mcs.projections.nodes import NodeState
from mcs.projections.state import State

MAX_RULES: Final = 100
"""The most distinct rules that are evaluated, because each rule is compared with every template."""

_NAMES: Final = {
    "affinity": "pod affinity",
    "anti-affinity": "pod anti-affinity",
    "spread": "topology spread constraint",
}
_Domain = tuple[str, str]
"""A cluster and the value of a topology key. A kube-scheduler sees only its own cluster."""


@dataclass
class PodRule:
    """A required rule that one or more templates declare.

    Attributes:
        term: The rule.
        owners: The indexes of the templates that declare the rule.
        selected: The indexes of the templates whose pods the rule selects.
    """

    term: DeclaredTerm
    owners: set[int] = field(default_factory=set)
    selected: set[int] = field(default_factory=set)

    @property
    def separates_nodes(self) -> bool:
        """Whether pods with this rule must stay off the nodes of the pods that it selects."""
        return self.term.kind == "anti-affinity" and self.term.spec.topology_key == HOSTNAME_LABEL


def collect_pod_rules(templates: Sequence[NewPods]) -> list[PodRule]:
    """Return the distinct rules of the templates, and add a caveat for each unsupported rule."""
    rules: dict[object, PodRule] = {}
    labels = [
        cast(dict[str, str], get_dict(each.template.metadata, "labels")) for each in templates
    ]
    namespaces = [each.template.namespace for each in templates]
    varying = {key for new in templates for each in new.template.variants for key in each.labels}
    for index, new in enumerate(templates):
        for term in list_declared_terms(new.template.spec) if new.pods else ():
            if term.weight:
                continue
            spec, requirements = term.spec, frozenset(term.list_requirements(labels[index]))
            key = (term.kind, msgspec.json.encode(spec), requirements, namespaces[index])
            if problem := _explain_unsupported(term, varying):
                new.caveats.append(f"{_describe(term)} {problem}")
            elif key in rules:
                rules[key].owners.add(index)
            elif len(rules) == MAX_RULES:
                new.caveats.append(f"the input has more than {MAX_RULES} rules about other pods")
            else:
                scope = spec.namespaces or (namespaces[index],)
                selected = {
                    other
                    for other, namespace in enumerate(namespaces)
                    if spec.label_selector is not None
                    and (spec.namespace_selector is not None or namespace in scope)
                    and all(each.holds(labels[other]) for each in requirements)
                }
                rules[key] = PodRule(term, {index}, selected)
    return list(rules.values())


def check_pod_rules(state: State, templates: Sequence[NewPods], rules: Iterable[PodRule]) -> None:
    """Add a caveat to each template that has a rule which the chosen nodes might violate."""
    for rule in rules:
        owned, selected = (
            [start for index in sorted(indexes) for start in _list_starts(state, templates[index])]
            for indexes in (rule.owners, rule.selected)
        )
        if not rule.selected:
            problem = "depends on running pods, whose labels are not in the event log"
        elif not owned or _is_satisfied(state, templates, rule, owned, selected):
            continue
        else:
            problem = "may keep some of these pods Pending in the chosen clusters"
        for index in rule.owners:
            templates[index].caveats.append(f"{_describe(rule.term)} {problem}")


def _describe(term: DeclaredTerm) -> str:
    return f"the {_NAMES[term.kind]} on {term.spec.topology_key}"


def _explain_unsupported(term: DeclaredTerm, varying_labels: set[str]) -> str:
    spec, by_namespace = term.spec, term.spec.namespace_selector
    if by_namespace is not None and (by_namespace.match_labels or by_namespace.match_expressions):
        return "depends on the labels of namespaces, which are not in the event log"
    # Find the label keys that the rule uses. `matchLabelKeys` uses only labels that the pod has, so
    # pass every label that differs between the pods.
    used = {each.key for each in term.list_requirements(dict.fromkeys(varying_labels, ""))}
    if spec.label_selector is not None and used & varying_labels:
        return "uses labels that differ between the pods of one template"
    return ""


def _list_starts(state: State, new: NewPods) -> list[PredictedStart]:
    """Return the predicted starts on existing nodes.

    Starts on new nodes need no check, because an autoscaler adds nodes that satisfy the rules.
    """
    nodes = state.inventory.nodes
    return [each for each in new.starts.values() if each.node in nodes.get(each.cluster, {})]


def _get_domain(node: NodeState, key: str) -> _Domain | None:
    value = node.name if key == HOSTNAME_LABEL else node.labels.get(key)
    return None if value is None else (node.cluster, value)


def _count_by_domain(
    state: State, starts: Iterable[PredictedStart], key: str
) -> Counter[_Domain | None]:
    nodes = state.inventory.nodes
    return Counter(_get_domain(nodes[each.cluster][each.node], key) for each in starts)


def _is_satisfied(
    state: State,
    templates: Sequence[NewPods],
    rule: PodRule,
    owned: Sequence[PredictedStart],
    selected: Sequence[PredictedStart],
) -> bool:
    """Return whether all pods that declare a rule can start, given where the selected pods run."""
    key = rule.term.spec.topology_key
    counts = _count_by_domain(state, selected, key)
    if rule.term.kind == "spread":
        constraints = templates[min(rule.owners)].pods[0].constraints
        by_cluster = defaultdict[str, list[PredictedStart]](list)
        for start in owned:
            by_cluster[start.cluster].append(start)
        return rule.owners == rule.selected and all(
            len(starts) <= _count_spread_capacity(state, rule.term, constraints, starts)
            for starts in by_cluster.values()
        )
    for index in rule.owners:
        domains = _count_by_domain(state, _list_starts(state, templates[index]), key)
        selects_itself = index in rule.selected
        if rule.term.kind == "anti-affinity":
            if any(each is not None and counts[each] > selects_itself for each in domains):
                return False
        # If a pod matches its own affinity rule, the first such pod may start in any topology
        # domain. All later pods must run in the same domain.
        elif None in domains or not (
            len(counts) == 1 if selects_itself else all(counts[each] for each in domains)
        ):
            return False
    return True


def _count_spread_capacity(
    state: State, term: DeclaredTerm, constraints: Constraints, starts: Sequence[PredictedStart]
) -> int:
    """Return how many pods fit in the cluster of `starts` without violating a spread constraint.

    No domain can get more than `maxSkew` pods above the domain that has the least room. By default,
    a node counts for its domain even if it is tainted or cordoned.
    """
    cluster, requests, spec = starts[0].cluster, starts[0].requests, term.spec
    ignoring_taints = msgspec.structs.replace(
        constraints, tolerations=(Toleration(operator="Exists"),)
    )
    room = _count_by_domain(state, starts, spec.topology_key)
    for node in state.inventory.nodes[cluster].values():
        if not find_node_exclusion(ignoring_taints, assume_healthy(node)):
            free, _ = count_replicas(requests, node, state.inventory.get_used(cluster, node.name))
            is_usable = not find_node_exclusion(constraints, node)
            room[_get_domain(node, spec.topology_key)] += free if is_usable else 0
    # A node without the topology key cannot run the pods.
    del room[None]
    least = min(room.values()) if len(room) >= max(1, spec.min_domains or 1) else 0
    return sum(min(count, least + spec.max_skew) for count in room.values())
