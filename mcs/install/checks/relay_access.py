"""Checks that NetworkPolicies allow the relay's traffic with open Services and with delegates."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Final

from mcs.deployment.workloads import build_app_labels
from mcs.install.checks.agent import NEEDS_INSTALLATION
from mcs.install.checks.check import (
    HealthCheckDefinition,
    HealthProblem,
    format_kubectl_command,
    format_shell_command,
)
from mcs.install.checks.cluster_facts import ClusterFacts
from mcs.install.checks.platform_facts import PlatformFacts
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import NETWORK_POLICIES
from mcs.names import ALIAS_PORTS, RELAY_APP
from mcs.networking.network_policies import (
    IngressClient,
    is_egress_allowed,
    is_ingress_allowed,
    select_isolating_policies,
)
from mcs.settings import RELAY, TARGET

_EFFECTS: Final = {
    "Ingress": "connections from the relay, so clients in a source cannot reach their remote pods",
    "Egress": "connections to the relay or its DNS server, so remote pods cannot use the Services "
    "of their source as local pods do",
}


def _check_relay_access(facts: ClusterFacts) -> Iterator[HealthProblem]:
    apply = format_kubectl_command(facts.kubectl_context, "apply", "-f", "-")
    for (namespace, name), policy in sorted(facts.missing_relay_policies.items()):
        yield HealthProblem(
            f"Service {namespace}/{name} is open to other clusters, but the NetworkPolicies of its "
            "pods do not allow connections from the relay",
            f"{format_shell_command('echo', json.dumps(policy))} | {apply}",
            warning=True,
        )


def _check_delegate_access(facts: ClusterFacts) -> Iterator[HealthProblem]:
    platform = facts.platform_facts
    if not {TARGET, RELAY} <= {*platform.roles}:
        return
    apply = format_kubectl_command(facts.kubectl_context, "apply", "-f", "-")
    for namespace in platform.list_enabled_namespaces():
        for direction, rule in _find_missing_rules(platform, namespace):
            delegates = {"key": platform.keys.source_label, "operator": "Exists"}
            # Each policy covers either ingress or egress, so that it does not isolate pods in the
            # other direction.
            policy = {
                "apiVersion": NETWORK_POLICIES.api,
                "kind": NETWORK_POLICIES.name,
                "metadata": {"name": f"{RELAY_APP}-{direction.lower()}", "namespace": namespace},
                "spec": {
                    "podSelector": {"matchExpressions": [delegates]},
                    "policyTypes": [direction],
                    direction.lower(): [rule],
                },
            }
            yield HealthProblem(
                f"NetworkPolicies in namespace {namespace} block {_EFFECTS[direction]}",
                f"{format_shell_command('echo', json.dumps(policy))} | {apply}",
                warning=True,
            )


def _find_missing_rules(facts: PlatformFacts, namespace: str) -> Iterator[tuple[str, Json]]:
    """Yield the NetworkPolicy rules that a namespace lacks for traffic with the relay.

    Each item is `Ingress` or `Egress`, and the rule that delegates need. Policies that select pods
    by workload labels are ignored, because the labels of future delegates are unknown.
    """
    specs = [each.spec for each in facts.network_policies if each.metadata.namespace == namespace]
    labels = facts.get_namespace_labels(facts.namespace)
    relay = IngressClient("", facts.namespace, labels, build_app_labels(RELAY_APP))
    delegate, peers = {facts.keys.source_label: ""}, [build_relay_peer(facts.namespace)]
    ingress = select_isolating_policies(specs, delegate)
    # The ports of future delegates are unknown too, so only the peers of the rules are compared.
    rules = [{"from": rule.get("from")} for spec in ingress for rule in spec.get("ingress") or ()]
    if ingress and not is_ingress_allowed([{"ingress": rules}], namespace, relay, 0):
        yield "Ingress", {"from": peers}
    egress = select_isolating_policies(specs, delegate, "Egress")
    protocols = "TCP", "UDP"
    if not all(
        is_egress_allowed(egress, namespace, relay, ALIAS_PORTS[0], protocol=p) for p in protocols
    ):
        ports = [
            {"protocol": protocol, "port": ALIAS_PORTS[0], "endPort": ALIAS_PORTS[-1]}
            for protocol in protocols
        ]
        yield "Egress", {"to": peers, "ports": ports}


def build_relay_peer(namespace: str) -> Json:
    """Build the NetworkPolicy peer that selects the relay's pods."""
    return {
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
        "podSelector": {"matchLabels": {"app.kubernetes.io/name": RELAY_APP}},
    }


DELEGATE_ACCESS_CHECK: Final[HealthCheckDefinition[ClusterFacts]] = HealthCheckDefinition(
    "delegate-access",
    "NetworkPolicies let delegates use the relay",
    _check_delegate_access,
    NEEDS_INSTALLATION,
)
RELAY_ACCESS_CHECK: Final[HealthCheckDefinition[ClusterFacts]] = HealthCheckDefinition(
    "relay-access",
    "NetworkPolicies let the relay reach open Services",
    _check_relay_access,
    NEEDS_INSTALLATION,
)
