"""The columns READY, STATUS and RESTARTS of `kubectl get pods`, computed from a reported status.

The rules are those of `printPod` in k8s.io/kubernetes/pkg/printers/internalversion. That function
reads from the pod's spec which init containers are sidecars. The event log has no specs, so this
module recognizes a sidecar by its status, which is possible once the sidecar has started.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

import msgspec

from mcs.events.observations import DelegateObserved, Phase
from mcs.kubernetes.kinds import CamelCaseStruct
from mcs.kubernetes.status.delegate_status import (
    ContainerStatus,
    DelegateStatus,
    decode_delegate_status,
)

_COMPLETED: Final = "Completed"


class PodHealth(NamedTuple):
    """What `kubectl get pods` shows about a pod.

    Attributes:
        status: The column STATUS, such as `Running`, `CrashLoopBackOff` or `Init:0/2`.
        ready: The number of containers that are ready, including sidecars.
        containers: The number of containers and sidecars, or 0 until a kubelet reports them.
        restarts: The number in the column RESTARTS.
        last_restart: The RFC 3339 time of the last restart, if it is known.
        last_failure: The last failure of a container, such as `container main exited with code
            137 (OOMKilled)`. kubectl shows this only in `describe`.
    """

    status: str
    ready: int = 0
    containers: int = 0
    restarts: int = 0
    last_restart: str = ""
    last_failure: str = ""

    @property
    def running_problem(self) -> str:
        """For a pod in the phase Running, a word such as `CrashLoopBackOff` if it is unhealthy."""
        if self.status == "Running":
            return "NotReady" if self.ready < self.containers else ""
        return "" if self.status in {"Terminating", _COMPLETED} else self.status


class _ContainerOutline(CamelCaseStruct, frozen=True, kw_only=True):
    ready: bool = False
    restart_count: int = 0


class _StatusOutline(CamelCaseStruct, frozen=True, kw_only=True):
    """The few fields of a status that show whether the other fields need to be decoded."""

    reason: str = ""
    container_statuses: tuple[_ContainerOutline, ...] = ()
    init_container_statuses: tuple[_ContainerOutline, ...] = ()


_outlines: Final = msgspec.json.Decoder(_StatusOutline)
_UNTROUBLED: Final = _ContainerOutline(ready=True)


def compute_pod_health(seen: DelegateObserved, *, is_deleting: bool = False) -> PodHealth:
    """Return what kubectl shows for a delegate or a local pod.

    Args:
        seen: The last observation of the pod.
        is_deleting: Whether the pod's deletion was requested after that observation.
    """
    is_deleting = is_deleting or seen.deleting
    try:
        # Most pods of a long list simply run, so this case has a faster path.
        if seen.phase is Phase.RUNNING and not is_deleting:
            outline = _outlines.decode(seen.status)
            count = outline.container_statuses.count(_UNTROUBLED)
            is_simple = not (outline.reason or outline.init_container_statuses)
            if is_simple and count == len(outline.container_statuses):
                return PodHealth("Running", count, count)
        status = decode_delegate_status(seen.status)
    except msgspec.DecodeError:
        status = DelegateStatus()
    true_conditions = {each.type for each in status.conditions if each.status == "True"}
    is_gated = any(each.reason == "SchedulingGated" for each in status.conditions)
    sidecars = _find_sidecars(status, is_initialized="Initialized" in true_conditions)
    counted, init_word = _follow_initialization(status.init_container_statuses, sidecars)
    word = init_word or ("SchedulingGated" if is_gated else status.reason or seen.phase.value)
    ready = sum(each.name in sidecars and _is_ready(each) for each in counted)
    if not init_word or "Initialized" in true_conditions:
        containers = status.container_statuses
        counted = [*(each for each in counted if each.name in sidecars), *containers]
        ready += sum(map(_is_ready, containers))
        word = _summarize_containers(containers, is_pod_ready="Ready" in true_conditions) or word
    if is_deleting:
        if status.reason == "NodeLost":
            word = "Unknown"
        elif not seen.phase.ended:
            word = "Terminating"
    restarts = sum(each.restart_count for each in counted)
    ends = (_get_text(each.last_state.terminated, "finishedAt") for each in counted)
    return PodHealth(
        status=word,
        ready=ready,
        containers=len(status.container_statuses) + len(sidecars),
        restarts=restarts,
        last_restart=max(ends) if restarts else "",
        last_failure=_describe_last_failure(counted, sidecars if seen.phase.ended else set()),
    )


def _find_sidecars(status: DelegateStatus, *, is_initialized: bool) -> set[str]:
    """Return the names of the init containers that did not have to end for the pod to go on."""
    names, init = set(), status.init_container_statuses
    for index, container in enumerate(init):
        later = (*init[index + 1 :], *status.container_statuses)
        states = (each.state.running or each.state.terminated for each in later)
        next_start = min(filter(None, (_get_text(s, "startedAt") for s in states)), default="")
        if _has_succeeded(container):
            is_sidecar = "" < next_start < _get_text(container.state.terminated, "finishedAt")
        else:
            # An ordinary init container becomes ready only when it has ended.
            is_sidecar = is_initialized or bool(next_start) or _is_ready(container)
        if is_sidecar:
            names.add(container.name)
    return names


def _follow_initialization(
    containers: Sequence[ContainerStatus], sidecars: set[str]
) -> tuple[Sequence[ContainerStatus], str]:
    """Return the init containers up to the first unfinished one, and the STATUS that it causes."""
    for index, each in enumerate(containers):
        if not (_has_succeeded(each) or (each.name in sidecars and each.started)):
            word = _describe_state(each)
            if word in {"", "PodInitializing"}:
                word = f"{index}/{len(containers)}"
            return containers[: index + 1], f"Init:{word}"
    return containers, ""


def _summarize_containers(containers: Sequence[ContainerStatus], *, is_pod_ready: bool) -> str:
    """Return the STATUS that results from the main containers, or "" if all of them are running."""
    word = next(filter(None, map(_describe_state, containers)), "")
    if word != _COMPLETED:
        return word
    is_running = any(map(_is_ready, containers))
    if is_running and is_pod_ready:
        return "Running"
    failed = (each for each in containers if (each.state.terminated or {}).get("exitCode"))
    return next(map(_describe_state, failed), "NotReady" if is_running else _COMPLETED)


def _describe_state(container: ContainerStatus) -> str:
    end = container.state.terminated
    if end is None:
        return _get_text(container.state.waiting, "reason")
    code = f"Signal:{end['signal']}" if end.get("signal") else f"ExitCode:{end.get('exitCode', 0)}"
    return _get_text(end, "reason") or code


def _describe_last_failure(containers: Sequence[ContainerStatus], stopped: set[str]) -> str:
    """Describe the latest nonzero exit, except of the sidecars that the kubelet has `stopped`."""
    failures = [
        (_get_text(end, "finishedAt"), each.name, str(end["exitCode"]), _get_text(end, "reason"))
        for each in containers
        if (end := each.state.terminated or each.last_state.terminated)
        and end.get("exitCode")
        and each.name not in stopped
    ]
    if not failures:
        return ""
    _, name, code, reason = max(failures)
    return f"container {name} exited with code {code}" + (f" ({reason})" if reason else "")


def _has_succeeded(container: ContainerStatus) -> bool:
    return container.state.terminated is not None and not container.state.terminated.get("exitCode")


def _is_ready(container: ContainerStatus) -> bool:
    return container.ready and container.state.running is not None


def _get_text(state: dict[str, object] | None, key: str) -> str:
    return str(state.get(key) or "") if state else ""
