"""The labels with which a source lets its remote pods use its Services and ServiceAccounts.

The key of such a label is `to.multicluster-scheduler/<target>`, where `ALL` stands for every
target. The value depends on the kind of the object:

    Service, ServiceAccount   enabled    opens this object
    Namespace                 enabled    opens nothing
    Namespace                 services   opens the Services of the namespace
    Namespace                 all        opens its Services and its ServiceAccounts

If a Namespace has such labels, its pods may run only in the targets that the labels name.
Storing data needs a separate Namespace label, `volumes.multicluster-scheduler/<target>=enabled`.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from mcs.names import ALL_SOURCES, NAMESPACE_ENABLED, STORAGE_LABELS, TARGET_LABELS

ALL_TARGETS: Final = ALL_SOURCES
OPEN_SERVICES: Final = "services"
OPEN_ALL: Final = "all"

Labels = Mapping[str, str] | None


def list_targets_of_object(labels: Labels) -> frozenset[str]:
    """Return the targets that the labels of a Service or ServiceAccount name."""
    return _list_targets(labels, (NAMESPACE_ENABLED,))


def list_targets_of_pods(namespace_labels: Labels) -> frozenset[str]:
    """Return the targets to which a namespace restricts its pods, if any."""
    return _list_targets(namespace_labels, (NAMESPACE_ENABLED, OPEN_SERVICES, OPEN_ALL))


def list_targets_of_services(namespace_labels: Labels) -> frozenset[str]:
    """Return the targets to which a namespace opens its Services."""
    return _list_targets(namespace_labels, (OPEN_SERVICES, OPEN_ALL))


def list_targets_of_accounts(namespace_labels: Labels) -> frozenset[str]:
    """Return the targets in which pods may use the ServiceAccounts of a namespace."""
    return _list_targets(namespace_labels, (OPEN_ALL,))


def list_targets_of_storage(namespace_labels: Labels) -> frozenset[str]:
    """Return the targets that may store the new claims of a namespace."""
    return _list_targets(namespace_labels, (NAMESPACE_ENABLED,), STORAGE_LABELS)


def includes_target(targets: Collection[str], target: str) -> bool:
    """Return whether a list of targets names `target` or contains the wildcard."""
    return target in targets or ALL_TARGETS in targets


def allows_placement(targets: Collection[str], target: str) -> bool:
    """Return whether pods may run in `target`, given the targets that their namespace names."""
    return not targets or includes_target(targets, target)


def suggest_label_value(service_targets: Collection[str], account_targets: Collection[str]) -> str:
    """Return the value that gives a further target the access that the namespace already gives."""
    if account_targets:
        return OPEN_ALL
    return OPEN_SERVICES if service_targets else NAMESPACE_ENABLED


def _list_targets(
    labels: Labels, values: Collection[str], prefix: str = TARGET_LABELS
) -> frozenset[str]:
    return frozenset(
        key.removeprefix(prefix)
        for key, value in (labels or {}).items()
        if key.startswith(prefix) and value in values
    )
