"""Parsing of a pod's topology spread constraints, pod affinity and pod anti-affinity.

The event log contains no pod labels, so the scheduler cannot evaluate a label selector. Almost all
such rules relate the replicas of one workload to each other, however. If a selector matches the pod
that declares it, the log therefore gets a digest of the selector, and the scheduler treats all pods
with the same digest as replicas.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

import msgspec

from mcs.errors import BadManifest
from mcs.events.constraints import (
    HOSTNAME_LABEL,
    MAX_TOPOLOGY_RULES,
    Requirement,
    TopologyKind,
    TopologyRule,
)
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import CamelCaseStruct
from mcs.kubernetes.label_selectors import LabelSelector

SCHEDULE_ANYWAY_WEIGHT: Final = 100
"""The weight of a `ScheduleAnyway` constraint, which counts as much as the placement policy."""

_DIGEST_BYTES: Final = 8


class TopologyTermSpec(CamelCaseStruct, frozen=True, kw_only=True):
    """The fields of a topology spread constraint or of a pod affinity term."""

    topology_key: str = ""
    label_selector: LabelSelector | None = None
    match_label_keys: tuple[str, ...] | None = None
    mismatch_label_keys: tuple[str, ...] | None = None
    namespaces: tuple[str, ...] | None = None
    namespace_selector: LabelSelector | None = None
    when_unsatisfiable: str = ""
    max_skew: int = 1
    min_domains: int | None = None


class _WeightedTerm(CamelCaseStruct, frozen=True, kw_only=True):
    weight: int = 1
    pod_affinity_term: TopologyTermSpec = TopologyTermSpec()


class _Terms(CamelCaseStruct, frozen=True, kw_only=True):
    required_during_scheduling_ignored_during_execution: tuple[TopologyTermSpec, ...] | None = None
    preferred_during_scheduling_ignored_during_execution: tuple[_WeightedTerm, ...] | None = None


class _Affinity(CamelCaseStruct, frozen=True, kw_only=True):
    pod_affinity: _Terms | None = None
    pod_anti_affinity: _Terms | None = None


class _Spec(CamelCaseStruct, frozen=True, kw_only=True):
    topology_spread_constraints: tuple[TopologyTermSpec, ...] | None = None
    affinity: _Affinity | None = None


class DeclaredTerm(NamedTuple):
    """A topology spread constraint or a pod affinity term, as a pod spec declares it.

    Attributes:
        kind: The part of the spec that contains the term.
        spec: The fields of the term.
        weight: The weight of a preferred term, or 0 if the term is required.
    """

    kind: TopologyKind
    spec: TopologyTermSpec
    weight: int = 0

    @property
    def names_other_namespaces(self) -> bool:
        """Whether the term chooses its namespaces, instead of using only the pod's namespace."""
        return bool(self.spec.namespaces) or self.spec.namespace_selector is not None

    def list_requirements(self, labels: Mapping[str, str]) -> set[Requirement]:
        """Return the requirements of the term's label selector, for a pod with these labels.

        The result is the same whether or not the API server has merged `matchLabelKeys` into the
        selector.
        """
        spec, selector = self.spec, self.spec.label_selector or LabelSelector()
        keys_by_operator = {"In": spec.match_label_keys, "NotIn": spec.mismatch_label_keys}
        return set(selector.iterate_requirements()) | {
            Requirement(key=key, operator=operator, values=(labels[key],))
            for operator, keys in keys_by_operator.items()
            for key in keys or ()
            if key in labels
        }

    def selects_own_pod(self, namespace: str, labels: Mapping[str, str]) -> bool:
        """Return whether the term certainly selects the pod that declares it."""
        spec = self.spec
        by_namespace = spec.namespace_selector
        # An empty `namespaceSelector` selects every namespace. Any other value depends on the
        # labels of the namespace, which are not known here.
        includes_namespace = (
            not self.names_other_namespaces
            or namespace in (spec.namespaces or ())
            or (
                by_namespace is not None
                and not (by_namespace.match_labels or by_namespace.match_expressions)
            )
        )
        return (
            includes_namespace
            and spec.label_selector is not None
            and all(each.holds(labels) for each in self.list_requirements(labels))
        )


def list_declared_terms(spec: Json) -> list[DeclaredTerm]:
    """Return the topology spread constraints and pod affinity terms of a pod spec.

    Raises:
        BadManifest: One of these fields has the wrong type.
    """
    if "affinity" not in spec and "topologySpreadConstraints" not in spec:
        return []
    try:
        return list(_iterate_terms(msgspec.convert(spec, _Spec)))
    except msgspec.ValidationError as error:
        raise BadManifest(f"unreadable manifest: {error}") from error


def extract_topology_rules(
    spec: Json, namespace: str, labels: Mapping[str, str]
) -> tuple[TopologyRule, ...]:
    """Return the rules of a pod that affect the choice of a cluster.

    Args:
        spec: The spec of the pod.
        namespace: The namespace of the pod.
        labels: The labels of the pod.

    Raises:
        BadManifest: A field of such a rule has the wrong type.
    """
    terms = list_declared_terms(spec)
    if not terms:
        return ()
    # Required rules come first, so that the limit drops the preferred rules.
    terms.sort(key=lambda term: term.weight > 0)
    rules = (_convert_to_rule(term, namespace, labels) for term in terms)
    return tuple(dict.fromkeys(filter(None, rules)))[:MAX_TOPOLOGY_RULES]


def _iterate_terms(spec: _Spec) -> Iterator[DeclaredTerm]:
    for term in spec.topology_spread_constraints or ():
        is_preferred = term.when_unsatisfiable == "ScheduleAnyway"
        yield DeclaredTerm("spread", term, SCHEDULE_ANYWAY_WEIGHT if is_preferred else 0)
    affinity = spec.affinity or _Affinity()
    by_kind: dict[TopologyKind, _Terms] = {
        "affinity": affinity.pod_affinity or _Terms(),
        "anti-affinity": affinity.pod_anti_affinity or _Terms(),
    }
    for kind, terms in by_kind.items():
        for term in terms.required_during_scheduling_ignored_during_execution or ():
            yield DeclaredTerm(kind, term)
        for each in terms.preferred_during_scheduling_ignored_during_execution or ():
            yield DeclaredTerm(kind, each.pod_affinity_term, max(1, each.weight))


def _convert_to_rule(
    term: DeclaredTerm, namespace: str, labels: Mapping[str, str]
) -> TopologyRule | None:
    """Return the form of a term for the event log, or None if only kube-scheduler applies it."""
    key, selector = term.spec.topology_key, ""
    if term.selects_own_pod(namespace, labels):
        parts = sorted((r.key, r.operator, r.values) for r in term.list_requirements(labels))
        selector = hashlib.blake2b(
            msgspec.json.encode(parts), digest_size=_DIGEST_BYTES
        ).hexdigest()
    if term.kind == "affinity":
        return None if term.weight else TopologyRule(kind=term.kind, key=key, selector=selector)
    # Two clusters never share a node, so each kube-scheduler can apply a rule about nodes alone.
    if not selector or key == HOSTNAME_LABEL:
        return None
    return TopologyRule(
        kind=term.kind,
        key=key,
        selector=selector,
        weight=term.weight,
        max_skew=max(1, term.spec.max_skew),
        min_domains=max(1, term.spec.min_domains or 1),
    )
