"""The check whether a new delegate can use the relay's DNS server.

A pod that cannot reach its DNS server resolves no name at all. In case of doubt, a pod therefore
keeps the target's DNS server, and gets host aliases.
"""

from __future__ import annotations

from typing import Final, cast

from mcs.agent.context import AgentContext
from mcs.deployment.workloads import build_app_labels
from mcs.kubernetes.json_data import Json, get_dict
from mcs.names import ALIAS_PORTS, RELAY_APP
from mcs.networking.alias_services import DNS_SERVER_LABELS
from mcs.networking.cilium_policies import may_restrict_egress
from mcs.networking.network_policies import (
    IngressClient,
    is_egress_allowed,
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

    def find_obstacle(self, namespace: str, manifest: Json) -> str:
        """Return why the delegate with this manifest cannot use the DNS server, or ""."""
        if not uses_cluster_dns(get_dict(manifest, "spec")):
            return OWN_RESOLVER
        if not any(self._relays.objects.get(self._namespace, {}).values()):
            return OLD_RELAY
        labels = cast(dict[str, str], get_dict(get_dict(manifest, "metadata"), "labels"))
        return (
            ""
            if self._allows_egress(self._policies.describe_pod("", namespace, labels))
            else BLOCKED
        )

    def _allows_egress(self, pod: IngressClient) -> bool:
        specs = self._policies.get_policies(pod.namespace)
        policies = select_isolating_policies(specs, pod.labels, "Egress")
        relay = self._policies.describe_pod("", self._namespace, build_app_labels(RELAY_APP))
        if self._policies.cilium.is_active:
            relay = relay._replace(matches_ip_blocks=False)
            if may_restrict_egress(self._policies.cilium.list_policies(pod.namespace), pod):
                # A rule for `toFQDNs` works only if Cilium sees the pod's own DNS queries.
                return False
        return all(
            is_egress_allowed(policies, pod.namespace, relay, port, protocol=protocol)
            for port in (ALIAS_PORTS[0], ALIAS_PORTS[-1])
            for protocol in ("UDP", "TCP")
        )
