"""The objects that a target needs so that Argo Workflows steps can report their outputs."""

from __future__ import annotations

from collections.abc import Sequence

from mcs.deployment.delegate_sets import build_crd
from mcs.deployment.permissions import RBAC_GROUP
from mcs.deployment.rbac import build_role_with_binding
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.objects.task_results import RESULTS_ROLE, TASK_RESULTS


def build_argo_task_result_objects(
    namespaces: Sequence[str], *, definitions: bool = True
) -> list[Json]:
    """Build the RBAC objects and the CRD for Argo's WorkflowTaskResults.

    Args:
        namespaces: The namespaces whose service accounts may write results.
        definitions: Whether to include the CRD. Omit it if Argo is installed in the target.
    """
    schema: Json = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    return [
        *([build_crd(TASK_RESULTS, schema)] if definitions else []),
        *(manifest for namespace in namespaces for manifest in _build_results_role(namespace)),
    ]


def _build_results_role(namespace: str) -> list[Json]:
    """Build a Role and binding that let a namespace's service accounts write Argo task results."""
    name = f"system:serviceaccounts:{namespace}"
    rule: Json = {
        "apiGroups": [TASK_RESULTS.group],
        "resources": [TASK_RESULTS.plural],
        "verbs": ["create", "patch"],
    }
    accounts: Json = {"apiGroup": RBAC_GROUP, "kind": "Group", "name": name}
    return build_role_with_binding(RESULTS_ROLE, [rule], accounts, within=namespace)
