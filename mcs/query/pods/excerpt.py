"""Reads the messages about a few pods, at a cost that does not depend on the age of the log.

A pod's events are read completely if the pod was created after the oldest recent snapshot, or if
its source has had few other pods since then. For an older pod, a snapshot tells when the pod was
created, when it was placed and when its status last changed. The excerpt then consists of the
messages after each of these times and the recent messages, and says which period it leaves out.
"""

from __future__ import annotations

import asyncio
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from contextlib import aclosing
from types import UnionType
from typing import Final

import msgspec

from mcs.durations import SECOND_NS
from mcs.events import Decision, Observation, subjects
from mcs.events.decisions import PodPlaced, ProxyEvicted
from mcs.events.observations import (
    DelegateGone,
    DelegateObserved,
    ProxyDeleting,
    ProxyGone,
    ProxyObserved,
)
from mcs.log.backward import find_position_before
from mcs.log.points_in_time import read_decision_frame
from mcs.log.positions import StreamPositions, read_timestamp_ns
from mcs.log.reader import merge_chronologically
from mcs.names import format_placement_id
from mcs.ports import StoredMessage, Stream
from mcs.projections.proxy import ProxyPhase
from mcs.projections.run_history import parse_timestamp
from mcs.projections.state import State
from mcs.query.name_finder import PodNameFinder, decode_events
from mcs.query.pods.name_search import FoundPod, PodSearch, format_log_time, start_pod_search
from mcs.query.pods.recent_log import SubjectScan
from mcs.query.pods.references import NameArgument
from mcs.query.reader import PointInTime, StateReader
from mcs.text.log_lines import LogFormatter
from mcs.text.pod_names import PodNameIndex, split_placement_id_leniently

_OPERATOR_PREFIX: Final = subjects.build_operator_subject("")
# The clock of an API server or a kubelet can be ahead of the clock of NATS by this much.
_CLOCK_SKEW_NS: Final = 10 * SECOND_NS
# A target can report the end of a delegate this long after the pod has disappeared in its source.
_LATE_REPORT_NS: Final = 600 * SECOND_NS
# With more pods, searching a message for each UID is slower than decoding the message.
_MAX_SEARCHED_UIDS: Final = 20
_TIMESTAMP: Final = re.compile(rb"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?=Z)")
# These decisions can name one pod, and still concern the other pods of its class or its gang.
_SHARED_DECISIONS: Final = (b'"pod.deferred"', b'"nodes.re')


class PodExcerpt(msgspec.Struct, frozen=True, kw_only=True):
    """The messages about some pods.

    Attributes:
        pods: The pods, oldest first.
        messages: The messages in chronological order. They also contain events of other pods.
        names: The names that the messages may lack, such as those of preempted pods.
        left_out: A sentence about each part of the log that may have further events.
    """

    pods: list[FoundPod]
    messages: list[StoredMessage]
    names: PodNameIndex
    left_out: tuple[str, ...]

    def create_formatter(self) -> LogFormatter:
        """Return a new formatter for the messages."""
        formatter = LogFormatter()
        formatter.names.copy_from(self.names)
        return formatter


async def read_pod_excerpt(search: PodSearch, pods: Collection[FoundPod]) -> PodExcerpt:
    """Read the messages about the pods that a search has found for the name of a pod."""
    unsearched_ns = await search.scan.read_unread_time_ns()
    excerpt = await read_workload_excerpt(search, pods)
    if not unsearched_ns:
        return excerpt
    earlier = f"any pods of this name that were deleted before {format_log_time(unsearched_ns)}"
    return msgspec.structs.replace(excerpt, left_out=(*excerpt.left_out, earlier))


async def read_workload_excerpt(search: PodSearch, pods: Collection[FoundPod]) -> PodExcerpt:
    """Read the messages about some pods, which need not be all pods that have had their names."""
    return await _ExcerptReader(search, pods).read()


