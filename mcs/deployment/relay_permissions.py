"""The RBAC permissions of the relay, and those that the agent needs only beside a relay."""

from __future__ import annotations

from typing import Final

from mcs.admission.relay_policies import RELAY_LEASES_POLICY, RELAY_PODS_POLICY
from mcs.deployment.permissions import (
    COORDINATION_GROUP,
    Permission,
    PermissionScope,
)
from mcs.kubernetes.kinds import SERVICE_ACCOUNTS
from mcs.networking.cilium_policies import CILIUM_ENDPOINTS, CILIUM_POLICY_KINDS
from mcs.networking.gateway_slices import ENDPOINT_SLICES
from mcs.settings import RELAY, SOURCE, TARGET

_WATCH: Final = ("list", "watch")
_READ: Final = ("get", "list", "watch")

CILIUM_PERMISSION: Final = Permission(
    PermissionScope.CLUSTER,
    [kind.plural for kind in (CILIUM_ENDPOINTS, *CILIUM_POLICY_KINDS)],
    _WATCH,
    "detect Cilium, and honor what its policies allow",
    group=CILIUM_ENDPOINTS.group,
)

RELAY_PERMISSIONS: Final = (
    Permission(
        PermissionScope.CLUSTER,
        ["namespaces", "pods", "services"],
        _READ,
        "identify the client and the server of each connection",
    ),
    Permission(
        PermissionScope.OWN_NAMESPACE,
        ["configmaps"],
        _WATCH,
        "read the zones of its DNS server. This rule applies only in the namespace of mcs",
        roles=[TARGET],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["serviceaccounts"],
        _READ,
        "check which remote pods may connect to the API server",
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.CLUSTER,
        [ENDPOINT_SLICES.plural],
        _READ,
        "choose a backend of a Service",
        group=ENDPOINT_SLICES.group,
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.CLUSTER,
        ["networkpolicies"],
        _READ,
        "apply NetworkPolicies to connections from and to remote pods",
        group="networking.k8s.io",
    ),
    CILIUM_PERMISSION,
    Permission(
        PermissionScope.CLUSTER,
        ["pods/status"],
        ["patch"],
        "remove failed remote pods from their Services while no agent runs",
        RELAY_PODS_POLICY,
        roles=[SOURCE],
    ),
    Permission(
        PermissionScope.NODE_LEASES,
        ["leases"],
        [*_WATCH, "patch"],
        "keep virtual nodes Ready while no agent runs. This rule applies only in kube-node-lease",
        RELAY_LEASES_POLICY,
        group=COORDINATION_GROUP,
        roles=[SOURCE],
    ),
)

AGENT_RELAY_PERMISSIONS: Final = (
    Permission(
        PermissionScope.CLUSTER,
        [SERVICE_ACCOUNTS.plural],
        ["get", *_WATCH],
        "find the ServiceAccounts that remote pods may use",
        roles=[SOURCE, RELAY],
    ),
    Permission(
        PermissionScope.OWN_NAMESPACE,
        ["services"],
        ["create", "patch", "delete"],
        "maintain the alias Services through which delegates reach the Services of their source",
        "mcs-agent-services",
        roles=[TARGET, RELAY],
    ),
    Permission(
        PermissionScope.OWN_NAMESPACE,
        ["configmaps"],
        [*_WATCH, "create", "patch", "delete"],
        "maintain the zones of the relay's DNS server",
        "mcs-agent-dns-zones",
        roles=[TARGET, RELAY],
    ),
    # A source has the next four permissions too. The order of the verbs differs here, because the
    # generator of the Helm chart cannot give two identical rules different conditions.
    Permission(
        PermissionScope.CLUSTER,
        ["networkpolicies"],
        ["watch", "list"],
        "check that a delegate may reach the relay's DNS server",
        group="networking.k8s.io",
        roles=[TARGET, RELAY],
    ),
    CILIUM_PERMISSION._replace(
        verbs=["watch", "list"],
        reason="check that Cilium lets a delegate reach the relay's DNS server",
        roles=[TARGET, RELAY],
    ),
    Permission(
        PermissionScope.CLUSTER,
        [ENDPOINT_SLICES.plural],
        ["watch", "list"],
        "check that an alias Service leads to the relay before a delegate starts",
        group=ENDPOINT_SLICES.group,
        roles=[TARGET, RELAY],
    ),
    Permission(
        PermissionScope.OPTED_IN,
        [ENDPOINT_SLICES.plural],
        ["create", "delete", "patch"],
        "let delegates resolve the headless Services of their source",
        "mcs-agent-endpoints",
        group=ENDPOINT_SLICES.group,
        roles=[TARGET, RELAY],
    ),
    Permission(
        PermissionScope.OPTED_IN,
        [f"{SERVICE_ACCOUNTS.plural}/token"],
        ["create"],
        "issue the tokens of remote pods whose ServiceAccount is lent to their target",
        "mcs-agent-tokens, mcs-agent-lent-accounts",
        roles=[SOURCE, RELAY],
    ),
    Permission(
        PermissionScope.STAND_INS,
        ["pods"],
        ["create", "patch"],
        "create stand-in pods, and update the ports that they forward",
        "mcs-agent-pods",
        roles=[SOURCE, RELAY],
    ),
    Permission(
        PermissionScope.STAND_INS,
        ["pods/resize"],
        ["patch"],
        "request CPU for a stand-in pod that has started on a full node",
        "mcs-agent-delegate-changes",
        roles=[SOURCE, RELAY],
    ),
    Permission(
        PermissionScope.STAND_INS,
        ["pods/log"],
        ["get"],
        "find out why a stand-in pod is not ready",
        roles=[SOURCE, RELAY],
    ),
)
