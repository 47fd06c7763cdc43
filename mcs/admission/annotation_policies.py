"""Admission policies that protect the annotations that mcs trusts on pods.

Targets authorize a pod by its creator, and `mcs usage` charges the creator. The placement
annotation makes an agent report an ordinary pod as a local pod. No mark identifies an elected pod
during its whole life, and a user could remove such a mark first. These policies therefore apply to
every pod in every namespace.
"""

from __future__ import annotations

from typing import Final

from mcs.admission.hold_policy import build_cel_hold_changed
from mcs.admission.policies import (
    build_admission_policy,
    build_cel_annotation_changed,
    build_cel_annotation_value,
    build_refusing_validation,
    build_resource_rule,
    quote_cel,
)
from mcs.kubernetes.json_data import Json
from mcs.names import Keys

ANNOTATIONS_POLICY: Final = "mcs-annotations"
BINDINGS_POLICY: Final = "mcs-bindings"


def build_annotations_policy(agent_user: str, keys: Keys) -> Json:
    """Build the policy that stops users from forging a pod's creator and placement annotations.

    A new pod may name only the user who creates it, whether or not the webhook was called. After
    that, only the user `agent_user` may change the annotations. A new pod may have a placement
    annotation, because the annotation has no effect unless it contains the pod's own UID.
    """
    # This is the CEL version of `Creator.to_annotations`.
    groups = r"request.userInfo.?groups.orValue([]).filter(g, !g.contains('\n')).join('\n')"
    names_another_user = " || ".join(
        f"!({build_cel_annotation_value('object', key)} in ['', {actual}])"
        for key, actual in (
            (keys.creator_annotation, "request.userInfo.username"),
            (keys.creator_groups_annotation, groups),
        )
    )
    protected = (*keys.get_creator_annotation_keys(), keys.placement_annotation)
    changed = " || ".join(map(build_cel_annotation_changed, protected))
    # A status update can change labels too. The gate policy protects the hold label in all other
    # updates, but running a second policy for every status update would slow the API server down.
    drops_hold = f"request.?subResource.orValue('') == 'status' && {build_cel_hold_changed(keys)}"
    return build_admission_policy(
        ANNOTATIONS_POLICY,
        rules=[build_resource_rule(["CREATE", "UPDATE"], ["pods", "pods/status"])],
        conditions={
            "not-by-mcs": (
                f"request.userInfo.username != {quote_cel(agent_user)} && "
                f"(request.operation == 'CREATE' ? ({names_another_user}) : "
                f"({changed} || ({drops_hold})))"
            )
        },
        validations=[
            build_refusing_validation(
                f"only mcs changes the label {keys.hold_label}. Leave the label unchanged",
                unless=f"!({drops_hold})",
            ),
            build_refusing_validation(
                f"only mcs writes the annotations {', '.join(protected)}. Leave them unchanged on "
                f"an existing pod, and remove them from the manifest of a new pod"
            ),
        ],
    )


def build_pod_binding_admission_policy(agent_user: str, keys: Keys) -> Json:
    """Build the policy that refuses Bindings with the annotations or labels that mcs trusts.

    The API server copies the annotations of a Binding to the pod, and newer versions also copy the
    labels. The policies for pods do not see that change.
    """
    protected = {
        "annotations": (*keys.get_creator_annotation_keys(), keys.placement_annotation),
        "labels": (keys.proxy_uid_label, keys.attempt_label, keys.source_label, keys.hold_label),
    }
    has_protected_key = " || ".join(
        f"object.metadata.?{field}[?{quote_cel(key)}].hasValue()"
        for field, names in protected.items()
        for key in names
    )
    listed = " and ".join(f"the {field} {', '.join(names)}" for field, names in protected.items())
    return build_admission_policy(
        BINDINGS_POLICY,
        rules=[build_resource_rule(["CREATE"], ["pods/binding", "bindings"])],
        conditions={
            "not-by-mcs": (
                f"request.userInfo.username != {quote_cel(agent_user)} && ({has_protected_key})"
            )
        },
        validations=[
            build_refusing_validation(f"only mcs writes {listed}. Remove them from the Binding")
        ],
    )
