"""The admission policy that refuses changes to a proxy that mcs cannot apply to its delegate."""

from __future__ import annotations

from typing import Final

from mcs.admission.hold_policy import build_cel_is_held
from mcs.admission.policies import (
    build_admission_policy,
    build_cel_is_gated,
    build_cel_is_marked_proxy,
    build_cel_is_ungated_proxy,
    build_refusing_validation,
    build_resource_rule,
    quote_cel,
)
from mcs.kubernetes.json_data import Json
from mcs.names import Keys

CHANGES_POLICY: Final = "mcs-changes"

_DEBUG: Final = "ephemeralcontainers"
_RESIZE: Final = "resize"
# `_DEBUG`, `_RESIZE` and `_ELECTION` are keys of `_MESSAGES`. The first two are names of pod
# subresources. `_ELECTION` is not a subresource, and stands for an update that tries to turn an
# existing pod into a proxy.
_ELECTION: Final = "election"
_SUBRESOURCE: Final = "(has(request.subResource) ? request.subResource : '')"
_MESSAGES: Final = {
    _DEBUG: "cannot add a debug container to an elected pod that has no node yet. Wait until the "
    "pod has started",
    _RESIZE: "cannot resize an elected pod that has no node yet. Wait until the pod has started, "
    "or create it again with the new resources",
    _ELECTION: "pods are elected when they are created, so an existing pod cannot become a proxy. "
    "Delete the pod, and create it again",
    "": "an elected pod that has a node stays in its cluster. Delete the pod, and create it again "
    "with the new annotation",
}
"""The refusal message for each subresource. The empty key stands for the pod itself."""


def build_unsupported_changes_policy(keys: Keys) -> Json:
    """Build the policy that refuses the changes to a pod that mcs cannot support.

    The policy refuses ephemeral containers and resizing while the scheduler may still place a
    proxy, changes to the election annotations of a bound proxy, and the toleration that would turn
    an existing pod into a proxy.

    mcs applies all other changes that Kubernetes allows to the delegate (see `delegate_patches`).
    """
    elect, cluster = quote_cel(keys.elect_annotation), quote_cel(keys.clustername_annotation)
    elected_again = (
        f"has(oldObject.spec.nodeName) && ({_cel_annotation_as_list('object', elect)} != "
        f"{_cel_annotation_as_list('oldObject', elect)} || "
        f"{_cel_annotation_as_list('object', cluster)} != "
        f"{_cel_annotation_as_list('oldObject', cluster)})"
    )
    was_proxy, is_proxy = (
        f"{build_cel_is_gated('oldObject')} || {build_cel_is_ungated_proxy('oldObject')}",
        build_cel_is_ungated_proxy("object"),
    )
    was_proxy += f" || {build_cel_is_marked_proxy('oldObject', keys)}"
    # A held pod counts as a proxy, because its delegate may exist.
    was_proxy += f" || (!has(oldObject.spec.nodeName) && {build_cel_is_held('oldObject', keys)})"
    return build_admission_policy(
        CHANGES_POLICY,
        rules=[build_resource_rule(["UPDATE"], ["pods", f"pods/{_DEBUG}", f"pods/{_RESIZE}"])],
        variables={"change": f"({was_proxy}) ? {_SUBRESOURCE} : {quote_cel(_ELECTION)}"},
        conditions={
            "cannot-be-carried-over": (
                f"({was_proxy}) ? ({_SUBRESOURCE} != '' ? !has(oldObject.spec.nodeName) : "
                f"({elected_again})) : ({is_proxy})"
            )
        },
        validations=[
            build_refusing_validation(message, unless=f"variables.change != {quote_cel(change)}")
            for change, message in _MESSAGES.items()
        ],
    )


def _cel_annotation_as_list(variable: str, key: str) -> str:
    """Return CEL for an annotation as a list, so that an empty value differs from a missing one."""
    is_present = f"has({variable}.metadata.annotations) && {key} in {variable}.metadata.annotations"
    return f"({is_present} ? [{variable}.metadata.annotations[{key}]] : [])"
