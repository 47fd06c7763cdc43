"""ValidatingAdmissionPolicies: no user makes a pod that mcs takes for its own, and no controller
deletes a virtual node while its pods run.

They run inside the API server, also while no agent runs, and never change: `mcs manifests agent`
prints them, and the agent has no right to write them.

The API server converts a pod again for each list of expressions, so selectors and match conditions
leave out almost all pods, and validations see the forbidden cases only. The other way round,
policies took a sixth of its CPU during a burst of pods.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from mcs.kubernetes.admission.not_elected import DECLINED
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.nodes.virtual_nodes import OURS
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
)

PROXIES_POLICY: Final = "mcs-proxies"
DELEGATES_POLICY: Final = "mcs-delegates"
NODES_POLICY: Final = "mcs-virtual-nodes"

API: Final = "admissionregistration.k8s.io/v1"
OPTED_IN: Final[Json] = {"matchLabels": {NAMESPACE_LABEL: NAMESPACE_ENABLED}}
NOT_OPTED_IN: Final[Json] = {
    "matchExpressions": [
        {"key": NAMESPACE_LABEL, "operator": "NotIn", "values": [NAMESPACE_ENABLED]}
    ]
}


def proxies_policy() -> Json:
    """Refuses new pods that look like proxies in namespaces where no webhook makes them."""
    return policy(
        PROXIES_POLICY,
        rules=[rule(["CREATE"], ["pods"])],
        conditions={"is-a-proxy": f"{gated('object')} || ({proxy_marks('object')})"},
        validations=[
            refusal(
                f"mcs runs no pods of this namespace: label it "
                f"{NAMESPACE_LABEL}={NAMESPACE_ENABLED}, or remove spec.schedulerName, the "
                f"scheduling gate {GATE} and the toleration of {VIRTUAL_NODE_TAINT}"
            )
        ],
        namespaces=NOT_OPTED_IN,
    )


def delegates_policy(user: str, keys: Keys) -> Json:
    """Lets only ``user``, the agent, write the labels by which it knows its delegates."""
    labels = [keys.proxy_uid, keys.attempt, keys.source]
    changed = " || ".join(f"{label('object', key)} != {label('oldObject', key)}" for key in labels)
    return policy(
        DELEGATES_POLICY,
        rules=[rule(["CREATE", "UPDATE"], ["pods", "pods/status"])],
        conditions={
            "not-by-mcs": (
                f"request.userInfo.username != {literal(user)} && "
                f"(request.operation == 'CREATE' || {changed})"
            )
        },
        validations=[
            refusal(
                f"only mcs writes the labels {', '.join(labels)}, which tie a pod to one of "
                f"another cluster: leave them as they are, and out of copies"
            )
        ],
        objects={"matchExpressions": [{"key": keys.proxy_uid, "operator": "Exists"}]},
    )


def nodes_policy() -> Json:
    """Refuses to delete virtual nodes that are not ready, without a grace period of 0.

    Kubernetes deletes the pods of a missing node, and the agent then ends those that run elsewhere.
    Controllers of clouds delete nodes that are not ready, whoever they log in as; they give no
    grace period, which has no other meaning for nodes.
    """
    conditions = "oldObject.?status.?conditions.orValue([])"
    lost = f"{conditions}.exists(c, c.type == 'Ready' && c.status != 'True')"
    forced = "request.options.?gracePeriodSeconds.orValue(-1) == 0"
    return policy(
        NODES_POLICY,
        rules=[rule(["DELETE"], ["nodes"], scope="Cluster")],
        conditions={"not-forced": f"{lost} && !({forced})"},
        validations=[
            refusal(
                "without this node, Kubernetes deletes the pods that it shows, though they may run "
                "well in another cluster. It is ready again once the agent of mcs runs here and "
                "hears from that cluster. To delete it all the same, add --force"
            )
        ],
        objects={"matchLabels": dict(OURS)},
    )


def policy(
    name: str,
    *,
    rules: Sequence[Json],
    conditions: Mapping[str, str],
    validations: Sequence[Json],
    variables: Mapping[str, str] | None = None,
    namespaces: Json | None = None,
    objects: Json | None = None,
) -> Json:
    """A ValidatingAdmissionPolicy; ``namespaces`` and ``objects`` are label selectors."""
    return {
        "apiVersion": API,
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
            "matchConditions": named(conditions),
            "variables": named(variables or {}),
            "validations": list(validations),
        },
    }


def policy_binding(name: str, action: str = "Deny") -> Json:
    """Build the binding that applies a policy to the whole cluster, to ``Deny`` or to ``Warn``."""
    return {
        "apiVersion": API,
        "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": {"name": name},
        "spec": {"policyName": name, "validationActions": [action]},
    }


def refusal(message: str, *, unless: str = "false") -> Json:
    """A validation: 403 with this message."""
    return {"expression": unless, "message": message, "reason": "Forbidden"}


def named(expressions: Mapping[str, str]) -> list[Json]:
    """Match conditions or variables."""
    return [{"name": name, "expression": text} for name, text in expressions.items()]


def rule(
    operations: Sequence[str],
    resources: Sequence[str],
    *,
    group: str = "",
    scope: str = "Namespaced",
) -> Json:
    """A resource rule of a policy or a webhook."""
    return {
        "apiGroups": [group],
        "apiVersions": ["v1"],
        "operations": list(operations),
        "resources": list(resources),
        "scope": scope,
    }


def proxy_marks(place: str) -> str:
    """What ``proxy.is_proxy`` checks of pods without a gate, in CEL."""
    spec = f"{place}.spec"
    # The toleration must match exactly. Otherwise, the policies would treat a pod with a similar
    # toleration as a proxy, and its user could turn it into a real proxy without admission.
    is_ours = " && ".join(
        f"t.?{field}.orValue('') == {literal(str(value))}"
        for field, value in tolerations.OURS[0].items()
    )
    return (
        f"({spec}.?schedulerName.orValue('') == {literal(SCHEDULER_NAME)} || "
        f"{spec}.?nodeSelector[?{literal(VIRTUAL_NODE_TAINT)}].orValue('') == {literal(PROVIDER)} "
        f"|| {spec}.?nodeName.orValue('').startsWith({literal(VIRTUAL_NODE_PREFIX)})) && "
        f"{spec}.?tolerations.orValue([]).exists(t, {is_ours})"
    )


def gated(place: str) -> str:
    """What ``proxy.is_gated`` checks, in CEL."""
    return f"{place}.spec.?schedulingGates.orValue([]).exists(g, g.name == {literal(GATE)})"


def elected(metadata: str, keys: Keys) -> str:
    """Return the CEL version of ``not_elected.elects``."""
    elect, declined = literal(keys.elect), ", ".join(map(literal, sorted(DECLINED)))
    return (
        f"has({metadata}.annotations) && {elect} in {metadata}.annotations && "
        f"!({metadata}.annotations[{elect}].trim().lowerAscii() in [{declined}])"
    )


def label(place: str, key: str) -> str:
    """A label's value in CEL, empty if missing."""
    return f"{place}.metadata.?labels[?{literal(key)}].orValue('')"


def annotation(place: str, key: str) -> str:
    """Return a CEL expression for an annotation's value, which is empty if it is missing."""
    return f"{place}.metadata.?annotations[?{literal(key)}].orValue('')"


def has_annotation(place: str, key: str) -> str:
    """Return a CEL expression that is true if an object has an annotation."""
    return f"{place}.metadata.?annotations[?{literal(key)}].hasValue()"


def annotation_changed(key: str) -> str:
    """Return a CEL expression that is true if an update adds, changes or removes an annotation."""
    old, new = (
        f"{place}.metadata.?annotations[?{literal(key)}]" for place in ("oldObject", "object")
    )
    return f"{new} != {old}"


def literal(value: str) -> str:
    """A string in CEL."""
    return "'" + value.replace("\\", "\\\\").replace("'", "\\'") + "'"
