"""The virtual node: the Node in a source cluster that represents a target cluster, and its Lease.

Every program that lists Nodes finds it, so it must count for nothing (decision 0023): it has no
capacity and no label by which workloads choose or spread over nodes. The agent compares the node
with what it should be, so operators may cordon, label and taint it like any node. What controllers
of clouds do with it is in decision 0041.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple, cast

import msgspec

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Condition, Node, NodeAddress, Pod
from mcs.names import PROVIDER, VIRTUAL_NODE_TAINT, Keys, virtual_node
from mcs.quantities import PODS

LEASE_NAMESPACE: Final = "kube-node-lease"
LEASE_SECONDS: Final = 40
TAINT: Final[Json] = {"key": VIRTUAL_NODE_TAINT, "value": PROVIDER, "effect": "NoSchedule"}
OURS: Final = {VIRTUAL_NODE_TAINT: PROVIDER}
"""The label by which admission policies know virtual nodes, and what belongs to them."""

READY: Final = "ClusterReady"
LOST: Final = "ClusterLost"

_CAPACITY: Final = {PODS: "1"}  # monitoring expects so many pods of nodes that are no machines
_ALLOCATABLE: Final = {PODS: "0"}  # what schedulers use; if missing, it would default to capacity
_OBSOLETE: Final = ("failure-domain.beta.kubernetes.io/region", "topology.kubernetes.io/region")
"""Labels of older versions: cloud controllers copied the first to the second, and workloads of
others then spread over virtual nodes."""


def node_manifest(target: str, keys: Keys, cluster_labels: Mapping[str, str] = {}) -> Json:
    """Build the node as it is created. ``status_patch`` then sets its status.

    Pass ``cluster_labels`` only if the target is the source cluster itself. The node then records
    these labels for ``mcs.kubernetes.admission.fallback_policy``.
    """
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": virtual_node(target), **_metadata(target, keys, cluster_labels)},
        "spec": {"taints": [dict(TAINT)], "providerID": provider_id(target, keys)},
    }


def _metadata(
    target: str, keys: Keys, cluster_labels: Mapping[str, str]
) -> dict[str, dict[str, str]]:
    """Return the labels and annotations that the node must have."""
    if not cluster_labels:
        return {"labels": node_labels(target, keys)}
    # As labels of the node, they would attract DaemonSets and affect topology spread constraints.
    recorded = ",".join(f"{key}={value}" for key, value in sorted(cluster_labels.items()))
    return {
        "labels": {**node_labels(target, keys), keys.local: "true"},
        "annotations": {keys.cluster_labels: recorded},
    }


def provider_id(target: str, keys: Keys) -> str:
    """Says that the node is no machine of the cluster's cloud.

    Without one, cloud controllers look for a machine of the node's name, and delete the node. Three
    parts, with a dot in the first: else the Cluster Autoscaler stops on GCE and on Alibaba Cloud.
    """
    return f"{PROVIDER}://{keys.domain}/targets/{virtual_node(target)}"


def node_labels(target: str, keys: Keys) -> dict[str, str]:
    """The labels of the virtual node: for people, and those that make others leave it alone."""
    return {
        "kubernetes.io/role": "cluster",
        keys.target: target,
        # Any value of this key keeps the node out of the hints for traffic within a zone. Selectors
        # of control planes ask for another value.
        "node-role.kubernetes.io/master": "false",
        # The node lifecycle controller evicts nothing where most nodes are not ready: while the
        # agent is away, that would be all virtual nodes.
        "node.kubernetes.io/exclude-disruption": "true",
        "node.kubernetes.io/exclude-from-external-load-balancers": "true",
        "type": "virtual-kubelet",  # by convention; add-ons of several clouds avoid it
        **OURS,
    }


def node_patch(
    node: Node, target: str, keys: Keys, cluster_labels: Mapping[str, str] = {}
) -> Json | None:
    """The merge patch for what is missing, or left from older versions; None: nothing is.

    With a resourceVersion if it replaces the list of taints, so that concurrent changes are not
    lost.
    """
    have, wanted = node.metadata.labels or {}, _metadata(target, keys, cluster_labels)
    changes: Json = {k: v for k, v in wanted["labels"].items() if have.get(k) != v}
    changes |= {key: None for key in _OBSOLETE if have.get(key) == target}
    spec: Json = {} if node.spec.provider_id else {"providerID": provider_id(target, keys)}
    metadata: Json = {"labels": changes} if changes else {}
    if not wanted.get("annotations", {}).items() <= (node.metadata.annotations or {}).items():
        metadata["annotations"] = wanted["annotations"]
    taints = node.spec.taints or ()
    if not any((taint.key, taint.value, taint.effect) == tuple(TAINT.values()) for taint in taints):
        others = [
            cast(Json, msgspec.to_builtins(taint))
            for taint in taints
            if (taint.key, taint.effect) != (TAINT["key"], TAINT["effect"])
        ]
        spec["taints"] = [*others, dict(TAINT)]
        metadata["resourceVersion"] = node.metadata.resource_version
    patch: Json = {"metadata": metadata, "spec": spec}
    return {key: value for key, value in patch.items() if value} or None


KUBELET_PORT: Final = 10250  # of the first virtual node, as of kubelets
KUBELET_PORTS: Final = 1000  # from there on; each virtual node has one
AUTHENTICATION: Final = "extension-apiserver-authentication"
"""The ConfigMap in kube-system with the authority of clients, which every API server publishes."""


FEATURES: Final = ("ExtendWebSocketsToKubelet",)
"""What API servers from 1.36 on want to know of a kubelet: that they may pass on WebSockets as they
are. Otherwise they speak SPDY with it, where a broken connection looks like a command's success.
"""


class Endpoint(NamedTuple):
    """Where API servers reach a virtual node's kubelet."""

    address: str
    port: int


