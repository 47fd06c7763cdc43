"""Writes to one pod, as several controllers do them."""

from __future__ import annotations

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import PODS, Pod
from mcs.names import PodKey
from mcs.ports import Cluster, Patch


def key_of(pod: Pod) -> PodKey:
    """Namespace and name, also for log messages."""
    return PodKey(pod.metadata.namespace, pod.metadata.name)


async def patch_pod(cluster: Cluster, pod: Pod, patch: Json, subresource: str = "") -> Pod:
    """The pod after a strategic merge patch. Raises ClusterError."""
    name, namespace = pod.metadata.name, pod.metadata.namespace
    return await cluster.patch(
        PODS, name, patch, namespace=namespace, subresource=subresource, type=Patch.STRATEGIC
    )


async def post_to_pod(cluster: Cluster, pod: Pod, subresource: str, manifest: Json) -> None:
    """Create a ``binding`` or an ``eviction`` of the pod. Raises ClusterError."""
    name, namespace = pod.metadata.name, pod.metadata.namespace
    await cluster.create(PODS, manifest, namespace=namespace, name=name, subresource=subresource)
