"""The RBAC permissions with which the agent of a target creates namespaces on demand."""

from __future__ import annotations

from typing import Final

from mcs.deployment.permissions import RBAC_GROUP, Permission, PermissionScope
from mcs.names import EXEC_ROLE
from mcs.settings import TARGET

NAMESPACE_PERMISSIONS: Final = tuple(
    Permission(
        *(PermissionScope.CLUSTER, resources, verbs, reason),
        limited_by="" if verbs == ["bind"] else "mcs-agent-namespaces, mcs-agent-templates",
        group=group,
        names=[EXEC_ROLE] if verbs == ["bind"] else (),
        roles=[TARGET],
    )
    for group, resources, verbs, reason in (
        (
            *("", ["namespaces"], ["create", "delete"]),
            "create the namespaces that the TenancyPolicy allows, and delete them when empty",
        ),
        (
            *("", ["resourcequotas", "limitranges"], ["create"]),
            "create the ResourceQuota and the LimitRange of such a namespace",
        ),
        (
            *("networking.k8s.io", ["networkpolicies"], ["create"]),
            "create the NetworkPolicy of such a namespace",
        ),
        (
            *(RBAC_GROUP, ["clusterroles"], ["bind"]),
            "allow kubectl exec in such a namespace, if its template does",
        ),
    )
)
