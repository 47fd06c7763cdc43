"""Conversion of Kubernetes objects into the observations that an agent appends to the log.

The same object always yields an equal event, so the observer can skip events that it has already
reported. Objects that neither provide nor need capacity yield None. Examples are virtual nodes,
finished pods, and pods that kube-scheduler has not yet tried to schedule.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from mcs.errors import BadManifest, BadQuantity
from mcs.events.constraints import Dependency, Taint
from mcs.events.observations import (
    DelegateObserved,
    NodeObserved,
    Phase,
    PodObserved,
    ProxyDeleting,
    ProxyObserved,
    VirtualNodeObserved,
)
from mcs.events.shortening import measure_encoded_size
from mcs.events.tenancy import GUEST_CLASS
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Node, Pod, Raw
from mcs.kubernetes.nodes.node_pools import KARPENTER_POOL_LABEL
from mcs.kubernetes.objects.copies import restore_names_of_copied_objects
from mcs.kubernetes.objects.dependencies import list_pod_dependencies
from mcs.kubernetes.objects.runtime_classes import parse_overhead
from mcs.kubernetes.objects.task_results import list_task_result_dependencies
from mcs.kubernetes.ownership import is_virtual_node
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pod_state import (
    LOCAL_STATES,
    UNGATED_STATES,
    PodState,
    find_fixed_target,
    get_pod_state,
)
from mcs.kubernetes.pods.constraints import (
    extract_scheduling_constraints,
    list_non_mcs_scheduling_gates,
)
from mcs.kubernetes.pods.deadline import compute_deadline_s
from mcs.kubernetes.pods.delegate_sets import find_workload
from mcs.kubernetes.pods.inferred_groups import infer_pod_group, spreads_across_clusters
from mcs.kubernetes.pods.member_workloads import MAX_WORKLOAD_LENGTH, add_workload
from mcs.kubernetes.pods.mirror_record import get_unmirrored_annotations
from mcs.kubernetes.pods.platform_keys import is_platform_key
from mcs.kubernetes.pods.pod_groups import add_node_conflict, add_pin, parse_pod_group_leniently
from mcs.kubernetes.pods.resource_requests import compute_bound_pod_requests, compute_pod_requests
from mcs.kubernetes.pods.source_features import find_source_features
from mcs.kubernetes.pods.source_rules import can_run_without_delegate
from mcs.kubernetes.pods.topology_rules import extract_topology_rules
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from mcs.kubernetes.status import delegate_status
from mcs.kubernetes.status.delegate_start import (
    describe_pod_start_problem,
    find_unschedulable_message,
    has_delegate_started,
)
from mcs.kubernetes.status.reported_status import build_reported_status
from mcs.names import OUT_OF_SERVICE_TAINT, SCHEDULER_NAME, Keys, PlacementId
from mcs.quantities import Resources, parse_all

POOL_LABELS: Final = (
    "cloud.google.com/gke-nodepool",
    "agentpool",
    "eks.amazonaws.com/nodegroup",
    KARPENTER_POOL_LABEL,
)
DEFAULT_POOL: Final = "default"
MAX_OBSERVED_BYTES: Final = 32 * 1024
"""The size limit for a pod's description in the log, and for the annotations of a delegate.

The limit keeps a single tenant from filling the disk.
"""
MAX_PROBLEM_LENGTH: Final = 200
"""The maximum length of a proxy's problem text, which the log repeats for each cluster."""
MAX_USER_LENGTH: Final = 256
"""The maximum length of a user name, which comes from a certificate or an identity provider."""


def observe_node(node: Node, keys: Keys) -> NodeObserved | None:
    """Return the observation of a real node, or None for a virtual node.

    Raises:
        BadQuantity: An allocatable amount is invalid.
    """
    if is_virtual_node(node):
        return None
    labels = node.metadata.labels or {}
    return NodeObserved(
        name=node.metadata.name,
        allocatable=parse_all(node.status.allocatable or {}),
        labels=dict(sorted(labels.items())),
        taints=tuple(
            Taint(key=taint.key, value=taint.value or "", effect=taint.effect)
            for taint in node.spec.taints or ()
        ),
        ready=any(
            condition.type == "Ready" and condition.status == "True"
            for condition in node.status.conditions or ()
        ),
        cordoned=bool(node.spec.unschedulable),
        pool=find_node_pool(labels, keys),
    )


