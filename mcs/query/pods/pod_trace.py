"""OpenTelemetry spans of a pod's way through the federation: one for each stage of its history.

    startup     mcs             source   from the pod's creation until it runs: the parent of all
      gated     mcs-scheduler   source   until its scheduling gates are open
      waiting   mcs-scheduler   source   until it is placed
      placing   mcs-agent       target   until the executor has created the delegate
      starting  kubelet         target   until the delegate runs
      running   kubelet         target
      ending    mcs-agent       source   until the feedback controller shows the end, or deletes it

The log has the time of every event, so no running process is instrumented, and the spans of a pod
are the same whenever they are made (decision 0038).
"""

from __future__ import annotations

import hashlib
import uuid
from collections import deque
from collections.abc import Container
from typing import Final

from mcs.events.decisions import PodPlaced
from mcs.events.observations import DelegateObserved, DelegateRejected, Phase, ProxyObserved
from mcs.names import placement_id
from mcs.query.pods.pod_history import Stage, StageTracker, creation_ns
from mcs.text.log_lines import LogLine
from mcs.text.phrases import plain
from mcs.text.spans import PodSpan, SpanEvent

STARTUP: Final = "startup"
_SERVICES: Final = {
    Stage.GATED: "mcs-scheduler",
    Stage.WAITING: "mcs-scheduler",
    Stage.PLACING: "mcs-agent",
    Stage.STARTING: "kubelet",
    Stage.RUNNING: "kubelet",
    Stage.ENDING: "mcs-agent",
}
_IN_TARGET: Final = {Stage.PLACING, Stage.STARTING, Stage.RUNNING}
_STARTED: Final = {Stage.RUNNING, Stage.ENDING, Stage.ENDED, Stage.OVER}
_MAX_EVENTS: Final = 32  # the newest ones of a span: a pod may wait, or restart, for days


class PodTraces:
    """Makes spans of the log's lines. Pods in ``older`` are left out: the log lacks their start."""

    def __init__(self, older: Container[str] = ()) -> None:
        self._older = older
        self._pods: dict[str, _PodTrace] = {}

    def take(self, line: LogLine) -> list[PodSpan]:
        """The spans that end with this event."""
        pod = self._pods.get(line.uid)
        if pod is not None:
            spans = pod.take(line)
            if pod.over:
                del self._pods[line.uid]
            return spans
        if isinstance(line.event, ProxyObserved) and line.uid not in self._older:
            self._pods[line.uid] = _PodTrace(line)
        return []


class _PodTrace:
    """Follows one pod from its first observation on."""

    def __init__(self, first: LogLine) -> None:
        assert first.proxy is not None, "an observation of a proxy has its name"
        self._uid, self._named = first.uid, first.proxy
        self._created_ns = min(creation_ns([first]) or first.time_ns, first.time_ns)
        self._begun_ns = self._created_ns  # of the present stage
        self._target = self._node = ""
        self._has_started = False
        self._events = deque([_event(first)], maxlen=_MAX_EVENTS)
        self._tracker = StageTracker()
        self._tracker.take(first)

    @property
    def over(self) -> bool:
        """Whether the pod is gone."""
        return self._tracker.stage is Stage.OVER

    def take(self, line: LogLine) -> list[PodSpan]:
        """The spans that end with this event."""
        before = self._tracker.stage, self._tracker.attempt
        stage = self._tracker.take(line)
        spans = []
        if (stage, self._tracker.attempt) != before:
            ended_ns = max(line.time_ns, self._begun_ns)
            if before[0] in _SERVICES:
                spans.append(self._stage_span(*before, ended_ns, _error(line)))
            if stage in _STARTED and not self._has_started:
                spans.append(self._root_span(ended_ns, _error(line)))
                self._has_started = True
            self._begun_ns = ended_ns
            self._events.clear()
        match line.event:
            case PodPlaced(target=target):
                self._target, self._node = target, ""
            case DelegateObserved(node=node) if node:
                self._node = node
        self._events.append(_event(line))
        return spans

    def _stage_span(self, stage: Stage, attempt: int, ended_ns: int, error: str) -> PodSpan:
        there = stage in _IN_TARGET
        more: dict[str, str | int] = {}
        if there:
            more["mcs.placement"] = placement_id(self._uid, attempt)
        if there and self._node:
            more["k8s.node.name"] = self._node
        return PodSpan(
            trace_id=_trace_id(self._uid),
            span_id=_span_id(self._uid, stage, self._begun_ns),
            parent_id=_span_id(self._uid, STARTUP),
            name=stage,
            service=_SERVICES[stage],
            cluster=self._target if there else self._named.cluster,
            begun_ns=self._begun_ns,
            ended_ns=ended_ns,
            attributes=self._attributes() | more,
            events=tuple(self._events),
            error=error,
        )

    def _root_span(self, ended_ns: int, error: str) -> PodSpan:
        placed: dict[str, str | int] = {"mcs.attempts": self._tracker.attempt}
        if self._target:
            placed["mcs.target"] = self._target
        return PodSpan(
            trace_id=_trace_id(self._uid),
            span_id=_span_id(self._uid, STARTUP),
            parent_id=0,
            name=STARTUP,
            service="mcs",
            cluster=self._named.cluster,
            begun_ns=self._created_ns,
            ended_ns=ended_ns,
            attributes=self._attributes() | placed,
            error=error,
        )

    def _attributes(self) -> dict[str, str | int]:
        return {
            "k8s.namespace.name": self._named.namespace,
            "k8s.pod.name": self._named.name,
            "k8s.pod.uid": self._uid,
        }


def _event(line: LogLine) -> SpanEvent:
    assert line.event is not None, "a line without an event concerns no pod"
    return SpanEvent(
        time_ns=line.time_ns,
        name=str(line.event.__struct_config__.tag),
        attributes={
            "mcs.text": plain(line.words),
            "mcs.stream": line.stream.lower().removesuffix("s"),
            "mcs.sequence": line.sequence,
        },
    )


def _error(line: LogLine) -> str:
    match line.event:
        case DelegateRejected(reason=reason, message=message):
            return f"{reason}: {message}"
        case DelegateObserved(phase=Phase.FAILED):
            return "the pod failed"
        case _:
            return ""


def _trace_id(uid: str) -> int:
    """The pod's uid, which is as long as a trace id; a digest of one that is no UUID."""
    try:
        return uuid.UUID(uid).int or 1  # 0 is no valid id
    except ValueError:
        return int.from_bytes(hashlib.sha256(uid.encode()).digest()[:16]) or 1


def _span_id(uid: str, name: str, begun_ns: int = 0) -> int:
    return int.from_bytes(hashlib.sha256(f"{uid} {name} {begun_ns}".encode()).digest()[:8]) or 1
