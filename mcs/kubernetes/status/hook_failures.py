"""The output of a failed postStart hook, which a kubelet shows only in the container's status.

That message contains the hook's command and output, so it must not enter the log (invariant I10).
The target replaces the message in the reported status, and sends it to the source as an Event.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.status.delegate_status import (
    ContainerState,
    ContainerStatus,
    DelegateStatus,
    extract_delegate_status,
)

_REASON: Final = "PostStartHookError"
_HIDDEN: Final = ContainerState(
    waiting={"reason": _REASON, "message": "PostStartHook failed: see the pod's Events"}
)


def list_hook_failures(pod: Pod) -> list[str]:
    """Return the messages of the containers that wait because their postStart hook has failed."""
    raw = (pod.status.container_statuses, pod.status.init_container_statuses)
    # This runs for every change of every delegate, and a substring search is cheaper than decoding.
    if not any(_REASON.encode() in bytes(statuses) for statuses in raw):
        return []
    status = extract_delegate_status(pod)
    return [
        str((item.state.waiting or {}).get("message") or "")
        for item in (*status.init_container_statuses, *status.container_statuses)
        if _has_failed_hook(item)
    ]


def hide_hook_failures(status: DelegateStatus) -> DelegateStatus:
    """Return a status in which the messages about failed postStart hooks are replaced."""

    def hide(statuses: tuple[ContainerStatus, ...]) -> tuple[ContainerStatus, ...]:
        return tuple(
            replace(item, state=_HIDDEN) if _has_failed_hook(item) else item for item in statuses
        )

    return replace(
        status,
        container_statuses=hide(status.container_statuses),
        init_container_statuses=hide(status.init_container_statuses),
    )


def _has_failed_hook(item: ContainerStatus) -> bool:
    return item.state.waiting is not None and item.state.waiting.get("reason") == _REASON
