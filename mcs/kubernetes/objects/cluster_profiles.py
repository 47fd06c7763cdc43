"""ClusterProfiles, which publish the members of the federation to other multi-cluster tools.

The API is sigs.k8s.io/cluster-inventory-api. The agent writes the profiles to its own namespace if
that namespace has the label `CLUSTER_SET_LABEL`, which makes it an inventory under the API's rules.
"""

from __future__ import annotations

from typing import Final

from mcs.events.observations import ClusterHeartbeat
from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Kind, MetadataOnlyObject
from mcs.quantities import render

CLUSTER_SET_LABEL: Final = "multicluster.x-k8s.io/clusterset"
MANAGER_LABEL: Final = "x-k8s.io/cluster-manager"
MANAGER_NAME: Final = "mcs"
CLUSTER_PROFILES: Final = Kind(
    MetadataOnlyObject, "ClusterProfile", "clusterprofiles", api="multicluster.x-k8s.io/v1alpha1"
)


def build_cluster_profile(name: str) -> Json:
    """Build the ClusterProfile of a member cluster, without its status."""
    return {
        "apiVersion": CLUSTER_PROFILES.api,
        "kind": CLUSTER_PROFILES.name,
        "metadata": {"name": name, "labels": {MANAGER_LABEL: MANAGER_NAME}},
        "spec": {"displayName": name, "clusterManager": {"name": MANAGER_NAME}},
    }


def build_cluster_profile_status(
    name: str, heartbeat: ClusterHeartbeat, *, lost: bool, since: str
) -> Json:
    """Build the status of a ClusterProfile, with the cluster's allocatable and free capacity.

    Args:
        name: The name of the cluster.
        heartbeat: The cluster's latest heartbeat.
        lost: Whether the cluster is lost.
        since: The time at which `lost` last changed, in RFC 3339 format.
    """
    properties = {CLUSTER_NAME_LABEL: name, "nodes": str(heartbeat.nodes)}
    for prefix, amounts in ("allocatable", heartbeat.allocatable), ("free", heartbeat.free):
        properties |= {
            f"{prefix}.{resource}": render(resource, amounts[resource])
            for resource in sorted(amounts)
        }
    condition = {
        "type": "ControlPlaneHealthy",
        "status": "Unknown" if lost else "True",
        "reason": "AgentSilent" if lost else "AgentReports",
        "message": "the cluster's agent sends no heartbeats" if lost else "",
        "lastTransitionTime": since,
    }
    return {
        "conditions": [condition],
        "version": {"kubernetes": heartbeat.kubernetes},
        "properties": [{"name": key, "value": value} for key, value in properties.items()],
    }
