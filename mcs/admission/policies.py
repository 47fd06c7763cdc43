"""Admission policies for proxies, delegates and virtual nodes, and builders for policies and CEL.

The policies keep users from creating pods that mcs would mistake for its own, and keep controllers
from deleting a virtual node whose pods may still run. They run inside the API server, so they also
apply while no agent runs. `mcs manifests agent` prints them, and the agent has no permission to
change them.

The API server converts a pod again for each list of expressions. Selectors and match conditions
therefore exclude almost all pods, and validations see only the forbidden cases. With the checks in
the validations instead, the policies took a sixth of the API server's CPU during a burst of pods.

In the `cel_` functions, `variable` is a CEL variable such as `object` or `oldObject`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from mcs.admission.not_elected import OPT_OUT_VALUES
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.nodes.virtual_nodes import VIRTUAL_NODE_LABELS
from mcs.kubernetes.pods import tolerations
from mcs.names import (
    GATE,
    NAMESPACE_ENABLED,
    NAMESPACE_LABEL,
    PROVIDER,
    SCHEDULER_NAME,
    VIRTUAL_NODE_PREFIX,
    VIRTUAL_NODE_TAINT,
    Keys,
    format_waiting_mark,
)

PROXIES_POLICY: Final = "mcs-proxies"
DELEGATES_POLICY: Final = "mcs-delegates"
NODES_POLICY: Final = "mcs-virtual-nodes"

ADMISSION_API: Final = "admissionregistration.k8s.io/v1"
OPTED_IN_SELECTOR: Final[Json] = {"matchLabels": {NAMESPACE_LABEL: NAMESPACE_ENABLED}}
NOT_OPTED_IN_SELECTOR: Final[Json] = {
    "matchExpressions": [
        {"key": NAMESPACE_LABEL, "operator": "NotIn", "values": [NAMESPACE_ENABLED]}
    ]
}


def build_proxy_namespace_policy() -> Json:
    """Build the policy that refuses proxy-like pods in namespaces where mcs is not enabled."""
    return build_admission_policy(
        PROXIES_POLICY,
        rules=[build_resource_rule(["CREATE"], ["pods"])],
        conditions={
            "is-a-proxy": (
                f"{build_cel_is_gated('object')} || ({build_cel_is_ungated_proxy('object')})"
            )
        },
        validations=[
            build_refusing_validation(
                f"this pod looks like a proxy, but mcs is not enabled in its namespace. Label the "
                f"namespace with {NAMESPACE_LABEL}={NAMESPACE_ENABLED}, or remove "
                f"spec.schedulerName, the scheduling gate {GATE} and the toleration of "
                f"{VIRTUAL_NODE_TAINT} from the pod"
            )
        ],
        namespaces=NOT_OPTED_IN_SELECTOR,
    )


def build_delegate_labels_policy(user: str, keys: Keys) -> Json:
    """Build the policy that lets only the agent's `user` write the labels that mark delegates."""
    labels = [keys.proxy_uid_label, keys.attempt_label, keys.source_label]
    changed = " || ".join(
        f"{build_cel_label_value('object', key)} != {build_cel_label_value('oldObject', key)}"
        for key in labels
    )
    return build_admission_policy(
        DELEGATES_POLICY,
        rules=[build_resource_rule(["CREATE", "UPDATE"], ["pods", "pods/status"])],
        conditions={
            "not-by-mcs": (
                f"request.userInfo.username != {quote_cel(user)} && "
                f"(request.operation == 'CREATE' || {changed})"
            )
        },
        validations=[
            build_refusing_validation(
                f"only mcs writes the labels {', '.join(labels)}, which link a delegate to its "
                f"proxy. Leave them unchanged on an existing pod, and remove them from the "
                f"manifest of a new pod"
            )
        ],
        objects={"matchExpressions": [{"key": keys.proxy_uid_label, "operator": "Exists"}]},
    )