def find_node_pool(labels: dict[str, str], keys: Keys) -> str:
    """Return a node's pool name from the mcs label or the cloud's label, or else `default`."""
    for key in (keys.key("nodepool"), *POOL_LABELS):
        if name := labels.get(key):
            return name
    return DEFAULT_POOL


def observe_virtual_node(node: Node, keys: Keys) -> VirtualNodeObserved | None:
    """Return the observation of a virtual node, or None for any other node."""
    target = (node.metadata.labels or {}).get(keys.target_label, "")
    if not is_virtual_node(node) or not target:
        return None
    return VirtualNodeObserved(
        target=target,
        cordoned=bool(node.spec.unschedulable),
        out_of_service=any(each.key == OUT_OF_SERVICE_TAINT for each in node.spec.taints or ()),
    )


def observe_pod(pod: Pod) -> PodObserved | None:
    """Return the resources that a pod uses or needs, for a pod that mcs does not manage.

    Returns:
        The observation, in which `node` is empty if the pod is unschedulable. None if the pod has
        finished, or if it has no node and is not marked as unschedulable.

    Raises:
        BadQuantity: A requested amount is invalid.
    """
    if get_phase(pod).ended or not (pod.spec.node_name or is_unschedulable(pod)):
        return None
    return PodObserved(
        uid=pod.metadata.uid,
        namespace=pod.metadata.namespace,
        name=pod.metadata.name,
        node=pod.spec.node_name or "",
        requests=compute_bound_pod_requests(pod)
        if pod.spec.node_name
        else compute_pod_requests(pod.spec),
        priority=pod.spec.priority or 0,
        is_permanent=is_permanent(pod),
    )


def is_permanent(pod: Pod) -> bool:
    """Return whether a pod runs until someone deletes it.

    Kubernetes requires such a spec for the pods of DaemonSets, Deployments and StatefulSets.
    """
    return pod.spec.restart_policy in {None, "Always"} and not pod.spec.active_deadline_seconds


def _is_service_replica(pod: Pod) -> bool:
    """Return whether an elected pod belongs to a controller that keeps it running indefinitely."""
    # The restart policy alone does not suffice. For example, the workers of a RayJob always
    # restart, but are deleted when the job ends.
    kind = find_workload(pod.metadata).reference.partition("/")[0] if is_permanent(pod) else ""
    return kind in {"Deployment", "ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet"}


def is_unschedulable(pod: Pod) -> bool:
    """Return whether kube-scheduler has found no node for a pod that still needs one."""
    if pod.spec.node_name or pod.metadata.deletion_timestamp:
        return False
    return bool(find_unschedulable_message(pod.status.conditions or ()))


