"""The description of an RBAC permission, and the names that RBAC objects of mcs share."""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum
from typing import Final, NamedTuple

AGENT_APP: Final = "mcs-agent"
WEBHOOK_SECRET: Final = "mcs-webhook"  # noqa: S105 (a Secret's name)
RBAC_GROUP: Final = "rbac.authorization.k8s.io"
ADMISSION_GROUP: Final = "admissionregistration.k8s.io"
COORDINATION_GROUP: Final = "coordination.k8s.io"


class PermissionScope(Enum):
    """The namespaces in which a permission applies. The values complete headings of the manual."""

    CLUSTER = "the whole cluster"
    OPTED_IN = "enabled namespaces"
    ADMIN_BOUND = "namespaces where you allow kubectl exec"
    OWN_NAMESPACE = "the namespace of mcs"
    NODE_LEASES = "kube-node-lease"
    STAND_INS = "the namespace of stand-in pods"


class Permission(NamedTuple):
    """An RBAC rule of the agent, with its documentation.

    Attributes:
        scope: The namespaces in which the permission applies.
        resources: The resources, which all belong to `group`.
        verbs: The allowed verbs.
        reason: The purpose for which the agent needs the permission.
        limited_by: The admission policies that restrict the permission, separated by commas.
        group: The API group of the resources.
        names: If not empty, the permission applies only to objects with these names.
        roles: A cluster needs the permission only if it has all of these roles. A cluster that runs
            a relay has the additional role `RELAY`.
    """

    scope: PermissionScope
    resources: Sequence[str]
    verbs: Sequence[str]
    reason: str
    limited_by: str = ""
    group: str = ""
    names: Sequence[str] = ()
    roles: Sequence[str] = ()
