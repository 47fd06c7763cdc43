"""A Service informer, which finds the Services of a source cluster that select its proxies."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from mcs.kubernetes.kinds import SERVICES, Pod, Service, ServiceSpec
from mcs.kubernetes.objects.shared_services import make_portable_service_spec
from mcs.kubernetes.status.reachability import (
    ServiceRouting,
    extract_service_routing,
    routes_traffic_by_readiness,
    service_selector_matches,
)
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.informer import Informer


class CachedService(NamedTuple):
    """The cached identity and spec of a Service that has a pod selector."""

    namespace: str
    name: str
    uid: str
    spec: ServiceSpec
    routing: ServiceRouting


class ServiceInformer(Informer[Service, CachedService]):
    """A cache of the Services that have a pod selector, which calls `on_change` for each change."""

    def __init__(
        self, cluster: Cluster, clock: Clock, on_change: Callable[[CachedService], None]
    ) -> None:
        def notify(before: CachedService | None, after: CachedService | None) -> None:
            if served := after or before:
                on_change(served)

        super().__init__(cluster, SERVICES, clock, keep=_transform, on_change=notify)

    def list_selecting(self, pod: Pod) -> list[CachedService]:
        """Return the Services that select a pod, sorted by name."""
        labels = pod.metadata.labels or {}
        services = self.objects.get(pod.metadata.namespace, {}).values()
        selecting = (
            each for each in services if service_selector_matches(each.spec.selector or {}, labels)
        )
        return sorted(selecting, key=lambda service: service.name)

    def list_routing_by_readiness(self, pod: Pod) -> list[CachedService]:
        """Return the Services that send client traffic to a pod once it is ready."""
        labels = pod.metadata.labels or {}
        return [
            each
            for each in self.list_selecting(pod)
            if routes_traffic_by_readiness(each.spec, labels, peers=each.name == pod.spec.subdomain)
        ]

    def find_services_for_labels(
        self, namespace: str, pod_labels: Sequence[Mapping[str, str]]
    ) -> Iterator[tuple[str, ServiceSpec]]:
        """Yield the name and spec of each Service that selects any of the pods, ready or not.

        Args:
            namespace: The namespace of the pods.
            pod_labels: The labels of each pod.
        """
        pods_by_label: defaultdict[tuple[str, str], list[Mapping[str, str]]] = defaultdict(list)
        for labels in pod_labels:
            for item in labels.items():
                pods_by_label[item].append(labels)
        for name, cached in self.objects.get(namespace, {}).items():
            selector = cached.spec.selector or {}
            # A Service selects a pod only if the pod has every label in the Service's selector. To
            # save time, find the selector label that the fewest pods have, and test only those
            # pods.
            candidates = min(
                (pods_by_label.get(item, ()) for item in selector.items()), key=len, default=()
            )
            if any(service_selector_matches(selector, labels) for labels in candidates):
                yield name, cached.spec


def _transform(service: Service) -> CachedService | None:
    meta, spec = service.metadata, make_portable_service_spec(service.spec)
    if spec is None:
        return None
    routing = extract_service_routing(service.spec)
    return CachedService(meta.namespace, meta.name, meta.uid, spec, routing)
