"""An informer, as client-go's: keeps what controllers need of all objects of one kind."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Generic, TypeVar

from mcs.kubernetes.kinds import Kind, Object
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.reflector import Reflector

T = TypeVar("T", bound=Object)
V = TypeVar("V")


class Informer(Generic[T, V]):
    """What ``keep`` returns of each object, by namespace and name; None: nothing is kept of it.

    ``on_change`` is called before (None: created) and after (None: deleted) each change, and must
    neither block nor raise. ``synced`` is set after the first list.
    """

    def __init__(
        self,
        cluster: Cluster,
        kind: Kind[T],
        clock: Clock,
        *,
        keep: Callable[[T], V | None],
        on_change: Callable[[V | None, V | None], None] = lambda _before, _after: None,
        labels: str = "",
        fields: str = "",
    ) -> None:
        self.objects: dict[str, dict[str, V]] = {}
        self._keep = keep
        self._on_change = on_change
        self._reflector = Reflector(
            cluster, kind.keeping(self._named), clock, self, labels=labels, fields=fields
        )
        self.synced = self._reflector.synced

    async def run(self) -> None:
        """List and watch, until cancelled."""
        await self._reflector.run()

    def replace(self, items: Sequence[Any]) -> None:
        """See ``Store.replace``; ``items`` are what ``_named`` returned."""
        listed = dict(items)
        known = [(namespace, name) for namespace, named in self.objects.items() for name in named]
        for key in [*(key for key in known if key not in listed), *listed]:
            self._set(key, listed.get(key))

    def update(self, item: T) -> None:
        """See ``Store.update``."""
        self._set(*self._named(item))

    def delete(self, item: T) -> None:
        """See ``Store.delete``."""
        self._set((item.metadata.namespace, item.metadata.name), None)

    def _named(self, item: T) -> tuple[tuple[str, str], V | None]:
        return (item.metadata.namespace, item.metadata.name), self._keep(item)

    def _set(self, key: tuple[str, str], after: V | None) -> None:
        namespace, name = key
        named = self.objects.setdefault(namespace, {})
        before = named.pop(name, None)
        if after is not None:
            named[name] = after
        if not named:
            del self.objects[namespace]
        if before != after:
            self._on_change(before, after)
