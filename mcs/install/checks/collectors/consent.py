"""Reads the objects with which one cluster gives its consent for a namespace.

The objects come from the API server, because the event log has no RoleBindings, and keeps the last
report of a cluster whose agent is down.
"""

from __future__ import annotations

import asyncio

from msgspec.structs import replace

from mcs.agent.virtual_nodes.kubelet_authorization import ACCESS_REVIEWS
from mcs.deployment.permissions import AGENT_APP
from mcs.errors import ClusterError, NotFound
from mcs.install.checks.collectors import admission
from mcs.install.checks.collectors.lent_accounts import BINDING_KINDS
from mcs.install.checks.consent.facts import ConsentFacts
from mcs.kubernetes.kinds import (
    NAMESPACES,
    PRIORITY_CLASSES,
    SERVICE_ACCOUNTS,
    SERVICES,
)
from mcs.kubernetes.objects.tenancy import (
    POLICY_NAME,
    get_creator,
    get_tenancy_policy_kind,
)
from mcs.kubernetes.volumes.guest_claims import find_guest_source
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, VOLUME_CLASSES
from mcs.names import DEFAULT_DOMAIN, Keys
from mcs.ports import Cluster


async def find_agent_namespace(cluster: Cluster) -> str:
    """Return the namespace of the agent's ServiceAccount, or "" if mcs has no RBAC objects."""
    cluster_bindings, _ = BINDING_KINDS
    try:
        binding = await cluster.get(cluster_bindings, AGENT_APP)
    except NotFound:
        return ""
    return next((each.namespace for each in binding.subjects or () if each.name == AGENT_APP), "")


async def collect_consent_facts(cluster: Cluster, known: ConsentFacts, name: str) -> ConsentFacts:
    """Add the objects that concern the namespace `name` to `known`.

    Raises:
        ClusterError: A request failed.
    """
    webhooks = await admission.read_webhook_configuration(cluster)
    keys = Keys(admission.get_webhook_annotation_domain(webhooks) or DEFAULT_DOMAIN)
    namespaces, services, accounts, claims, priorities, classes = await asyncio.gather(
        cluster.list(NAMESPACES),
        cluster.list(SERVICES, namespace=name),
        cluster.list(SERVICE_ACCOUNTS, namespace=name),
        cluster.list(VOLUME_CLAIMS, namespace=name),
        cluster.list(PRIORITY_CLASSES),
        cluster.list(VOLUME_CLASSES),
    )
    try:
        policy = await cluster.get(get_tenancy_policy_kind(keys), POLICY_NAME)
    except NotFound:
        policy = None
    may_exec, exec_reason = await _review_exec(cluster, known.agent_namespace, name)
    return replace(
        known,
        keys=keys,
        namespace=next((each for each in namespaces.items if each.metadata.name == name), None),
        creators=[*filter(None, map(get_creator, namespaces.items))],
        services=services.items,
        accounts=accounts.items,
        claims=[each for each in claims.items if not find_guest_source(each, keys)],
        priority_classes=priorities.items,
        storage_classes=classes.items,
        policy=policy,
        may_exec=may_exec,
        exec_reason=exec_reason,
    )


async def _review_exec(
    cluster: Cluster, agent_namespace: str, name: str
) -> tuple[bool | None, str]:
    """Let the API server decide, because any binding can allow exec, whatever its name."""
    if not agent_namespace:
        return (
            None,
            f"the ClusterRoleBinding {AGENT_APP} is missing, so the agent's user is unknown",
        )
    accounts = "system:serviceaccounts"
    request = {"verb": "create", "resource": "pods", "subresource": "exec", "namespace": name}
    spec = {
        "user": f"system:serviceaccount:{agent_namespace}:{AGENT_APP}",
        "groups": [accounts, f"{accounts}:{agent_namespace}", "system:authenticated"],
        "resourceAttributes": request,
    }
    header = {"apiVersion": ACCESS_REVIEWS.api, "kind": ACCESS_REVIEWS.name}
    try:
        review = await cluster.create(ACCESS_REVIEWS, {**header, "spec": spec})
    except ClusterError as error:
        return None, error.message
    return review.status.allowed, review.status.reason
