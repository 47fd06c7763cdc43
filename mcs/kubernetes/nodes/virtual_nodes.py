"""Manifests and patches for a virtual node, which represents a target cluster, and its Lease.

Every program that lists Nodes also finds virtual nodes, so they must have no effect (decision
0023). They have no capacity, and no label that workloads use to select nodes or to spread over
them. The one exception is described in `compute_resize_allowance`.

The agent patches only the fields that it needs, so operators can cordon, label and taint a
virtual node like any other node. Decision 0023 also describes how cloud controllers treat it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple, cast

import msgspec

from mcs.errors import BadQuantity
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import Condition, Node, NodeAddress, Pod
from mcs.kubernetes.nodes.kubelet_api import METRICS_PATH_ANNOTATION, format_node_metrics_path
from mcs.kubernetes.platforms import Platform
from mcs.names import PROVIDER, VIRTUAL_NODE_TAINT, Keys, format_virtual_node_name
from mcs.quantities import CPU, MEMORY, PODS, Resources, parse

LEASE_NAMESPACE: Final = "kube-node-lease"
LEASE_SECONDS: Final = 40
LEASE_RENEWAL_S: Final = 10.0
"""The renewal interval of a node's Lease, as in the kubelet."""
TAINT_MANIFEST: Final[Json] = {"key": VIRTUAL_NODE_TAINT, "value": PROVIDER, "effect": "NoSchedule"}
VIRTUAL_NODE_LABELS: Final = {VIRTUAL_NODE_TAINT: PROVIDER}
"""The label by which admission policies recognize virtual nodes and their related objects."""

CLUSTER_READY_REASON: Final = "ClusterReady"
CLUSTER_LOST_REASON: Final = "ClusterLost"

# A virtual node reports a capacity of one pod. Common monitoring rules ignore nodes with that
# capacity, because such nodes are not real machines.
_CAPACITY: Final = {PODS: "1"}
# A virtual node reports zero allocatable pods, so that kube-scheduler and other schedulers place no
# pods on it. The value must be explicit, because it defaults to the node's capacity.
_ALLOCATABLE: Final = {PODS: "0"}
# The largest node that a target can claim to have. Add-ons that scale with the number of cores in
# the cluster count a virtual node's allocatable CPU too.
_MAX_ALLOWANCE: Final = {CPU: parse(CPU, "512"), MEMORY: parse(MEMORY, "32Ti")}
_VERSION: Final = re.compile(r"v?(\d+)\.(\d+)")
_FIRST_VERSION_WITH_RESIZE_VALIDATOR: Final = (1, 36)
# Kubernetes turns off the topology-aware routing hints of all Services if a node has no zone,
# unless that node has this label with any value. The value "false" does not match the usual
# selectors for control plane nodes. However, the etcd operator of OpenShift selects every value,
# and restarts etcd whenever the address of such a node changes.
_MASTER_LABEL: Final = "node-role.kubernetes.io/master"
_INTERNAL_IP: Final = "InternalIP"
_HOSTNAME: Final = "Hostname"
# The API servers of these platforms reach the InternalIP of a node only through a tunnel that their
# own node agent opens. They connect directly to an IP address that is listed as a Hostname (k3s,
# pkg/daemons/control/tunnel.go).
_PLATFORMS_WITH_NODE_TUNNELS: Final = (Platform.K3S, Platform.RKE2)
_OBSOLETE_LABELS: Final = (
    "failure-domain.beta.kubernetes.io/region",
    "topology.kubernetes.io/region",
)
"""Labels that older versions left on virtual nodes, and that are removed.

Cloud controllers copied the first label to the second, which made unrelated workloads spread over
virtual nodes.
"""


def build_node_manifest(
    target: str,
    keys: Keys,
    cluster_labels: Mapping[str, str] = {},
    platform: Platform = Platform.OTHER,
) -> Json:
    """Build the manifest of a new virtual node. `build_node_status_patch` then sets its status.

    Pass `cluster_labels` only if the target is the source cluster itself. The node then records
    these labels for `mcs.admission.fallback_policy`.
    """
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": format_virtual_node_name(target),
            **_build_metadata(target, keys, cluster_labels, platform),
        },
        "spec": {"taints": [dict(TAINT_MANIFEST)], "providerID": make_provider_id(target, keys)},
    }


