"""Cluster labels, which a pod's scheduling rules can use as if every node had them.

Real nodes do not have these labels. Requirements that a cluster satisfies are therefore removed
from the delegates in that cluster. For the same reason, a pod that requires a cluster label cannot
run unchanged in its source cluster.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from itertools import islice
from typing import Final, cast

from mcs.errors import BadName
from mcs.events.constraints import Constraints, NodeSelectorTerm, Preference, Requirement
from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import CamelCaseStruct, Kind, Object
from mcs.names import parse_cluster_name

CLUSTER_NAME_LABEL: Final = "cluster.clusterset.k8s.io"
"""The label whose value is the name of the cluster (sigs.k8s.io/about-api)."""

_LABEL_VALUE: Final = re.compile(r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?")
# These limits keep the event log small, because it repeats the cluster properties for every node
# and the preferred clusters for every pod.
_MAX_PROPERTIES: Final = 32
_MAX_PREFERRED: Final = 16
_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_SPREAD: Final = "topologySpreadConstraints"
_POLICY_WEIGHT: Final = 100
"""The weight of a preference that counts as much as the whole score of the placement policy."""
_LOCATION_LABELS: Final = frozenset(
    {CLUSTER_NAME_LABEL, "topology.kubernetes.io/region", "topology.kubernetes.io/zone"}
)


class _PropertySpec(CamelCaseStruct, frozen=True, kw_only=True):
    value: str = ""


class ClusterProperty(Object, frozen=True, kw_only=True):
    """A ClusterProperty (`about.k8s.io`), which is a named fact about the cluster."""

    spec: _PropertySpec = _PropertySpec()


CLUSTER_PROPERTY_KINDS: Final = tuple(
    Kind(
        ClusterProperty,
        "ClusterProperty",
        "clusterproperties",
        api=f"about.k8s.io/{version}",
        namespaced=False,
    )
    for version in ("v1beta1", "v1alpha1")
)
"""The API versions of ClusterProperty, with the newest version first."""


def convert_properties_to_labels(properties: Iterable[ClusterProperty]) -> dict[str, str]:
    """Return the cluster properties whose name and value are valid for a label."""
    values = {item.metadata.name: item.spec.value for item in properties}
    valid = (
        (name, value)
        for name, value in sorted(values.items())
        if _LABEL_VALUE.fullmatch(name) and _LABEL_VALUE.fullmatch(value)
    )
    return dict(islice(valid, _MAX_PROPERTIES))


def parse_preferred_clusters(text: str) -> tuple[Preference, ...]:
    """Convert a list of cluster names, such as `onprem,aws`, into node affinity preferences.

    Each cluster is preferred over all later ones under any policy, because a weight of 100 counts
    as much as the policy's whole score. An empty text yields no preferences.

    Raises:
        BadName: A name is not a valid cluster name, or the list is too long.
    """
    names = [parse_cluster_name(part.strip()) for part in text.split(",")] if text.strip() else []
    if len(names) > _MAX_PREFERRED:
        raise BadName(
            f"the list has {len(names)} clusters, but at most {_MAX_PREFERRED} are allowed"
        )
    return tuple(
        Preference(
            weight=_POLICY_WEIGHT * (len(names) - rank),
            term=NodeSelectorTerm(
                labels=(Requirement(key=CLUSTER_NAME_LABEL, operator="In", values=(name,)),)
            ),
        )
        for rank, name in enumerate(names)
    )


def combine_preferences(
    constraints: Constraints, of_namespace: Sequence[Preference], labels: Mapping[str, str]
) -> tuple[Preference, ...]:
    """Return a pod's preferred node affinity together with the preferences of its namespace.

    The weights are scaled so that each of these levels outweighs all later levels together:

    1. the pod's preferences for clusters, regions and zones
    2. the order of clusters in the namespace's list
    3. the pod's other preferences, and the placement policy

    Args:
        constraints: The constraints of the pod.
        of_namespace: The result of `parse_preferred_clusters` for the pod's namespace.
        labels: The labels of the pod's source cluster.
    """
    keys = _LOCATION_LABELS | labels.keys()
    for_clusters: list[Preference] = []
    for_nodes: list[Preference] = []
    for each in constraints.preferred:
        is_about_clusters = any(requirement.key in keys for requirement in each.term.labels)
        (for_clusters if is_about_clusters else for_nodes).append(each)
    lowest = _POLICY_WEIGHT + sum(each.weight for each in for_nodes)
    lowest += sum(rule.weight for rule in constraints.topology)
    listed = [
        Preference(weight=each.weight // _POLICY_WEIGHT * lowest, term=each.term)
        for each in of_namespace
    ]
    factor = lowest + max((each.weight for each in listed), default=0)
    scaled = (Preference(weight=each.weight * factor, term=each.term) for each in for_clusters)
    return (*scaled, *listed, *for_nodes)


def requires_any_label(spec: Json, labels: Mapping[str, str]) -> bool:
    """Return whether a pod's node selector, required affinity or spread uses these label keys."""
    terms = get_list(_get_required_affinity(spec), "nodeSelectorTerms")
    keys = {
        str(expression.get("key"))
        for term in terms
        for expression in get_list(term, "matchExpressions")
    }
    keys.update(str(each.get("topologyKey")) for each in _list_objects(spec, _SPREAD))
    keys.update(str(each.get("topologyKey")) for each in _list_pod_terms(spec, "podAffinity"))
    return not labels.keys().isdisjoint(keys | get_dict(spec, "nodeSelector").keys())


