"""The objects of a target that it reports: those that delegates may refer to by name, and those
that limit what a namespace accepts, since a change may let in what was rejected before.

``ObjectObserved.value`` is, of a Namespace, a ServiceAccount or a PersistentVolumeClaim, the source
clusters whose pods may use it; of a Namespace, then ``;`` and its Pod Security level; of a quota or
limit range, a digest of its specification; of a PriorityClass, see ``priority_classes``.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import Any, Final

from mcs.events.observations import ObjectObserved
from mcs.kubernetes.kinds import (
    CLAIMS,
    CSI_DRIVERS,
    LIMIT_RANGES,
    NAMESPACES,
    PRIORITY_CLASSES,
    QUOTAS,
    ROLES,
    RUNTIME_CLASSES,
    SERVICE_ACCOUNTS,
    STORAGE_CLASSES,
    Kind,
    Limits,
    Object,
    PriorityClass,
)
from mcs.kubernetes.objects.dependencies import EVERYWHERE
from mcs.kubernetes.objects.priority_classes import MAX_SOURCES, format_priority_class
from mcs.names import ALL_SOURCES, NAMESPACE_ENABLED, NAMESPACE_LABEL, SOURCE_LABELS

REPORTED: Final[tuple[Kind[Any], ...]] = (
    NAMESPACES,
    SERVICE_ACCOUNTS,
    CLAIMS,
    QUOTAS,
    LIMIT_RANGES,
    PRIORITY_CLASSES,
    RUNTIME_CLASSES,
    STORAGE_CLASSES,
    CSI_DRIVERS,
    ROLES,
)
"""Of Roles only ``RESULTS_ROLE``."""

POD_SECURITY: Final = "pod-security.kubernetes.io/enforce"
_OPENED: Final = (NAMESPACES, SERVICE_ACCOUNTS, CLAIMS)  # to clusters that their labels name


def object_observed(kind: Kind[Any], item: Object) -> ObjectObserved | None:
    """What is reported of an object; None: new delegates cannot refer to it."""
    metadata, value = item.metadata, ""
    if metadata.deletion_timestamp is not None or (kind.name, metadata.name) in EVERYWHERE:
        return None
    namespace, labels = metadata.namespace, metadata.labels or {}
    if kind in _OPENED:
        value = ",".join(sources(labels))
    if kind is NAMESPACES:
        if labels.get(NAMESPACE_LABEL) != NAMESPACE_ENABLED:
            return None
        namespace = metadata.name
        if level := labels.get(POD_SECURITY):
            value = f"{value};{level}"
    if kind is CLAIMS and not value:
        return None
    if isinstance(item, Limits):
        value = hashlib.blake2b(item.spec, digest_size=8).hexdigest()
    if isinstance(item, PriorityClass):
        value = format_priority_class(item)
    return ObjectObserved(kind=kind.name, name=metadata.name, namespace=namespace, value=value)


def sources(labels: Mapping[str, str]) -> list[str]:
    """The source clusters that an object's labels name, sorted; ``ALL`` stands for every one."""
    named = sorted(
        key.removeprefix(SOURCE_LABELS)
        for key in labels
        if key.startswith(SOURCE_LABELS) and labels[key] == NAMESPACE_ENABLED
    )
    return [ALL_SOURCES] if ALL_SOURCES in named else named[:MAX_SOURCES]


def is_open_to(source: str, value: str) -> bool:
    """Whether pods of ``source`` may use an object that was reported with ``value``."""
    return not {source, ALL_SOURCES}.isdisjoint(value.partition(";")[0].split(","))


def opening(kind: str, name: str, namespace: str, source: str) -> str:
    """The command that opens an object to the pods of ``source``."""
    label = f"{SOURCE_LABELS}{source}={NAMESPACE_ENABLED}"
    if kind == PRIORITY_CLASSES.name:
        # The class may be closed by another value of the same label.
        return f"kubectl label priorityclass {name} {label} --overwrite"
    where = "" if kind == NAMESPACES.name else f"--namespace {namespace} "
    return f"kubectl {where}label {kind.lower()} {name} {label}"
