"""The NetworkPolicies of a source, as far as they concern its pods in one target.

Two such pods can connect directly, without a relay that checks each connection. The target's DNS
server uses these policies to decide whether a pod may get the real address of another pod.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

import msgspec

from mcs.networking.alias_services import DNS_PORT_RANGE
from mcs.networking.network_policies import (
    ALL_PORTS,
    IngressClient,
    Labels,
    PortRange,
    Spec,
    is_egress_allowed,
    is_ingress_allowed,
    list_possible_ports,
    select_isolating_policies,
)

# Each port of a pod's alias takes a port of the relay, so an alias cannot carry a large range.
MAX_LISTED_PORTS: Final = 16


class LabeledPod(NamedTuple):
    """The attributes by which NetworkPolicies select a remote pod."""

    namespace: str
    labels: Labels
    named_ports: Mapping[str, int] = {}


class SourcePolicies(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The policies that select a pod in the target. Agents of different versions exchange this.

    Attributes:
        specs: The specs of the policies, by namespace.
        namespace_labels: The labels of the namespaces that have pods in the target.
        uses_cilium: Whether Cilium enforces the policies. Its own policies can allow more traffic.
        has_cilium_policies: Whether any Cilium policy may exist for these namespaces.
    """

    specs: dict[str, list[dict[str, Any]]] = {}
    namespace_labels: dict[str, dict[str, str]] = {}
    uses_cilium: bool = False
    has_cilium_policies: bool = True

    def allows_every_port(self, client: LabeledPod, server: LabeledPod) -> bool:
        """Return whether a client may certainly connect to all TCP ports of a server."""
        egress, ingress = self._select(client, server)
        # No rule can name the port 0, so only a rule for all ports covers it.
        may_leave = is_egress_allowed(egress, client.namespace, self._describe(server), 0)
        return may_leave and is_ingress_allowed(
            ingress, server.namespace, self._describe(client), 0
        )

    def list_ports(self, client: LabeledPod, server: LabeledPod) -> set[int] | None:
        """Return the TCP ports of a server that a client might be allowed to use.

        The result is None if an alias cannot carry everything that might be allowed.
        """
        if self.uses_cilium and self.has_cilium_policies:
            return None
        (egress, ingress), names = self._select(client, server), server.named_ports
        leaving = list_possible_ports(
            egress, "Egress", client.namespace, self._describe(server), names
        )
        entering = list_possible_ports(
            ingress, "Ingress", server.namespace, self._describe(client), names
        )
        ports: set[int] = set()
        for protocol, common in _intersect(leaving, entering):
            if protocol != "TCP" or len(common) > MAX_LISTED_PORTS:
                return None
            ports.update(common)
        return ports if len(ports) <= MAX_LISTED_PORTS else None

    def list_alias_ports(self, server: LabeledPod) -> list[int]:
        """Return the TCP ports that the policies list for any client of a server.

        This does not look at the clients, because comparing all pairs of pods would be too slow.
        """
        described, names = self._describe(server), server.named_ports
        leaving = {("TCP", ALL_PORTS)}
        for namespace, specs in self.specs.items():
            leaving.update(list_possible_ports(specs, "Egress", namespace, described, names))
        ingress = select_isolating_policies(self.specs.get(server.namespace, ()), server.labels)
        entering = list_possible_ports(ingress, "Ingress", server.namespace, None, names)
        ports = {
            port
            for protocol, common in _intersect(leaving, entering)
            if protocol == "TCP" and len(common) <= MAX_LISTED_PORTS
            for port in common
        }
        return sorted(ports)[:MAX_LISTED_PORTS]

    def find_restricted(self, pods: dict[str, LabeledPod]) -> dict[str, list[int]]:
        """Find the pods to which any of these pods may not connect on all ports.

        Returns:
            The result of `list_alias_ports` for the key of each such pod.
        """
        if not self.specs:
            return {}
        # The pods of a large job differ only in labels that no policy uses, such as their index.
        text = msgspec.json.encode(self.specs).decode()
        used = {
            key for key in {k for pod in pods.values() for k in pod.labels} if f'"{key}"' in text
        }
        kinds: dict[object, tuple[LabeledPod, list[str]]] = {}
        for name, pod in pods.items():
            labels = frozenset(item for item in pod.labels.items() if item[0] in used)
            kind = pod.namespace, labels, frozenset(pod.named_ports.items())
            kinds.setdefault(kind, (pod, []))[1].append(name)
        restricted: dict[str, list[int]] = {}
        for server, names in kinds.values():
            if not all(self.allows_every_port(client, server) for client, _ in kinds.values()):
                restricted |= dict.fromkeys(names, self.list_alias_ports(server))
        return restricted

    def _select(self, client: LabeledPod, server: LabeledPod) -> tuple[list[Spec], list[Spec]]:
        """Return the egress policies of the client, and the ingress policies of the server."""
        return (
            select_isolating_policies(
                self.specs.get(client.namespace, ()), client.labels, "Egress"
            ),
            select_isolating_policies(self.specs.get(server.namespace, ()), server.labels),
        )

    def _describe(self, pod: LabeledPod) -> IngressClient:
        labels = self.namespace_labels.get(pod.namespace, {})
        return IngressClient("", pod.namespace, labels, pod.labels, not self.uses_cilium)


def select_policies_of_pods(
    specs: Iterable[dict[str, Any]], pods: Collection[Labels]
) -> list[dict[str, Any]]:
    """Return the policies of a namespace that isolate any of the pods with these labels."""
    return [
        spec
        for spec in specs
        if any(
            select_isolating_policies([spec], labels, direction)
            for direction in ("Ingress", "Egress")
            for labels in pods
        )
    ]


def _intersect(leaving: Iterable[PortRange], entering: Iterable[PortRange]) -> Iterator[PortRange]:
    """Yield the ports that both the client's egress rules and the server's ingress rules allow."""
    for (protocol, egress), (other, ingress) in itertools.product(leaving, entering):
        common = range(max(egress.start, ingress.start), min(egress.stop, ingress.stop))
        # Most egress policies allow DNS to any address, which is not meant for this server.
        is_for_dns = egress == DNS_PORT_RANGE and ingress != egress
        if protocol == other and common and not is_for_dns:
            yield protocol, common
