"""Searches the log for the pods that a name refers to, starting with the newest events.

The search uses the newest snapshot and the proxy subject, on which clusters report elected pods.
In the older part of the log, it skips the segments that the name index rules out.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Iterable
from typing import Final

import msgspec

from mcs.durations import SECOND_NS
from mcs.events import subjects
from mcs.events.observations import ProxyDeleting, ProxyGone, ProxyObserved
from mcs.log.name_index import ANY_USE, NameUse, look_up_name
from mcs.log.positions import StreamPositions
from mcs.names import PodKey
from mcs.ports import StoredMessage
from mcs.projections.run_history import parse_timestamp
from mcs.projections.state import State
from mcs.query.errors import NotInLog
from mcs.query.name_finder import decode_events
from mcs.query.pods.lookup import describe_missing_pod, suggest_pods
from mcs.query.pods.recent_log import RecentLog, SubjectScan
from mcs.query.pods.references import NameArgument
from mcs.query.reader import PointInTime, StateReader
from mcs.text.amounts import format_clock_time
from mcs.text.pod_names import PodNameIndex, ProxyName

PROXY_SUBJECT: Final = subjects.observation("*", subjects.PROXY)
# A name can occur in every segment without being the answer, for example as the prefix of all pods.
# Such segments only improve the suggestions, so a search reads this many budgets of them at most.
_BUDGETS_FOR_ANY_USE: Final = 5


class FoundPod(msgspec.Struct, kw_only=True):
    """An elected pod, and what a search has found out about it so far.

    Attributes:
        created_ns: The pod's creationTimestamp as a Unix time, or 0 if it is unknown.
        report: The oldest report of the pod that was read.
        first_ns: The Unix time of the oldest event that was read, or 0 if none was read.
        last_ns: The Unix time of the newest event from the pod's source, or 0 if none was read.
    """

    uid: str
    name: ProxyName
    created_ns: int = 0
    report: ProxyObserved | None = None
    first_ns: int = 0
    last_ns: int = 0
    is_gone: bool = False

    @property
    def key(self) -> PodKey:
        """The namespace and the name."""
        return PodKey(self.name.namespace, self.name.name)

    def record_event(self, event: ProxyObserved | ProxyDeleting | ProxyGone, time_ns: int) -> None:
        """Record an event from the pod's source."""
        self.first_ns = min(self.first_ns or time_ns, time_ns)
        self.last_ns = max(self.last_ns, time_ns)
        self.is_gone = self.is_gone or isinstance(event, ProxyGone)
        if isinstance(event, ProxyObserved):
            self.report = event
            self.record_creation(event.created)

    def record_creation(self, timestamp: str) -> None:
        """Record the pod's creationTimestamp. An invalid value counts as the beginning of time."""
        self.created_ns = max(1, (parse_timestamp(timestamp) or 0) * SECOND_NS)


