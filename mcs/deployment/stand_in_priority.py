"""The PriorityClass of stand-in pods, and the admission policy that reserves it for them."""

from __future__ import annotations

from typing import Final

from mcs.admission.policies import (
    build_admission_policy,
    build_policy_binding,
    build_refusing_validation,
    build_resource_rule,
    quote_cel,
)
from mcs.kubernetes.json_data import Json
from mcs.networking.stand_ins import STAND_IN_PRIORITY_CLASS

_POLICY: Final = "mcs-stand-in-priority"
# This is the highest value that Kubernetes allows outside of its own classes.
_PRIORITY: Final = 1_000_000_000


def build_stand_in_priority_objects(namespace: str) -> list[Json]:
    """Build a PriorityClass that only the pods in `namespace` may use."""
    name = STAND_IN_PRIORITY_CLASS
    policy = build_admission_policy(
        _POLICY,
        rules=[build_resource_rule(["CREATE"], ["pods"])],
        conditions={
            "is-not-a-stand-in": (
                f"object.spec.?priorityClassName.orValue('') == {quote_cel(name)} && "
                f"request.namespace != {quote_cel(namespace)}"
            )
        },
        validations=[
            build_refusing_validation(
                f"the PriorityClass {name} is reserved for the stand-in pods of mcs. Use another "
                "priorityClassName"
            )
        ],
    )
    priority_class: Json = {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": name},
        "value": _PRIORITY,
        # Any user's pod can get a stand-in, so preemption would let any user evict other pods.
        "preemptionPolicy": "Never",
        "description": "For the pods that forward connections to remote pods.",
    }
    return [policy, build_policy_binding(_POLICY), priority_class]
