"""The PodDisruptionBudget, ResourceQuota and NetworkPolicy that protect an mcs process."""

from __future__ import annotations

from collections.abc import Sequence

from mcs.deployment.workloads import (
    METRICS_PORT,
    PRIORITY_CLASS,
    DeploymentSettings,
    build_app_labels,
)
from mcs.kubernetes.json_data import Json
from mcs.names import RELAY_APP, format_stand_in_namespace


def build_disruption_budget(name: str, namespace: str) -> Json:
    """Build a PodDisruptionBudget that lets a drain evict one pod at a time.

    A pod that is not ready may always be evicted.
    """
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": name, "namespace": namespace, "labels": build_app_labels(name)},
        "spec": {
            "maxUnavailable": 1,
            "unhealthyPodEvictionPolicy": "AlwaysAllow",
            "selector": {"matchLabels": build_app_labels(name)},
        },
    }


def build_priority_quota(name: str, namespace: str) -> Json:
    """Build a ResourceQuota that allows pods with the PriorityClass of mcs.

    GKE refuses `system-cluster-critical` pods in a namespace that has no such quota.
    """
    scope = {"scopeName": "PriorityClass", "operator": "In", "values": [PRIORITY_CLASS]}
    return {
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": {"name": name, "namespace": namespace, "labels": build_app_labels(name)},
        # The quota only has to exist. It must not limit other software in the same namespace.
        "spec": {"hard": {"pods": "1M"}, "scopeSelector": {"matchExpressions": [scope]}},
    }


def build_network_policy(
    name: str,
    settings: DeploymentSettings,
    port: int | None = None,
    clients: Sequence[str] = (),
    *,
    open_ports: range | None = None,
    replica_port: int | None = None,
) -> Json:
    """Build the NetworkPolicy that limits the incoming connections of an mcs process.

    The metrics port is always open.

    Args:
        name: The name of the process's Deployment.
        settings: The options that all Deployments share.
        port: An additional port to open.
        clients: The CIDRs that may connect to `port`. If empty, any address may connect.
        open_ports: A range of TCP and UDP ports to which any address may connect.
        replica_port: A port to which only the replicas of the process may connect.
    """
    ingress: list[Json] = [{"ports": [{"port": METRICS_PORT}]}]
    if port is not None:
        allowed = [{"ipBlock": {"cidr": cidr}} for cidr in clients]
        ingress.append({"ports": [{"port": port}]} | ({"from": allowed} if allowed else {}))
    if open_ports:
        tcp = {"port": open_ports[0], "endPort": open_ports[-1]}
        ingress.append({"ports": [tcp, tcp | {"protocol": "UDP"}]})
    selector: Json = {"matchLabels": build_app_labels(name)}
    if replica_port is not None:
        ingress.append({"ports": [{"port": replica_port}], "from": [{"podSelector": selector}]})
    return _build_policy(name, settings.namespace, settings, selector, ingress)


def build_stand_in_network_policy(settings: DeploymentSettings) -> Json:
    """Build the NetworkPolicy that keeps stand-in pods reachable despite a default-deny policy.

    Any client may connect, because the relay applies the NetworkPolicies of each remote pod.
    """
    namespace = format_stand_in_namespace(settings.namespace)
    return _build_policy(RELAY_APP, namespace, settings, {}, [{}])


def _build_policy(
    name: str, namespace: str, settings: DeploymentSettings, selector: Json, ingress: list[Json]
) -> Json:
    spec: Json = {"podSelector": selector, "policyTypes": ["Ingress"], "ingress": ingress}
    if not settings.foreign_egress_policy:
        # This rule overrides a default-deny policy. It cannot be narrower, because the addresses
        # and ports of API servers, DNS, NATS and the relay's backends differ between clusters.
        spec |= {"policyTypes": ["Ingress", "Egress"], "egress": [{}]}
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": name, "namespace": namespace, "labels": build_app_labels(name)},
        "spec": spec,
    }
