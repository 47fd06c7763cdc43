"""DelegateSets, which own the delegates in a target. Each source workload has one DelegateSet.

For a PodDisruptionBudget with a percentage or `maxUnavailable`, Kubernetes adds up the `scale` of
the controllers of all selected pods. If any controller has no scale, Kubernetes permits no eviction
at all. A DelegateSet therefore has a scale, which is the number of delegates that its workload
should have in this cluster.

Kubernetes counts a pod without a controller as healthy, but not as expected. The delegates of such
pods share a DelegateSet with zero replicas, which has the same effect.
"""

from __future__ import annotations

import hashlib
from functools import lru_cache
from typing import Final, NamedTuple

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import (
    CamelCaseStruct,
    Kind,
    Metadata,
    Namespace,
    Object,
    OwnerReference,
    Pod,
)
from mcs.names import EXCLUDE_FROM_BACKUP, Keys

KINDS_WITHOUT_SCALE: Final = frozenset({"Job", "Workflow"})
"""Common controller kinds that have no scale subresource.

Budgets that need the scale of these kinds fail in any cluster, so mcs does not create a DelegateSet
for each Job.
"""

_MAX_NAME: Final = 253
_DIGEST_LENGTH: Final = 10


class DelegateSetSpec(CamelCaseStruct, frozen=True, kw_only=True):
    """The mutable part of a DelegateSet's `spec`."""

    replicas: int = 0


class DelegateSet(Object, frozen=True, kw_only=True):
    """The custom resource that controls the delegates of one workload in a target."""

    spec: DelegateSetSpec = DelegateSetSpec()


class SourceWorkload(NamedTuple):
    """The kind and name of a pod's controller in the source. Both are empty for a bare pod."""

    kind: str = ""
    name: str = ""

    @property
    def reference(self) -> str:
        """The workload as `KIND/NAME`, or an empty string for a bare pod."""
        return f"{self.kind}/{self.name}" if self.kind else ""

    @property
    def may_have_scale_subresource(self) -> bool:
        """Whether the kind of the workload may have a scale subresource."""
        return self.kind not in KINDS_WITHOUT_SCALE


@lru_cache(maxsize=4)
def get_delegate_set_kind(keys: Keys) -> Kind[DelegateSet]:
    """Return the DelegateSet kind, whose API group is the domain of `keys`."""
    return Kind(DelegateSet, "DelegateSet", "delegatesets", api=f"{keys.domain}/v1")


def find_controller(metadata: Metadata) -> OwnerReference | None:
    """Return the owner reference to an object's controller, or None if it has no controller."""
    owners = metadata.owner_references or ()
    return next((owner for owner in owners if owner.controller), None)


def find_workload(metadata: Metadata) -> SourceWorkload:
    """Return the workload of a pod, which is its controller or the Deployment of its ReplicaSet."""
    owner = find_controller(metadata)
    if owner is None:
        return SourceWorkload()
    template_hash = (metadata.labels or {}).get("pod-template-hash")
    # A Deployment names each ReplicaSet after itself and the hash of the pod template.
    if owner.kind == "ReplicaSet" and template_hash and owner.name.endswith(f"-{template_hash}"):
        return SourceWorkload("Deployment", owner.name.removesuffix(f"-{template_hash}"))
    return SourceWorkload(owner.kind, owner.name)


def make_delegate_set_name(source: str, source_workload: SourceWorkload) -> str:
    """Return the DelegateSet name `<source>.<kind>.<name>`, or `<source>` for bare pods.

    A name that is too long is truncated and ends with ten hex digits of its SHA-256.
    """
    name = (
        f"{source}.{source_workload.kind.lower()}.{source_workload.name}"
        if source_workload.kind
        else source
    )
    if len(name) <= _MAX_NAME:
        return name
    digest = hashlib.sha256(name.encode()).hexdigest()[:_DIGEST_LENGTH]
    return f"{name[: _MAX_NAME - _DIGEST_LENGTH - 1].rstrip('-.')}-{digest}"


def delegate_set_has_replica_count(name: str) -> bool:
    """Return whether the named DelegateSet has a replica count, which those for bare pods lack."""
    # The name of a workload's DelegateSet always contains a dot. The DelegateSet for bare pods
    # (pods without a controller) has the name of the source cluster, which contains no dot.
    return "." in name


def find_delegate_set_name(pod: Pod, kind: Kind[DelegateSet]) -> str:
    """Return the name of a delegate's DelegateSet, or an empty string if it has none."""
    owner = find_controller(pod.metadata)
    is_delegate_set = owner is not None and (owner.kind, owner.api_version) == (kind.name, kind.api)
    return owner.name if owner is not None and is_delegate_set else ""


def build_delegate_set(
    kind: Kind[DelegateSet], name: str, source: str, source_workload: SourceWorkload, replicas: int
) -> Json:
    """Build the manifest of a new DelegateSet."""
    return {
        "apiVersion": kind.api,
        "kind": kind.name,
        "metadata": {"name": name, "labels": {**EXCLUDE_FROM_BACKUP}},
        "spec": {"cluster": source, "workload": source_workload.reference, "replicas": replicas},
    }


def build_delegate_owner_references(
    namespace: Namespace, delegate_set: DelegateSet | None, kind: Kind[DelegateSet]
) -> list[Json]:
    """Return the owner references of a new delegate: its DelegateSet, if any, and its namespace.

    One of the owners is the controller. ReplicaSets, Jobs and StatefulSets adopt a matching pod
    that has no controller, and `kubectl drain` refuses to delete such a pod. The namespace exists
    as long as the pod, so the garbage collector keeps the pod even if the DelegateSet is deleted.
    """
    namespace_owner = _build_owner_reference(
        "v1", "Namespace", namespace.metadata, is_controller=delegate_set is None
    )
    if delegate_set is None:
        return [namespace_owner]
    return [
        _build_owner_reference(kind.api, kind.name, delegate_set.metadata, is_controller=True),
        namespace_owner,
    ]


def _build_owner_reference(api: str, kind: str, owner: Metadata, *, is_controller: bool) -> Json:
    return {
        "apiVersion": api,
        "kind": kind,
        "name": owner.name,
        "uid": owner.uid,
        "controller": is_controller,
        "blockOwnerDeletion": False,
    }
