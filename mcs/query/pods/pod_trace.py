"""Builds OpenTelemetry spans for `mcs trace`, one for each stage in the history of a pod.

    span        service         cluster  duration
    startup     mcs             source   from the pod's creation until it runs (the root span)
      gated     mcs-scheduler   source   until its scheduling gates are removed
      waiting   mcs-scheduler   source   until it is placed
      placing   mcs-agent       target   until the executor has created the delegate
      starting  kubelet         target   until the delegate runs
      running   kubelet         target   until the delegate ends or is deleted
      ending    mcs-agent       source   until the feedback controller ends or deletes the proxy

The log has the time of every event. No process therefore needs instrumentation, and a pod's spans
are the same whenever they are built (decision 0038).
"""

from __future__ import annotations

import hashlib
import uuid
from collections import deque
from collections.abc import AsyncGenerator, Container
from contextlib import aclosing
from typing import Final

import msgspec

from mcs.events.decisions import PodPlaced
from mcs.events.observations import DelegateObserved, DelegateRejected, Phase, ProxyObserved
from mcs.log.reader import read_chronologically
from mcs.names import format_placement_id
from mcs.query.pods.event_filter import build_event_filter, to_name_argument
from mcs.query.pods.excerpt import read_excerpt_by_name
from mcs.query.pods.pod_history import PodStage, PodStageTracker, get_pod_creation_time_ns
from mcs.query.pods.references import NameArgument
from mcs.query.pods.restatements import is_restatement
from mcs.query.pods.shared_deferrals import SharedDeferralTracker, is_superseded
from mcs.query.reader import StateReader
from mcs.text.log_lines import LogFormatter, LogLine
from mcs.text.styled_text import to_plain_text
from mcs.text.trace_spans import PodSpan, SpanEvent

STARTUP: Final = "startup"
_SERVICES: Final = {
    PodStage.GATED: "mcs-scheduler",
    PodStage.WAITING: "mcs-scheduler",
    PodStage.PLACING: "mcs-agent",
    PodStage.STARTING: "kubelet",
    PodStage.RUNNING: "kubelet",
    PodStage.ENDING: "mcs-agent",
}
_IN_TARGET: Final = {PodStage.PLACING, PodStage.STARTING, PodStage.RUNNING}
_STARTED: Final = {PodStage.RUNNING, PodStage.ENDING, PodStage.ENDED, PodStage.OVER}
# The number of spans per batch, which is the default of OpenTelemetry's batch processor.
_BATCH_SIZE: Final = 512
_MAX_DELAY_S: Final = 1.0
# A span keeps only its newest events, because a pod can wait or restart for days.
_MAX_EVENTS: Final = 32


async def read_pod_trace_spans(
    reader: StateReader,
    *,
    pod: str | NameArgument,
    since: str,
    follow: bool,
    namespace: str = "",
    whole_log: bool = False,
) -> AsyncGenerator[list[PodSpan], None]:
    """Yield batches of the trace spans that ended at or after the time `since`.

    A batch is only yielded when a message arrives. That causes no long delay, because the active
    scheduler appends a message every few seconds.
    """
    name = to_name_argument(pod) if pod else None
    moment = await reader.locate_point_in_time()
    ends = moment.ends
    wanted = await build_event_filter(
        reader, ends, pod=name, namespace=namespace, since=since, follow=follow
    )
    formatter = LogFormatter()
    traces = PodSpanBuilder((await reader.load_initial_state()).backlog.proxies)
    batch: list[PodSpan] = []
    if name and (
        excerpt := await read_excerpt_by_name(
            reader, name, moment, whole_log=whole_log, follow=follow
        )
    ):
        formatter = excerpt.create_formatter()
        wanted = msgspec.structs.replace(wanted, pod=excerpt.pods[0].key)
        uids = {each.uid for each in excerpt.pods}
        lines = (line for stored in excerpt.messages for line in formatter.format_message(stored))
        spans = (span for line in lines if line.uid in uids for span in traces.apply(line))
        batch = [span for span in spans if span.ended_ns >= wanted.since_ns]
    yielded_s = reader.clock.monotonic()
    messages = read_chronologically(reader.log, ends, start=ends if name else None, follow=follow)
    async with aclosing(messages):
        async for stored in messages:
            for line in filter(wanted.matches_pod, formatter.format_message(stored)):
                batch += [span for span in traces.apply(line) if span.ended_ns >= wanted.since_ns]
            is_due = reader.clock.monotonic() - yielded_s > _MAX_DELAY_S
            if len(batch) >= _BATCH_SIZE or (batch and is_due):
                yield batch
                batch, yielded_s = [], reader.clock.monotonic()
    if batch:
        yield batch


class PodSpanBuilder:
    """A converter from the events of all pods to trace spans."""

    def __init__(self, trimmed_uids: Container[str] = ()) -> None:
        """Create a converter that ignores the pods whose uids are in `trimmed_uids`.

        The first events of those pods were trimmed from the log.
        """
        self._older = trimmed_uids
        self._pods: dict[str, _PodTrace] = {}
        self._shared = SharedDeferralTracker()

    def apply(self, line: LogLine) -> list[PodSpan]:
        """Process the log's next event, and return the trace spans that the event completes."""
        if is_restatement(line):
            return []
        return [span for each in self._shared.expand(line) for span in self._apply_to_pod(each)]

    def _apply_to_pod(self, line: LogLine) -> list[PodSpan]:
        pod = self._pods.get(line.uid)
        if pod is not None:
            spans = pod.apply(line)
            if pod.is_gone:
                del self._pods[line.uid]
            return spans
        if isinstance(line.event, ProxyObserved) and line.uid not in self._older:
            self._pods[line.uid] = _PodTrace(line)
        return []


