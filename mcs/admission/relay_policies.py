"""ValidatingAdmissionPolicies that restrict the only two writes of a source's relay.

The relay writes only while no agent runs. See `mcs.relay.node_keeper`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from mcs.admission.policies import (
    build_admission_policy,
    build_cel_label_value,
    build_policy_binding,
    build_refusing_validation,
    build_resource_rule,
    quote_cel,
)
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.nodes.virtual_nodes import LEASE_NAMESPACE
from mcs.names import PROVIDER, RELAY_APP, VIRTUAL_NODE_PREFIX, VIRTUAL_NODE_TAINT, Keys
from mcs.networking.agentless_status import STAND_IN_NOT_READY_REASON

RELAY_PODS_POLICY: Final = "mcs-relay-pods"
RELAY_LEASES_POLICY: Final = "mcs-relay-leases"


def build_relay_policies(namespace: str, keys: Keys) -> list[Json]:
    """Build the policies and bindings that restrict the relay in `namespace`."""
    user = quote_cel(f"system:serviceaccount:{namespace}:{RELAY_APP}")
    conditions = {"by-the-relay": f"request.userInfo.username == {user}"}
    pods = build_admission_policy(
        RELAY_PODS_POLICY,
        rules=[build_resource_rule(["UPDATE"], ["pods/status"])],
        conditions=conditions,
        validations=[
            build_refusing_validation(
                "the relay of mcs may only remove the addresses of a proxy, make a proxy unready, "
                "and revert that change of readiness",
                unless=_build_cel_allows_status_change(keys),
            )
        ],
    )
    is_renewal = (
        f"{build_cel_label_value('oldObject', VIRTUAL_NODE_TAINT)} == {quote_cel(PROVIDER)}",
        _build_cel_changes_only("metadata", ["managedFields"]),
        _build_cel_changes_only("spec", ["holderIdentity", "renewTime"]),
    )
    leases = build_admission_policy(
        RELAY_LEASES_POLICY,
        rules=[build_resource_rule(["UPDATE"], ["leases"], group="coordination.k8s.io")],
        conditions=conditions,
        validations=[
            build_refusing_validation(
                "the relay of mcs may only renew the Leases of virtual nodes",
                unless=" && ".join(is_renewal),
            )
        ],
        namespaces={"matchLabels": {"kubernetes.io/metadata.name": LEASE_NAMESPACE}},
    )
    return [
        pods,
        build_policy_binding(RELAY_PODS_POLICY),
        leases,
        build_policy_binding(RELAY_LEASES_POLICY),
    ]


def _build_cel_allows_status_change(keys: Keys) -> str:
    """Return CEL that matches the patches of `mcs.networking.agentless_status`."""
    old, new = (f"{each}.status.?conditions.orValue([])" for each in ("oldObject", "object"))
    may_change_readiness = (
        f"{old}.exists(r, r.type == 'Ready' && (r.status == 'True' || "
        f"r.?reason.orValue('') == {quote_cel(STAND_IN_NOT_READY_REASON)}))"
    )
    requirements = (
        f"oldObject.spec.?nodeName.orValue('').startsWith({quote_cel(VIRTUAL_NODE_PREFIX)})",
        f"{quote_cel(keys.proxy_finalizer)} in oldObject.metadata.?finalizers.orValue([])",
        # A request for the subresource `status` can also change labels, annotations and finalizers.
        _build_cel_changes_only("metadata", ["managedFields"]),
        _build_cel_changes_only("status", ["conditions", "podIP", "podIPs"]),
        "(!has(object.status.podIP) || object.status.?podIPs == oldObject.status.?podIPs)",
        f"{old}.all(c, c in {new} || (c.type == 'Ready' && {may_change_readiness}))",
        f"{new}.all(c, c in {old} || (c.type == 'Ready' && {may_change_readiness}))",
    )
    return " && ".join(requirements)


def _build_cel_changes_only(part: str, fields: Iterable[str]) -> str:
    """Return CEL that is true if an update changes only these fields of a top-level `part`."""
    old, new = f"dyn(oldObject.{part})", f"dyn(object.{part})"
    is_free = f"k in [{', '.join(map(quote_cel, fields))}]"
    return (
        f"{old}.all(k, {is_free} || k in {new}) && "
        f"{new}.all(k, {is_free} || (k in {old} && {new}[k] == {old}[k]))"
    )
