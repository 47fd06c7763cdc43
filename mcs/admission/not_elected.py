"""Explanations of why mcs does not place a pod that seems to request it, and how to fix that."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from mcs.kubernetes.kinds import Namespace, Pod
from mcs.kubernetes.ownership import is_daemon_set_pod
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pod_state import is_former_proxy
from mcs.kubernetes.pods.source_features import find_source_features
from mcs.names import NAMESPACE_ENABLED, NAMESPACE_LABEL, SCHEDULER_NAME, Keys

NOT_ELECTED: Final = "NotElected"
"""The reason of the Event that reports that a pod is not elected."""

_REQUIRED_SCC: Final = "openshift.io/required-scc"

OPT_OUT_VALUES: Final = frozenset({"false", "no", "off", "0"})
"""The values of the `elect` annotation that turn election off. Any other value elects the pod."""


def has_elect_annotation(annotations: Mapping[str, str], keys: Keys) -> bool:
    """Return whether the annotations contain `elect` with a value that does not opt out."""
    value = annotations.get(keys.elect_annotation)
    return value is not None and value.strip().lower() not in OPT_OUT_VALUES


def is_meant_to_be_elected(pod: Pod, keys: Keys) -> bool:
    """Return whether a pod's annotations or scheduler name show that mcs should place it."""
    annotations = pod.metadata.annotations or {}
    return (
        has_elect_annotation(annotations, keys)
        or (keys.clustername_annotation in annotations and keys.elect_annotation not in annotations)
        or (pod.spec.scheduler_name == SCHEDULER_NAME and not pod.spec.node_name)
    )


def explain_personal_scc(annotations: Mapping[str, str], *, has_owner: bool) -> str:
    """Return why OpenShift would not let the agent remove a pod's gate, or "" if it would.

    OpenShift validates each update of a pod against the security context constraints (SCCs) of the
    updating user and of the pod's ServiceAccount. A pod that an administrator creates directly gets
    the SCC `anyuid`, which the agent may not use.
    """
    scc = annotations.get("openshift.io/scc", "")
    # Older versions of OpenShift do not record whether the SCC was granted to the user or to the
    # pod's ServiceAccount.
    assumed = "" if has_owner or _REQUIRED_SCC in annotations else "user"
    subject = annotations.get("security.openshift.io/validated-scc-subject-type", assumed)
    if not scc or scc.startswith("restricted-v") or subject != "user":
        return ""
    return (
        f"mcs may not update a pod that has its creator's SCC {scc}. To let mcs place it, create "
        f"it with the annotation {_REQUIRED_SCC}: restricted-v2"
    )


def can_be_adopted(pod: Pod, namespace: Namespace | None, keys: Keys) -> bool:
    """Return whether mcs may still place an elected pod that the webhook did not make a proxy."""
    return (
        not (pod.metadata.deletion_timestamp or get_phase(pod).ended)
        and has_elect_annotation(pod.metadata.annotations or {}, keys)
        and not explain_adoption_obstacle(pod, namespace, keys)
    )


def explain_adoption_obstacle(pod: Pod, namespace: Namespace | None, keys: Keys) -> str:
    """Return why an existing ordinary pod cannot become a proxy and how to fix that, or "".

    A member of a pod group is not adopted, because the other members may already run as ordinary
    pods, which mcs would not count. A former proxy is not adopted either. The scheduler has
    forgotten its attempts, and would use its placement IDs again.
    """
    annotations, elect = pod.metadata.annotations or {}, keys.elect_annotation
    labels = (namespace.metadata.labels if namespace else None) or {}
    recreate = f'Create the pod again with the annotation {elect}: ""'
    if is_daemon_set_pod(pod):
        return "a DaemonSet pod must run on its node. Use a Deployment or a Job instead"
    if pod.spec.node_name:
        return f"it is bound to node {pod.spec.node_name}. Create it again without spec.nodeName"
    if labels.get(NAMESPACE_LABEL) != NAMESPACE_ENABLED:
        return f"its namespace is not enabled. Add the label {NAMESPACE_LABEL}={NAMESPACE_ENABLED}"
    if elect in annotations and not has_elect_annotation(annotations, keys):
        return f"its annotation {elect} is {annotations[elect]!r}. Remove that annotation"
    if annotations.get(keys.force_local_annotation) == "true" or is_former_proxy(pod, keys):
        return f"it was released from mcs. {recreate}"
    if keys.group_size_annotation in annotations:
        return f"it belongs to a pod group that mcs does not place. {recreate}"
    if pod.spec.scheduler_name == SCHEDULER_NAME:
        return f"it names the scheduler {SCHEDULER_NAME} without being elected. {recreate}"
    return explain_personal_scc(annotations, has_owner=bool(pod.metadata.owner_references))


def explain_not_elected(pod: Pod, namespace: Namespace | None, keys: Keys) -> str:
    """Return a message that explains why a pod is not a proxy, and what its user can do.

    Args:
        pod: A pod for which `is_meant_to_be_elected` is true.
        namespace: The namespace of the pod, or None if it is unknown.
        keys: The annotation and label keys of mcs.
    """
    is_waiting = pod.spec.scheduler_name == SCHEDULER_NAME and not pod.spec.node_name
    subject = f"the pod waits for scheduler {SCHEDULER_NAME}, but" if is_waiting else "the pod"
    labels = (namespace.metadata.labels or {}) if namespace is not None else None
    if keys.elect_annotation not in (pod.metadata.annotations or {}):
        reason = f"it lacks the annotation {keys.elect_annotation}"
        remedy = f"create the pod again with {keys.elect_annotation}, or without "
        remedy += "spec.schedulerName" if is_waiting else keys.clustername_annotation
    elif labels is not None and labels.get(NAMESPACE_LABEL) != NAMESPACE_ENABLED:
        reason = f"its namespace lacks the label {NAMESPACE_LABEL}={NAMESPACE_ENABLED}"
        remedy = "label the namespace, then create the pod again"
    elif is_daemon_set_pod(pod):
        reason = "a DaemonSet pod must run on its node"
        remedy = f"remove {keys.elect_annotation} from the DaemonSet's template"
    elif problem := explain_personal_scc(
        pod.metadata.annotations or {}, has_owner=bool(pod.metadata.owner_references)
    ):
        return f"{subject} is not elected because {problem}"
    elif (used := find_source_features(pod, {}, keys, {}, may_stay=False)).keep_in_source:
        return used.list_messages(keys, f"{subject} is not elected, and")[0]
    else:
        reason = (
            "pods are elected when they are created, and only if mcs is available at that time "
            "and they have no node"
        )
        remedy = f"create the pod again with {keys.elect_annotation} and without spec.nodeName"
    return f"{subject} is not elected because {reason}. To fix this, {remedy}"
