"""Finds and explains the last run of a workload whose pods have been deleted."""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from shlex import quote
from typing import Final, NamedTuple, Protocol

import msgspec

from mcs.durations import SECOND_NS
from mcs.events.observations import (
    DelegateGone,
    DelegateObserved,
    End,
    ProxyDeleting,
    ProxyGone,
    ProxyObserved,
)
from mcs.log.points_in_time import ResolvedPointInTime
from mcs.ports import StoredMessage, Stream
from mcs.projections.run_history import parse_timestamp
from mcs.projections.state import State
from mcs.query.cache.message_index import build_workload_key
from mcs.query.listings.pods import DELETED, PodStatus
from mcs.query.listings.workloads import belongs_to_workload
from mcs.query.pods.references import PodOrWorkload
from mcs.query.why.answer import PodAnswer, PodGroupAnswer, WhyAnswer, WorkloadAnswer
from mcs.query.why.pod_answer import answer_for_deleted_pod
from mcs.query.why.workload_answer import MAX_EXPLAINED_PODS
from mcs.text.amounts import format_duration, format_iso_time
from mcs.text.log_lines import LogFormatter, LogLine
from mcs.text.reservations import shorten_iso_time

MAX_PODS: Final = 300
"""The maximum number of pods to read for a run. Each pod takes several requests to NATS."""
MAX_GAP_NS: Final = 60 * SECOND_NS
"""The longest gap between the pods of one run, such as between two steps of a workflow."""


class DeletedPod(NamedTuple):
    """A pod that no longer exists.

    Attributes:
        result: `Succeeded`, `Failed`, or `Deleted` for a pod that was deleted before it finished.
        first_ns: The Unix time of the pod's first event.
        ended_ns: The Unix time at which the pod finished, or else was deleted.
        last_ns: The Unix time of the pod's last event.
    """

    answer: PodAnswer
    result: str
    first_ns: int
    ended_ns: int
    last_ns: int


class MessageStore(Protocol):
    """The log, or a part of it."""

    async def get(self, stream: Stream, sequence: int) -> StoredMessage | None:
        """Return a message, or None if it is missing."""


class MessageFinder(Protocol):
    """An index of messages with the keys of `MessageIndex`."""

    def find_messages(self, key: str) -> list[tuple[Stream, int]]:
        """Return the stream and the sequence of each message that is indexed under `key`."""


class LastRunFinder:
    """Searches an index of messages for the last run before a point in time."""

    def __init__(
        self, log: MessageStore, cache: MessageFinder, moment: ResolvedPointInTime
    ) -> None:
        self._log, self._cache, self._moment = log, cache, moment
        self._formatter = LogFormatter()
        self._lines: dict[tuple[Stream, int], list[LogLine]] = {}

    async def find(
        self, reference: PodOrWorkload, source: str, since_ns: int = 0
    ) -> list[DeletedPod]:
        """Return the pods of a workload's last run, or the last pod of a name, newest first.

        Only pods in the reference's namespace that were created at or after the Unix time
        `since_ns` count. If `source` is not empty, they must also come from that cluster.
        """
        pods: dict[str, DeletedPod] = {}
        async with aclosing(self._read_reports(reference, source)) as reports:
            async for line, event in reports:
                is_visible = (parse_timestamp(event.created) or 0) >= since_ns // SECOND_NS
                if event.uid in pods or not is_visible:
                    continue
                pod = await self._read_pod(line)
                if pods and not _is_same_run(pod, [*pods.values()], reference):
                    # Runs can overlap, so the search ends only at a report from before this run.
                    if line.time_ns < min(each.first_ns for each in pods.values()):
                        break
                    continue
                pods[event.uid] = pod
                if len(pods) == MAX_PODS or not reference.kind:
                    break
        return [*pods.values()]

    async def _read_reports(
        self, reference: PodOrWorkload, source: str
    ) -> AsyncGenerator[tuple[LogLine, ProxyObserved], None]:
        """Yield the reports of the sources about the matching pods, newest first."""
        key = str(reference.key)
        if reference.kind:
            key = build_workload_key(reference.namespace, reference.name)
        workload, scratch = f"{reference.kind}/{reference.name}", State()
        for message in sorted(set(self._cache.find_messages(key)), reverse=True):
            for line in reversed(await self._read(*message)):
                event = line.event
                if not isinstance(event, ProxyObserved) or event.namespace != reference.namespace:
                    continue
                if event.workload:
                    scratch.backlog.workloads[event.uid] = event.workload
                matches = event.name == reference.name
                if reference.kind:
                    matches = belongs_to_workload(scratch, event, workload)
                if matches and source in {"", line.clusters[0]}:
                    yield line, event

    async def _read_pod(self, report: LogLine) -> DeletedPod:
        assert report.proxy is not None
        lines = [
            line
            for message in sorted(set(self._cache.find_messages(report.uid)))
            for line in await self._read(*message)
            if line.uid == report.uid and line.proxy in {None, report.proxy}
        ] or [report]
        lines.sort(key=lambda line: line.time_ns)
        answer = answer_for_deleted_pod(report.uid, report.proxy, lines)
        result, end = _find_end(lines)
        if not answer.cluster:
            command = f"mcs why {quote(answer.name)} -n {quote(answer.namespace)}"
            advice = f"See why it waited: `{command} --at obs:{end.sequence - 1}`."
            answer = msgspec.structs.replace(answer, advice=(*answer.advice, advice))
        return DeletedPod(answer, result, lines[0].time_ns, end.time_ns, lines[-1].time_ns)

    async def _read(self, stream: Stream, sequence: int) -> list[LogLine]:
        if sequence > self._moment.ends.get_sequence(stream):
            return []
        if (stream, sequence) not in self._lines:
            stored = await self._log.get(stream, sequence)
            self._lines[stream, sequence] = self._formatter.format_message(stored) if stored else []
        # Yield to the event loop, so that the query server can answer other requests and enforce
        # its time limit.
        await asyncio.sleep(0)
        return self._lines[stream, sequence]