def needs_cluster_labels(spec: Json, labels: Mapping[str, str]) -> bool:
    """Return whether a pod's required rules depend on cluster labels, which real nodes lack.

    Such a pod cannot run unchanged in the cluster that has the labels. A rule that only excludes
    other values, such as `country NotIn [de]` in France, holds with and without the label.
    """
    terms = get_list(_get_required_affinity(spec), "nodeSelectorTerms")
    requirements = (
        _parse_requirement(expression)
        for term in terms
        for expression in get_list(term, "matchExpressions")
        if expression.get("key") in labels
    )
    topology = (
        *(e for e in get_list(spec, _SPREAD) if e.get("whenUnsatisfiable") != "ScheduleAnyway"),
        *_list_pod_terms(spec, "podAffinity"),
        *_list_pod_terms(spec, "podAntiAffinity"),
    )
    keys = (*get_dict(spec, "nodeSelector"), *(each.get("topologyKey") for each in topology))
    return not labels.keys().isdisjoint(keys) or any(
        each.operator != "NotIn" or not each.holds(labels) for each in requirements
    )


def excludes_cluster(spec: Json, labels: Mapping[str, str]) -> bool:
    """Return whether a pod's node selector or node affinity rules out a cluster by its labels."""
    selector = get_dict(spec, "nodeSelector")
    values = {key: {value} for key, value in labels.items()}
    terms = get_list(_get_required_affinity(spec), "nodeSelectorTerms")
    return any(labels.get(key, value) != value for key, value in selector.items()) or (
        bool(terms) and all(_reduce_term(term, values) is None for term in terms)
    )


def remove_satisfied_requirements(
    spec: Json, labels: Mapping[str, str], nodes: Iterable[Mapping[str, str]] = ()
) -> Json:
    """Return the pod spec without the requirements that the choice of this cluster satisfies.

    Args:
        spec: The spec of the pod.
        labels: The labels of the cluster.
        nodes: The labels of each node. If a node has a label with the key of a cluster label, the
            node's own value applies to that node.
    """
    if not requires_any_label(spec, labels):
        return spec
    values = {key: {value} for key, value in labels.items()}
    for node_labels in nodes:
        for key in values.keys() & node_labels.keys():
            values[key].add(node_labels[key])
    result = _remove_topology_rules(spec, {key for key in values if len(values[key]) == 1})
    selector = get_dict(spec, "nodeSelector")
    result["nodeSelector"] = {
        key: value for key, value in selector.items() if values.get(key) != {value}
    }
    if required := _get_required_affinity(spec):
        terms = [_reduce_term(term, values) for term in get_list(required, "nodeSelectorTerms")]
        affinity = dict(get_dict(get_dict(spec, "affinity"), "nodeAffinity"))
        # A node selector term is empty if the cluster satisfies all of its requirements, and every
        # node should then match. However, Kubernetes treats an empty term as matching no node.
        # Remove the required node affinity instead of leaving an empty term.
        if {} in terms:
            del affinity[_REQUIRED]
        else:
            affinity[_REQUIRED] = {
                "nodeSelectorTerms": [remaining for remaining in terms if remaining is not None]
            }
        result["affinity"] = {**get_dict(result, "affinity"), "nodeAffinity": affinity}
    return result


def _remove_topology_rules(spec: Json, keys: AbstractSet[str]) -> Json:
    """Return a copy of a pod spec without its spread and required pod affinity over these keys.

    kube-scheduler would reject every node for such a rule, because nodes lack the label. Pod
    anti-affinity can stay, because it allows a node without the label.
    """
    result = dict(spec)
    if spread := _list_objects(spec, _SPREAD):
        result[_SPREAD] = [each for each in spread if str(each.get("topologyKey")) not in keys]
    if terms := _list_pod_terms(spec, "podAffinity"):
        affinity = get_dict(spec, "affinity")
        kept = [each for each in terms if str(each.get("topologyKey")) not in keys]
        pod_affinity = {**get_dict(affinity, "podAffinity"), _REQUIRED: kept}
        result["affinity"] = {**affinity, "podAffinity": pod_affinity}
    return result


def _list_pod_terms(spec: Json, kind: str) -> Sequence[Json]:
    """Return the required terms of a pod's `podAffinity` or `podAntiAffinity`."""
    return _list_objects(get_dict(get_dict(spec, "affinity"), kind), _REQUIRED)


def _list_objects(parent: Json, key: str) -> list[Json]:
    """Return the JSON objects in a list, even if the manifest of another cluster is malformed."""
    value = parent.get(key)
    return [each for each in value if isinstance(each, dict)] if isinstance(value, list) else []


def _get_required_affinity(spec: Json) -> Json:
    return get_dict(get_dict(get_dict(spec, "affinity"), "nodeAffinity"), _REQUIRED)


def _reduce_term(term: Json, values: Mapping[str, AbstractSet[str]]) -> Json | None:
    """Return a node selector term without the expressions that every node satisfies.

    Args:
        term: The node selector term.
        values: For each cluster label, the values that it has on the cluster's nodes.

    Returns:
        The remaining term, or None if no node can satisfy the term.
    """
    expressions, fields = get_list(term, "matchExpressions"), get_list(term, "matchFields")
    if not (expressions or fields):
        return None
    remaining = []
    for expression in expressions:
        key = str(expression.get("key"))
        outcomes = {
            _parse_requirement(expression).holds({key: value}) for value in values.get(key, ())
        }
        if outcomes == {False}:
            return None
        if outcomes != {True}:
            remaining.append(expression)
    return {
        **({"matchExpressions": remaining} if remaining else {}),
        **({"matchFields": fields} if fields else {}),
    }


def _parse_requirement(expression: Json) -> Requirement:
    values = cast(list[str], expression.get("values") or ())
    return Requirement(
        key=str(expression["key"]), operator=str(expression.get("operator")), values=tuple(values)
    )
