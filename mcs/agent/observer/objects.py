"""The `capacity` channel: objects that delegates may reference, in namespaces that opted in."""

from __future__ import annotations

import msgspec

from mcs.agent.observer.publisher import ObservationPublisher
from mcs.events import subjects
from mcs.events.observations import ObjectGone, ObjectObserved
from mcs.events.tenancy import TAKEN_NAMES_SCOPE
from mcs.kubernetes.kinds import NAMESPACES, QUOTAS
from mcs.runtime.informers.objects import ReferencedObjectInformer


class ReferencedObjectReporter:
    """A reporter of the objects that delegates may reference, such as ServiceAccounts.

    It publishes all objects at the end of a resync, and individual changes between resyncs.
    """

    def __init__(self, publisher: ObservationPublisher, objects: ReferencedObjectInformer) -> None:
        self._publisher = publisher
        self._objects = objects
        # The namespaces that have opted in to running pods from other clusters. The set also
        # contains "", which is the namespace of cluster-scoped objects, and `TAKEN_NAMES_SCOPE`.
        self._opted_in: set[str] = {"", TAKEN_NAMES_SCOPE}
        self._resyncing = True
        # A counter for each namespace in which a ResourceQuota has rejected a delegate. The counter
        # is incremented each time that quota is freed after a rejection.
        self._freed: dict[str, int] = {}
        objects.add_event_handler(self._on_object)

    def start_resync(self) -> None:
        """Start a resync, during which individual changes are not published."""
        self._resyncing = True

    def finish_resync(self) -> None:
        """Finish a resync by publishing all objects."""
        self._resyncing = False
        self._publish(*self._objects)

    def on_quota_freed(self, namespace: str) -> None:
        """Republish the ResourceQuotas of a namespace in which quota was freed.

        A counter is appended to their value. The scheduler sees a change, and retries the rejected
        pods.
        """
        if namespace not in self._opted_in:
            return
        self._freed[namespace] = self._freed.get(namespace, 0) + 1
        if not self._resyncing:
            self._publish(
                *(
                    other
                    for other in self._objects
                    if _is_quota(other) and other.namespace == namespace
                )
            )

    def _on_object(self, before: ObjectObserved | None, after: ObjectObserved | None) -> None:
        item = after or before
        assert item is not None, "an object event has an old or a new state"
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
            self._publish(*(other for other in self._objects if other.namespace == item.namespace))
        elif after is not None:
            self._publish(after)

    def _publish(self, *items: ObjectObserved) -> None:
        events = [
            self._with_freed_count(item) for item in items if item.namespace in self._opted_in
        ]
        self._publisher.offer(subjects.CAPACITY, *events)

    def _with_freed_count(self, item: ObjectObserved) -> ObjectObserved:
        freed = self._freed.get(item.namespace)
        if freed is None or not _is_quota(item):
            return item
        return msgspec.structs.replace(item, value=f"{item.value}.{freed}")


def _is_quota(item: ObjectObserved) -> bool:
    return item.kind == QUOTAS.name
