"""Parsing of a pod's group. The pods of a group are placed together or not at all.

Annotations of mcs give the group's name, its size, and whether it may span clusters. These existing
ways to name a group are also accepted:

- `spec.schedulingGroup.podGroupName` in Kubernetes 1.36 (alpha, feature gate GenericWorkload)
- `spec.workloadRef`, its predecessor in Kubernetes 1.35
- the label `scheduling.x-k8s.io/pod-group` of the coscheduling plugin

The size of such a group is in another object (a PodGroup or Workload), which the agent does not
read. The size annotation is therefore always required. Without it, the pod is placed on its own,
and its user gets a warning.

A pod without a group size can still belong to an inferred group (see `inferred_groups`).

Delegates do not have these fields, because the target's scheduler would wait for an object that
does not exist in the target.

Sources: kubernetes.io/docs/concepts/workloads/pods/scheduling-group and .../workload-reference;
github.com/kubernetes-sigs/scheduler-plugins, pkg/coscheduling/README.md.
"""

from __future__ import annotations

import re
from typing import Final

import msgspec

from mcs.errors import BadGroup
from mcs.events.groups import Group
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.node_conflicts import find_node_conflict
from mcs.names import Keys

POD_GROUP_LABEL: Final = "scheduling.x-k8s.io/pod-group"
ONE_CLUSTER: Final = "one-cluster"
SPREAD: Final = "spread"
MAX_GROUP_SIZE: Final = 10_000
"""The largest group size. A cycle holds only a few thousand placements.

See `Policy.cycle_bytes`.
"""

_JOBSET: Final = "jobset.sigs.k8s.io"
_MAX_OWNER_LENGTH: Final = 200
"""The length limit for an owner in the log. The API server does not limit owner references."""
_NAME: Final = re.compile(r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,251}[A-Za-z0-9])?\Z")
_SIZE: Final = re.compile(r"[1-9][0-9]{0,8}\Z")


def parse_pod_group(pod: Pod, keys: Keys) -> Group | None:
    """Return the group of a pod, or None if the pod has no group or no group size.

    Raises:
        BadGroup: A group annotation is invalid. The message names the annotation.
    """
    annotations = pod.metadata.annotations or {}
    annotated_name, size = (
        annotations.get(keys.group_annotation),
        annotations.get(keys.group_size_annotation),
    )
    placement = annotations.get(keys.group_placement_annotation, ONE_CLUSTER)
    if annotated_name is not None and not _NAME.match(annotated_name):
        raise BadGroup(
            f"annotation {keys.group_annotation} is {annotated_name!r}: use at most 253 letters, "
            "digits, '-', '_' and '.', starting and ending with a letter or digit"
        )
    name = annotated_name or find_native_group_name(pod)
    # `spread` needs no size, because on its own it keeps the pod out of an inferred group.
    needs_size = keys.group_placement_annotation in annotations and placement != SPREAD
    if size is None and (annotated_name is not None or needs_size):
        raise BadGroup(
            f"the pod group has no size: add annotation {keys.group_size_annotation} with the "
            'number of pods to place together, or with "1" to only keep the pods in one cluster'
        )
    if size is None:
        return None
    if not name:
        raise BadGroup(
            f"annotation {keys.group_size_annotation} needs {keys.group_annotation}: add the "
            "missing annotation, with the name of the pod group as its value"
        )
    if parse_group_size(size) is None:
        raise BadGroup(
            f"annotation {keys.group_size_annotation} is {size!r}: "
            f"use a whole number from 1 to {MAX_GROUP_SIZE}"
        )
    if placement not in {ONE_CLUSTER, SPREAD}:
        raise BadGroup(
            f"annotation {keys.group_placement_annotation} is {placement!r}: use {ONE_CLUSTER!r} "
            f"or {SPREAD!r}"
        )
    return Group(name=name, size=int(size), spread=placement == SPREAD, owner=_identify_owner(pod))


def parse_group_size(text: str) -> int | None:
    """Return the number in a text, or None unless it is from 1 to `MAX_GROUP_SIZE`."""
    return int(text) if _SIZE.match(text) and int(text) <= MAX_GROUP_SIZE else None


def _identify_owner(pod: Pod) -> str:
    """Return the kind and the identity of the workload that created a pod, or "" for a bare pod.

    The Jobs of a JobSet count as one owner. A restart of the JobSet replaces all of its Jobs, and
    so creates a new owner.
    """
    labels = pod.metadata.labels or {}
    if jobset := labels.get(f"{_JOBSET}/jobset-uid") or labels.get(f"{_JOBSET}/jobset-name"):
        return f"JobSet/{jobset}/{labels.get(f'{_JOBSET}/restart-attempt', '0')}"
    controller = next(
        (each for each in pod.metadata.owner_references or () if each.controller), None
    )
    return f"{controller.kind}/{controller.uid}"[:_MAX_OWNER_LENGTH] if controller else ""


def add_pin(group: Group | None, pod: Pod, keys: Keys) -> Group | None:
    """Return a member's group with `pinned` set, if the member's annotation names a cluster."""
    cluster = (pod.metadata.annotations or {}).get(keys.clustername_annotation, "").strip()
    return msgspec.structs.replace(group, pinned=True) if group and cluster else group


def add_node_conflict(group: Group | None, pod: Pod, user_spec: Json) -> Group | None:
    """Return a member's group with `conflict` set, if the member needs a node of its own."""
    if group is None or (group.size == 1 and not group.inferred):
        return group
    conflict = find_node_conflict(user_spec, pod.metadata.namespace, pod.metadata.labels or {})
    return msgspec.structs.replace(group, conflict=conflict)


def find_native_group_name(pod: Pod) -> str:
    """Return the pod group name from a pod's spec or its coscheduling label, or else ""."""
    group, workload = pod.spec.scheduling_group, pod.spec.workload_ref
    if group is not None and group.pod_group_name:
        return group.pod_group_name
    if workload is not None:
        parts = (workload.name, workload.pod_group, workload.pod_group_replica_key or "")
        return "/".join(part for part in parts if part)
    return (pod.metadata.labels or {}).get(POD_GROUP_LABEL, "")


def parse_pod_group_leniently(pod: Pod, keys: Keys) -> Group | None:
    """Return the group of a proxy, or None if it has none or its annotations are invalid.

    The webhook rejects invalid annotations, so such a pod has bypassed the webhook. Placing it on
    its own is better than never placing it.
    """
    try:
        return parse_pod_group(pod, keys)
    except BadGroup:
        return None
