"""The admission policy that keeps pods that select clusters by label from bypassing mcs.

While the agent is unavailable, the API server admits most elected pods as ordinary pods. Real nodes
do not have the labels of their cluster, so they satisfy a rule such as `country NotIn [de]` even in
a cluster with the label `country=de`. Only the agent knows the cluster's labels. The agent records
them on the virtual node of its own cluster, and that Node is the parameter of this policy.
"""

from __future__ import annotations

from typing import Final, cast

from mcs.kubernetes.admission.policies import (
    OPTED_IN_SELECTOR,
    build_admission_policy,
    build_cel_annotation_value,
    build_cel_is_elected,
    build_cel_is_gated,
    build_cel_is_ungated_proxy,
    build_non_delegate_selector,
    build_policy_binding,
    build_refusing_validation,
    build_resource_rule,
)
from mcs.kubernetes.json_data import Json
from mcs.names import Keys

FALLBACK_POLICY: Final = "mcs-fallback"


def build_fallback_policy(keys: Keys) -> list[Json]:
    """Build the policy that refuses pods that select clusters by label if the webhook is down.

    The result contains the policy and its binding.
    """
    of_daemon_set = (
        "object.metadata.?ownerReferences.orValue([])"
        ".exists(o, o.kind == 'DaemonSet' && o.?controller.orValue(false))"
    )
    falls_back = (
        f"{build_cel_is_elected('object.metadata', keys)} && !{build_cel_is_gated('object')} && "
        f"!({build_cel_is_ungated_proxy('object')}) && !has(object.spec.nodeName) && "
        f"!{of_daemon_set}"
    )
    labels = f"(',' + {build_cel_annotation_value('params', keys.cluster_labels_annotation)} + ',')"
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
                "pod again when the mcs agent of this cluster is running"
            )
        ],
        namespaces=OPTED_IN_SELECTOR,
        objects=build_non_delegate_selector(keys),
    )
    cast(Json, fallback["spec"])["paramKind"] = {"apiVersion": "v1", "kind": "Node"}
    binding = build_policy_binding(FALLBACK_POLICY)
    cast(Json, binding["spec"])["paramRef"] = {
        "selector": {"matchLabels": {keys.local_virtual_node_label: "true"}},
        "parameterNotFoundAction": "Allow",
    }
    return [fallback, binding]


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
