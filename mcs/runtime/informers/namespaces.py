"""A namespace informer, with which the agent checks whether a namespace accepts delegates."""

from __future__ import annotations

from collections.abc import Callable

from mcs.kubernetes.kinds import NAMESPACES, Namespace
from mcs.lifecycle.rejections import accepts_delegates
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.informer import Informer

NamespaceHandler = Callable[[Namespace | None, Namespace | None], None]


class NamespaceInformer(Informer[Namespace, Namespace]):
    """A cache of the cluster's namespaces."""

    def __init__(
        self,
        cluster: Cluster,
        clock: Clock,
        on_change: NamespaceHandler = lambda *_: None,
    ) -> None:
        self._handlers = [on_change]
        super().__init__(
            cluster, NAMESPACES, clock, keep=lambda namespace: namespace, on_change=self._notify
        )

    def add_event_handler(self, handler: NamespaceHandler) -> None:
        """Call `handler` with the old and the new state of each namespace that changes."""
        self._handlers.append(handler)

    def _notify(self, before: Namespace | None, after: Namespace | None) -> None:
        for handler in self._handlers:
            handler(before, after)

    def get(self, name: str) -> Namespace | None:
        """Return the cached namespace with this name, or None."""
        return self.objects.get("", {}).get(name)

    def is_disabled(self, name: str) -> bool:
        """Return whether a namespace is known to lack the label that enables mcs."""
        namespace = self.get(name)
        return namespace is not None and not accepts_delegates(namespace)

    def list_accepting_delegates(self) -> list[str]:
        """Return the sorted names of the namespaces that accept delegates."""
        return sorted(
            name
            for name, namespace in self.objects.get("", {}).items()
            if accepts_delegates(namespace)
        )
