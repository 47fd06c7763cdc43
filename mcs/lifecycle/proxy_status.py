"""Patches for `pods/status` that make a proxy show the state of its delegate.

Each function compares the desired state with the current proxy, and returns None if nothing
differs. The feedback controller can therefore call them at any time without causing an update loop.
The patches also repair changes by other clients. For example, Kubernetes marks the pods of an
unresponsive node as not ready.

The patches are strategic merge patches with the proxy's UID as a precondition. Conditions merge by
type and finalizers are removed by name, so concurrent writes by other clients are preserved.

In all functions, `at` is the current time in RFC 3339 format, which is used for conditions that
change. The caller must pass only observations of the proxy's latest placement.
"""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.events.observations import DelegateObserved, End, Phase
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Condition, Pod
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pod_state import has_finalizer
from mcs.kubernetes.pods.mirror_record import CopiedValueDigests
from mcs.kubernetes.status import delegate_status, scheduled_condition
from mcs.kubernetes.status.container_statuses import diff_container_statuses
from mcs.kubernetes.status.delegate_start import DISRUPTION_TARGET, POD_SCHEDULED
from mcs.kubernetes.status.delegate_status import RESIZE_CONDITIONS, DelegateStatus
from mcs.kubernetes.status.mirrored_values import (
    build_annotations_patch,
    build_labels_patch,
    find_unmet_load_balancer_gate,
    select_mirrored_conditions,
)
from mcs.kubernetes.status.observed_generation import (
    add_generation_to_conditions,
    find_observed_generation,
)
from mcs.kubernetes.status.reachability import READY, find_forced_deletion
from mcs.kubernetes.status.resource_status import diff_pod_resources
from mcs.kubernetes.status.status_patch import build_status_patch, diff_conditions
from mcs.names import Keys
from mcs.networking.stand_ins import build_pod_ip_changes

DELEGATE_LOST: Final = "DelegateLost"
_PHASE_RANK: Final = {Phase.PENDING: 0, Phase.UNKNOWN: 0, Phase.RUNNING: 1}
_TERMINAL_RANK: Final = 2


def build_proxy_status_patch(
    proxy: Pod,
    delegate: DelegateObserved,
    keys: Keys,
    *,
    at: str,
    reachable: bool = False,
    unready: Condition | None = None,
    waits: str = "",
    host_ip: str = "",
) -> Json | None:
    """Return the patch that copies a delegate's status, addresses and annotations to its proxy.

    An unbound proxy shows the status of a Pending or finished delegate. It shows a running delegate
    only after the proxy is bound.

    Args:
        proxy: The proxy.
        delegate: The latest observation of the delegate.
        keys: The annotation and label keys of mcs.
        at: The current time.
        reachable: Whether the delegate's IP addresses are valid in this cluster. If so, they are
            copied into the status, where Services find them.
        unready: A condition to show in place of `Ready=True`.
        waits: The reason why the proxy is still waiting, if it is.
        host_ip: The address of the proxy's virtual node, if the node has one.

    Raises:
        msgspec.DecodeError: The status in the observation is invalid.
    """
    observed = delegate_status.decode_delegate_status(delegate.status)
    record = CopiedValueDigests(proxy.metadata.annotations, keys)
    changes: Json = {}
    if _may_take_phase(proxy, delegate.phase):
        conditions = select_mirrored_conditions(proxy, observed, record)
        unready = unready or find_forced_deletion(proxy) or find_unmet_load_balancer_gate(proxy)
        if unready is not None:
            conditions = tuple(
                unready if (item.type, item.status) == (READY, "True") else item
                for item in conditions
            )
        desired = msgspec.structs.replace(observed, conditions=conditions)
        changes = _diff_status(
            proxy, desired, delegate.phase, keys, at=at, reachable=reachable, waits=waits
        )
        # The node's address changes with the agent's leader. Rewriting every proxy for that would
        # overload the API server, so an outdated address is replaced only with other changes.
        # For the same reason, an upgrade does not add the address to the pods of older versions.
        is_missing = not proxy.status.host_ip and observed.spec_digest is not None
        if host_ip and host_ip != proxy.status.host_ip and (changes or is_missing):
            changes |= {"hostIP": host_ip, "hostIPs": [{"$patch": "replace"}, {"ip": host_ip}]}
    annotations: dict[str, str | None] = {}
    labels: dict[str, str] = {}
    # Copy the delegate's annotations only after the proxy is bound or the delegate has ended.
    # Before that, the pod might still move to another cluster and get a different delegate.
    if proxy.spec.node_name or delegate.phase.ended:
        labels = build_labels_patch(observed, record)
        annotations = build_annotations_patch(proxy, delegate, observed, record, keys)
    return build_status_patch(proxy, annotations=annotations, labels=labels, changes=changes)


