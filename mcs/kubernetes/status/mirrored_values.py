"""The annotations, labels and conditions that a proxy copies from its delegate."""

from __future__ import annotations

import re
from typing import Final

from mcs.events.observations import DelegateObserved
from mcs.kubernetes.kinds import LAST_APPLIED, Condition, Pod
from mcs.kubernetes.pods.mirror_record import (
    LABEL_PREFIX,
    NODE_TOPOLOGY_LABELS,
    RECORD_ENTRY_BYTES,
    CopiedValueDigests,
    make_condition_key,
    serialize_condition,
)
from mcs.kubernetes.pods.platform_keys import is_load_balancer_condition, is_platform_key
from mcs.kubernetes.pods.source_only_keys import is_source_only_metadata_key
from mcs.kubernetes.status.delegate_status import DelegateStatus
from mcs.kubernetes.status.reachability import READY
from mcs.names import Keys

MAX_ANNOTATION_BYTES: Final = 262_144
"""The API server's limit for the total size of an object's annotation keys and values."""
_LABEL_VALUE: Final = re.compile(r"[A-Za-z0-9]([-\w.]{0,61}[A-Za-z0-9])?", re.ASCII)


def select_mirrored_conditions(
    proxy: Pod, observed: DelegateStatus, record: CopiedValueDigests
) -> tuple[Condition, ...]:
    """Return the delegate's conditions to show on the proxy, and mark copied values in `record`.

    Each value of a readiness gate condition is returned only once, because a controller in the
    source may also set that condition. The conditions of the target's load balancer are omitted.
    """
    gates = {gate.condition_type for gate in proxy.spec.readiness_gates or ()}
    selected = []
    for item in observed.conditions:
        if is_load_balancer_condition(item.type):
            continue
        if item.type in gates:
            key, value = make_condition_key(item.type), serialize_condition(item)
            if record.was_copied(key, value):
                continue
            record.set(key, value)
        selected.append(item)
    return tuple(selected)


def find_unmet_load_balancer_gate(proxy: Pod) -> Condition | None:
    """Return `Ready=False` for a proxy whose load balancer readiness gate is unmet, or None.

    The delegate can be ready earlier, because GKE sets the gate's condition to true on any pod that
    is not behind one of its load balancers.
    """
    for gate in proxy.spec.readiness_gates or ():
        if is_load_balancer_condition(name := gate.condition_type) and not any(
            (item.type, item.status) == (name, "True") for item in proxy.status.conditions or ()
        ):
            message = f"the load balancer of this cluster has not set the readiness gate {name}"
            return Condition(
                type=READY, status="False", reason="ReadinessGatesNotReady", message=message
            )
    return None


def build_labels_patch(observed: DelegateStatus, record: CopiedValueDigests) -> dict[str, str]:
    """Return the zone and region labels to set on a proxy, and mark the copied values in `record`.

    A target can set no other label, because labels decide which Services and NetworkPolicies select
    the proxy. Call this function before `build_annotations_patch`, which stores the record.
    """
    labels = {}
    for key in NODE_TOPOLOGY_LABELS:
        value = observed.node_labels.get(key, "")
        if _LABEL_VALUE.fullmatch(value) and not record.was_copied(LABEL_PREFIX + key, value):
            record.set(LABEL_PREFIX + key, value)
            labels[key] = value
    return labels


def build_annotations_patch(
    proxy: Pod,
    delegate: DelegateObserved,
    observed: DelegateStatus,
    record: CopiedValueDigests,
    keys: Keys,
) -> dict[str, str | None]:
    """Return the annotations to patch on a proxy, and mark the copied values in `record`.

    The proxy gets the annotations that other clients set on the delegate, the delegate's IP
    addresses and the updated record. Each value is copied only once, so later changes on the proxy
    are preserved. A copied annotation that the delegate has lost is removed. Annotations that would
    exceed the API server's size limit are omitted.
    """
    current = proxy.metadata.annotations or {}
    # Older targets also report the annotations of their platform.
    reported = {key: text for key, text in delegate.annotations.items() if not is_platform_key(key)}
    patch: dict[str, str | None] = {}
    for key, value in current.items():
        if key not in reported and record.was_copied(key, value):
            record.set(key, None)
            patch[key] = None
    updates = {
        key: value
        for key, value in sorted(reported.items())
        if not (keys.is_mcs_key(key) or key == LAST_APPLIED or is_source_only_metadata_key(key))
        and not record.was_copied(key, value)
    }
    free_bytes = MAX_ANNOTATION_BYTES - sum(
        _measure_bytes(key, value) for key, value in current.items()
    )
    if observed.pod_ips:
        updates = {
            keys.delegate_ips_annotation: ",".join(item.ip for item in observed.pod_ips),
            **updates,
        }
    for key, value in updates.items():
        added = _measure_bytes(key, value) - (
            _measure_bytes(key, current[key]) if key in current else 0
        )
        if current.get(key) != value and added + RECORD_ENTRY_BYTES <= free_bytes:
            free_bytes -= added + RECORD_ENTRY_BYTES
            patch[key] = value
            if not keys.is_mcs_key(key):
                record.set(key, value)
    record.retain(
        [
            *reported,
            *(make_condition_key(item.type) for item in observed.conditions),
            *(LABEL_PREFIX + key for key in NODE_TOPOLOGY_LABELS),
        ]
    )
    if record.annotation_value != current.get(keys.mirrored_digests_annotation, ""):
        patch[keys.mirrored_digests_annotation] = record.annotation_value or None
    return patch


def _measure_bytes(key: str, value: str) -> int:
    return len(key.encode()) + len(value.encode())
