"""A Service informer, which finds the Services of a source cluster that select its proxies."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from mcs.kubernetes.kinds import SERVICES, Pod, Service, ServiceSpec
from mcs.kubernetes.objects.shared_services import make_portable_service_spec
from mcs.kubernetes.status.reachability import (
    may_be_in_rolling_update,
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


class ServiceInformer(Informer[Service, CachedService]):
    """A cache of the Services that have a pod selector, which calls `on_change` for each change."""

    def __init__(
        self, cluster: Cluster, clock: Clock, on_change: Callable[[CachedService], None]
    ) -> None:
        def notify(before: CachedService | None, after: CachedService | None) -> None:
            if served := after or before:
                on_change(served)

        super().__init__(cluster, SERVICES, clock, keep=_transform, on_change=notify)

    def find_services_for_pod(self, pod: Pod) -> list[str]:
        """Return the names of the Services that send traffic to a pod once it is ready.

        The result is empty for pods that cannot be part of a rolling update.
        """
        if not may_be_in_rolling_update(pod):
            return []
        labels = pod.metadata.labels or {}
        services = self.objects.get(pod.metadata.namespace, {}).items()
        return sorted(
            name
            for name, cached in services
            if routes_traffic_by_readiness(cached.spec, labels, peers=name == pod.spec.subdomain)
        )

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
    return None if spec is None else CachedService(meta.namespace, meta.name, meta.uid, spec)