def status_patch(
    node: Node,
    kubernetes: str,
    *,
    lost: bool = False,
    endpoint: Endpoint | None = None,
    declare: bool = False,
    at: str,
) -> Json | None:
    """The strategic merge patch for the node's status; None: nothing differs.

    ``kubernetes``: the version of this cluster, since an empty one breaks tools, and `kubeadm
    upgrade` refuses older ones. ``lost``: the target is lost, so the node is not Ready.
    ``declare``: add its features if they are missing; API servers before 1.35 do not keep them.
    ``at``: the present time.
    """
    changes: Json = {}
    for name, have, wanted in (
        ("capacity", node.status.capacity or {}, _CAPACITY),
        ("allocatable", node.status.allocatable or {}, _ALLOCATABLE),
    ):
        if have != wanted:
            changes[name] = dict.fromkeys(sorted(have)) | wanted
    if node.status.node_info.kubelet_version != kubernetes:
        changes["nodeInfo"] = {"kubeletVersion": kubernetes}
    if endpoint is not None:
        changes |= _endpoint(node, endpoint)
        if declare and node.status.declared_features != FEATURES:
            changes["declaredFeatures"] = list(FEATURES)
    if conditions := _conditions(node, lost=lost, at=at):
        changes["conditions"] = conditions
    return {"status": changes} if changes else None


def _endpoint(node: Node, endpoint: Endpoint) -> Json:
    """What differs of address and port. The patch replaces the address of the same type."""
    changes: Json = {}
    address = {"type": "InternalIP", "address": endpoint.address}
    if NodeAddress(**address) not in (node.status.addresses or ()):
        changes["addresses"] = [address]
    if node.status.daemon_endpoints.kubelet_endpoint.port != endpoint.port:
        changes["daemonEndpoints"] = {"kubeletEndpoint": {"Port": endpoint.port}}
    return changes


def binding(
    pod: Pod,
    node: str,
    labels: Mapping[str, str] | None = None,
    annotations: Mapping[str, str] | None = None,
) -> Json:
    """The Binding of a pod to a virtual node; it gives the pod these ``annotations``."""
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


def lease_manifest(node: Node, *, holder: str, at: str) -> Json:
    """The lease that keeps the node Ready; it is deleted with the node. ``at``: with
    microseconds.
    """
    return {
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": {
            "name": node.metadata.name,
            "namespace": LEASE_NAMESPACE,
            "labels": dict(OURS),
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


def lease_patch(*, holder: str, at: str) -> Json:
    """The merge patch that renews the lease."""
    return {"spec": {"holderIdentity": holder, "renewTime": at}}


def _conditions(node: Node, *, lost: bool, at: str) -> list[Json]:
    """Ready, and the other conditions of a kubelet in their healthy state. That of the network is
    the cloud's: its route controller would write it again and again.
    """
    if lost:
        ready = ("Ready", "False", LOST, "no heartbeat of the cluster arrives")
    else:
        ready = ("Ready", "True", READY, "the cluster's agent sends heartbeats")
    calm = [
        (type, "False", READY, "") for type in ("MemoryPressure", "DiskPressure", "PIDPressure")
    ]
    have = {condition.type: condition for condition in node.status.conditions or ()}
    changed: list[Json] = []
    for type, status, reason, message in (ready, *calm):
        old = have.get(type, Condition())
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