def mark_unmanaged_by_azure(manifest: Json) -> Json:
    """Return a node's manifest with the label that stops Azure from creating a route to it."""
    metadata = get_dict(manifest, "metadata")
    labels = get_dict(metadata, "labels") | {"kubernetes.azure.com/managed": "false"}
    return manifest | {"metadata": metadata | {"labels": labels}}


def _build_metadata(
    target: str, keys: Keys, cluster_labels: Mapping[str, str], platform: Platform
) -> dict[str, dict[str, str]]:
    """Return the labels and annotations that the virtual node of `target` must have."""
    labels = build_node_labels(target, keys)
    if platform is not Platform.OPENSHIFT:
        labels[_MASTER_LABEL] = "false"
    metrics_path = format_node_metrics_path(format_virtual_node_name(target))
    annotations = {METRICS_PATH_ANNOTATION: metrics_path}
    if cluster_labels:
        labels[keys.local_virtual_node_label] = "true"
        # The cluster labels are stored in an annotation. As labels of the virtual node, they would
        # attract DaemonSets and affect topology spread constraints.
        recorded = ",".join(f"{key}={value}" for key, value in sorted(cluster_labels.items()))
        annotations[keys.cluster_labels_annotation] = recorded
    return {"labels": labels, "annotations": annotations}


def make_provider_id(target: str, keys: Keys) -> str:
    """Return a provider ID that marks the node as not being a machine of the cluster's cloud.

    Without a provider ID, cloud controllers look for a machine with the node's name and then delete
    the node. The ID must have three parts, with a dot in the first part, or the Cluster Autoscaler
    stops working on GCE and on Alibaba Cloud.
    """
    return f"{PROVIDER}://{keys.domain}/targets/{format_virtual_node_name(target)}"


def build_node_labels(target: str, keys: Keys) -> dict[str, str]:
    """Return the labels that a virtual node has on every platform."""
    return {
        "kubernetes.io/role": "cluster",
        keys.target_label: target,
        # Kubernetes stops evicting pods from failed nodes if most nodes of the cluster are
        # NotReady. All virtual nodes become NotReady when the agent is down, which could trigger
        # that rule. This label makes the node lifecycle controller leave virtual nodes out of its
        # count.
        "node.kubernetes.io/exclude-disruption": "true",
        "node.kubernetes.io/exclude-from-external-load-balancers": "true",
        # By convention, the add-ons of several clouds avoid nodes with this label.
        "type": "virtual-kubelet",
        **VIRTUAL_NODE_LABELS,
    }


def build_node_patch(
    node: Node,
    target: str,
    keys: Keys,
    cluster_labels: Mapping[str, str] = {},
    platform: Platform = Platform.OTHER,
) -> Json | None:
    """Return a merge patch that repairs a virtual node's metadata and spec, or None if intact.

    The patch also removes obsolete labels. If it replaces the list of taints, it has the
    resourceVersion as a precondition, so that concurrent changes are not lost.
    """
    current = node.metadata.labels or {}
    wanted = _build_metadata(target, keys, cluster_labels, platform)
    changes: Json = {k: v for k, v in wanted["labels"].items() if current.get(k) != v}
    changes |= {key: None for key in _OBSOLETE_LABELS if current.get(key) == target}
    if platform is Platform.OPENSHIFT and current.get(_MASTER_LABEL) == "false":
        changes[_MASTER_LABEL] = None
    spec: Json = {} if node.spec.provider_id else {"providerID": make_provider_id(target, keys)}
    metadata: Json = {"labels": changes} if changes else {}
    if not wanted["annotations"].items() <= (node.metadata.annotations or {}).items():
        metadata["annotations"] = wanted["annotations"]
    taints = node.spec.taints or ()
    if not any(
        (taint.key, taint.value, taint.effect) == tuple(TAINT_MANIFEST.values()) for taint in taints
    ):
        others = [
            cast(Json, msgspec.to_builtins(taint))
            for taint in taints
            if (taint.key, taint.effect) != (TAINT_MANIFEST["key"], TAINT_MANIFEST["effect"])
        ]
        spec["taints"] = [*others, dict(TAINT_MANIFEST)]
        metadata["resourceVersion"] = node.metadata.resource_version
    patch: Json = {"metadata": metadata, "spec": spec}
    return {key: value for key, value in patch.items() if value} or None


KUBELET_PORT: Final = 10250
"""The port of the first virtual node, which is also the default port of a kubelet."""
KUBELET_PORT_COUNT: Final = 1000
"""The size of the port range that starts at `KUBELET_PORT`. Each virtual node uses one port."""
AUTHENTICATION_CONFIG_MAP: Final = "extension-apiserver-authentication"
"""The ConfigMap in kube-system in which every API server publishes its client CA."""


