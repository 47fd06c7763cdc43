"""A generic informer modeled on client-go's, which caches all objects of one kind."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Generic, TypeVar

from mcs.kubernetes.kinds import Kind, Object
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.reflector import Reflector

T = TypeVar("T", bound=Object)
V = TypeVar("V")


class Informer(Generic[T, V]):
    """A cache of all objects of one kind, reduced to the data that controllers need.

    Args:
        cluster: The API server to watch.
        kind: The kind of the objects.
        clock: The clock for back-off.
        keep: Returns the value to cache for an object, or None to ignore the object.
        on_change: Receives the old value (None if created) and the new value (None if deleted) of
            each change. It must not block or raise.
        namespace: The only namespace to watch, or "" for all namespaces.
        labels: A label selector.
        fields: A field selector.

    Attributes:
        objects: The cached values by namespace and name.
        synced: Set after the first list.
    """

    def __init__(
        self,
        cluster: Cluster,
        kind: Kind[T],
        clock: Clock,
        *,
        keep: Callable[[T], V | None],
        on_change: Callable[[V | None, V | None], None] = lambda _before, _after: None,
        namespace: str = "",
        labels: str = "",
        fields: str = "",
    ) -> None:
        self.objects: dict[str, dict[str, V]] = {}
        self._keep = keep
        self._on_change = on_change
        self._reflector = Reflector(
            cluster,
            kind.keeping(self._to_entry),
            clock,
            self,
            namespace=namespace,
            labels=labels,
            fields=fields,
        )
        self.synced = self._reflector.synced

    async def run(self) -> None:
        """List and watch the objects until cancelled."""
        await self._reflector.run()

    def replace(self, items: Sequence[Any]) -> None:
        """Replace the cache with the result of a list request, already converted by `_to_entry`."""
        listed = dict(items)
        cached = [
            (namespace, name) for namespace, by_name in self.objects.items() for name in by_name
        ]
        for key in [*(key for key in cached if key not in listed), *listed]:
            self._set(key, listed.get(key))

    def update(self, item: T) -> None:
        """Cache an object that was created or modified."""
        self._set(*self._to_entry(item))

    def delete(self, item: T) -> None:
        """Remove a deleted object from the cache."""
        self._set((item.metadata.namespace, item.metadata.name), None)

    def _to_entry(self, item: T) -> tuple[tuple[str, str], V | None]:
        return (item.metadata.namespace, item.metadata.name), self._keep(item)

    def _set(self, key: tuple[str, str], after: V | None) -> None:
        namespace, name = key
        by_name = self.objects.setdefault(namespace, {})
        before = by_name.pop(name, None)
        if after is not None:
            by_name[name] = after
        if not by_name:
            del self.objects[namespace]
        if before != after:
            self._on_change(before, after)
