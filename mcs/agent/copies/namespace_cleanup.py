"""The cleanup of a namespace before the agent gives up its access to that namespace.

Pods keep running after their namespace has lost the label that enables mcs. The agent makes these
pods the owners of the objects that they use, so Kubernetes deletes each object when its last pod is
gone. All other objects of mcs are deleted at once. A Secret with tokens is always owned by its
delegate.
"""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator, Sequence
from typing import Any, Final, NamedTuple

from mcs.agent.copies.copy_table import CopyKey
from mcs.agent.copies.copy_writer import CopyWriter, describe_error_without_content
from mcs.errors import Forbidden, Invalid, NotFound
from mcs.kubernetes.kinds import PODS, SERVICES, Kind, Metadata, Pod
from mcs.kubernetes.objects.copies import COPY_KINDS_BY_NAME, decode_copies_annotation
from mcs.kubernetes.objects.shared_services import find_source_of_service_copy
from mcs.kubernetes.ownership import find_delegate_owner
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.status.reachability import service_selector_matches
from mcs.names import Keys, is_virtual_node_name
from mcs.networking.alias_services import find_source_of_name_service
from mcs.networking.gateway_slices import (
    ENDPOINT_SLICES,
    GATEWAY_MANAGER,
    MANAGED_BY_LABEL,
    SERVICE_NAME_LABEL,
)
from mcs.ports import Cluster

# With this many owner references, even the largest Secret stays within the size limit of etcd.
MAX_OWNERS: Final = 1000

_logger = logging.getLogger(__name__)


class _Leftover(NamedTuple):
    """An object that mcs created in a now disabled namespace, and the pods that still use it."""

    kind: Kind[Any]
    metadata: Metadata
    users: Sequence[Pod]


class NamespaceCleaner:
    """A client that cleans up the objects that mcs created in a namespace.

    Unused objects are deleted. An object that pods still use gets those pods as its owners, so that
    Kubernetes deletes it after the last pod.
    """

    def __init__(self, cluster: Cluster, keys: Keys, *, is_source: bool) -> None:
        self._is_source = is_source
        self._cluster = cluster
        self._keys = keys
        self._copies = CopyWriter(cluster, keys)

    async def clean_up(self, namespace: str) -> None:
        """Delete each object of mcs in a namespace, or make the pods that use it its owners.

        Raises:
            ClusterError: A request failed, or an object has just changed. Try again.
        """
        listed = await self._cluster.list(PODS, namespace=namespace)
        pods = [pod for pod in listed.items if not get_phase(pod).ended]
        pods.sort(key=lambda pod: pod.metadata.creation_timestamp or "", reverse=True)
        for find in self._find_copies, self._find_services:
            async for leftover in find(namespace, pods):
                try:
                    await self._release(leftover)
                except NotFound:
                    pass
                except (Forbidden, Invalid) as error:
                    _logger.warning(
                        "cannot clean up %s %s/%s (%s): delete it when no pod uses it",
                        *(leftover.kind.name, namespace, leftover.metadata.name),
                        describe_error_without_content(error),
                    )

    async def _find_copies(self, namespace: str, pods: Sequence[Pod]) -> AsyncIterator[_Leftover]:
        for name, kind in COPY_KINDS_BY_NAME.items():
            for key, metadata in (await self._copies.list(namespace, name)).items():
                if await self._copies.is_managed(key):
                    yield _Leftover(kind, metadata, [pod for pod in pods if self._uses(pod, key)])

    async def _find_services(self, namespace: str, pods: Sequence[Pod]) -> AsyncIterator[_Leftover]:
        """Yield the Services and EndpointSlices that mcs created in a namespace.

        These are copied Services, name Services, and the EndpointSlices of the gateway.
        """
        keys = self._keys
        services = (await self._cluster.list(SERVICES, namespace=namespace)).items
        for item in services:
            source = find_source_of_service_copy(item, keys) or find_source_of_name_service(
                item, keys
            )
            if source:
                users = [pod for pod in pods if self._is_from(pod, source)]
                yield _Leftover(SERVICES, item.metadata, users)
        labels = f"{MANAGED_BY_LABEL}={GATEWAY_MANAGER}"
        try:
            slices = await self._cluster.list(ENDPOINT_SLICES, namespace=namespace, labels=labels)
        except Forbidden:
            # Only a source has a gateway, so other agents do not need this permission.
            if self._is_source:
                raise
            return
        selectors = {item.metadata.name: item.spec.selector for item in services}
        for metadata in (each.metadata for each in slices.items):
            selector = selectors.get((metadata.labels or {}).get(SERVICE_NAME_LABEL, ""))
            users = [
                pod
                for pod in pods
                if selector
                and is_virtual_node_name(pod.spec.node_name)
                and service_selector_matches(selector, pod.metadata.labels or {})
            ]
            yield _Leftover(ENDPOINT_SLICES, metadata, users)

    def _is_from(self, pod: Pod, source: str) -> bool:
        owner = find_delegate_owner(pod, self._keys)
        return owner is not None and owner.source == source

    def _uses(self, pod: Pod, key: CopyKey) -> bool:
        """Return whether a pod uses a copied ConfigMap or Secret.

        A delegate lists its copies in an annotation. If that annotation is invalid, the delegate
        counts as using every copy from its source cluster.
        """
        annotation = (pod.metadata.annotations or {}).get(self._keys.copies_annotation, "")
        used = decode_copies_annotation(annotation)
        is_listed = used is None or (key.kind, key.name) in {
            (each.kind, each.name) for each in used
        }
        return is_listed and self._is_from(pod, key.source)

    async def _release(self, leftover: _Leftover) -> None:
        kind, metadata, users = leftover
        name, namespace, version = metadata.name, metadata.namespace, metadata.resource_version
        if not users:
            await self._cluster.delete(
                kind, name, namespace=namespace, uid=metadata.uid, resource_version=version
            )
            return
        owners = [
            {"apiVersion": "v1", "kind": "Pod", "name": pod.metadata.name, "uid": pod.metadata.uid}
            for pod in users[:MAX_OWNERS]
        ]
        patch = {"metadata": {"resourceVersion": version, "ownerReferences": owners}}
        await self._cluster.patch(kind, name, patch, namespace=namespace)
