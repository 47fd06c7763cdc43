"""Infers a pod's group from well-known labels, or from its spec (see `peer_addresses`).

The pods of such a workload connect to each other by pod IP address, so they belong in one cluster.
`mcs.decisions.groups.inferred_placement` describes how they are placed.

The labels are taken from the source code of these tools:
`labelPod` and `configureSubmitterContainer` in KubeRay; `labelAndAnnotateObject` in
JobSet, which Kubeflow Trainer uses too; pkg/webhooks/pod_webhook.go in LeaderWorkerSet;
`KubernetesConf.labels` in Spark; `defaultLabels` in the MPI Operator.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from typing import Final

from mcs.events.constraints import TopologyRule
from mcs.events.groups import Group
from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL
from mcs.kubernetes.json_data import Json, get_list
from mcs.kubernetes.kinds import Metadata, OwnerReference, Pod
from mcs.kubernetes.pods.peer_addresses import STATEFUL_SET, find_peer_group_name
from mcs.kubernetes.pods.pod_groups import SPREAD, parse_group_size
from mcs.names import Keys

ELECTED_BY_OWNER: Final = "by-owner"
"""The value of the `elect` annotation on a pod that is elected because a remote pod owns it."""

RAY_CLUSTER: Final = "RayCluster"
ELASTIC_KINDS: Final = frozenset({RAY_CLUSTER, "Spark", "DaskCluster", "Pod", STATEFUL_SET})
"""The kinds of inferred groups that keep working while members are missing."""

_LEADER_WORKER_SET: Final = "leaderworkerset.sigs.k8s.io"
_IDENTIFYING_LABELS: Final = {
    RAY_CLUSTER: ("ray.io/cluster",),
    "JobSet": ("jobset.sigs.k8s.io/jobset-name",),
    # Each replica of a LeaderWorkerSet is a group of its own.
    "LeaderWorkerSet": (f"{_LEADER_WORKER_SET}/name", f"{_LEADER_WORKER_SET}/group-index"),
    "Spark": ("spark-app-selector",),
    # The pods of these workloads have no subdomain, or have several owners.
    "KubeflowJob": ("training.kubeflow.org/job-name",),
    "DaskCluster": ("dask.org/cluster-name",),
}
"""For each kind of workload, the labels whose values identify one group."""

_RAY_DASHBOARD_VARIABLE: Final = "RAY_DASHBOARD_ADDRESS"
_RAY_HEAD_SERVICE: Final = re.compile(r"([-a-z0-9]{1,63})-head-svc\.")
_MAX_REFERENCE_LENGTH: Final = 253
"""The length limit for an owner's name and UID in the log. The API server does not limit them."""


def infer_pod_group(pod: Pod, spec: Json, keys: Keys) -> Group | None:
    """Infer a pod's group from its labels, its owner or the addresses of its peers, or return None.

    Args:
        pod: The pod.
        spec: The spec of the pod. It may be empty for a pod that will not be placed again.
        keys: The annotation and label keys of mcs.
    """
    metadata = pod.metadata
    annotations = metadata.annotations or {}
    if annotations.get(keys.group_placement_annotation) == SPREAD:
        return None
    is_child = annotations.get(keys.elect_annotation) == ELECTED_BY_OWNER
    parent = find_owning_pod(metadata) if is_child else None
    name = find_workload_name(metadata.labels or {}, spec)
    if not name and parent is not None:
        name = f"Pod/{parent.name[:_MAX_REFERENCE_LENGTH]}"
    name = name or find_peer_group_name(pod, spec)[:_MAX_REFERENCE_LENGTH]
    if not name:
        return None
    return Group(
        name=name,
        size=1,
        inferred=True,
        expected=parse_group_size(annotations.get(f"{_LEADER_WORKER_SET}/size", "")) or 0,
        parent=parent.uid[:_MAX_REFERENCE_LENGTH] if parent is not None else "",
    )


def find_workload_name(labels: Mapping[str, str], spec: Json) -> str:
    """Return `<kind>/<name>` for the well-known workload that a pod belongs to, or else "".

    A group annotation cannot contain a slash, so the result never names an explicit group.
    """
    for kind, names in _IDENTIFYING_LABELS.items():
        if labels.get(names[0]) and all(name in labels for name in names):
            return "/".join((kind, *(labels[name] for name in names)))
    # The submitter of a RayJob has none of Ray's labels, but gets the address of the Ray head.
    for container in get_list(spec, "containers"):
        for variable in get_list(container, "env"):
            if variable.get("name") == _RAY_DASHBOARD_VARIABLE and (
                match := _RAY_HEAD_SERVICE.match(str(variable.get("value")))
            ):
                return f"{RAY_CLUSTER}/{match[1]}"
    return ""


def find_owning_pod(metadata: Metadata) -> OwnerReference | None:
    """Return the first reference to a pod among an object's owners, or None."""
    owners = metadata.owner_references or ()
    return next((each for each in owners if (each.api_version, each.kind) == ("v1", "Pod")), None)


def spreads_across_clusters(rules: Iterable[TopologyRule], cluster_labels: Collection[str]) -> bool:
    """Return whether a pod's topology rules ask for its replicas to run in different clusters."""
    return any(
        rule.kind != "affinity" and (rule.key == CLUSTER_NAME_LABEL or rule.key in cluster_labels)
        for rule in rules
    )
