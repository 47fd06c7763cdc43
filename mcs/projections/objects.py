"""The objects that delegates can use in each target, such as ServiceAccounts and PVCs."""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.events.object_values import (
    AllowedSources,
    Consent,
    ReportedPriorityClass,
    parse_allowed_sources,
    parse_consent,
    parse_priority_class,
)
from mcs.events.observations import ObjectGone, ObjectObserved
from mcs.events.volumes import GUEST_CLAIM
from mcs.kubernetes.objects.dependencies import CONSENT, PRIORITY_CLASS
from mcs.projections.added_fields import mark_fields_always_hashed
from mcs.projections.changes import ChangeCounters
from mcs.projections.claim_indexes import GuestTotals
from mcs.projections.digest import TableDigest

NAMESPACE: Final = "Namespace"
_CLUSTER_SCOPE: Final = ""
"""The namespace under which cluster-scoped objects are stored."""


class ReferencedObjectState(msgspec.Struct, gc=False):
    """The properties of one Kubernetes object, as its agent last reported them.

    `resync` is the sequence of the last full resync that listed the object.
    """

    value: str
    resync: int


@mark_fields_always_hashed("objects changed")
class NamespaceObjects(msgspec.Struct, gc=False):
    """The objects in one namespace of a cluster.

    Attributes:
        objects: The objects by `<kind>/<name>`.
        changed: The sequence of the last observation that added or changed an object.
    """

    objects: dict[str, ReferencedObjectState] = {}
    changed: int = 0


class ObjectsDump(msgspec.Struct):
    """The table of referenced objects, as it is stored in a snapshot."""

    clusters: dict[str, dict[str, NamespaceObjects]]
    version: int


