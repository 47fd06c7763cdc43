"""The RBAC objects of the agent, and builders for the roles and bindings of other processes.

The rules of the agent come from the table in `mcs.deployment.agent_permissions`.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, cast

from mcs.admission.agent_policies import COPIES_ROLE
from mcs.deployment.agent_permissions import list_agent_permissions
from mcs.deployment.permissions import (
    AGENT_APP,
    RBAC_GROUP,
    Permission,
    PermissionScope,
)
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.nodes.virtual_nodes import LEASE_NAMESPACE
from mcs.names import EXEC_ROLE, Keys, format_stand_in_namespace
from mcs.settings import SOURCE, TARGET

CERT_CONTROLLER: Final = "mcs-cert-controller"
SOURCE_AND_TARGET: Final = (SOURCE, TARGET)


def build_agent_rbac(
    namespace: str, keys: Keys, roles: Sequence[str] = SOURCE_AND_TARGET
) -> list[Json]:
    """Build the RBAC roles and bindings of the agent for a cluster with the given `roles`.

    The ClusterRole for opted-in namespaces has no binding here, because the agent binds it in each
    such namespace.
    """
    objects: list[Json] = []
    account = build_account_subject(AGENT_APP, namespace)
    needed = [
        permission for permission in list_agent_permissions(keys) if {*permission.roles} <= {*roles}
    ]
    for scope in PermissionScope:
        rules = [build_rule(permission) for permission in needed if permission.scope is scope]
        match scope:
            case PermissionScope.OPTED_IN:
                objects.append(_build_role("ClusterRole", {"name": COPIES_ROLE}, rules))
            case PermissionScope.ADMIN_BOUND if rules:
                objects.append(_build_role("ClusterRole", {"name": EXEC_ROLE}, rules))
            case PermissionScope.CLUSTER:
                objects += build_role_with_binding(AGENT_APP, rules, account)
            case PermissionScope.OWN_NAMESPACE:
                objects += build_role_with_binding(AGENT_APP, rules, account, within=namespace)
            case PermissionScope.NODE_LEASES if rules:
                objects += build_role_with_binding(
                    AGENT_APP, rules, account, within=LEASE_NAMESPACE
                )
            case PermissionScope.STAND_INS if rules:
                stand_ins = format_stand_in_namespace(namespace)
                objects += build_role_with_binding(AGENT_APP, rules, account, within=stand_ins)
            case _:
                pass
    return objects


def build_rule(permission: Permission) -> Json:
    """Build the RBAC rule for a permission."""
    rule: Json = {
        "apiGroups": [permission.group],
        "resources": list(permission.resources),
        "verbs": list(permission.verbs),
    }
    return rule | {"resourceNames": list(permission.names)} if permission.names else rule


def build_account_subject(name: str, namespace: str) -> Json:
    """Build the subject of an RBAC binding for a ServiceAccount."""
    return {"kind": "ServiceAccount", "name": name, "namespace": namespace}


def build_role_with_binding(
    name: str, rules: Iterable[Json], subject: Json, *, within: str = ""
) -> list[Json]:
    """Build a role and the binding that grants the role to `subject`.

    The role is a Role in the namespace `within`, or a ClusterRole if `within` is empty.
    """
    kind = "Role" if within else "ClusterRole"
    binding = build_binding(kind, name, subject, within=within)
    return [_build_role(kind, cast(Json, binding["metadata"]), rules), binding]


def build_binding(role_kind: str, role: str, subject: Json, *, within: str = "") -> Json:
    """Build the binding that grants a role to `subject`, with the same name as the role.

    The result is a RoleBinding in the namespace `within`, or a ClusterRoleBinding if `within` is
    empty.
    """
    return {
        "apiVersion": f"{RBAC_GROUP}/v1",
        "kind": "RoleBinding" if within else "ClusterRoleBinding",
        "metadata": {"name": role, "namespace": within} if within else {"name": role},
        "roleRef": {"apiGroup": RBAC_GROUP, "kind": role_kind, "name": role},
        "subjects": [subject],
    }


def _build_role(kind: str, metadata: Json, rules: Iterable[Json]) -> Json:
    return {
        "apiVersion": f"{RBAC_GROUP}/v1",
        "kind": kind,
        "metadata": metadata,
        "rules": list(rules),
    }
