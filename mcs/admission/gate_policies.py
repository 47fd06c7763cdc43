"""Admission policies that keep the scheduling gate and the finalizer of mcs on a waiting pod.

The delegate of a gated pod may already be running in another cluster, so the pod would run twice
without its gate. Without its finalizer, a deleted pod would disappear at once, and a StatefulSet
would start the replacement while the delegate still runs.

While an agent is running, the webhook restores both (`build_cel_drops_gate_or_finalizer` selects
these updates). The policies refuse the updates that the webhook did not correct.
"""

from __future__ import annotations

from typing import Final

from mcs.admission.hold_policy import build_cel_hold_changed, build_cel_is_held
from mcs.admission.policies import (
    build_admission_policy,
    build_cel_annotation_value,
    build_cel_has_annotation,
    build_cel_is_administrator,
    build_cel_is_gated,
    build_cel_is_marked_proxy,
    build_cel_is_ungated_proxy,
    build_refusing_validation,
    build_resource_rule,
    quote_cel,
)
from mcs.kubernetes.json_data import Json
from mcs.names import GATE, Keys

GATE_POLICY: Final = "mcs-gate"
GATE_WARNING_POLICY: Final = "mcs-gate-warning"

_NOT_DELETED: Final = "!has(oldObject.metadata.deletionTimestamp)"
_GATE_REMOVED: Final = (
    f"{_NOT_DELETED} && {build_cel_is_gated('oldObject')} && !{build_cel_is_gated('object')}"
)
_IS_ADMINISTRATOR: Final = build_cel_is_administrator(GATE_POLICY)


def build_gate_policy(agent_user: str, keys: Keys) -> Json:
    """Build the policy that lets only the user `agent_user` remove the gate, hold and finalizer.

    An administrator overrides the policy by adding the annotation `Keys.force_local_annotation` in
    the same request. The policy does not apply to a pod that is being deleted.
    """
    finalizer_removed = _cel_removes_finalizer(keys)
    hold_changed = build_cel_hold_changed(keys)
    return build_admission_policy(
        GATE_POLICY,
        rules=[build_resource_rule(["UPDATE"], ["pods"])],
        conditions={
            "not-by-mcs": (
                f"request.userInfo.username != {quote_cel(agent_user)} && "
                f"(({_GATE_REMOVED}) || ({finalizer_removed}) || ({hold_changed}))"
            )
        },
        variables={"forced": f"{_cel_forces_local(keys)} && {_IS_ADMINISTRATOR}"},
        validations=[
            build_refusing_validation(
                f"this update removes the scheduling gate {GATE}, so the pod could run twice: "
                "here and in another cluster. Remove only your own gates and keep this gate, or "
                "try again when the mcs agent is running. To start the pod here without mcs, a "
                f"cluster administrator can add the annotation {keys.force_local_annotation}=true "
                "in the same update",
                unless=f"!({_GATE_REMOVED}) || variables.forced",
            ),
            build_refusing_validation(
                f"this update removes the finalizer {keys.proxy_finalizer} from a pod that may be "
                f"starting in another cluster. Keep the finalizer, or delete the pod first",
                unless=f"!({finalizer_removed}) || variables.forced",
            ),
            build_refusing_validation(
                f"only mcs changes the label {keys.hold_label}, which keeps this pod from running "
                "twice: here and in another cluster. Leave the label unchanged. To start the pod "
                "here without mcs, a cluster administrator can add the annotation "
                f"{keys.force_local_annotation}=true in the same update",
                unless=f"!({hold_changed}) || variables.forced",
            ),
        ],
    )


def build_gate_warning_policy(keys: Keys) -> Json:
    """Build the policy that warns an administrator who removes the mcs scheduling gate by force."""
    is_released = f"{_GATE_REMOVED} || {build_cel_hold_changed(keys)}"
    return build_admission_policy(
        GATE_WARNING_POLICY,
        rules=[build_resource_rule(["UPDATE"], ["pods"])],
        conditions={"forced": f"{_cel_forces_local(keys)} && ({is_released})"},
        validations=[
            build_refusing_validation(
                f"this pod may also be running in another cluster until the mcs agent of this "
                f"cluster is back. In the other clusters, delete the pod whose label "
                f"{keys.proxy_uid_label} is the UID of this pod"
            )
        ],
    )


def build_cel_drops_gate_or_finalizer(keys: Keys) -> str:
    """Return CEL that matches updates that drop the gate or the finalizer by accident.

    A webhook configuration does not know the agent's user name, so the expression recognizes the
    agent's patches (`mcs.lifecycle.gate`) by their content. The policy from
    `build_gate_policy` refuses such a patch from any other user.
    """
    is_local = build_cel_has_annotation("object", keys.placement_annotation)
    is_remote = build_cel_is_ungated_proxy("object")
    return (
        f"(({_GATE_REMOVED} && !({is_remote})) || ({_cel_removes_finalizer(keys)})) && "
        f"!{is_local} && !({_cel_forces_local(keys)})"
    )


def _cel_removes_finalizer(keys: Keys) -> str:
    """Return a CEL expression that matches the removal of the finalizer from an unbound proxy."""
    old, new = (
        f"({quote_cel(keys.proxy_finalizer)} in {variable}.metadata.?finalizers.orValue([]))"
        for variable in ("oldObject", "object")
    )
    return (
        f"{old} && !{new} && {_NOT_DELETED} && !has(oldObject.spec.nodeName) && "
        f"({build_cel_is_gated('oldObject')} || {build_cel_is_ungated_proxy('oldObject')} || "
        f"{build_cel_is_marked_proxy('oldObject', keys)} || "
        f"{build_cel_is_held('oldObject', keys)})"
    )


def _cel_forces_local(keys: Keys) -> str:
    """Return a CEL expression that matches updates that add the force annotation.

    An annotation that the pod already has does not count, because it may come from a template.
    """
    old, new = (
        build_cel_annotation_value(variable, keys.force_local_annotation)
        for variable in ("oldObject", "object")
    )
    return f"{new} == 'true' && {old} != 'true'"
