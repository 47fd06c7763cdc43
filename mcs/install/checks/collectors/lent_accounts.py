"""Finds the lent ServiceAccounts that have permissions outside their own namespace."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Final

from mcs.deployment.permissions import RBAC_GROUP
from mcs.errors import Forbidden
from mcs.kubernetes.consent import list_targets_of_accounts, list_targets_of_object
from mcs.kubernetes.kinds import SERVICE_ACCOUNTS, CamelCaseStruct, Kind, Metadata, Object
from mcs.ports import Cluster

_DEFAULT_BINDING_LABEL: Final = "kubernetes.io/bootstrapping"
"""The label of the bindings that every cluster has, such as the binding for API discovery."""


class RbacSubject(CamelCaseStruct, frozen=True, kw_only=True):
    """A user, group or ServiceAccount to which a binding grants a role."""

    kind: str = ""
    name: str = ""
    namespace: str = ""


class RbacBinding(Object, frozen=True, kw_only=True):
    """A RoleBinding or ClusterRoleBinding."""

    subjects: tuple[RbacSubject, ...] | None = None


BINDING_KINDS: Final = (
    Kind(
        RbacBinding,
        "ClusterRoleBinding",
        "clusterrolebindings",
        api=f"{RBAC_GROUP}/v1",
        namespaced=False,
    ),
    Kind(RbacBinding, "RoleBinding", "rolebindings", api=f"{RBAC_GROUP}/v1"),
)


async def find_far_reaching_lent_accounts(
    cluster: Cluster, namespace_labels: Mapping[str, Mapping[str, str]]
) -> dict[tuple[str, str], tuple[str, ...]]:
    """Return the bindings that give lent accounts permissions outside their namespace.

    The keys are the namespace and name of each account. The result is empty if the caller may not
    list accounts and bindings.
    """
    try:
        lent = [
            account.metadata
            for account in (await cluster.list(SERVICE_ACCOUNTS)).items
            if list_targets_of_object(account.metadata.labels)
            or list_targets_of_accounts(namespace_labels.get(account.metadata.namespace))
        ]
        if not lent:
            return {}
        lists = await asyncio.gather(*(cluster.list(kind) for kind in BINDING_KINDS))
    except Forbidden:
        return {}
    bindings = [binding for listed in lists for binding in listed.items]
    return {
        (account.namespace, account.name): found
        for account in lent
        if (found := tuple(_describe(item) for item in bindings if _reaches_beyond(item, account)))
    }


def _reaches_beyond(binding: RbacBinding, account: Metadata) -> bool:
    """Return whether a binding grants an account permissions outside the account's namespace."""
    metadata, namespace = binding.metadata, account.namespace
    if metadata.namespace == namespace:
        return False
    subjects = {
        RbacSubject(kind="ServiceAccount", name=account.name, namespace=namespace),
        RbacSubject(kind="User", name=f"system:serviceaccount:{namespace}:{account.name}"),
        RbacSubject(kind="Group", name=f"system:serviceaccounts:{namespace}"),
    }
    if _DEFAULT_BINDING_LABEL not in (metadata.labels or {}):
        subjects.add(RbacSubject(kind="Group", name="system:serviceaccounts"))
    return not subjects.isdisjoint(binding.subjects or ())


def _describe(binding: RbacBinding) -> str:
    namespace, name = binding.metadata.namespace, binding.metadata.name
    return f"RoleBinding {namespace}/{name}" if namespace else f"ClusterRoleBinding {name}"
