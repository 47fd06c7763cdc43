"""Helpers for the pod updates that several controllers perform."""

from __future__ import annotations

from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import PODS, Pod
from mcs.names import PodKey
from mcs.ports import Cluster, Patch


def get_pod_key(pod: Pod) -> PodKey:
    """Return the namespace and name of a pod, which print as `namespace/name`."""
    return PodKey(pod.metadata.namespace, pod.metadata.name)


async def patch_pod(cluster: Cluster, pod: Pod, patch: Json, subresource: str = "") -> Pod:
    """Apply a strategic merge patch to a pod, and return the patched pod.

    Raises:
        ClusterError: The request failed.
    """
    name, namespace = pod.metadata.name, pod.metadata.namespace
    return await cluster.patch(
        PODS, name, patch, namespace=namespace, subresource=subresource, type=Patch.STRATEGIC
    )


async def post_to_pod(cluster: Cluster, pod: Pod, subresource: str, manifest: Json) -> None:
    """Post a manifest to a pod's subresource, such as `binding` or `eviction`.

    Raises:
        ClusterError: The request failed.
    """
    name, namespace = pod.metadata.name, pod.metadata.namespace
    await cluster.create(PODS, manifest, namespace=namespace, name=name, subresource=subresource)


def require_version(patch: Json, pod: Pod) -> Json:
    """Return a patch that fails with a conflict if the pod has changed since it was read."""
    version = {"resourceVersion": pod.metadata.resource_version}
    return {**patch, "metadata": {**get_dict(patch, "metadata"), **version}}


async def evict_pod(cluster: Cluster, pod: PodKey, uid: str, *, dry_run: bool = False) -> None:
    """Evict the pod with this name and UID through the Eviction API.

    Raises:
        Busy: A PodDisruptionBudget forbids the eviction.
        ClusterError: The request failed.
    """
    eviction: Json = {
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": {"name": pod.name, "namespace": pod.namespace},
        "deleteOptions": {
            "preconditions": {"uid": uid},
            **({"dryRun": ["All"]} if dry_run else {}),
        },
    }
    await cluster.create(
        PODS, eviction, namespace=pod.namespace, name=pod.name, subresource="eviction"
    )
