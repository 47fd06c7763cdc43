"""Admission policies that keep the scheduling gate and the finalizer of mcs on a waiting pod.

The delegate of a gated pod may already be running in another cluster, so the pod would run twice
without its gate. Without its finalizer, a deleted pod would disappear at once, and a StatefulSet
would start the replacement while the delegate still runs.

While an agent is running, the webhook restores both (``drops_gate_or_finalizer`` selects these
updates). The policies refuse the updates that the webhook did not correct.
"""

from __future__ import annotations

from typing import Final

from mcs.kubernetes.admission.policies import (
    annotation,
    gated,
    has_annotation,
    literal,
    policy,
    proxy_marks,
    refusal,
    rule,
)
from mcs.kubernetes.json_data import Json
from mcs.names import GATE, Keys

GATE_POLICY: Final = "mcs-gate"
GATE_WARNING_POLICY: Final = "mcs-gate-warning"

_NOT_DELETED: Final = "!has(oldObject.metadata.deletionTimestamp)"
_GATE_REMOVED: Final = f"{_NOT_DELETED} && {gated('oldObject')} && !{gated('object')}"
# A user who may delete the policy could bypass it anyway.
_IS_ADMINISTRATOR: Final = (
    "authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicies')"
    f".name({literal(GATE_POLICY)}).check('delete').allowed()"
)


def gate_policy(agent: str, keys: Keys) -> Json:
    """Build the policy that lets only the user ``agent`` remove the gate and the finalizer.

    An administrator overrides the policy by adding the annotation ``Keys.force_local`` in the same
    request. The policy does not apply to a pod that is being deleted.
    """
    finalizer_removed = _finalizer_removed(keys)
    return policy(
        GATE_POLICY,
        rules=[rule(["UPDATE"], ["pods"])],
        conditions={
            "not-by-mcs": (
                f"request.userInfo.username != {literal(agent)} && "
                f"(({_GATE_REMOVED}) || ({finalizer_removed}))"
            )
        },
        variables={"forced": f"{_forced(keys)} && {_IS_ADMINISTRATOR}"},
        validations=[
            refusal(
                f"this update removes the scheduling gate {GATE}, so the pod could run twice: here "
                f"and in another cluster. Remove only your own gates and keep this gate, or try "
                f"again when the mcs agent is running. To start the pod here without mcs, a "
                f"cluster administrator can add the annotation {keys.force_local}=true in the "
                f"same update",
                unless=f"!({_GATE_REMOVED}) || variables.forced",
            ),
            refusal(
                f"this update removes the finalizer {keys.finalizer} from a pod that may be "
                f"starting in another cluster. Keep the finalizer, or delete the pod first",
                unless=f"!({finalizer_removed}) || variables.forced",
            ),
        ],
    )


def gate_warning_policy(keys: Keys) -> Json:
    """Build the policy that warns an administrator who forces the gate open."""
    return policy(
        GATE_WARNING_POLICY,
        rules=[rule(["UPDATE"], ["pods"])],
        conditions={"forced": f"{_forced(keys)} && {_GATE_REMOVED}"},
        validations=[
            refusal(
                f"this pod may also be running in another cluster until the mcs agent of this "
                f"cluster is back. In the other clusters, delete the pod whose label "
                f"{keys.proxy_uid} is the UID of this pod"
            )
        ],
    )


def drops_gate_or_finalizer(keys: Keys) -> str:
    """Return a CEL expression that matches updates that drop the gate or the finalizer by accident.

    The registration of a webhook does not know the agent's user name, so the expression recognizes
    the agent's patches (``mcs.kubernetes.pods.gate``) by their content. ``gate_policy`` refuses
    such a patch from any other user.
    """
    runs_here = has_annotation("object", keys.placement)
    runs_elsewhere = proxy_marks("object")
    return (
        f"(({_GATE_REMOVED} && !({runs_elsewhere})) || ({_finalizer_removed(keys)})) && "
        f"!{runs_here} && !({_forced(keys)})"
    )


def _finalizer_removed(keys: Keys) -> str:
    """Return a CEL expression that matches the removal of the finalizer from an unbound proxy."""
    old, new = (
        f"({literal(keys.finalizer)} in {place}.metadata.?finalizers.orValue([]))"
        for place in ("oldObject", "object")
    )
    return (
        f"{old} && !{new} && {_NOT_DELETED} && !has(oldObject.spec.nodeName) && "
        f"({gated('oldObject')} || {proxy_marks('oldObject')})"
    )


def _forced(keys: Keys) -> str:
    """Return a CEL expression that matches updates that add the force annotation.

    An annotation that the pod already has does not count, because it may come from a template.
    """
    old, new = (annotation(place, keys.force_local) for place in ("oldObject", "object"))
    return f"{new} == 'true' && {old} != 'true'"
