"""Building blocks for `pods/status` patches that contain only the changed conditions.

The patches are strategic merge patches with the pod's UID as a precondition. Conditions merge by
type and finalizers are removed by name, so concurrent writes by other clients are preserved.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Condition, Pod


def diff_conditions(proxy: Pod, wanted: Sequence[Condition], *, at: str) -> list[Json]:
    """Return the conditions in `wanted` that the pod does not have yet, as JSON for a patch.

    A condition keeps its transition time if its status is unchanged. Otherwise it gets the
    transition time from `wanted`, or else the current time `at`.
    """
    current = {item.type: item for item in proxy.status.conditions or ()}
    changed: list[Json] = []
    for item in wanted:
        old = current.get(item.type)
        if old is not None and _get_compared_fields(old) == _get_compared_fields(item):
            continue
        same_status = old is not None and old.status == item.status
        time = old.last_transition_time if same_status and old else item.last_transition_time
        changed.append(
            {
                "type": item.type,
                "status": item.status,
                "reason": item.reason or None,
                "message": item.message or None,
                "lastTransitionTime": time or at,
            }
        )
    return changed


def _get_compared_fields(item: Condition) -> tuple[str, str, str]:
    return item.status, item.reason or "", item.message or ""


def build_status_patch(
    proxy: Pod,
    *,
    annotations: Mapping[str, str | None] | None = None,
    labels: Mapping[str, str] | None = None,
    changes: Json | None = None,
    let_go: str = "",
) -> Json | None:
    """Build a `pods/status` patch, or return None if it would change nothing.

    Args:
        proxy: The pod to patch.
        annotations: The annotations to set. A value of None removes the annotation.
        labels: The labels to set.
        changes: The fields of the status to change.
        let_go: The finalizer to remove, if any.
    """
    if not (annotations or labels or changes or let_go):
        return None
    metadata: Json = {"uid": proxy.metadata.uid}
    if annotations:
        metadata["annotations"] = dict(annotations)
    if labels:
        metadata["labels"] = dict(labels)
    if let_go:
        metadata["$deleteFromPrimitiveList/finalizers"] = [let_go]
    return {"metadata": metadata, **({"status": changes} if changes else {})}