async def read_excerpt_by_name(
    reader: StateReader, name: NameArgument, at: PointInTime, *, whole_log: bool, follow: bool
) -> PodExcerpt | None:
    """Read the messages about the pods with a name, for a filter of `mcs log` or `mcs trace`.

    If there is no such pod, send a notice and return None.
    """
    search = await start_pod_search(reader, name, cluster="", at=at, whole_log=whole_log)
    pods = await search.find_pods_for_filter(name, follow=follow)
    if not pods:
        return None
    excerpt = await read_pod_excerpt(search, pods)
    report_left_out(reader, excerpt.left_out)
    return excerpt


class _ExcerptReader:
    """The implementation of one call of `read_workload_excerpt`."""

    def __init__(self, search: PodSearch, pods: Collection[FoundPod]) -> None:
        self._search = search
        self._log = search.log
        self._reader = search.log.reader
        self._pods = {pod.uid: pod for pod in pods}
        self._uid_bytes = [uid.encode() for uid in self._pods]
        self._namespaces = {f'"{pod.name.namespace}"'.encode() for pod in pods}
        self._messages: dict[tuple[Stream, int], StoredMessage] = {}
        self._events = defaultdict[str, list[tuple[StoredMessage, Observation | Decision]]](list)
        self._names = PodNameIndex()
        self._state = search.snapshot
        self._top = self._log.moment.ends
        self._scans: list[SubjectScan] = []
        self._trusts_creation_times = not self._log.is_unlimited
        self._gap: tuple[int, int] | None = None

    async def read(self) -> PodExcerpt:
        """Read the excerpt."""
        for stored in self._search.reports:
            self._receive(stored)
        await self._open_scans()
        await self._read_lifetimes()
        if self._gap is None and any(map(self._lacks_first_placement, self._pods)):
            # The creationTimestamp is too late, because the clock of the API server is ahead.
            self._trusts_creation_times = False
            await self._read_lifetimes()
        await self._read_preemptions()
        self._name_trimmed_pods()
        left_out = []
        if self._gap is not None:
            begin, end = map(format_log_time, self._gap)
            left_out.append(f"any events between {begin} and {end}")
        return PodExcerpt(
            pods=sorted(self._pods.values(), key=self._get_order),
            messages=merge_chronologically(self._messages.values()),
            names=self._names,
            left_out=tuple(left_out),
        )

    def _get_order(self, pod: FoundPod) -> tuple[int, int]:
        """Return a key that sorts pods by their first report, and else by their creation."""
        sequences = [
            stored.sequence
            for stored, event in self._events[pod.uid]
            if isinstance(event, ProxyObserved)
        ]
        return min(sequences, default=0), pod.created_ns

    async def _open_scans(self) -> None:
        """Prepare to read the subjects of the pods' sources, from the end of the last pod."""
        pods = self._pods.values()
        if all(pod.is_gone for pod in pods):
            last_ns = max(pod.last_ns for pod in pods) + _LATE_REPORT_NS
            position = await self._log.find_position(last_ns)
            if position != self._log.start:
                self._top = position
        self._scans = [self._search.scan.continue_with(self._receive)]
        filters = [subjects.build_operator_subject("*")]
        # A cluster must not be able to hide another cluster's pod by reporting the pod's UID.
        sources = {subjects.parse_observation(each.subject)[0] for each in self._messages.values()}
        for source in sorted({*sources, *(pod.name.cluster for pod in pods)}):
            filters.append(subjects.decision("*", source))
            filters.append(subjects.observation("*", subjects.delegate_channel(source)))
        self._scans += [SubjectScan(self._log, each, self._receive, self._top) for each in filters]

    async def _read_lifetimes(self) -> None:
        """Read back to the creation of the oldest pod, or else read the most important periods."""
        birth = await self._find_birth()
        await asyncio.gather(*(scan.read_within_budget(birth) for scan in self._scans))
        if self._has_reached(birth):
            return
        state = self._state = await self._load_last_snapshot()
        known = [uid for uid in self._pods if uid in state.backlog.proxies]
        for uid in known:
            self._pods[uid].record_creation(state.backlog.proxies[uid].created)
        floor = StreamPositions.from_state(state)
        await self._scans[0].read_to(floor, self._are_creations_known)
        birth = await self._find_birth()
        if not known and self._get_first_event_ns() > state.now_ns:
            birth = StreamPositions(*map(max, birth, floor))
        if (await self._log.find_horizon()).is_at_or_before(birth):
            await self._read_to(birth)
        elif known:
            await self._read_to(floor)
        else:
            # The pods were created after the snapshot, which can be a day old. Only the time for
            # which they waited is left out.
            await asyncio.gather(*(each.read_to(birth, self._are_placed) for each in self._scans))
            await self._read_to(await self._log.find_position(self._get_first_event_ns()))
        if not self._has_reached(birth):
            await self._read_milestones(state, known)
            if not await self._explains(state, known):
                self._gap = None
                await self._read_to(birth)

    async def _read_to(self, floor: StreamPositions) -> None:
        await asyncio.gather(*(scan.read_to(floor) for scan in self._scans))

    def _has_reached(self, floor: StreamPositions) -> bool:
        return all(scan.has_reached(floor) for scan in self._scans)

    def _are_creations_known(self) -> bool:
        return all(pod.created_ns for pod in self._pods.values())

    def _are_placed(self) -> bool:
        """Return whether each pod's first placement, and a report before it, have been read."""
        for uid, pod in self._pods.items():
            placed_ns = self._get_first_placement_ns(uid)
            if not placed_ns or pod.report is None or pod.first_ns > placed_ns + _CLOCK_SKEW_NS:
                return False
        return True

    def _get_first_placement_ns(self, uid: str) -> int:
        """Return the Unix time of a pod's first placement, or 0 if that was not read."""
        first = format_placement_id(uid, 1)
        for stored, event in self._events[uid]:
            if isinstance(event, PodPlaced) and event.placement == first:
                return stored.time_ns
        return 0

    def _lacks_first_placement(self, uid: str) -> bool:
        was_placed = any(getattr(event, "placement", "") for _, event in self._events[uid])
        was_placed = was_placed or bool(self._state.ledger.list_attempts(uid))
        return was_placed and not self._get_first_placement_ns(uid)

    def _get_first_event_ns(self) -> int:
        return min(pod.first_ns for pod in self._pods.values())

    def _has_event(self, uid: str, kinds: type | UnionType) -> bool:
        return any(isinstance(event, kinds) for _, event in self._events[uid])

    async def _find_birth(self) -> StreamPositions:
        """Return a position before the first event of every pod."""
        if not self._trusts_creation_times:
            return self._log.beginning
        return await self._log.find_position(min(map(_get_birth_ns, self._pods.values())))

    async def _load_last_snapshot(self) -> State:
        """Return the newest snapshot from before the deletion of the pods."""
        state = self._search.snapshot
        deleted_ns = [pod.last_ns for pod in self._pods.values() if pod.is_gone]
        if not deleted_ns or min(deleted_ns) > state.now_ns:
            return state
        position = await find_position_before(self._reader.log, self._top, min(deleted_ns))
        return await self._reader.snapshot_before(position)

    async def _read_milestones(self, state: State, known: Iterable[str]) -> None:
        """Read the messages that follow each creation, placement and last change of a status."""
        times_ns = {*map(_get_birth_ns, self._pods.values())}
        if not self._trusts_creation_times:
            times_ns.add(0)
        decisions = set()
        for placement in (each for uid in known for each in state.ledger.list_attempts(uid)):
            decisions.add(placement.decided)
            if placement.seen is not None and (changed_ns := _get_change_ns(placement.seen)):
                times_ns.add(changed_ns - _CLOCK_SKEW_NS)
        log = self._reader.log
        decided_ns = await asyncio.gather(
            *(read_timestamp_ns(log, Stream.DECISIONS, each) for each in decisions)
        )
        times_ns |= {each - _CLOCK_SKEW_NS for each in decided_ns if each}
        gap_ends_ns = await asyncio.gather(*(scan.read_unread_time_ns() for scan in self._scans))
        read_ns = gap_ns = 0
        for time_ns in sorted(times_ns):
            is_recent = time_ns + _CLOCK_SKEW_NS > max(gap_ends_ns)
            if read_ns and (is_recent or time_ns + 2 * _CLOCK_SKEW_NS < read_ns):
                continue
            if read_ns and time_ns > read_ns:
                gap_ns = gap_ns or read_ns
            start = await self._log.find_position(time_ns)
            ends_ns = await asyncio.gather(*(self._read_after(each, start) for each in self._scans))
            read_ns = min(filter(None, ends_ns), default=0)
            if not read_ns:
                break
        if gap_ns or read_ns:
            self._gap = gap_ns or read_ns, max(gap_ends_ns)

    async def _read_after(self, scan: SubjectScan, start: StreamPositions) -> int:
        """Read a budget of messages after a position, on the subject of a scan.

        Returns:
            The Unix time at which the reading stopped, or 0 if it reached the scan's messages.
        """
        after = start.get_sequence(scan.stream)
        upto = min(scan.position, after + self._log.budget_sequences)
        messages = await self._log.read(scan.subject, after, upto, self._log.budget_messages)
        for stored in messages:
            self._receive(stored)
        if len(messages) == self._log.budget_messages:
            return messages[-1].time_ns
        if upto < scan.position:
            return await read_timestamp_ns(self._reader.log, scan.stream, upto)
        return 0

    async def _explains(self, state: State, known: Iterable[str]) -> bool:
        """Return whether the events that were read lead to the status of each pod in a state.

        Otherwise, an omitted event would make the pod's history end in the wrong stage.
        """
        unexplained = [uid for uid in known if not self._explains_pod(state, uid)]
        if not unexplained:
            return True
        # The missing events may have been trimmed.
        initial = await self._reader.load_initial_state()
        return all(_get_status(initial, uid) == _get_status(state, uid) for uid in unexplained)

    def _explains_pod(self, state: State, uid: str) -> bool:
        events = [event for _, event in self._events[uid]]
        proxy = state.backlog.proxies[uid]
        placement = state.ledger.get_latest_placement(uid)
        if placement is not None and placement.seen is not None:
            status = placement.seen.placement, placement.seen.phase
            reports = (each for each in events if isinstance(each, DelegateObserved))
            if status not in {(each.placement, each.phase) for each in reports}:
                return False
        if proxy.deleting:
            return self._has_event(uid, ProxyDeleting)
        return proxy.phase is not ProxyPhase.ENDED or any(map(_ends_pod, events))

    async def _read_preemptions(self) -> None:
        """Find the names of the pods' victims, and preemptors from other sources."""
        targets = set()
        for uid in self._pods:
            was_stopped = self._has_event(uid, ProxyEvicted | DelegateGone)
            for stored, event in [*self._events[uid]]:
                if isinstance(event, PodPlaced) and was_stopped:
                    targets.add(event.target)
                if isinstance(event, PodPlaced) and event.victims:
                    await self._find_victims(stored, event)
        for stored in self._log.messages[Stream.DECISIONS]:
            self._receive(stored)
        if targets:
            birth = await self._find_birth()
            scans = [
                SubjectScan(self._log, subjects.decision(target, "*"), self._receive, self._top)
                for target in sorted(targets)
            ]
            await asyncio.gather(*(scan.read_within_budget(birth) for scan in scans))

    async def _find_victims(self, stored: StoredMessage, event: PodPlaced) -> None:
        frame = await read_decision_frame(self._reader.log, stored.sequence)
        names = PodNameIndex()
        start = StreamPositions(stored.sequence, frame.based_on)
        finder = PodNameFinder(self._reader, names, start, self._log.moment.ends)
        async with aclosing(finder):
            await finder.find_victims(event)
        uids = {split_placement_id_leniently(each)[0] for each in event.victims}
        self._names.copy_from(names, uids - self._pods.keys())

    def _name_trimmed_pods(self) -> None:
        """Record the names of the pods whose first events are not in the excerpt."""
        unnamed = [uid for uid in self._pods if not self._starts_with_report(uid)]
        if unnamed:
            names = PodNameIndex()
            names.record_state(self._state)
            self._names.copy_from(names, unnamed)
        for uid in unnamed:
            self._names.proxies[uid] = self._pods[uid].name

    def _starts_with_report(self, uid: str) -> bool:
        has_report = self._has_event(uid, ProxyObserved)
        lacks_placement = self._has_event(uid, DelegateObserved | DelegateGone) and not (
            self._has_event(uid, PodPlaced)
        )
        return has_report and not lacks_placement

    def _receive(self, stored: StoredMessage) -> None:
        """Keep a message if it concerns one of the pods."""
        key = Stream.of(stored.subject), stored.sequence
        if key in self._messages:
            return
        data = stored.data
        is_shared = stored.subject.startswith(_OPERATOR_PREFIX) or (
            key[0] is Stream.DECISIONS
            and any(each in data for each in _SHARED_DECISIONS)
            and any(each in data for each in self._namespaces)
        )
        has_many = len(self._uid_bytes) > _MAX_SEARCHED_UIDS
        if not (is_shared or has_many or any(each in data for each in self._uid_bytes)):
            return
        for event in decode_events(stored)[0]:
            uid = _get_uid(event)
            if uid in self._pods:
                self._events[uid].append((stored, event))
                if isinstance(event, ProxyObserved | ProxyDeleting | ProxyGone):
                    self._pods[uid].record_event(event, stored.time_ns)
            if is_shared or uid in self._pods or self._preempts_pod(event):
                self._messages[key] = stored

    def _preempts_pod(self, event: Observation | Decision) -> bool:
        victims = event.victims if isinstance(event, PodPlaced) else ()
        return any(split_placement_id_leniently(each)[0] in self._pods for each in victims)


