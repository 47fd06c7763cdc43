"""Warnings about topology spread and pod affinity rules that mcs cannot apply across clusters.

A rule gets no warning if it keeps its meaning. That is true for a rule about single nodes, for a
rule among the replicas of one workload, and for required affinity to other pods, for which mcs
tries one cluster after the other.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Final, cast

from mcs.admission.not_elected import has_elect_annotation
from mcs.errors import BadManifest
from mcs.events.constraints import HOSTNAME_LABEL
from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.pods.pod_groups import SPREAD
from mcs.kubernetes.pods.topology_rules import DeclaredTerm, list_declared_terms
from mcs.names import Keys

_CONTROLLER_LABELS: Final = ("job-name", "jobset-name")
"""The suffixes of label keys that a controller adds to all its pods, with predictable values."""
_NAMES: Final = {
    "spread": "topology spread",
    "affinity": "pod affinity",
    "anti-affinity": "pod anti-affinity",
}


def find_topology_warnings(
    manifest: Mapping[str, object], keys: Keys, cluster_labels: Collection[str] = ()
) -> Iterator[str]:
    """Yield a warning for each rule of an elected pod that loses its meaning across clusters.

    Args:
        manifest: A pod, or a workload with pod templates at any depth.
        keys: The annotation and label keys of mcs.
        cluster_labels: The keys of this cluster's labels.
    """
    namespace = str(get_dict(manifest, "metadata").get("namespace", ""))
    for template in _find_pod_templates(manifest):
        metadata = get_dict(template, "metadata")
        annotations = cast(dict[str, str], get_dict(metadata, "annotations"))
        labels = cast(dict[str, str], get_dict(metadata, "labels"))
        is_valid = all(isinstance(each, str) for each in (*annotations.values(), *labels.values()))
        if not is_valid or not has_elect_annotation(annotations, keys):
            continue
        try:
            terms = list_declared_terms(get_dict(template, "spec"))
        except BadManifest:
            # The API server rejects the object, and reports the invalid field itself.
            continue
        # A term without a selector matches no pod, with or without mcs.
        for term in (each for each in terms if each.spec.label_selector is not None):
            key = term.spec.topology_key
            is_cluster_label = key == CLUSTER_NAME_LABEL or key in cluster_labels
            if not is_cluster_label and _keeps_meaning_on_nodes(term, annotations, keys):
                continue
            if problem := _find_problem(term, namespace, labels, annotations, keys):
                yield f"{_NAMES[term.kind]} over {key} may not hold across clusters: {problem}"


def _keeps_meaning_on_nodes(term: DeclaredTerm, annotations: Mapping[str, str], keys: Keys) -> bool:
    """Return whether kube-scheduler in the chosen cluster is enough for a rule on a node label."""
    stays_in_one_cluster = keys.clustername_annotation in annotations or (
        keys.group_size_annotation in annotations
        and annotations.get(keys.group_placement_annotation) != SPREAD
    )
    if term.weight or stays_in_one_cluster:
        return True
    if term.kind == "affinity":
        return keys.group_size_annotation not in annotations
    return term.spec.topology_key == HOSTNAME_LABEL


def _find_problem(
    term: DeclaredTerm,
    namespace: str,
    labels: dict[str, str],
    annotations: Mapping[str, str],
    keys: Keys,
) -> str:
    """Return why the mcs scheduler cannot apply a rule and what to do, or "" if it can."""
    pin = f"To choose the cluster yourself, set {keys.clustername_annotation}"
    if keys.group_size_annotation in annotations:
        if term.kind == "affinity" and annotations.get(keys.group_placement_annotation) != SPREAD:
            return ""
        return "mcs places a pod group without this rule. Remove the rule or the group annotations"
    if term.kind == "affinity" and term.weight:
        return "mcs ignores preferred pod affinity. Use preferred node affinity instead"
    if term.spec.namespace_selector is not None or set(term.spec.namespaces or ()) - {namespace}:
        return f"mcs does not count the pods of other namespaces. {pin}"
    if not term.selects_own_pod(namespace, labels | _guess_controller_labels(term)):
        return f"its labelSelector selects other pods, and mcs counts only replicas. {pin}"
    if any(e.operator == "In" and len(e.values) > 1 for e in term.list_requirements(labels)):
        return "mcs counts only pods with the same rule. Add the rule to all pods that it selects"
    return ""


def _guess_controller_labels(term: DeclaredTerm) -> dict[str, str]:
    """Return the labels that a term selects and that a controller will add to the pods."""
    return {
        each.key: each.values[0]
        for each in term.list_requirements({})
        if each.key.endswith(_CONTROLLER_LABELS) and each.operator == "In" and each.values
    }


def _find_pod_templates(value: object) -> Iterator[Json]:
    """Yield every mapping inside a value that has metadata and the spec of a pod."""
    if isinstance(value, list):
        for item in value:
            yield from _find_pod_templates(item)
    elif isinstance(value, dict):
        if "containers" in get_dict(value, "spec"):
            yield value
        else:
            for item in value.values():
                yield from _find_pod_templates(item)