def build_virtual_node_deletion_policy(agent_user: str) -> Json:
    """Build the policy that lets only `agent_user` delete a virtual node without `--force`.

    Kubernetes deletes the pods of a missing node, and mcs then deletes their delegates. Cloud
    controllers delete nodes that are not ready, and do so under many different user names. They
    never set a grace period, which has no other meaning for nodes, so a grace period of zero
    identifies a deliberate deletion.

    The policy also protects a node that is Ready, because a node stays Ready for about 50 seconds
    after the agent that would recreate it has stopped.
    """
    is_agent = f"request.userInfo.username == {quote_cel(agent_user)}"
    forced = "request.options.?gracePeriodSeconds.orValue(-1) == 0"
    return build_admission_policy(
        NODES_POLICY,
        rules=[build_resource_rule(["DELETE"], ["nodes"], scope="Cluster")],
        conditions={"not-forced": f"!({is_agent}) && !({forced})"},
        validations=[
            build_refusing_validation(
                "deleting this virtual node would delete its pods, which may still be running in "
                "the target cluster. To stop using that cluster, cordon the node or run `mcs "
                "cluster remove`. To delete the node anyway, add --force"
            )
        ],
        objects={"matchLabels": dict(VIRTUAL_NODE_LABELS)},
    )


def build_admission_policy(
    name: str,
    *,
    rules: Sequence[Json],
    conditions: Mapping[str, str],
    validations: Sequence[Json],
    variables: Mapping[str, str] | None = None,
    namespaces: Json | None = None,
    objects: Json | None = None,
) -> Json:
    """Build a ValidatingAdmissionPolicy.

    Args:
        name: The name of the policy.
        rules: The resource rules, from `build_resource_rule`.
        conditions: The match conditions, as CEL expressions by name.
        validations: The validations, from `build_refusing_validation`.
        variables: The variables, as CEL expressions by name.
        namespaces: A label selector for namespaces.
        objects: A label selector for objects.
    """
    return {
        "apiVersion": ADMISSION_API,
        "kind": "ValidatingAdmissionPolicy",
        "metadata": {"name": name},
        "spec": {
            "failurePolicy": "Fail",
            "matchConstraints": {
                "matchPolicy": "Equivalent",
                "namespaceSelector": namespaces or {},
                "objectSelector": objects or {},
                "resourceRules": list(rules),
            },
            "matchConditions": build_named_cel_expressions(conditions),
            "variables": build_named_cel_expressions(variables or {}),
            "validations": list(validations),
        },
    }


def build_non_delegate_selector(keys: Keys) -> Json:
    """Build a label selector that excludes delegates, which is much cheaper than a CEL condition.

    Users cannot hide a pod behind the label, because only the agent may set it.
    """
    return {"matchExpressions": [{"key": keys.proxy_uid_label, "operator": "DoesNotExist"}]}


def build_policy_binding(name: str, action: str = "Deny") -> Json:
    """Build the binding that applies a policy to the whole cluster, to `Deny` or to `Warn`."""
    return {
        "apiVersion": ADMISSION_API,
        "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": {"name": name},
        "spec": {"policyName": name, "validationActions": [action]},
    }


def build_refusing_validation(message: str, *, unless: str = "false") -> Json:
    """Build a validation that refuses a request with status 403 if the CEL `unless` is false."""
    return {"expression": unless, "message": message, "reason": "Forbidden"}


def build_named_cel_expressions(expressions: Mapping[str, str]) -> list[Json]:
    """Convert a dict of CEL expressions into the `name` and `expression` list that policies use."""
    return [{"name": name, "expression": text} for name, text in expressions.items()]


def build_resource_rule(
    operations: Sequence[str],
    resources: Sequence[str],
    *,
    group: str = "",
    scope: str = "Namespaced",
) -> Json:
    """Build a resource rule for a policy or a webhook."""
    return {
        "apiGroups": [group],
        "apiVersions": ["v1"],
        "operations": list(operations),
        "resources": list(resources),
        "scope": scope,
    }


