"""The NetworkPolicies of a source, as far as they concern its pods in one target.

Two such pods can connect directly, without a relay that checks each connection. The target's DNS
server uses these policies to decide whether a pod may get the real address of another pod.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any, NamedTuple

import msgspec

from mcs.networking.network_policies import (
    IngressClient,
    Labels,
    Spec,
    is_egress_allowed,
    is_ingress_allowed,
    select_isolating_policies,
)


class LabeledPod(NamedTuple):
    """The attributes by which NetworkPolicies select a remote pod."""

    namespace: str
    labels: Labels


class SourcePolicies(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The policies that select a pod in the target. Agents of different versions exchange this.

    Attributes:
        specs: The specs of the policies, by namespace.
        namespace_labels: The labels of the namespaces that have pods in the target.
        uses_cilium: Whether Cilium enforces the policies. Its own policies can allow more traffic.
    """

    specs: dict[str, list[dict[str, Any]]] = {}
    namespace_labels: dict[str, dict[str, str]] = {}
    uses_cilium: bool = False

    def allows_every_port(self, client: LabeledPod, server: LabeledPod) -> bool:
        """Return whether a client may certainly connect to all TCP ports of a server."""
        return self._allows(client, server, self._select(client, server))

    def may_allow_any_port(self, client: LabeledPod, server: LabeledPod) -> bool:
        """Return False only if a client may certainly connect to no port of a server."""
        egress, ingress = self._select(client, server)
        widened = _widen(egress, "egress", "to"), _widen(ingress, "ingress", "from")
        return self.uses_cilium or self._allows(client, server, widened)

    def find_restricted(self, pods: dict[str, LabeledPod]) -> set[str]:
        """Return the keys of the pods to which any of these pods may not connect on all ports."""
        if not self.specs:
            return set()
        # The pods of a large job differ only in labels that no policy uses, such as their index.
        text = msgspec.json.encode(self.specs).decode()
        used = {
            key for key in {k for pod in pods.values() for k in pod.labels} if f'"{key}"' in text
        }
        kinds: dict[object, tuple[LabeledPod, list[str]]] = {}
        for name, pod in pods.items():
            kind = pod.namespace, frozenset(item for item in pod.labels.items() if item[0] in used)
            kinds.setdefault(kind, (pod, []))[1].append(name)
        return {
            name
            for server, names in kinds.values()
            if not all(self.allows_every_port(client, server) for client, _ in kinds.values())
            for name in names
        }

    def _select(self, client: LabeledPod, server: LabeledPod) -> tuple[list[Spec], list[Spec]]:
        """Return the egress policies of the client, and the ingress policies of the server."""
        return (
            select_isolating_policies(
                self.specs.get(client.namespace, ()), client.labels, "Egress"
            ),
            select_isolating_policies(self.specs.get(server.namespace, ()), server.labels),
        )

    def _allows(
        self, client: LabeledPod, server: LabeledPod, policies: tuple[list[Spec], list[Spec]]
    ) -> bool:
        egress, ingress = policies
        # No rule can name the port 0, so only a rule for all ports covers it.
        may_leave = is_egress_allowed(egress, client.namespace, self._describe(server), 0)
        return may_leave and is_ingress_allowed(
            ingress, server.namespace, self._describe(client), 0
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


def _widen(policies: Iterable[Spec], direction: str, side: str) -> list[Spec]:
    """Return policies whose rules cover all ports, and all peers if they have an `ipBlock`."""
    return [
        {
            direction: [
                {} if any("ipBlock" in peer for peer in peers) else {side: peers}
                for rule in policy.get(direction) or ()
                for peers in [rule.get(side) or ()]
            ]
        }
        for policy in policies
    ]