class _PodTrace:
    """The trace of one pod, starting with the first observation of its proxy."""

    def __init__(self, first: LogLine) -> None:
        assert first.proxy is not None, "the observation of a proxy must include its name"
        self._uid, self._pod = first.uid, first.proxy
        self._created_ns = min(get_pod_creation_time_ns([first]) or first.time_ns, first.time_ns)
        self._stage_begun_ns = self._created_ns
        self._target = self._node = ""
        self._has_started = False
        self._events = deque([_build_span_event(first)], maxlen=_MAX_EVENTS)
        self._tracker = PodStageTracker()
        self._tracker.apply(first)
        self._previous = first

    @property
    def is_gone(self) -> bool:
        """Whether the pod has been deleted."""
        return self._tracker.stage is PodStage.OVER

    def apply(self, line: LogLine) -> list[PodSpan]:
        """Process the pod's next event, and return the trace spans that the event completes."""
        if is_superseded(self._previous, line):
            self._events.pop()
        self._previous = line
        before = self._tracker.stage, self._tracker.attempt
        stage = self._tracker.apply(line)
        spans = []
        if (stage, self._tracker.attempt) != before:
            ended_ns = max(line.time_ns, self._stage_begun_ns)
            if before[0] in _SERVICES:
                spans.append(self._build_stage_span(*before, ended_ns, _describe_error(line)))
            if stage in _STARTED and not self._has_started:
                spans.append(self._build_root_span(ended_ns, _describe_error(line)))
                self._has_started = True
            self._stage_begun_ns = ended_ns
            self._events.clear()
        match line.event:
            case PodPlaced(target=target):
                self._target, self._node = target, ""
            case DelegateObserved(node=node) if node:
                self._node = node
        self._events.append(_build_span_event(line))
        return spans

    def _build_stage_span(
        self, stage: PodStage, attempt: int, ended_ns: int, error: str
    ) -> PodSpan:
        is_in_target = stage in _IN_TARGET
        extra: dict[str, str | int] = {}
        if is_in_target:
            extra["mcs.placement"] = format_placement_id(self._uid, attempt)
        if is_in_target and self._node:
            extra["k8s.node.name"] = self._node
        return PodSpan(
            trace_id=_trace_id(self._uid),
            span_id=_span_id(self._uid, stage, self._stage_begun_ns),
            parent_id=_span_id(self._uid, STARTUP),
            name=stage,
            service=_SERVICES[stage],
            cluster=self._target if is_in_target else self._pod.cluster,
            begun_ns=self._stage_begun_ns,
            ended_ns=ended_ns,
            attributes=self._build_attributes() | extra,
            events=tuple(self._events),
            error=error,
        )

    def _build_root_span(self, ended_ns: int, error: str) -> PodSpan:
        placed: dict[str, str | int] = {"mcs.attempts": self._tracker.attempt}
        if self._target:
            placed["mcs.target"] = self._target
        return PodSpan(
            trace_id=_trace_id(self._uid),
            span_id=_span_id(self._uid, STARTUP),
            parent_id=0,
            name=STARTUP,
            service="mcs",
            cluster=self._pod.cluster,
            begun_ns=self._created_ns,
            ended_ns=ended_ns,
            attributes=self._build_attributes() | placed,
            error=error,
        )

    def _build_attributes(self) -> dict[str, str | int]:
        return {
            "k8s.namespace.name": self._pod.namespace,
            "k8s.pod.name": self._pod.name,
            "k8s.pod.uid": self._uid,
        }


def _build_span_event(line: LogLine) -> SpanEvent:
    assert line.event is not None, "a line about a pod must have an event"
    return SpanEvent(
        time_ns=line.time_ns,
        name=str(line.event.__struct_config__.tag),
        attributes={
            "mcs.text": to_plain_text(line.words),
            "mcs.stream": line.stream.lower().removesuffix("s"),
            "mcs.sequence": line.sequence,
        },
    )


def _describe_error(line: LogLine) -> str:
    match line.event:
        case DelegateRejected(reason=reason, message=message):
            return f"{reason}: {message}"
        case DelegateObserved(phase=Phase.FAILED):
            return "the pod failed"
        case _:
            return ""


def _trace_id(uid: str) -> int:
    """Return the pod's uid as a 128-bit trace id, or a hash of the uid if it is not a UUID."""
    try:
        # OpenTelemetry does not allow the id 0.
        return uuid.UUID(uid).int or 1
    except ValueError:
        return int.from_bytes(hashlib.sha256(uid.encode()).digest()[:16]) or 1


def _span_id(uid: str, name: str, begun_ns: int = 0) -> int:
    return int.from_bytes(hashlib.sha256(f"{uid} {name} {begun_ns}".encode()).digest()[:8]) or 1
