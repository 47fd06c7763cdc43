"""The objects of each target that delegates may refer to by name, as last observed."""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.events.object_values import (
    AllowedSources,
    ReportedPriorityClass,
    parse_allowed_sources,
    parse_priority_class,
)
from mcs.events.observations import ObjectGone, ObjectObserved
from mcs.kubernetes.objects.dependencies import PRIORITY_CLASS
from mcs.projections.added_fields import always_hashed
from mcs.projections.digest import Digest

NAMESPACE: Final = "Namespace"
_NOWHERE: Final = ""  # the namespace of what has none


class ObjectState(msgspec.Struct, gc=False):
    """One object; ``resync`` is the last one that listed it."""

    value: str
    resync: int


@always_hashed("objects changed")
class NamespaceObjects(msgspec.Struct, gc=False):
    """The objects in one namespace of a cluster, by ``<kind>/<name>``. ``changed`` is the sequence
    of the last observation that added or changed one.
    """

    objects: dict[str, ObjectState] = {}
    changed: int = 0


class ObjectsDump(msgspec.Struct):
    """Everything that ``Objects`` holds."""

    clusters: dict[str, dict[str, NamespaceObjects]]
    version: int


class Objects:
    """All such objects, by cluster and namespace. ``version`` counts their changes."""

    def __init__(self) -> None:
        self.clusters: dict[str, dict[str, NamespaceObjects]] = {}
        self.version = 0
        self._digest: Digest[tuple[str, str]] = Digest()

    def get(self, cluster: str, kind: str, name: str, namespace: str = _NOWHERE) -> str | None:
        """The value of an object; None: the cluster has none of that name."""
        place = self.clusters.get(cluster, {}).get(namespace)
        found = place.objects.get(_format_key(kind, name)) if place is not None else None
        return found.value if found is not None else None

    def get_allowed_sources(
        self, cluster: str, kind: str, name: str, namespace: str
    ) -> AllowedSources | None:
        """Return the sources that may use a Namespace, ServiceAccount or claim, if it exists."""
        value = self.get(cluster, kind, name, namespace)
        return None if value is None else parse_allowed_sources(value)

    def get_priority_class(self, cluster: str, name: str) -> ReportedPriorityClass | None:
        """Return a PriorityClass of a cluster, or None if it does not exist."""
        value = self.get(cluster, PRIORITY_CLASS, name)
        return None if value is None else parse_priority_class(value)

    def list_priority_classes(self, cluster: str) -> dict[str, ReportedPriorityClass]:
        """Return the PriorityClasses of a cluster by name, in the order of their first report."""
        place = self.clusters.get(cluster, {}).get(_NOWHERE)
        prefix = _format_key(PRIORITY_CLASS, "")
        return {
            key.removeprefix(prefix): parse_priority_class(item.value)
            for key, item in (place.objects.items() if place is not None else ())
            if key.startswith(prefix)
        }

    def changed(self, cluster: str, namespace: str) -> int:
        """When an object that pods of a namespace may refer to last came or changed."""
        places = self.clusters.get(cluster, {})
        found = (places.get(name) for name in (namespace, _NOWHERE))
        return max((place.changed for place in found if place is not None), default=0)

    def observe(self, cluster: str, event: ObjectObserved, resync: int, sequence: int) -> None:
        """Add or update an object, observed at ``sequence``."""
        places = self.clusters.setdefault(cluster, {})
        place = places.setdefault(event.namespace, NamespaceObjects())
        key = _format_key(event.kind, event.name)
        known = place.objects.get(key)
        if known is None or known.value != event.value:
            place.changed = sequence
            self.version += 1
        place.objects[key] = ObjectState(event.value, resync)
        self._digest.touch((cluster, event.namespace))

    def drop(self, cluster: str, event: ObjectGone) -> None:
        """Remove an object; with a Namespace, all that is in it."""
        place = self.clusters.get(cluster, {}).get(event.namespace)
        if place is None:
            return
        if event.kind == NAMESPACE:
            place.objects.clear()
        place.objects.pop(_format_key(event.kind, event.name), None)
        self._settle(cluster, event.namespace)

    def sweep(self, cluster: str, resync: int) -> None:
        """Remove the objects that a resync did not list."""
        for namespace, place in list(self.clusters.get(cluster, {}).items()):
            old = [key for key, item in place.objects.items() if item.resync < resync]
            for key in old:
                del place.objects[key]
            if old:
                self._settle(cluster, namespace)

    def forget(self, cluster: str) -> None:
        """Remove everything of a cluster."""
        for namespace in self.clusters.pop(cluster, {}):
            self._digest.touch((cluster, namespace))
        self.version += 1

    def dump(self) -> ObjectsDump:
        """Everything as data; not a copy."""
        return ObjectsDump(self.clusters, self.version)

    def restore(self, dump: ObjectsDump) -> None:
        """Load a dump into a new object."""
        self.clusters, self.version = dump.clusters, dump.version
        for cluster, places in dump.clusters.items():
            for namespace in places:
                self._digest.touch((cluster, namespace))

    def digest(self) -> str:
        """Digest of all objects."""
        return self._digest.settle(lambda key: self.clusters.get(key[0], {}).get(key[1]))

    def _settle(self, cluster: str, namespace: str) -> None:
        """Note that objects were removed; a namespace without any is forgotten."""
        if not self.clusters[cluster][namespace].objects:
            del self.clusters[cluster][namespace]
        self._digest.touch((cluster, namespace))
        self.version += 1


def _format_key(kind: str, name: str) -> str:
    """Return the key of an object in `NamespaceObjects`, which is stored and hashed."""
    return f"{kind}/{name}"