def observe_proxy(
    pod: Pod, keys: Keys, labels: Mapping[str, str] = {}, *, is_target: bool = True
) -> ProxyObserved:
    """Return the observation of a proxy, with the facts that the scheduler needs to place it.

    The facts describe the pod that the user wrote. If that pod is invalid or too large for the log,
    the observation reports the problem instead. `labels` are the source's cluster labels, and
    `is_target` says whether the source also has the target role.
    """
    state = get_pod_state(pod, keys)
    ended, ungated = get_phase(pod).ended, state in UNGATED_STATES
    declared_group = parse_pod_group_leniently(pod, keys)
    identity = ProxyObserved(
        uid=pod.metadata.uid,
        namespace=pod.metadata.namespace,
        name=pod.metadata.name,
        created=pod.metadata.creation_timestamp or "",
        priority=pod.spec.priority or 0,
        ended=ended,
        group=add_workload(declared_group or infer_pod_group(pod, {}, keys), pod, {}),
        user=(pod.metadata.annotations or {}).get(keys.creator_annotation, "")[:MAX_USER_LENGTH],
        ungated=ungated,
        local_node=(pod.spec.node_name or "") if ungated else "",
        deadline_s=compute_deadline_s(pod.spec),
        is_permanent=_is_service_replica(pod),
        workload=find_workload(pod.metadata).reference[:MAX_WORKLOAD_LENGTH],
    )
    try:
        # A local pod that is bound to a node will never be placed again. Report only its requests
        # and constraints, and skip the fields that are needed only to choose a cluster. A member of
        # a group is reported in full, because the scheduler may have to plan for its replacement.
        if state is PodState.LOCAL and (pod.origin is None or ended):
            requests = compute_pod_requests(pod.spec)
            node_constraints = extract_scheduling_constraints(pod.spec)
            return msgspec.structs.replace(
                identity, requests=requests, constraints=node_constraints
            )
        user = reconstruct_user_pod(pod, keys)
        rules = extract_topology_rules(user.spec, identity.namespace, pod.metadata.labels or {})
        group = declared_group
        if group is None and not spreads_across_clusters(rules, labels):
            group = infer_pod_group(pod, user.spec, keys)
        observed = msgspec.structs.replace(
            identity,
            digest="" if state in LOCAL_STATES or ended else user.digest,
            gates=list_non_mcs_scheduling_gates(pod.spec),
            requests=compute_pod_requests(user.pod.spec),
            constraints=extract_scheduling_constraints(
                user.pod.spec, user.pod.admitted_tolerations, rules
            ),
            dependencies=_list_dependencies(pod, user.spec, keys, labels, is_target=is_target),
            group=add_pin(
                add_node_conflict(add_workload(group, pod, user.spec), pod, user.spec), pod, keys
            ),
            pinned_to=_find_pinned_cluster(pod, keys),
            may_stay=can_run_without_delegate(pod, user.spec, labels),
        )
        if user.pod.spec.overhead:
            overhead = parse_overhead(user.pod.spec.overhead)
            constraints = msgspec.structs.replace(observed.constraints, overhead=overhead)
            observed = msgspec.structs.replace(observed, constraints=constraints)
    except (BadManifest, BadQuantity) as error:
        return msgspec.structs.replace(identity, problem=str(error)[:MAX_PROBLEM_LENGTH])
    problem = check_observation_size(observed)
    return msgspec.structs.replace(identity, problem=problem) if problem else observed


def _list_dependencies(
    pod: Pod, user_spec: Json, keys: Keys, labels: Mapping[str, str], *, is_target: bool
) -> tuple[Dependency, ...]:
    may_stay = pod.spec.scheduler_name != SCHEDULER_NAME
    used = find_source_features(
        pod, user_spec, keys, labels, may_stay=may_stay, is_target=is_target
    )
    return (
        *used.list_dependencies(),
        *list_pod_dependencies(user_spec),
        *list_task_result_dependencies(pod),
    )


def _find_pinned_cluster(pod: Pod, keys: Keys) -> str:
    """Return the only cluster in which a pod can run, or an empty string if it is not pinned.

    A pod is pinned to the cluster that its user named. A pod without a gate that was bound to a
    virtual node is pinned to the target of that node, because a binding cannot be changed.
    """
    annotations = pod.metadata.annotations or {}
    return find_fixed_target(pod, keys) or annotations.get(keys.clustername_annotation, "").strip()


def check_observation_size(observation: object) -> str:
    """Return an error message if a pod's observation is too large for the event log, or else ""."""
    size = measure_encoded_size(observation)
    if size <= MAX_OBSERVED_BYTES:
        return ""
    return (
        f"the pod's node selector, affinity, tolerations and references to other objects take "
        f"{size} bytes, but the limit is {MAX_OBSERVED_BYTES}. Remove some of them"
    )


def observe_proxy_deletion(pod: Pod) -> ProxyDeleting | None:
    """Return the observation of a proxy's deletion, or None if it is not being deleted."""
    if pod.metadata.deletion_timestamp is None:
        return None
    return ProxyDeleting(
        uid=pod.metadata.uid,
        namespace=pod.metadata.namespace,
        name=pod.metadata.name,
        grace_s=pod.metadata.deletion_grace_period_seconds if pod.spec.node_name else None,
    )