DECLARED_FEATURES: Final = (
    "ExtendWebSocketsToKubelet",
    "InPlacePodLevelResourcesVerticalScaling",
    "InPlacePodVerticalScalingInitContainers",
)
"""The kubelet features that a virtual node declares, in the sorted order that API servers require.

The first lets API servers from 1.36 on forward WebSockets unchanged. Otherwise an API server uses
SPDY, on which a broken connection looks like a successful command. The others let an API server
accept every kind of resize, so that the delegate's real node decides whether it is possible.
"""


class KubeletAddress(NamedTuple):
    """The IP address and port at which API servers reach the kubelet API of a virtual node."""

    address: str
    port: int


def get_kubelet_ip(node: Node) -> str:
    """Return the IP address of a virtual node's kubelet API, or "" if the agent serves none."""
    addresses = {each.type: each.address for each in node.status.addresses or ()}
    return addresses.get(_INTERNAL_IP) or addresses.get(_HOSTNAME, "")


def compute_resize_allowance(largest_node: Resources, kubernetes_version: str) -> Resources:
    """Return the allocatable CPU and memory that a virtual node needs for its pods to be resized.

    From Kubernetes 1.36 on, the admission plugin PodResizeValidator refuses to resize a pod beyond
    the allocatable resources of its node. A virtual node therefore shows the size of its target's
    largest node. It still has no allocatable pods, so no scheduler can use these resources.

    Args:
        largest_node: The size of the largest node, from the target's heartbeat.
        kubernetes_version: The Kubernetes version of this cluster.
    """
    version = _VERSION.match(kubernetes_version)
    if not version or (int(version[1]), int(version[2])) < _FIRST_VERSION_WITH_RESIZE_VALIDATOR:
        return {}
    return {
        name: min(largest_node[name], limit)
        for name, limit in _MAX_ALLOWANCE.items()
        if name in largest_node
    }


def _build_allocatable(current: Mapping[str, str], allowance: Resources) -> dict[str, str]:
    """Return the allocatable resources of a virtual node.

    An API server rewrites each quantity in its canonical form, so equal amounts keep their text.
    """
    allocatable = dict(_ALLOCATABLE)
    for name, amount in allowance.items():
        try:
            is_equal = parse(name, current.get(name, "")) == amount
        except BadQuantity:
            is_equal = False
        allocatable[name] = current[name] if is_equal else f"{amount}{'m' if name == CPU else ''}"
    return allocatable


def build_node_status_patch(
    node: Node,
    kubernetes_version: str,
    *,
    lost: bool = False,
    is_serving: bool = False,
    endpoint: KubeletAddress | None = None,
    declare: bool = False,
    largest_node: Resources | None = None,
    platform: Platform = Platform.OTHER,
    at: str,
) -> Json | None:
    """Return a strategic merge patch for a virtual node's status, or None if it is up to date.

    Args:
        node: The virtual node.
        kubernetes_version: The Kubernetes version of this cluster, to report as the kubelet
            version. An empty version breaks tools, and `kubeadm upgrade` refuses older versions.
        lost: Whether the target is lost, which makes the node not ready.
        is_serving: Whether the relays still reach a ready pod, which keeps a lost node ready.
        endpoint: The address of the node's kubelet API, if the agent serves it.
        declare: Whether to add missing `DECLARED_FEATURES`. API servers before 1.35 drop them.
        largest_node: The size of the target's largest node (see `compute_resize_allowance`).
        platform: The platform of this cluster.
        at: The current time in RFC 3339 format.
    """
    changes: Json = {}
    allocatable = node.status.allocatable or {}
    allowance = compute_resize_allowance(largest_node or {}, kubernetes_version)
    for name, current, wanted in (
        ("capacity", node.status.capacity or {}, _CAPACITY),
        ("allocatable", allocatable, _build_allocatable(allocatable, allowance)),
    ):
        # Add-ons advertise extended resources on every node, and restore them after a removal.
        native = {key: amount for key, amount in current.items() if "/" not in key}
        if native != wanted:
            # A null value removes a resource that would count as capacity of this cluster.
            changes[name] = dict.fromkeys(sorted(native)) | wanted
    if node.status.node_info.kubelet_version != kubernetes_version:
        changes["nodeInfo"] = {"kubeletVersion": kubernetes_version}
    if endpoint is not None:
        changes |= _diff_endpoint(node, endpoint, platform)
        if declare and node.status.declared_features != DECLARED_FEATURES:
            changes["declaredFeatures"] = list(DECLARED_FEATURES)
    if conditions := _diff_conditions(node, lost=lost, is_serving=is_serving, at=at):
        changes["conditions"] = conditions
    return {"status": changes} if changes else None


