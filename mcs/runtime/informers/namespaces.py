"""Namespace informer: the executor looks up whether a namespace takes delegates."""

from __future__ import annotations

from collections.abc import Callable

from mcs.decisions.rejections import takes_delegates
from mcs.kubernetes.kinds import NAMESPACES, Namespace
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.informer import Informer


class NamespaceInformer(Informer[Namespace, Namespace]):
    """The namespaces by name."""

    def __init__(
        self,
        cluster: Cluster,
        clock: Clock,
        on_change: Callable[[Namespace | None, Namespace | None], None] = lambda *_: None,
    ) -> None:
        super().__init__(
            cluster, NAMESPACES, clock, keep=lambda namespace: namespace, on_change=on_change
        )

    def get(self, name: str) -> Namespace | None:
        """The namespace as last seen, or None."""
        return self.objects.get("", {}).get(name)

    def enabled(self) -> list[str]:
        """Names of the namespaces that take delegates."""
        return sorted(
            name for name, each in self.objects.get("", {}).items() if takes_delegates(each)
        )
