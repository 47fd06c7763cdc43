"""Finds the open Services whose pods the source's network plugin shields from the relay.

The relay applies NetworkPolicies as if the remote pod were the client. The network plugin applies
them a second time, and sees the relay as the client.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from mcs.deployment.workloads import build_app_labels
from mcs.install.checks.relay_access import build_relay_peer
from mcs.kubernetes.consent import list_targets_of_object, list_targets_of_services
from mcs.kubernetes.container_ports import is_tcp
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import NETWORK_POLICIES, SERVICES, Service
from mcs.names import RELAY_APP
from mcs.networking.network_policies import (
    IngressClient,
    is_ingress_allowed,
    select_isolating_policies,
)
from mcs.networking.network_view import NETWORK_PODS, NetworkPod
from mcs.ports import Cluster


async def find_missing_relay_policies(
    cluster: Cluster, labels: Mapping[str, Mapping[str, str]], namespace: str
) -> dict[tuple[str, str], Json]:
    """Return the missing NetworkPolicy of each such Service, by its namespace and name.

    Args:
        cluster: The API server of the source.
        labels: The labels of each namespace.
        namespace: The namespace of the relay.
    """
    policies: dict[str, list[dict[str, Any]]] = {}
    for policy in (await cluster.list(NETWORK_POLICIES)).items:
        policies.setdefault(policy.metadata.namespace, []).append(policy.spec)
    relay = IngressClient("", namespace, labels.get(namespace, {}), build_app_labels(RELAY_APP))
    pods: dict[str, Sequence[NetworkPod]] = {}
    missing = {}
    for service in (await cluster.list(SERVICES)).items:
        name, home = service.metadata.name, service.metadata.namespace
        is_open = list_targets_of_object(service.metadata.labels) or list_targets_of_services(
            labels.get(home)
        )
        if not (is_open and service.spec.selector and home in policies):
            continue
        if home not in pods:
            pods[home] = (await cluster.list(NETWORK_PODS, namespace=home)).items
        if ports := _list_blocked_ports(service, pods[home], policies[home], relay):
            missing[home, name] = _build_policy(service, ports, namespace)
    return missing


def _list_blocked_ports(
    service: Service,
    pods: Iterable[NetworkPod],
    policies: list[dict[str, Any]],
    relay: IngressClient,
) -> list[int]:
    blocked = set()
    for pod in pods:
        labels, named = pod.metadata.labels or {}, pod.get_named_ports()
        if pod.spec.host_network or not (service.spec.selector or {}).items() <= labels.items():
            continue
        isolating = select_isolating_policies(policies, labels)
        for port in filter(is_tcp, service.spec.ports or ()):
            wanted = port.target_port or port.port
            number = named.get(wanted, 0) if isinstance(wanted, str) else wanted
            names = [name for name in named if named[name] == number]
            if number and not is_ingress_allowed(
                isolating, service.metadata.namespace, relay, number, names
            ):
                blocked.add(number)
    return sorted(blocked)


def _build_policy(service: Service, ports: Sequence[int], relay_namespace: str) -> Json:
    relay = build_relay_peer(relay_namespace)
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {
            "name": f"{service.metadata.name}-from-{RELAY_APP}",
            "namespace": service.metadata.namespace,
        },
        "spec": {
            "podSelector": {"matchLabels": service.spec.selector},
            "ingress": [{"from": [relay], "ports": [{"port": port} for port in ports]}],
        },
    }