class ReferencedObjects:
    """The objects that delegates can refer to, by cluster and namespace.

    `version` increases whenever an object is added, changed or removed. `changes` counts the same
    changes for each namespace. Each claim is stored under the pseudo-namespace
    `<namespace>/<name>`, so that its changes are counted separately.
    """

    def __init__(self) -> None:
        self.clusters: dict[str, dict[str, NamespaceObjects]] = {}
        self.version = 0
        self.changes = ChangeCounters()
        self.guests = GuestTotals()
        self._digest: TableDigest[tuple[str, str]] = TableDigest()

    def get(
        self, cluster: str, kind: str, name: str, namespace: str = _CLUSTER_SCOPE
    ) -> str | None:
        """Return an object's reported properties as raw text, or None if it does not exist."""
        scope = self.clusters.get(cluster, {}).get(namespace)
        item = scope.objects.get(_format_key(kind, name)) if scope is not None else None
        return item.value if item is not None else None

    def get_allowed_sources(
        self, cluster: str, kind: str, name: str, namespace: str
    ) -> AllowedSources | None:
        """Return the source clusters that may use a Namespace, ServiceAccount or PVC.

        The result is None if the object does not exist.
        """
        value = self.get(cluster, kind, name, namespace)
        return None if value is None else parse_allowed_sources(value)

    def get_priority_class(self, cluster: str, name: str) -> ReportedPriorityClass | None:
        """Return a PriorityClass of a cluster, or None if it does not exist."""
        value = self.get(cluster, PRIORITY_CLASS, name)
        return None if value is None else parse_priority_class(value)

    def get_consent(self, source: str, name: str) -> Consent:
        """Return a source's consent with this name (see `CONSENT`), which is empty by default."""
        value = self.get(source, CONSENT, name)
        return Consent() if value is None else parse_consent(value)

    def has_consent(self, source: str) -> bool:
        """Return whether a source has reported any consent."""
        scope, prefix = self.clusters.get(source, {}).get(_CLUSTER_SCOPE), _format_key(CONSENT, "")
        return scope is not None and any(key.startswith(prefix) for key in scope.objects)

    def list_priority_classes(self, cluster: str) -> dict[str, ReportedPriorityClass]:
        """Return the PriorityClasses of a cluster by name, in the order of their first report."""
        scope = self.clusters.get(cluster, {}).get(_CLUSTER_SCOPE)
        prefix = _format_key(PRIORITY_CLASS, "")
        return {
            key.removeprefix(prefix): parse_priority_class(item.value)
            for key, item in (scope.objects.items() if scope is not None else ())
            if key.startswith(prefix)
        }

    def get_last_change_sequence(self, cluster: str, namespace: str) -> int:
        """Return the sequence of the last change to any object that a namespace's pods can use.

        Only additions and updates count. This is the latest such sequence for the namespace and for
        cluster-scoped objects.
        """
        scopes = self.clusters.get(cluster, {})
        relevant = (scopes.get(name) for name in (namespace, _CLUSTER_SCOPE))
        return max((scope.changed for scope in relevant if scope is not None), default=0)

    def observe(
        self, cluster: str, event: ObjectObserved, resync_sequence: int, sequence: int
    ) -> None:
        """Add or update an object that was observed at the given sequence."""
        scopes = self.clusters.setdefault(cluster, {})
        scope = scopes.setdefault(event.namespace, NamespaceObjects())
        key = _format_key(event.kind, event.name)
        previous = scope.objects.get(key)
        if previous is None or previous.value != event.value:
            scope.changed = sequence
            self.changes.increment(event.namespace)
            self.version += 1
        scope.objects[key] = ReferencedObjectState(event.value, resync_sequence)
        self._update_indexes(cluster, event.namespace)

    def drop(self, cluster: str, event: ObjectGone) -> None:
        """Remove an object. Removing a Namespace also removes all objects in it."""
        scope = self.clusters.get(cluster, {}).get(event.namespace)
        if scope is None:
            return
        if event.kind == NAMESPACE:
            scope.objects.clear()
        scope.objects.pop(_format_key(event.kind, event.name), None)
        self._record_removal(cluster, event.namespace)

    def remove_unlisted(self, cluster: str, resync_sequence: int) -> None:
        """Remove the objects of a cluster that a full resync did not list."""
        for namespace, scope in list(self.clusters.get(cluster, {}).items()):
            old = [key for key, item in scope.objects.items() if item.resync < resync_sequence]
            for key in old:
                del scope.objects[key]
            if old:
                self._record_removal(cluster, namespace)

    def remove_cluster(self, cluster: str) -> None:
        """Remove all objects of a cluster."""
        for namespace in self.clusters.pop(cluster, {}):
            self.changes.increment(namespace)
            self._update_indexes(cluster, namespace)
        self.version += 1

    def dump(self) -> ObjectsDump:
        """Return the table's content for a snapshot, without copying the content."""
        return ObjectsDump(self.clusters, self.version)

    def restore(self, dump: ObjectsDump) -> None:
        """Load a snapshot into an empty table."""
        self.clusters, self.version = dump.clusters, dump.version
        for cluster, scopes in dump.clusters.items():
            for namespace in scopes:
                self._update_indexes(cluster, namespace)

    def digest(self) -> str:
        """Return the digest of all objects."""
        return self._digest.compute(lambda key: self.clusters.get(key[0], {}).get(key[1]))

    def _update_indexes(self, cluster: str, namespace: str) -> None:
        self._digest.mark_changed((cluster, namespace))
        if claim := namespace.partition("/")[2]:
            self.guests.update(cluster, namespace, self.get(cluster, GUEST_CLAIM, claim, namespace))

    def _record_removal(self, cluster: str, namespace: str) -> None:
        """Record that objects were removed from a namespace, and drop the namespace if empty."""
        if not self.clusters[cluster][namespace].objects:
            del self.clusters[cluster][namespace]
        self.changes.increment(namespace)
        self._update_indexes(cluster, namespace)
        self.version += 1


def _format_key(kind: str, name: str) -> str:
    """Return the `<kind>/<name>` key of an object. Snapshots and digests contain this key."""
    return f"{kind}/{name}"