def observe_delegate(
    pod: Pod, placement: PlacementId, keys: Keys, *, problem: str = ""
) -> DelegateObserved:
    """Return the observation of a delegate.

    Args:
        pod: The delegate, or a local pod, which is its own delegate.
        placement: The placement that the delegate belongs to.
        keys: The annotation and label keys of mcs.
        problem: The reason why the delegate cannot start, according to its Kubernetes Events.

    Raises:
        BadQuantity: A requested amount is invalid.
    """
    phase, status = get_phase(pod), build_reported_status(pod, keys)
    metadata = pod.metadata
    # The delegate uses copies of ConfigMaps and Secrets, whose names differ from the originals.
    # Replace these names in status messages with the original names, which the user knows.
    if keys.copies_annotation in (metadata.annotations or {}):
        text = bytes(delegate_status.encode_delegate_status(status)).decode()
        with_original_names = restore_names_of_copied_objects(
            text, metadata.annotations or {}, metadata.labels or {}, keys
        )
        status = delegate_status.decode_delegate_status(Raw(with_original_names.encode()))
    deleting = pod.metadata.deletion_timestamp is not None
    is_local = get_pod_state(pod, keys) in LOCAL_STATES
    # A local pod that has ended always counts as started, even if the kubelet rejected it. The
    # failed pod is the user's original pod, so mcs cannot retry it in another cluster.
    started = has_delegate_started(status, deleting=deleting) or (is_local and phase.ended)
    # A pod with a nominated node waits for preempted pods to end, or for its volumes to be bound.
    # `UnhandledPodTimer` reports a problem if that takes too long. The nomination can remain in the
    # status after the binding, and must not hide a problem on the node.
    is_nominated = bool(pod.status.nominated_node_name) and not pod.spec.node_name
    is_progressing = started or is_nominated
    return DelegateObserved(
        placement=placement,
        namespace=pod.metadata.namespace,
        name=pod.metadata.name,
        uid=pod.metadata.uid,
        phase=phase,
        node=pod.spec.node_name or "",
        requests=_compute_delegate_usage(pod, phase),
        started=started,
        problem=""
        if is_progressing
        else describe_pod_start_problem(status) or _describe_scheduling_gates(pod) or problem,
        is_guest=pod.spec.priority_class_name == GUEST_CLASS and not is_local,
        deleting=deleting,
        # The annotations of a local pod belong to the user, and must not be written to the log.
        annotations={} if is_local else _select_reported_annotations(pod, keys),
        status=delegate_status.encode_delegate_status(status),
    )


def _describe_scheduling_gates(pod: Pod) -> str:
    """Return a message that names the scheduling gates of other controllers on a pod, or ""."""
    names = list_non_mcs_scheduling_gates(pod.spec)
    return f"held there by scheduling gate {', '.join(names)}" if names else ""


def _select_reported_annotations(pod: Pod, keys: Keys) -> dict[str, str]:
    """Return the annotations of a delegate that should be copied to its proxy.

    These are the annotations that users and controllers in the target set, up to a total size of
    `MAX_OBSERVED_BYTES`.
    """
    annotations = get_unmirrored_annotations(pod, keys)
    written = set(annotations if pod.client_annotations is None else pod.client_annotations)
    kept, size = {}, 0
    for key, value in annotations.items():
        if key not in written or is_platform_key(key):
            continue
        if size + (added := measure_encoded_size((key, value))) <= MAX_OBSERVED_BYTES:
            kept[key], size = value, size + added
    return kept


def _compute_delegate_usage(pod: Pod, phase: Phase) -> Resources:
    """Return the resources that a delegate uses on its node, or its requests if it is unbound."""
    if phase.ended:
        return {}
    return compute_bound_pod_requests(pod) if pod.spec.node_name else compute_pod_requests(pod.spec)
