"""The properties of a cluster's StorageClasses that matter for placement."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from mcs.events.constraints import NodeSelectorTerm, Requirement
from mcs.events.volumes import StorageProfile
from mcs.kubernetes.volumes.kinds import StorageClass, TopologySelectorTerm

_NO_PROVISIONER: Final = "kubernetes.io/no-provisioner"
_DEFAULT_ANNOTATIONS: Final = (
    "storageclass.kubernetes.io/is-default-class",
    "storageclass.beta.kubernetes.io/is-default-class",
)


def describe_storage_classes(classes: Iterable[StorageClass]) -> dict[str, StorageProfile]:
    """Return the profile of each class, by name."""
    by_name = sorted(classes, key=lambda each: each.metadata.name)
    # Of several default classes, Kubernetes uses the newest, and then the first by name.
    default = max(
        filter(_is_marked_as_default, by_name),
        key=lambda each: each.metadata.creation_timestamp or "",
        default=None,
    )
    return {
        each.metadata.name: StorageProfile(
            is_default=each is default,
            is_static=each.provisioner == _NO_PROVISIONER,
            is_immediate=each.volume_binding_mode != "WaitForFirstConsumer",
            affinity=tuple(map(_convert_topology, each.allowed_topologies)) or None,
        )
        for each in by_name
    }


def _is_marked_as_default(item: StorageClass) -> bool:
    annotations = item.metadata.annotations or {}
    return any(annotations.get(key) == "true" for key in _DEFAULT_ANNOTATIONS)


def _convert_topology(term: TopologySelectorTerm) -> NodeSelectorTerm:
    return NodeSelectorTerm(
        labels=tuple(
            Requirement(key=each.key, operator="In", values=each.values or ())
            for each in term.match_label_expressions
        )
    )
