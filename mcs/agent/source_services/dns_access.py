"""The check whether a new delegate can use the relay's DNS server.

A pod that cannot reach its DNS server resolves no name at all. In case of doubt, a pod therefore
keeps the target's DNS server, and gets host aliases.
The module `name_conflicts` covers the risk of that choice.
"""

from __future__ import annotations

from typing import Final

from mcs.agent.context import AgentContext
from mcs.deployment.workloads import build_app_labels
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Service
from mcs.kubernetes.objects.shared_services import HEADLESS
from mcs.names import ALIAS_PORTS, RELAY_APP
from mcs.networking.alias_services import DNS_PORT_RANGE, DNS_SERVER_LABELS
from mcs.networking.cilium_policies import (
    denies_other_egress,
    evaluate_cilium_policies,
    select_egress_specs,
)
from mcs.networking.network_policies import (
    IngressClient,
    Labels,
    Spec,
    is_egress_allowed,
    list_possible_ports,
    select_isolating_policies,
)
from mcs.networking.network_view import NETWORK_PODS
from mcs.networking.source_services import uses_cluster_dns
from mcs.runtime.informers.informer import Informer
from mcs.runtime.network_policies import NetworkPolicyAuthorizer

OWN_RESOLVER: Final = "the pod has its own dnsPolicy or uses hostNetwork"
OLD_RELAY: Final = "no pod of the relay there has a DNS server. Upgrade the relay"
BLOCKED: Final = (
    "a network policy there may block the relay's DNS server. Allow egress to the UDP and TCP "
    f"ports {ALIAS_PORTS[0]} to {ALIAS_PORTS[-1]} of {RELAY_APP} with a NetworkPolicy"
)
FQDN_RULES: Final = (
    "a Cilium policy there has `toFQDNs` rules for the pod, which need that cluster's DNS server"
)


class DnsAccessChecker:
    """A cache of the relay's pods and of the network policies of a target.

    Attributes:
        caches: The informers, which the caller must run.
    """

    def __init__(self, context: AgentContext) -> None:
        cluster, clock = context.cluster, context.clock
        self._namespace = context.settings.lease.namespace
        self._relays = Informer(
            cluster,
            NETWORK_PODS,
            clock,
            keep=lambda pod: DNS_SERVER_LABELS.items() <= (pod.metadata.labels or {}).items(),
            namespace=self._namespace,
            labels=f"app.kubernetes.io/name={RELAY_APP}",
        )
        self._policies = NetworkPolicyAuthorizer(
            cluster, clock, context.namespaces, self._namespace
        )
        self.caches = self._relays, self._policies

    def find_obstacle(self, namespace: str, labels: Labels, spec: Json) -> str:
        """Return why a delegate cannot use the DNS server, or ""."""
        if not uses_cluster_dns(spec):
            return OWN_RESOLVER
        if not any(self._relays.objects.get(self._namespace, {}).values()):
            return OLD_RELAY
        pod = self._policies.describe_pod("", namespace, labels)
        # A rule for `toFQDNs` works only if Cilium sees the pod's own DNS queries.
        specs = self._select_cilium_specs(pod)
        if any(rule.get("toFQDNs") for each in specs for rule in each.get("egress") or ()):
            return FQDN_RULES
        return "" if self._reaches_relay(pod, specs) else BLOCKED

    def may_reach(self, namespace: str, labels: Labels, service: Service) -> bool:
        """Return False only if NetworkPolicies block a delegate's egress to a target's Service."""
        pod, spec = self._policies.describe_pod("", namespace, labels), service.spec
        if self._select_cilium_specs(pod) or not spec.selector:
            return True
        backend = self._policies.describe_pod("", service.metadata.namespace, spec.selector)
        possible = list_possible_ports(
            self._select_policies(pod),
            "Egress",
            namespace,
            backend._replace(has_unknown_labels=True),
            named_ports=None,
        )
        allowed = [ports for _, ports in possible if ports != DNS_PORT_RANGE]
        served = [port.target_port or port.port for port in spec.ports or ()]
        if spec.cluster_ip == HEADLESS or any(isinstance(port, str) for port in served):
            return bool(allowed)
        return any(port in ports for port in served for ports in allowed)

    def _reaches_relay(self, pod: IngressClient, cilium_specs: list[Spec]) -> bool:
        cilium, policies = self._policies.cilium, self._select_policies(pod)
        relay = self._policies.describe_pod("", self._namespace, build_app_labels(RELAY_APP))
        relay = relay._replace(matches_ip_blocks=not cilium.is_active)
        cilium_policies = cilium.list_policies(pod.namespace)

        def is_allowed(port: int, protocol: str) -> bool:
            if cilium_specs:
                verdict = evaluate_cilium_policies(
                    cilium_policies, "Egress", pod, relay, [port], protocol=protocol
                )
                if verdict is not None:
                    return verdict
                if not policies:
                    return not any(map(denies_other_egress, cilium_specs))
            return is_egress_allowed(policies, pod.namespace, relay, port, protocol=protocol)

        return all(
            is_allowed(port, protocol)
            for port in (ALIAS_PORTS[0], ALIAS_PORTS[-1])
            for protocol in ("UDP", "TCP")
        )

    def _select_policies(self, pod: IngressClient) -> list[Spec]:
        specs = self._policies.get_policies(pod.namespace)
        return select_isolating_policies(specs, pod.labels, "Egress")

    def _select_cilium_specs(self, pod: IngressClient) -> list[Spec]:
        cilium = self._policies.cilium
        policies = cilium.list_policies(pod.namespace) if cilium.is_active else ()
        return select_egress_specs(policies, pod)
