"""Service informer: which Services of a source select its proxies."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from mcs.kubernetes.kinds import SERVICES, Pod, Service, ServiceSpec
from mcs.kubernetes.objects.shared_services import portable
from mcs.kubernetes.status.reachability import is_replaced, selects, serves
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.informer import Informer


class Served(NamedTuple):
    """A Service that selects pods."""

    namespace: str
    name: str
    uid: str
    spec: ServiceSpec


class ServiceInformer(Informer[Service, Served]):
    """The Services that select pods; ``on_change`` gets each that changes."""

    def __init__(self, cluster: Cluster, clock: Clock, on_change: Callable[[Served], None]) -> None:
        def notify(before: Served | None, after: Served | None) -> None:
            if served := after or before:
                on_change(served)

        super().__init__(cluster, SERVICES, clock, keep=_served, on_change=notify)

    def selecting(self, pod: Pod) -> list[str]:
        """The Services that send traffic to a pod once it is ready; none if no update waits."""
        if not is_replaced(pod):
            return []
        labels = pod.metadata.labels or {}
        services = self.objects.get(pod.metadata.namespace, {}).items()
        return sorted(
            name
            for name, each in services
            if serves(each.spec, labels, peers=name == pod.spec.subdomain)
        )

    def selecting_any(
        self, namespace: str, pods: Sequence[Mapping[str, str]]
    ) -> Iterator[tuple[str, ServiceSpec]]:
        """The Services that select one of these pods, ready or not; ``pods`` are their labels."""
        having: defaultdict[tuple[str, str], list[Mapping[str, str]]] = defaultdict(list)
        for labels in pods:
            for item in labels.items():
                having[item].append(labels)
        for name, each in self.objects.get(namespace, {}).items():
            selector = each.spec.selector or {}
            fewest = min((having.get(item, ()) for item in selector.items()), key=len, default=())
            if any(selects(selector, labels) for labels in fewest):
                yield name, each.spec


def _served(service: Service) -> Served | None:
    meta, spec = service.metadata, portable(service.spec)
    return None if spec is None else Served(meta.namespace, meta.name, meta.uid, spec)