def _diff_endpoint(node: Node, endpoint: KubeletAddress, platform: Platform) -> Json:
    """Return the node status changes that set the kubelet address and port to `endpoint`.

    A strategic merge patch replaces only the address of the same type, and keeps the others.
    """
    changes: Json = {}
    has_tunnels = platform in _PLATFORMS_WITH_NODE_TUNNELS
    address = {"type": _HOSTNAME if has_tunnels else _INTERNAL_IP, "address": endpoint.address}
    if NodeAddress(**address) not in (node.status.addresses or ()):
        # An earlier release wrote an InternalIP, which the API server would prefer.
        removals = (
            [{"type": _INTERNAL_IP, "$patch": "delete"}]
            if has_tunnels and node.status.addresses
            else []
        )
        changes["addresses"] = [address, *removals]
    if node.status.daemon_endpoints.kubelet_endpoint.port != endpoint.port:
        changes["daemonEndpoints"] = {"kubeletEndpoint": {"Port": endpoint.port}}
    return changes


def build_binding(
    pod: Pod,
    node: str,
    labels: Mapping[str, str] | None = None,
    annotations: Mapping[str, str] | None = None,
) -> Json:
    """Build the Binding of a pod to a virtual node. The pod gets the Binding's `annotations`."""
    meta = pod.metadata
    metadata: Json = {"name": meta.name, "namespace": meta.namespace, "uid": meta.uid}
    if annotations:
        metadata["annotations"] = dict(annotations)
    return {
        "apiVersion": "v1",
        "kind": "Binding",
        "metadata": metadata | ({"labels": dict(labels)} if labels else {}),
        "target": {"apiVersion": "v1", "kind": "Node", "name": node},
    }


def build_lease_manifest(node: Node, *, holder: str, at: str) -> Json:
    """Build the Lease that keeps a virtual node ready, and that is deleted with the node.

    `at` is the current time in RFC 3339 format with microseconds.
    """
    return {
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": {
            "name": node.metadata.name,
            "namespace": LEASE_NAMESPACE,
            "labels": dict(VIRTUAL_NODE_LABELS),
            "ownerReferences": [
                {
                    "apiVersion": "v1",
                    "kind": "Node",
                    "name": node.metadata.name,
                    "uid": node.metadata.uid,
                }
            ],
        },
        "spec": {
            "holderIdentity": holder,
            "leaseDurationSeconds": LEASE_SECONDS,
            "renewTime": at,
        },
    }


def build_lease_patch(*, holder: str, at: str) -> Json:
    """Return the merge patch that renews the Lease of a virtual node."""
    return {"spec": {"holderIdentity": holder, "renewTime": at}}


def _diff_conditions(node: Node, *, lost: bool, is_serving: bool, at: str) -> list[Json]:
    """Return the node conditions that must change: `Ready` and the three pressure conditions.

    `NetworkUnavailable` is left to the cloud, whose route controller would keep overwriting it.
    """
    if lost and is_serving:
        message = "the cluster's agent sends no heartbeats, but its relay still serves ready pods"
        ready = ("Ready", "True", CLUSTER_LOST_REASON, message)
    elif lost:
        ready = ("Ready", "False", CLUSTER_LOST_REASON, "the cluster's agent sends no heartbeats")
    else:
        ready = ("Ready", "True", CLUSTER_READY_REASON, "the cluster's agent sends heartbeats")
    no_pressure = [
        (type, "False", CLUSTER_READY_REASON, "")
        for type in ("MemoryPressure", "DiskPressure", "PIDPressure")
    ]
    current = {condition.type: condition for condition in node.status.conditions or ()}
    changed: list[Json] = []
    for type, status, reason, message in (ready, *no_pressure):
        old = current.get(type, Condition())
        if (old.status, old.reason) != (status, reason):
            since = old.last_transition_time if old.status == status else None
            changed.append(
                {
                    "type": type,
                    "status": status,
                    "reason": reason,
                    "message": message,
                    "lastHeartbeatTime": at,
                    "lastTransitionTime": since or at,
                }
            )
    return changed
