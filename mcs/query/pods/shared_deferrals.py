"""Adds the deferrals that update a whole equivalence class to the history of each of its pods.

Such a deferral names only one pod. All pods of a class have the same source and namespace.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from msgspec.structs import replace

from mcs.events.decisions import PodDeferred, PodPlaced, ProxyReleased
from mcs.events.observations import ProxyDeleting, ProxyGone, ProxyObserved
from mcs.text.decision_text import describe_decision
from mcs.text.log_lines import LogLine
from mcs.text.pod_names import ProxyName


class SharedDeferralTracker:
    """A tracker of the equivalence class to which each waiting pod belongs.

    Only the pods for whose log lines `is_followed` returns True are tracked.
    """

    def __init__(self, is_followed: Callable[[LogLine], bool] = lambda _: True) -> None:
        self._is_followed = is_followed
        self._class_by_uid: dict[str, str] = {}
        # The names of the pods, by class and by UID.
        self._names: dict[str, dict[str, str]] = {}
        self._reasons: dict[str, object] = {}

    def expand(self, line: LogLine) -> list[LogLine]:
        """Return the log's next line, and a copy for each other pod whose reasons it changes."""
        event, lines = line.event, [line]
        if isinstance(event, PodDeferred) or ends_wait(line):
            self._remove(line.uid)
        if not (isinstance(event, PodDeferred) and (class_id := event.equivalence_class)):
            return lines
        reasons = event.reasons, event.group, event.recovery
        if self._reasons.get(class_id, reasons) != reasons:
            for uid, name in self._names[class_id].items():
                pod = ProxyName(event.source, event.namespace, name)
                words = describe_decision(replace(event, name=name))
                lines.append(replace(line, uid=uid, proxy=pod, words=words))
        if self._is_followed(line):
            self._class_by_uid[event.uid] = class_id
            self._names.setdefault(class_id, {})[event.uid] = event.name
        if class_id in self._names:
            self._reasons[class_id] = reasons
        return lines

    def _remove(self, uid: str) -> None:
        if class_id := self._class_by_uid.pop(uid, ""):
            del self._names[class_id][uid]
            if not self._names[class_id]:
                del self._names[class_id], self._reasons[class_id]


def ends_wait(line: LogLine) -> bool:
    """Return whether an event takes its pod out of the queue."""
    if isinstance(line.event, ProxyObserved):
        return bool(line.event.ended)
    return isinstance(line.event, PodPlaced | ProxyDeleting | ProxyGone | ProxyReleased)


def is_superseded(line: LogLine, following: LogLine) -> bool:
    """Return whether a deferral that was copied from another pod does not apply to this pod.

    This is the case if the same cycle also places this pod, or gives it a deferral of its own. The
    placement follows the copy in the log, because the frames of a cycle are sorted by subject.
    """
    is_copy = isinstance(line.event, PodDeferred) and line.event.uid != line.uid
    is_decision = isinstance(following.event, PodPlaced | PodDeferred)
    return is_copy and is_decision and line.cycle == following.cycle


def drop_superseded(lines: Iterable[LogLine]) -> list[LogLine]:
    """Return the lines of one pod, without the lines for which `is_superseded` is true."""
    kept: list[LogLine] = []
    for line in lines:
        if kept and is_superseded(kept[-1], line):
            kept.pop()
        kept.append(line)
    return kept
