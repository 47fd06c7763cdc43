"""Reads from the API server which Kubernetes distribution a cluster runs."""

from __future__ import annotations

from mcs.kubernetes.kinds import NAMESPACES
from mcs.kubernetes.platforms import Platform, detect_platform
from mcs.ports import Cluster


async def read_platform(cluster: Cluster) -> Platform:
    """Return the platform of a cluster. The client must be allowed to get `kube-system`."""
    metadata = (await cluster.get(NAMESPACES, "kube-system")).metadata
    return detect_platform(
        await cluster.version(),
        labels=metadata.labels or {},
        annotations=metadata.annotations or {},
    )