def build_release_patch(
    proxy: Pod,
    keys: Keys,
    *,
    at: str,
    delegate: DelegateObserved | None = None,
    end: End = End.UNKNOWN,
    reason: str = "",
    message: str = "",
) -> Json | None:
    """Return one patch that gives a proxy a terminal phase and removes its finalizer.

    A Job would wait forever for a pod without a terminal phase. If the delegate has finished, the
    proxy gets its status. Otherwise the proxy succeeds if `end` says so, and else fails with
    `reason`, which defaults to `DelegateLost`.
    """
    annotations: dict[str, str | None] = {}
    changes: Json = {}
    if delegate is not None and delegate.phase.ended:
        observed = delegate_status.decode_delegate_status(delegate.status)
        record = CopiedValueDigests(proxy.metadata.annotations, keys)
        annotations = build_annotations_patch(proxy, delegate, observed, record, keys)
        if _may_take_phase(proxy, delegate.phase):
            changes = _diff_status(proxy, observed, delegate.phase, keys, at=at)
    elif not get_phase(proxy).ended:
        succeeded = end is End.SUCCEEDED
        changes = _build_terminal_status(
            proxy,
            Phase.SUCCEEDED if succeeded else Phase.FAILED,
            reason="" if succeeded else reason or DELEGATE_LOST,
            message="" if succeeded else message,
            at=at,
        )
    return build_status_patch(
        proxy,
        annotations=annotations,
        changes=changes,
        let_go=keys.proxy_finalizer if has_finalizer(proxy, keys) else "",
    )


def build_terminal_phase_patch(
    proxy: Pod, phase: Phase, *, reason: str = "", message: str = "", at: str
) -> Json | None:
    """Return the patch that gives a proxy a terminal phase but keeps its finalizer.

    Return None if the proxy has already finished.
    """
    if get_phase(proxy).ended:
        return None
    return build_status_patch(
        proxy, changes=_build_terminal_status(proxy, phase, reason=reason, message=message, at=at)
    )


def build_disruption_patch(proxy: Pod, *, reason: str, message: str, at: str) -> Json | None:
    """Return the patch that marks a proxy as disrupted, or None if it is already marked."""
    changes: Json = {}
    if all(each.type != DISRUPTION_TARGET for each in proxy.status.conditions or ()):
        wanted = Condition(type=DISRUPTION_TARGET, status="True", reason=reason, message=message)
        changes["conditions"] = diff_conditions(proxy, [wanted], at=at)
    return build_status_patch(proxy, changes=changes)


def _may_take_phase(proxy: Pod, phase: Phase) -> bool:
    """Return whether a proxy may change from its current phase to `phase`.

    Phases only advance, and an unbound pod cannot be Running.
    """
    before = get_phase(proxy)
    if before.ended:
        return phase is before
    is_allowed = bool(proxy.spec.node_name) or phase is Phase.PENDING
    return phase.ended or (
        is_allowed
        and _PHASE_RANK.get(phase, _TERMINAL_RANK) >= _PHASE_RANK.get(before, _TERMINAL_RANK)
    )


def _diff_status(
    proxy: Pod,
    observed: DelegateStatus,
    phase: Phase,
    keys: Keys,
    *,
    at: str,
    reachable: bool = False,
    waits: str = "",
) -> Json:
    """Return the status fields of a proxy that must change to match the delegate's status."""
    current = delegate_status.extract_delegate_status(proxy)
    changes: Json = {}
    if phase is not Phase.UNKNOWN and current.phase != phase:
        changes["phase"] = phase.value
    for name, old, new in (
        ("reason", current.reason, observed.reason),
        ("message", current.message, observed.message),
        ("startTime", current.start_time, observed.start_time),
    ):
        if old != new:
            changes[name] = new or None
    # `PodScheduled` describes the proxy's own binding, so the delegate's condition is not copied.
    wanted = [item for item in observed.conditions if item.type != POD_SCHEDULED]
    if proxy.spec.node_name:
        wanted.append(Condition(type=POD_SCHEDULED, status="True"))
    if waits:
        waiting_condition = scheduled_condition.build_waiting_condition(
            proxy, scheduled_condition.WAITING_FOR_DELEGATE, waits
        )
        wanted = [
            *(item for item in wanted if item.type != waiting_condition.type),
            waiting_condition,
        ]
    generation = find_observed_generation(proxy, observed, keys)
    if generation != proxy.status.observed_generation:
        changes["observedGeneration"] = generation
    conditions = diff_conditions(proxy, wanted, at=at)
    conditions = add_generation_to_conditions(proxy, conditions, wanted, generation)
    ended = {item.type for item in current.conditions} - {item.type for item in wanted}
    conditions += [
        {"type": each, "$patch": "delete"} for each in RESIZE_CONDITIONS if each in ended
    ]
    if conditions:
        changes["conditions"] = conditions
    changes |= diff_pod_resources(current, observed, proxy.spec.resources)
    changes |= diff_container_statuses(proxy, current, observed)
    if reachable and current.pod_ips != observed.pod_ips:
        changes |= build_pod_ip_changes([item.ip for item in observed.pod_ips])
    return changes


def _build_terminal_status(proxy: Pod, phase: Phase, *, reason: str, message: str, at: str) -> Json:
    """Return the status changes that set a terminal phase and mark the proxy as not ready."""
    condition_reason = "PodCompleted" if phase is Phase.SUCCEEDED else "PodFailed"
    not_ready = [
        Condition(type=item.type, status="False", reason=condition_reason)
        for item in proxy.status.conditions or ()
        if item.type in {READY, "ContainersReady"} and item.status != "False"
    ]
    changes: Json = {"phase": phase.value, "reason": reason or None, "message": message or None}
    if not_ready:
        changes["conditions"] = diff_conditions(proxy, not_ready, at=at)
    return changes
