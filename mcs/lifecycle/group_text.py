"""Describes a pod group that runs only in part, with the command that a person has to run."""

from __future__ import annotations

import shlex
from typing import Final

from mcs.events.groups import GroupObstacle, GroupRecovery, GroupState

_OBSTACLES: Final = {
    GroupObstacle.NOT_REPLACED: "no controller is known to replace its running pods",
    GroupObstacle.RETRY_LIMIT: "evicting its running pods would make their Job fail",
    GroupObstacle.STILL_WORKING: "a restart would discard the work of its running pods",
    GroupObstacle.EVICTION_DENIED: "its evictions are denied, usually by a PodDisruptionBudget",
}


def format_recovery(recovery: GroupRecovery | None, namespace: str) -> str:
    """Return the rest of a sentence whose subject is the group."""
    if recovery is None:
        return "no longer runs in part"
    if recovery.obstacle is not None:
        command = shlex.join(["kubectl", "delete", "pod", "-n", namespace, *recovery.pods])
        return (
            f"could run in cluster {recovery.target}, but {_OBSTACLES[recovery.obstacle]}. "
            f"To restart the group there, run `{command}`"
        )
    if recovery.state is GroupState.DEGRADED:
        return "runs only in part"
    action = "moves to" if recovery.state is GroupState.MOVING else "restarts in"
    return f"{action} cluster {recovery.target}"
