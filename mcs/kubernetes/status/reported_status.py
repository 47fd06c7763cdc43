"""The status that a target reports for a delegate, including the outcome of the user's changes."""

from __future__ import annotations

from msgspec.structs import replace

from mcs.kubernetes.kinds import Condition, Pod
from mcs.kubernetes.pod_state import LOCAL_STATES, get_pod_state
from mcs.kubernetes.pods.mirror_record import (
    LABEL_PREFIX,
    NODE_TOPOLOGY_LABELS,
    CopiedValueDigests,
    remove_mirrored_conditions,
)
from mcs.kubernetes.pods.refused_changes import CHANGE_REFUSED, RefusedChanges, read_refused_changes
from mcs.kubernetes.status.delegate_status import (
    RESIZE_PENDING,
    ContainerState,
    ContainerStatus,
    DelegateStatus,
    extract_delegate_status,
)
from mcs.kubernetes.status.hook_failures import hide_hook_failures
from mcs.names import Keys


def build_reported_status(pod: Pod, keys: Keys) -> DelegateStatus:
    """Return the status to write to the log for a delegate or a local pod."""
    status = hide_hook_failures(extract_delegate_status(remove_mirrored_conditions(pod, keys)))
    if get_pod_state(pod, keys) in LOCAL_STATES:
        # No proxy shows the status of a local pod, so its resources would only enlarge the log.
        return replace(
            status,
            container_statuses=_remove_resources(status.container_statuses),
            init_container_statuses=_remove_resources(status.init_container_statuses),
        )
    return replace(
        _add_refusals(status, read_refused_changes(pod, keys)),
        spec_digest=_find_observed_spec_digest(pod, keys),
        node_labels=_find_node_labels(pod, keys),
    )


def _remove_resources(statuses: tuple[ContainerStatus, ...]) -> tuple[ContainerStatus, ...]:
    return tuple(replace(item, resources=None, allocated_resources=None) for item in statuses)


def _add_refusals(status: DelegateStatus, refused: RefusedChanges) -> DelegateStatus:
    """Show a refused resize as infeasible, and a refused debug container as waiting."""
    if refused.resize:
        infeasible = Condition(
            type=RESIZE_PENDING, status="True", reason="Infeasible", message=refused.resize
        )
        others = (item for item in status.conditions if item.type != RESIZE_PENDING)
        status = replace(status, conditions=(*others, infeasible))
    if refused.containers:
        statuses = {item.name: item for item in status.ephemeral_container_statuses}
        for name, message in refused.containers.items():
            state = ContainerState(waiting={"reason": CHANGE_REFUSED, "message": message})
            statuses[name] = ContainerStatus(name=name, state=state)
        status = replace(status, ephemeral_container_statuses=tuple(statuses.values()))
    return status


def _find_observed_spec_digest(pod: Pod, keys: Keys) -> str | None:
    """Return the digest of the user's spec if the kubelet has seen the delegate's latest spec."""
    metadata = pod.metadata
    digest = (metadata.annotations or {}).get(keys.spec_digest_annotation)
    # A deletion increases the generation too. Reporting that the kubelet has seen the deletion
    # would add an event to the log for every pod.
    is_observed = 0 < metadata.generation <= pod.status.observed_generation
    return digest if digest is None or (is_observed and not metadata.deletion_timestamp) else ""


def _find_node_labels(pod: Pod, keys: Keys) -> dict[str, str]:
    """Return the zone and region labels of a delegate, unless they came from the user's pod."""
    labels = pod.metadata.labels or {}
    found: dict[str, str] = {key: labels[key] for key in NODE_TOPOLOGY_LABELS if key in labels}
    if not found:
        return found
    record = CopiedValueDigests(pod.metadata.annotations, keys)
    return {
        key: found[key] for key in found if not record.was_copied(LABEL_PREFIX + key, found[key])
    }
