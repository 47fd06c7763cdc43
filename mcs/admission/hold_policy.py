"""The admission policy that refuses to bind a held pod to a node.

A proxy that waits without its scheduling gate can be bound by a scheduler of its source at any
time. Before another cluster creates a delegate for such a pod, the agent sets the hold label, so
that the pod cannot run twice. Unlike a binding to a virtual node, a hold can be undone.

A Binding does not contain its pod, so the held pods of the namespace are the parameters of the
policy. The API server reads them from a cache. The agent therefore verifies each hold with a dry
run before it relies on the hold.
"""

from __future__ import annotations

from typing import Final, cast

from mcs.admission.policies import (
    build_admission_policy,
    build_cel_label_changed,
    build_cel_label_value,
    build_policy_binding,
    build_refusing_validation,
    build_resource_rule,
)
from mcs.kubernetes.json_data import Json
from mcs.names import Keys

HOLD_POLICY: Final = "mcs-hold"
HOLD_MESSAGE: Final = "mcs holds this pod, because the pod may start in another cluster"
"""The beginning of the policy's message, by which the agent recognizes a refusal."""


def build_hold_policy(keys: Keys) -> list[Json]:
    """Build the policy that refuses Bindings for held pods, and the binding of that policy.

    The policy skips a Binding that has the hold label itself. Only the agent may send such a
    Binding (see `build_pod_binding_admission_policy`).
    """
    is_held = f"params.metadata.name == object.metadata.name && {build_cel_is_held('params', keys)}"
    policy = build_admission_policy(
        HOLD_POLICY,
        rules=[build_resource_rule(["CREATE"], ["pods/binding", "bindings"])],
        conditions={"is-held": is_held},
        validations=[
            build_refusing_validation(
                f"{HOLD_MESSAGE} or must stay off reserved nodes. mcs ends the hold when the pod "
                "may run in this cluster"
            )
        ],
        objects={"matchExpressions": [{"key": keys.hold_label, "operator": "DoesNotExist"}]},
    )
    cast(Json, policy["spec"])["paramKind"] = {"apiVersion": "v1", "kind": "Pod"}
    binding = build_policy_binding(HOLD_POLICY)
    cast(Json, binding["spec"])["paramRef"] = {
        "selector": {"matchExpressions": [{"key": keys.hold_label, "operator": "Exists"}]},
        "parameterNotFoundAction": "Allow",
    }
    return [policy, binding]


def build_cel_is_held(variable: str, keys: Keys) -> str:
    """Return CEL that is true if a pod is held. This is the CEL version of `find_hold`."""
    value = build_cel_label_value(variable, keys.hold_label)
    return f"{value}.startsWith({variable}.metadata.uid + '.')"


def build_cel_hold_changed(keys: Keys) -> str:
    """Return a CEL expression that matches updates that add, change or remove the hold label."""
    return build_cel_label_changed(keys.hold_label)