def build_cel_is_ungated_proxy(variable: str) -> str:
    """Return CEL that is true if a pod's toleration and scheduling fields mark it as a proxy.

    This is the CEL version of `proxy.is_proxy_spec`, without its check of the scheduling gate.
    """
    spec = f"{variable}.spec"
    # Compare every field of the toleration with the toleration that mcs gives to proxies. With a
    # looser match, the policies would mistake a pod with a similar toleration for a proxy. A user
    # could then change that pod into a real proxy and bypass the admission checks.
    is_ours = " && ".join(
        f"t.?{field}.orValue('') == {quote_cel(str(value))}"
        for field, value in tolerations.PROXY_TOLERATIONS[0].items()
    )
    # This is the CEL version of `ownership.contains_broad_toleration`.
    taint = quote_cel(VIRTUAL_NODE_TAINT)
    is_broad = (
        "t.?effect.orValue('') in ['', 'NoSchedule'] && (t.?operator.orValue('') == 'Exists' ? "
        f"t.?key.orValue('') in ['', {taint}] : "
        f"t.?key.orValue('') == {taint} && t.?value.orValue('') == {quote_cel(PROVIDER)})"
    )
    declared = f"{spec}.?tolerations.orValue([])"
    return (
        f"({spec}.?schedulerName.orValue('') == {quote_cel(SCHEDULER_NAME)} ? "
        f"{declared}.exists(t, {is_broad}) : "
        f"{_cel_is_for_virtual_node(variable)} && {declared}.exists(t, {is_ours}))"
    )


def build_cel_is_marked_proxy(variable: str, keys: Keys) -> str:
    """Return CEL that is true if the agent has marked a pod and sent it to a virtual node.

    This also matches a proxy that has lost the toleration of mcs to a broad toleration.
    """
    mark = build_cel_annotation_value(variable, keys.placement_annotation)
    expected = f"{variable}.metadata.uid + {quote_cel(format_waiting_mark(''))}"
    return f"({_cel_is_for_virtual_node(variable)} && {mark} == {expected})"


def _cel_is_for_virtual_node(variable: str) -> str:
    """Return CEL that is true if a pod selects virtual nodes or is bound to a virtual node."""
    selected = f"{variable}.spec.?nodeSelector[?{quote_cel(VIRTUAL_NODE_TAINT)}].orValue('')"
    return (
        f"({selected} == {quote_cel(PROVIDER)} || "
        f"{variable}.spec.?nodeName.orValue('').startsWith({quote_cel(VIRTUAL_NODE_PREFIX)}))"
    )


def build_cel_is_gated(variable: str) -> str:
    """Return a CEL expression that is true if a pod has the scheduling gate of mcs."""
    return f"{variable}.spec.?schedulingGates.orValue([]).exists(g, g.name == {quote_cel(GATE)})"


def build_cel_is_elected(metadata: str, keys: Keys) -> str:
    """Return CEL that is true if the metadata at a CEL path has an enabled `elect` annotation.

    This is the CEL version of `has_elect_annotation`.
    """
    elect, declined = (
        quote_cel(keys.elect_annotation),
        ", ".join(map(quote_cel, sorted(OPT_OUT_VALUES))),
    )
    return (
        f"has({metadata}.annotations) && {elect} in {metadata}.annotations && "
        f"!({metadata}.annotations[{elect}].trim().lowerAscii() in [{declined}])"
    )


def build_cel_is_administrator(policy: str) -> str:
    """Return CEL that is true if the requesting user could bypass a policy by deleting it."""
    return (
        "authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicies')"
        f".name({quote_cel(policy)}).check('delete').allowed()"
    )


def build_cel_label_value(variable: str, key: str) -> str:
    """Return a CEL expression for a label's value, which is empty if the label is missing."""
    return f"{variable}.metadata.?labels[?{quote_cel(key)}].orValue('')"


def build_cel_annotation_value(variable: str, key: str) -> str:
    """Return a CEL expression for an annotation's value, which is empty if it is missing."""
    return f"{variable}.metadata.?annotations[?{quote_cel(key)}].orValue('')"


def build_cel_has_annotation(variable: str, key: str) -> str:
    """Return a CEL expression that is true if an object has an annotation."""
    return f"{variable}.metadata.?annotations[?{quote_cel(key)}].hasValue()"


def build_cel_annotation_changed(key: str) -> str:
    """Return a CEL expression that is true if an update adds, changes or removes an annotation."""
    return _build_cel_entry_changed("annotations", key)


def build_cel_label_changed(key: str) -> str:
    """Return a CEL expression that is true if an update adds, changes or removes a label."""
    return _build_cel_entry_changed("labels", key)


def _build_cel_entry_changed(field: str, key: str) -> str:
    old, new = (
        f"{variable}.metadata.?{field}[?{quote_cel(key)}]" for variable in ("oldObject", "object")
    )
    return f"{new} != {old}"


def quote_cel(value: str) -> str:
    """Quote a value as a CEL string literal."""
    return "'" + value.replace("\\", "\\\\").replace("'", "\\'") + "'"
