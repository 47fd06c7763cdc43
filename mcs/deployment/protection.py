"""The PodDisruptionBudget and the NetworkPolicy that protect an mcs process in a cluster."""

from __future__ import annotations

from collections.abc import Sequence

from mcs.deployment.workloads import METRICS_PORT, build_app_labels
from mcs.kubernetes.json_data import Json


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


def build_network_policy(
    name: str,
    namespace: str,
    port: int | None = None,
    clients: Sequence[str] = (),
    *,
    open_ports: range | None = None,
) -> Json:
    """Build the NetworkPolicy that limits the incoming connections of an mcs process.

    The metrics port is always open. Outgoing connections to API servers and NATS are not limited,
    because no selector can match an API server that is not a pod or that is behind a tunnel.

    Args:
        name: The name of the process's Deployment.
        namespace: The namespace of the Deployment.
        port: An additional port to open.
        clients: The CIDRs that may connect to `port`. If empty, any address may connect.
        open_ports: A range of ports to which any address may connect.
    """
    ingress: list[Json] = [{"ports": [{"port": METRICS_PORT}]}]
    if port is not None:
        allowed = [{"ipBlock": {"cidr": cidr}} for cidr in clients]
        ingress.append({"ports": [{"port": port}]} | ({"from": allowed} if allowed else {}))
    if open_ports:
        ingress.append({"ports": [{"port": open_ports[0], "endPort": open_ports[-1]}]})
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": name, "namespace": namespace, "labels": build_app_labels(name)},
        "spec": {
            "podSelector": {"matchLabels": build_app_labels(name)},
            "policyTypes": ["Ingress"],
            "ingress": ingress,
        },
    }
