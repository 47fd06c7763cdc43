"""The admission policies that keep pods that select clusters by label from bypassing mcs.

While the agent is unavailable, the API server admits most elected pods as ordinary pods. Real nodes
do not have the labels of their cluster, so they satisfy a rule such as `country NotIn [de]` even in
a cluster with the label `country=de`. Only the agent knows the cluster's labels. The agent records
them on the virtual node of its own cluster, and that Node is the parameter of these policies.
"""

from __future__ import annotations

from typing import Final, cast

from mcs.admission.implied_election import (
    CEL_IS_TIED_TO_NODE,
    CEL_RUNS_TO_COMPLETION,
    ELECT_ALL,
    NAMESPACE_SCOPES,
    build_elected_namespace_selector,
)
from mcs.admission.policies import (
    OPTED_IN_SELECTOR,
    build_admission_policy,
    build_cel_annotation_value,
    build_cel_has_annotation,
    build_cel_is_elected,
    build_cel_is_gated,
    build_cel_is_ungated_proxy,
    build_cel_label_value,
    build_non_delegate_selector,
    build_policy_binding,
    build_refusing_validation,
    build_resource_rule,
    quote_cel,
)
from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL
from mcs.kubernetes.json_data import Json
from mcs.names import Keys

FALLBACK_POLICY: Final = "mcs-fallback"
NAMESPACE_FALLBACK_POLICY: Final = "mcs-namespace-fallback"


def build_fallback_policy(keys: Keys) -> list[Json]:
    """Build the policy that refuses pods that select clusters by label if the webhook is down.

    The result contains the policy and its binding.
    """
    falls_back = (
        f"{build_cel_is_elected('object.metadata', keys)} && !{build_cel_is_gated('object')} && "
        f"!({build_cel_is_ungated_proxy('object')}) && !{CEL_IS_TIED_TO_NODE}"
    )
    labels = _build_cel_cluster_labels(keys)
    fallback = build_admission_policy(
        FALLBACK_POLICY,
        rules=[build_resource_rule(["CREATE"], ["pods"])],
        conditions={
            "has-cluster-rule": f"{falls_back} && ({build_cel_pod_uses_cluster_labels(labels)})"
        },
        validations=[
            build_refusing_validation(
                "the node selector, affinity or topology spread of this pod uses a cluster label, "
                "so only mcs can place the pod, but the mcs webhook did not admit it. Create the "
                "pod again when the mcs agent of this cluster is running and mcs is switched on"
            )
        ],
        namespaces=OPTED_IN_SELECTOR,
        objects=build_non_delegate_selector(keys),
    )
    return _bind_to_local_virtual_node(FALLBACK_POLICY, fallback, keys)


def build_namespace_fallback_policy(keys: Keys) -> list[Json]:
    """Build the same protection for the pods that their namespace elects.

    The webhook gives each such pod the `elect` annotation, so a pod without it was missed. No
    mandatory webhook sees these pods, so the policy also covers pinned pods and gangs.

    The result contains the policy and its binding.
    """
    labels = _build_cel_cluster_labels(keys)
    pin = f"{build_cel_annotation_value('object', keys.clustername_annotation)}.trim()"
    has_rule = (
        f"({pin} != '' && !{labels}.contains(',{CLUSTER_NAME_LABEL}=' + {pin} + ',')) || "
        f"{build_cel_has_annotation('object', keys.group_size_annotation)} || "
        f"{build_cel_pod_uses_cluster_labels(labels)}"
    )
    was_missed = (
        f"!{build_cel_has_annotation('object', keys.elect_annotation)} && !{CEL_IS_TIED_TO_NODE}"
    )
    # Match conditions cannot read `namespaceObject`.
    scope = build_cel_label_value("namespaceObject", keys.elect_annotation)
    policy = build_admission_policy(
        NAMESPACE_FALLBACK_POLICY,
        rules=[build_resource_rule(["CREATE"], ["pods"])],
        conditions={"has-cluster-rule": f"{was_missed} && ({has_rule})"},
        validations=[
            build_refusing_validation(
                "this pod is elected by its namespace, and has a cluster name, a pod group or a "
                "rule about cluster labels, so only mcs can place the pod. However, the mcs "
                "webhook did not admit it. Create the pod again when the mcs agent of this cluster "
                "is running and mcs is switched on",
                unless=f"{scope} != {quote_cel(ELECT_ALL)} && !({CEL_RUNS_TO_COMPLETION})",
            )
        ],
        namespaces=build_elected_namespace_selector(keys, *NAMESPACE_SCOPES),
        objects=build_non_delegate_selector(keys),
    )
    return _bind_to_local_virtual_node(NAMESPACE_FALLBACK_POLICY, policy, keys)


def _build_cel_cluster_labels(keys: Keys) -> str:
    """Return CEL for the labels of the cluster, in the form `,key=value,key=value,`."""
    return f"(',' + {build_cel_annotation_value('params', keys.cluster_labels_annotation)} + ',')"


def _bind_to_local_virtual_node(name: str, policy: Json, keys: Keys) -> list[Json]:
    """Make the cluster's own virtual node the parameter of a policy, and add the binding."""
    cast(Json, policy["spec"])["paramKind"] = {"apiVersion": "v1", "kind": "Node"}
    binding = build_policy_binding(name)
    cast(Json, binding["spec"])["paramRef"] = {
        "selector": {"matchLabels": {keys.local_virtual_node_label: "true"}},
        "parameterNotFoundAction": "Allow",
    }
    return [policy, binding]


def build_cel_pod_uses_cluster_labels(labels: str) -> str:
    """Return CEL that matches pods whose required scheduling rules depend on a cluster label.

    A requirement on a cluster label is harmless only if both the cluster and a node without the
    label satisfy it. That is the case for `NotIn` with values other than the cluster's value.

    Args:
        labels: A CEL expression for the cluster's labels, in the form `,key=value,key=value,`.
    """
    terms = (
        "object.spec.?affinity.?nodeAffinity.?requiredDuringSchedulingIgnoredDuringExecution"
        ".?nodeSelectorTerms.orValue([])"
    )
    names_our_value = (
        f"e.?values.orValue([]).exists(v, {labels}.contains(',' + e.key + '=' + v + ','))"
    )
    is_our_key = f"{labels}.contains(',' + t.topologyKey + '=')"
    pod_terms = " + ".join(
        f"object.spec.?affinity.?{kind}.?requiredDuringSchedulingIgnoredDuringExecution.orValue([])"
        for kind in ("podAffinity", "podAntiAffinity")
    )
    return (
        f"object.spec.?topologySpreadConstraints.orValue([]).exists(t, "
        f"t.whenUnsatisfiable != 'ScheduleAnyway' && {is_our_key}) || "
        f"({pod_terms}).exists(t, {is_our_key}) || "
        f"object.spec.?nodeSelector.orValue({{}}).exists(k, {labels}.contains(',' + k + '=')) || "
        f"{terms}.exists(t, t.?matchExpressions.orValue([]).exists(e, "
        f"{labels}.contains(',' + e.key + '=') && (e.operator != 'NotIn' || {names_our_value})))"
    )