def _find_end(lines: Sequence[LogLine]) -> tuple[str, LogLine]:
    """Return the result of a pod, and the event with which the pod finished or was deleted."""
    for line in lines:
        match line.event:
            case DelegateObserved(phase=phase, started=True, deleting=False) if phase.ended:
                return phase.value, line
            case DelegateGone(end=End.SUCCEEDED):
                return PodStatus.SUCCEEDED.value, line
            case ProxyDeleting() | ProxyGone():
                return DELETED, line
            case _:
                pass
    return DELETED, lines[-1]


def _is_same_run(pod: DeletedPod, run: Sequence[DeletedPod], reference: PodOrWorkload) -> bool:
    """Guess from names and times whether an older pod belongs to a run.

    The log does not record the uids of workloads.
    """
    own, newest = pod.answer, run[0].answer
    # A CronJob appends the scheduled time to the name of each Job.
    is_scheduled = newest.workload.removeprefix(f"Job/{reference.name}-").isdecimal()
    if own.source != newest.source or (is_scheduled and own.workload != newest.workload):
        return False
    # A Job keeps its finished pods, so a gap between pods means that the Job was recreated.
    gap_ns = 0 if own.workload.startswith("Job/") else MAX_GAP_NS
    return is_scheduled or pod.last_ns + gap_ns >= min(each.first_ns for each in run)


def answer_for_last_run(
    reference: PodOrWorkload, pods: Sequence[DeletedPod], time_ns: int
) -> WhyAnswer:
    """Build the answer from a result of `LastRunFinder.find` that is not empty."""
    newest, time = pods[0].answer, format_iso_time(time_ns)
    if not reference.kind:
        return WhyAnswer(time=time, pod=newest)
    clusters = defaultdict[str, Counter[str]](Counter)
    groups = defaultdict[object, list[PodAnswer]](list)
    for answer, result, *_ in sorted(pods, key=lambda pod: pod.result == PodStatus.SUCCEEDED):
        if answer.cluster:
            clusters[answer.cluster][result] += 1
        example = msgspec.structs.replace(answer, display_status=result)
        groups[result, bool(answer.cluster), answer.details[-1:]].append(example)
    explained = [*groups.values()][:MAX_EXPLAINED_PODS]
    is_recorded = newest.workload.endswith(f"/{reference.name}")
    workload = WorkloadAnswer(
        namespace=reference.namespace,
        workload=newest.workload if is_recorded else f"{reference.kind}/{reference.name}",
        pods=len(pods),
        sources={newest.source: len(pods)},
        statuses=dict(Counter(pod.result for pod in pods)),
        clusters={name: dict(counts) for name, counts in sorted(clusters.items())},
        groups=tuple(PodGroupAnswer(pods=len(each), example=each[0]) for each in explained),
        unexplained=len(pods) - sum(map(len, explained)),
        restarts=sum(pod.answer.restarts for pod in pods),
        last_run=_describe_run(pods, time_ns),
    )
    return WhyAnswer(time=time, workload=workload)


def _describe_run(pods: Sequence[DeletedPod], time_ns: int) -> tuple[str, ...]:
    began_ns, ended_ns = min(pod.first_ns for pod in pods), max(pod.ended_ns for pod in pods)
    sentence = (
        f"The run began at {shorten_iso_time(format_iso_time(began_ns))}, lasted "
        f"{format_duration((ended_ns - began_ns) / SECOND_NS)}, and ended "
        f"{format_duration(max(0, time_ns - ended_ns) / SECOND_NS)} ago."
    )
    if len(pods) < MAX_PODS:
        return (sentence,)
    return sentence, f"These figures cover only the last {MAX_PODS} pods of the run."