class PodSearch:
    """A search for the pods that have a name, or that belong to a workload with that name.

    Create an instance with `start_pod_search`.

    Attributes:
        log: The part of the log that has been read.
        snapshot: The state in the newest snapshot. A caller may fold later messages into it.
        snapshot_position: The position at which the snapshot was taken.
        pods: The pods that may be meant, by UID.
        reports: The newest messages of the proxy subject, and all older ones that contain the name.
        scan: The reader of the proxy subject.
    """

    def __init__(self, log: RecentLog, snapshot: State, name: NameArgument, cluster: str) -> None:
        self.log = log
        self.snapshot = snapshot
        self.cluster = cluster
        self.pods: dict[str, FoundPod] = {}
        self.reports: list[StoredMessage] = []
        self.scan = SubjectScan(log, PROXY_SUBJECT, self._receive, log.moment.ends)
        self._name = name.likeliest.name
        self._uses = [NameUse(not each.kind, each.namespace) for each in name.meanings]
        self._bytes = self._name.encode(errors="replace")
        self._pattern = re.compile(rb'["/]' + re.escape(self._bytes) + rb'["/-]')
        self.snapshot_position = StreamPositions.from_state(snapshot)
        self._has_announced = False
        self._has_tried_index = False

    async def read_recent(self) -> None:
        """Find the pods in the snapshot and in the newest reports."""
        for proxy in self.snapshot.backlog.proxies.values():
            if proxy.name == self._name:
                self.add_pod(self.snapshot, proxy.uid)
        if self.pods:
            # The pod could have been deleted and created again at any time after the snapshot.
            await self.scan.read_to(self.snapshot_position)
        await self.scan.read_within_budget(self.log.beginning)

    def add_pod(self, state: State, uid: str) -> FoundPod:
        """Add a pod of a state to the search results, and return it."""
        proxy = state.backlog.proxies[uid]
        name = ProxyName(proxy.source, proxy.namespace, proxy.name)
        pod = self.pods.setdefault(uid, FoundPod(uid=uid, name=name))
        pod.record_creation(proxy.created)
        return pod

    def get_pods(self, keys: Iterable[PodKey]) -> list[FoundPod]:
        """Return the pods that were found for the first of some names that has any pods."""
        for key in keys:
            pods = [
                pod
                for pod in self.pods.values()
                if pod.key == key and self.cluster in {"", pod.name.cluster}
            ]
            if pods:
                return pods
        return []

    async def read_older(self, is_found: Callable[[], bool], key: PodKey) -> bool:
        """Read older reports until a condition is true, and return whether it is true.

        Before a long search, the user gets a notice. The notice suggests names that are similar
        to `key`, so that the user can stop the search for a mistyped name.
        """
        if not (is_found() or self.scan.is_complete or self._has_tried_index):
            self._has_tried_index = True
            await self._read_with_index(is_found)
        if self.log.snapshots and not self.log.reader.export:
            await self.scan.read_to(self.snapshot_position, is_found)
        if not (is_found() or self.scan.is_complete or self._has_announced):
            self._has_announced = True
            since = format_log_time(await self.scan.read_unread_time_ns())
            hint = suggest_pods(self._list_known_names(), key, self.cluster)
            self.log.reader.on_notice(
                f"no pod has matched {key} since {since}{hint}\n"
                "Searching the older part of the log. Press Ctrl-C to stop."
            )
        await self.scan.read_to(self.log.beginning, is_found)
        return is_found()

    async def find_pods(self, name: NameArgument, at: str = "") -> list[FoundPod]:
        """Return the pods for the first meaning of a name that has any pods.

        `at` is the point in time as the user wrote it, for the error message.

        Raises:
            NotInLog: There is no such pod. The message suggests similar names.
        """
        key = name.likeliest.key
        if not await self.read_older(lambda: bool(self.get_pods(name.pods)), key):
            raise NotInLog(self.describe_missing_pod(key, at))
        return self.get_pods(name.pods)

    async def find_pods_for_filter(self, name: NameArgument, *, follow: bool) -> list[FoundPod]:
        """Return the result of `find_pods`, or else send a notice and return no pods.

        A filter that matches nothing is not an error, because the pod may be created later.
        """
        try:
            return await self.find_pods(name)
        except NotInLog as error:
            waiting = "\nWaiting for the pod to be created." if follow else ""
            self.log.reader.on_notice(f"{error}{waiting}")
            return []

    def describe_missing_pod(self, key: PodKey, at: str) -> str:
        """Say that there is no pod with a name, and suggest the pods that the user may mean."""
        return describe_missing_pod(self._list_known_names(), key, self.cluster, at)

    async def _read_with_index(self, is_found: Callable[[], bool]) -> None:
        """Make the scan skip the segments that lack the name, and read a few of the others."""
        reader = self.log.reader
        locations = await look_up_name(reader.log, reader.snapshots, self._name)
        if locations is None:
            return
        # Suggestions come from the newest reports, so these are needed even without the name.
        await self.scan.fill_budget(is_found)
        self.scan.skip(locations.list_ranges_without(ANY_USE))
        limit = self.scan.count + _BUDGETS_FOR_ANY_USE * self.log.budget_messages
        # Continue after the first match, because older segments may contain an earlier pod with the
        # same name. Two clusters may also have reported the same UID.
        await self.scan.read_to(self.log.beginning, lambda: self.scan.count >= limit)
        self.scan.skip(locations.list_ranges_without(self._uses))

    def _list_known_names(self) -> list[ProxyName]:
        names = PodNameIndex()
        names.record_state(self.snapshot)
        for stored in self.reports:
            events, cluster = decode_events(stored)
            for event in events:
                names.record_event(event, cluster)
        return [*names.proxies.values()]

    def _receive(self, stored: StoredMessage) -> None:
        # Searching the bytes is much faster than decoding the message.
        has_name = self._bytes in stored.data and self._pattern.search(stored.data)
        if has_name or len(self.reports) < self.log.budget_messages:
            self.reports.append(stored)
        if not has_name:
            return
        events, cluster = decode_events(stored)
        for event in events:
            if isinstance(event, ProxyObserved | ProxyDeleting | ProxyGone) and self._is_meant(
                event
            ):
                name = ProxyName(cluster, event.namespace, event.name)
                pod = self.pods.setdefault(event.uid, FoundPod(uid=event.uid, name=name))
                pod.record_event(event, stored.time_ns)

    def _is_meant(self, event: ProxyObserved | ProxyDeleting | ProxyGone) -> bool:
        texts = [event.name]
        if isinstance(event, ProxyObserved):
            texts += [event.workload, event.group.name if event.group else ""]
        return any(self._name in text for text in texts)


async def start_pod_search(
    reader: StateReader, name: NameArgument, *, cluster: str, at: PointInTime, whole_log: bool
) -> PodSearch:
    """Start a search for a pod's or a workload's name, and read the newest events.

    Args:
        reader: The log and its snapshots.
        name: The pod or the workload.
        cluster: The source cluster, or an empty string for any.
        at: The point in time after which the log is ignored.
        whole_log: Whether to search the whole log even if a recent pod has the name.
    """
    moment = await reader.locate_point_in_time(at)
    log = RecentLog(reader, moment, is_unlimited=whole_log)
    snapshot, _ = await asyncio.gather(reader.snapshot_before(moment.ends), log.load())
    search = PodSearch(log, snapshot, name, cluster)
    await search.read_recent()
    return search


def format_log_time(time_ns: int) -> str:
    """Format a Unix time for a notice, in whole seconds."""
    return f"{format_clock_time(time_ns, date=True)[:-4]} UTC"