def report_left_out(reader: StateReader, left_out: Sequence[str]) -> None:
    """Send a notice about the parts of a result that were left out, if there are any."""
    if left_out:
        *others, last = left_out
        parts = f"{', '.join(others)}, and {last}" if others else last
        reader.on_notice(f"the result leaves out {parts}: add --whole-log to include them")


def _get_uid(event: Observation | Decision) -> str:
    """Return the UID of the elected pod that an event is about, if any."""
    if placement := getattr(event, "placement", ""):
        return split_placement_id_leniently(placement)[0]
    uid = getattr(event, "uid", "")
    return uid if isinstance(uid, str) else ""


def _get_birth_ns(pod: FoundPod) -> int:
    """Return a Unix time before a pod's first event, or 0 if no reliable time is known."""
    first_ns = pod.first_ns or pod.created_ns
    if pod.created_ns > first_ns + _CLOCK_SKEW_NS:
        return 0
    return max(0, min(pod.created_ns, first_ns) - _CLOCK_SKEW_NS)


def _get_change_ns(report: DelegateObserved) -> int:
    """Return the newest timestamp in a delegate's status as a Unix time, or 0 if it has none."""
    newest = max(_TIMESTAMP.findall(bytes(report.status)), default=b"")
    return (parse_timestamp(newest.decode()) or 0) * SECOND_NS


def _get_status(state: State, uid: str) -> object:
    """Return a value that changes whenever a pod enters another stage of its life cycle."""
    proxy = state.backlog.proxies.get(uid)
    stages = [(each.id, each.stage) for each in state.ledger.list_attempts(uid)]
    return proxy and (proxy.phase, proxy.deleting, stages)


def _ends_pod(event: Observation | Decision) -> bool:
    if isinstance(event, ProxyObserved):
        return event.ended
    if isinstance(event, DelegateObserved):
        return event.phase.ended
    return isinstance(event, ProxyEvicted | ProxyGone | DelegateGone)
