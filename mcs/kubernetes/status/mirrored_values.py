"""What a proxy copies of its delegate's metadata and conditions, each value once."""

from __future__ import annotations

from typing import Final

from mcs.events.observations import DelegateObserved
from mcs.kubernetes.kinds import LAST_APPLIED, Condition, Pod
from mcs.kubernetes.pods.home_keys import stays_home
from mcs.kubernetes.pods.mirror_record import (
    RECORD_BYTES,
    MirrorRecord,
    condition_key,
    condition_value,
)
from mcs.kubernetes.status.delegate_status import DelegateStatus
from mcs.names import Keys

MAX_ANNOTATIONS: Final = 262_144  # bytes of all keys and values; the API server's limit


def mirrored_conditions(
    proxy: Pod, seen: DelegateStatus, record: MirrorRecord
) -> tuple[Condition, ...]:
    """The delegate's conditions to show. Those of readiness gates are recorded in ``record``, and
    shown once, as a controller in the proxy's cluster may set them, too.
    """
    gates = {gate.condition_type for gate in proxy.spec.readiness_gates or ()}
    shown = []
    for item in seen.conditions:
        if item.type in gates:
            key, value = condition_key(item.type), condition_value(item)
            if record.holds(key, value):
                continue
            record.set(key, value)
        shown.append(item)
    return tuple(shown)


def mirrored_annotations(
    proxy: Pod, delegate: DelegateObserved, seen: DelegateStatus, record: MirrorRecord, keys: Keys
) -> dict[str, str | None]:
    """The annotations to set on the proxy: those that others put on the delegate, each value once,
    so that later changes on the proxy stay; the delegate's addresses; and the ``record``.

    Those that the delegate lost are removed. Those beyond the API server's size limit are left out.
    """
    have = proxy.metadata.annotations or {}
    patch: dict[str, str | None] = {}
    for key, value in have.items():
        if key not in delegate.annotations and record.holds(key, value):
            record.set(key, None)
            patch[key] = None
    news = {
        key: value
        for key, value in sorted(delegate.annotations.items())
        if not (keys.ours(key) or key == LAST_APPLIED or stays_home(key))
        and not record.holds(key, value)
    }
    room = MAX_ANNOTATIONS - sum(_size(key, value) for key, value in have.items())
    if seen.pod_ips:
        news = {keys.delegate_ips: ",".join(item.ip for item in seen.pod_ips), **news}
    for key, value in news.items():
        more = _size(key, value) - (_size(key, have[key]) if key in have else 0)
        if have.get(key) != value and more + RECORD_BYTES <= room:
            room -= more + RECORD_BYTES
            patch[key] = value
            if not keys.ours(key):
                record.set(key, value)
    record.keep([*delegate.annotations, *(condition_key(item.type) for item in seen.conditions)])
    if record.text != have.get(keys.mirrored, ""):
        patch[keys.mirrored] = record.text or None
    return patch


def _size(key: str, value: str) -> int:
    return len(key.encode()) + len(value.encode())
