"""The objects that let the users of a source cluster query mcs with only their kubeconfig."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from mcs.admission.placement_queries import (
    QUERY_PLURAL,
    build_query_policy,
    get_placement_query_kind,
)
from mcs.deployment.delegate_sets import build_crd
from mcs.deployment.permissions import RBAC_GROUP
from mcs.deployment.rbac import build_role_with_binding
from mcs.kubernetes.json_data import Json, get_dict
from mcs.names import Keys

QUERIES_ROLE: Final = "mcs-queries"
ALL_USERS: Final = "system:authenticated"


def build_placement_query_objects(keys: Keys, groups: Sequence[str] = ()) -> list[Json]:
    """Build the PlacementQuery CRD, its admission policy, and the ClusterRole for `kubectl mcs`.

    The role comes last in the list, so that the admission policy is applied before any user is
    allowed to create a PlacementQuery. The role is bound to `groups`, or else to all users.
    """
    rule: Json = {"apiGroups": [keys.domain], "resources": [QUERY_PLURAL], "verbs": ["create"]}
    subjects: list[Json] = [
        {"apiGroup": RBAC_GROUP, "kind": "Group", "name": name} for name in groups or [ALL_USERS]
    ]
    role, binding = build_role_with_binding(QUERIES_ROLE, [rule], subjects[0])
    binding["subjects"] = subjects
    return [_build_placement_query_crd(keys), *build_query_policy(keys), role, binding]


def is_query_binding(manifest: Json) -> bool:
    """Return whether a manifest is the ClusterRoleBinding that lets users run `kubectl mcs`."""
    name = get_dict(manifest, "metadata")["name"]
    return (manifest["kind"], name) == ("ClusterRoleBinding", QUERIES_ROLE)


def _build_placement_query_crd(keys: Keys) -> Json:
    spec = {
        "podNamespace": "The namespace that the query is about. Empty means all namespaces.",
        "command": "The type of the query.",
        "arguments": "The encoded arguments of the query.",
    }
    status = {
        "answer": "The encoded answer, if the query succeeded.",
        "reason": "The type of the error, if the query failed.",
        "message": "The error message, if the query failed.",
    }
    schema: Json = {
        "type": "object",
        "description": "A question about pods, which `kubectl mcs` sends as a dry run. "
        "A PlacementQuery is never stored.",
        "required": ["spec"],
        "properties": {
            "spec": _build_object_of_strings(spec) | {"required": ["podNamespace", "command"]},
            "status": _build_object_of_strings(status),
        },
    }
    return build_crd(get_placement_query_kind(keys), schema)


def _build_object_of_strings(descriptions: dict[str, str]) -> Json:
    fields = {name: {"type": "string", "description": text} for name, text in descriptions.items()}
    return {"type": "object", "properties": fields}
