"""Channel ``capacity``: the objects that delegates may refer to, in namespaces that take them."""

from __future__ import annotations

import msgspec

from mcs.agent.observer.publisher import Publisher
from mcs.events import subjects
from mcs.events.observations import ObjectGone, ObjectObserved
from mcs.kubernetes.kinds import NAMESPACES, QUOTAS
from mcs.runtime.informers.objects import ObjectInformer


class ObjectReporter:
    """Publishes what ``objects`` holds at the end of a resync, and its changes at other times."""

    def __init__(self, publisher: Publisher, objects: ObjectInformer) -> None:
        self._publisher = publisher
        self._objects = objects
        self._opted_in: set[str] = {""}  # namespaces; classes have none
        self._resyncing = True
        self._freed: dict[str, int] = {}  # how often quotas had room again, by namespace
        objects.add_event_handler(self._on_object)

    def begin(self) -> None:
        """A resync begins."""
        self._resyncing = True

    def complete(self) -> None:
        """Publish everything: the resync ends."""
        self._resyncing = False
        self._publish(*self._objects)

    def on_room(self, namespace: str) -> None:
        """The quotas of a namespace have room again: publish them with another value."""
        if namespace not in self._opted_in:
            return
        self._freed[namespace] = self._freed.get(namespace, 0) + 1
        if not self._resyncing:
            self._publish(
                *(each for each in self._objects if _is_quota(each) and each.namespace == namespace)
            )

    def _on_object(self, before: ObjectObserved | None, after: ObjectObserved | None) -> None:
        item = after or before
        assert item is not None, "an event is about an object"
        reported = item.namespace in self._opted_in
        if item.kind == NAMESPACES.name:
            change = self._opted_in.discard if after is None else self._opted_in.add
            change(item.namespace)
            if after is None:
                self._freed.pop(item.namespace, None)
        if self._resyncing:
            return
        if after is None and reported:
            gone = ObjectGone(kind=item.kind, name=item.name, namespace=item.namespace)
            self._publisher.offer(subjects.CAPACITY, gone)
        elif item.kind == NAMESPACES.name and not reported:
            self._publish(*(each for each in self._objects if each.namespace == item.namespace))
        elif after is not None:
            self._publish(after)

    def _publish(self, *items: ObjectObserved) -> None:
        found = [self._valued(item) for item in items if item.namespace in self._opted_in]
        self._publisher.offer(subjects.CAPACITY, *found)

    def _valued(self, item: ObjectObserved) -> ObjectObserved:
        freed = self._freed.get(item.namespace)
        if freed is None or not _is_quota(item):
            return item
        return msgspec.structs.replace(item, value=f"{item.value}.{freed}")


def _is_quota(item: ObjectObserved) -> bool:
    return item.kind == QUOTAS.name
