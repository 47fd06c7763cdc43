"""Election of pods that have no `elect` annotation, because of their owner or their namespace.

The webhook adds the annotation to such a pod, with a value that names the reason. From then on, the
rest of mcs treats the pod like any other elected pod.

A namespace is elected with a label and not with an annotation, because a webhook's
`namespaceSelector` can read only labels. Other namespaces therefore cause no webhook calls.
"""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.admission.not_elected import OPT_OUT_VALUES
from mcs.admission.policies import (
    build_admission_policy,
    build_cel_has_annotation,
    build_cel_label_value,
    build_policy_binding,
    build_refusing_validation,
    build_resource_rule,
    quote_cel,
)
from mcs.events.constraints import HOSTNAME_LABEL
from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import Metadata, Pod
from mcs.kubernetes.pod_state import PROXY_STATES, PodState, get_pod_state
from mcs.kubernetes.pods.inferred_groups import (
    ELECTED_BY_OWNER,
    RAY_CLUSTER,
    find_owning_pod,
    find_workload_name,
)
from mcs.kubernetes.pods.pod_groups import SPREAD
from mcs.names import NAMESPACE_ENABLED, NAMESPACE_LABEL, Keys

ELECT_JOBS: Final = "jobs"
"""The value of a namespace's `elect` label that elects the pods that run to completion."""
ELECT_ALL: Final = "all"
"""The value of that label that also elects the pods that are always restarted."""
NAMESPACE_SCOPES: Final = (ELECT_JOBS, ELECT_ALL)

ELECTED_BY_NAMESPACE: Final = "by-namespace"
"""The value of the `elect` annotation on a pod that is elected because of its namespace."""
IMPLIED_VALUES: Final = (ELECTED_BY_OWNER, ELECTED_BY_NAMESPACE)

NAMESPACE_LABEL_POLICY: Final = "mcs-elect-label"

CEL_RUNS_TO_COMPLETION: Final = "object.spec.?restartPolicy.orValue('') in ['Never', 'OnFailure']"
CEL_IS_OWNED_BY_POD: Final = (
    "object.metadata.?ownerReferences.orValue([])"
    ".exists(o, o.kind == 'Pod' && o.apiVersion == 'v1')"
)
CEL_IS_TIED_TO_NODE: Final = (
    "(has(object.spec.nodeName) || object.metadata.?ownerReferences.orValue([])"
    ".exists(o, o.kind == 'DaemonSet' && o.?controller.orValue(false)))"
)
"""CEL that matches DaemonSet pods and pods with a node. A mirror pod always has a node."""


def choose_child_annotations(owner: Pod, keys: Keys) -> dict[str, str]:
    """Return the annotations for a new pod that `owner` owns, or {} unless the owner is remote.

    An owner that has not been placed yet counts as remote. The child of a local pod needs no
    annotation, because it runs in the same cluster anyway.
    """
    if get_pod_state(owner, keys) not in PROXY_STATES - {PodState.BOUND_LOCALLY}:
        return {}
    placement = (owner.metadata.annotations or {}).get(keys.group_placement_annotation)
    spread = {keys.group_placement_annotation: SPREAD} if placement == SPREAD else {}
    return {keys.elect_annotation: ELECTED_BY_OWNER, **spread}


def choose_namespace_annotations(pod: Json, scope: str, keys: Keys) -> dict[str, str]:
    """Return the annotations for a new pod that the webhook of an elected namespace has received.

    A pod that must stay is marked with `false`, which shows that the webhook has not missed it.

    Args:
        pod: The pod in the admission request.
        scope: The value of the namespace's `elect` label.
        keys: The annotation and label keys of mcs.
    """
    spec, metadata = get_dict(pod, "spec"), msgspec.convert(get_dict(pod, "metadata"), Metadata)
    workload = find_workload_name(metadata.labels or {}, spec)
    # A remote owner would have elected the pod already, so this is the executor of a local driver.
    has_local_leader = bool(workload) and find_owning_pod(metadata) is not None
    # Only some pods of a Ray cluster run to completion, such as the submitter of a RayJob. They
    # could not reach the other pods from another cluster.
    splits_ray = scope == ELECT_JOBS and workload.startswith(f"{RAY_CLUSTER}/")
    stays = has_local_leader or splits_ray or _selects_node_by_name(spec)
    return {keys.elect_annotation: "false" if stays else ELECTED_BY_NAMESPACE}


def _selects_node_by_name(spec: Json) -> bool:
    """Return whether a pod's node selector or required node affinity lists its nodes by name."""
    affinity = get_dict(get_dict(spec, "affinity"), "nodeAffinity")
    required = get_dict(affinity, "requiredDuringSchedulingIgnoredDuringExecution")
    terms = get_list(required, "nodeSelectorTerms")
    names_nodes = (
        any(
            each.get("key") in {HOSTNAME_LABEL, "metadata.name"} and each.get("operator") == "In"
            for each in (*get_list(term, "matchExpressions"), *get_list(term, "matchFields"))
        )
        for term in terms
    )
    return HOSTNAME_LABEL in get_dict(spec, "nodeSelector") or (bool(terms) and all(names_nodes))


def build_elected_namespace_selector(keys: Keys, *scopes: str) -> Json:
    """Build the selector of enabled namespaces whose `elect` label has one of these values."""
    return {
        "matchLabels": {NAMESPACE_LABEL: NAMESPACE_ENABLED},
        "matchExpressions": [{"key": keys.elect_annotation, "operator": "In", "values": [*scopes]}],
    }


def build_namespace_label_policy(keys: Keys) -> list[Json]:
    """Build the policy that warns about a Namespace whose `elect` setting has no effect.

    The result contains the policy and its binding.
    """
    key = keys.elect_annotation
    has_label = f"object.metadata.?labels[?{quote_cel(key)}].hasValue()"
    has_annotation = build_cel_has_annotation("object", key)
    value = build_cel_label_value("object", key)
    elects = f"{value} in [{', '.join(map(quote_cel, NAMESPACE_SCOPES))}]"
    declines = f"{value} in [{', '.join(map(quote_cel, sorted(OPT_OUT_VALUES)))}]"
    is_enabled = (
        f"{build_cel_label_value('object', NAMESPACE_LABEL)} == {quote_cel(NAMESPACE_ENABLED)}"
    )
    policy = build_admission_policy(
        NAMESPACE_LABEL_POLICY,
        rules=[build_resource_rule(["CREATE", "UPDATE"], ["namespaces"], scope="Cluster")],
        conditions={"has-elect": f"{has_label} || {has_annotation}"},
        validations=[
            build_refusing_validation(
                f"the label {key} elects no pods with this value. Use {ELECT_JOBS} for the pods "
                f"that run to completion, or {ELECT_ALL} for all pods",
                unless=f"!{has_label} || {elects} || {declines}",
            ),
            build_refusing_validation(
                f"the annotation {key} does nothing on a Namespace. Set the label {key} to "
                f"{ELECT_JOBS} or {ELECT_ALL} instead",
                unless=f"!{has_annotation} || {has_label}",
            ),
            build_refusing_validation(
                f"the label {key} elects no pods until the namespace is enabled for mcs. Add the "
                f"label {NAMESPACE_LABEL}={NAMESPACE_ENABLED}",
                unless=f"!({elects}) || {is_enabled}",
            ),
        ],
    )
    return [policy, build_policy_binding(NAMESPACE_LABEL_POLICY, "Warn")]
