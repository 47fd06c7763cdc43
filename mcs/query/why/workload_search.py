"""Finds the existing pods or the last run of a workload, with a search by the workload's name."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import NamedTuple

from mcs.errors import BadFrame
from mcs.events import codec
from mcs.ports import StoredMessage, Stream
from mcs.projections.state import State
from mcs.query.cache.message_index import MessageIndex
from mcs.query.listings.pods import PodRow
from mcs.query.listings.workloads import belongs_to_workload
from mcs.query.pods.excerpt import PodExcerpt, read_workload_excerpt
from mcs.query.pods.name_search import FoundPod, PodSearch
from mcs.query.pods.references import PodOrWorkload
from mcs.query.why.answers import find_pods
from mcs.query.why.excerpt_explainer import PastStates
from mcs.query.why.last_run import MAX_GAP_NS, MAX_PODS, DeletedPod, LastRunFinder


class FoundWorkload(NamedTuple):
    """A workload with either its existing pods, or the deleted pods of its last run.

    Attributes:
        state: The state that contains the existing pods.
        excerpt: The messages about the deleted pods.
    """

    reference: PodOrWorkload
    state: State
    rows: list[PodRow]
    deleted: list[DeletedPod]
    excerpt: PodExcerpt | None = None


class WorkloadSearch:
    """A search for one workload.

    If the log does not record a workload's kind, the workload matches any `KIND/`. So `ml/train`,
    which probably refers to a missing pod in the namespace `ml`, would match the workload `train`.
    With `needs_kind`, only pods count whose workload has a recorded kind, as in `Job/train`.
    """

    def __init__(
        self, search: PodSearch, states: PastStates, reference: PodOrWorkload, *, needs_kind: bool
    ) -> None:
        self._search = search
        self._states = states
        self._reference = reference
        self._needs_kind = needs_kind
        self._scratch = State()
        self._tried: set[str] = set()

    def has_new_pods(self) -> bool:
        """Return whether the search by name has found pods that `find` has not considered."""
        return any(pod.report and pod.uid not in self._tried for pod in self._list_candidates())

    async def find(self) -> FoundWorkload | None:
        """Return the workload, or None if the reports that were read so far do not show it."""
        search = self._search
        # Without any sign of the workload, do not fold the log, which is slow in an export.
        if not self._list_candidates() and not self._list_rows(search.snapshot):
            return None
        state = await self._states.at(search.log.moment.ends)
        if rows := self._list_rows(state):
            return FoundWorkload(self._reference, state, rows, [])
        if not self._list_candidates():
            await search.scan.read_to(search.snapshot_position)
        pods = await self._find_run()
        self._tried |= search.pods.keys()
        if not pods:
            return None
        excerpt = await read_workload_excerpt(search, pods)
        index = _IndexedExcerpt(excerpt)
        finder = LastRunFinder(index, index, search.log.moment)
        deleted = await finder.find(self._reference, search.cluster)
        if deleted and (deleted[0].answer.workload or not self._needs_kind):
            return FoundWorkload(self._reference, state, [], deleted, excerpt)
        return None

    def _list_rows(self, state: State) -> list[PodRow]:
        rows = find_pods(state, self._reference, self._search.cluster)
        return [row for row in rows if "/" in row.workload or not self._needs_kind]

    async def _find_run(self) -> list[FoundPod]:
        """Read reports back to a pause before the newest pods, and return the pods since then."""
        search = self._search
        while True:
            run: list[FoundPod] = []
            since_ns = 0
            for pod in sorted(self._list_candidates(), key=lambda each: -each.last_ns):
                if run and (pod.last_ns < since_ns or len(run) == MAX_PODS):
                    break
                begin_ns = min(pod.created_ns or pod.first_ns, pod.first_ns) - MAX_GAP_NS
                since_ns = min(since_ns, begin_ns) if run else begin_ns
                run.append(pod)
            if not run or len(run) == MAX_PODS:
                return run
            floor = await search.log.find_position(max(0, since_ns))
            if search.scan.has_reached(floor):
                return run
            await search.scan.read_to(floor, partial(self._has_more_pods, len(search.pods)))

    def _has_more_pods(self, count: int) -> bool:
        return len(self._search.pods) > count

    def _list_candidates(self) -> list[FoundPod]:
        return [pod for pod in self._search.pods.values() if self._may_belong(pod)]

    def _may_belong(self, pod: FoundPod) -> bool:
        reference = self._reference
        is_in_source = self._search.cluster in {"", pod.name.cluster}
        if pod.name.namespace != reference.namespace or not is_in_source:
            return False
        if pod.report is None:
            # Only the deletion of the pod was read, which does not name the workload.
            return pod.name.name.startswith(f"{reference.name}-") and pod.uid not in self._tried
        if pod.report.workload:
            self._scratch.backlog.workloads[pod.uid] = pod.report.workload
        elif self._needs_kind:
            return False
        return belongs_to_workload(self._scratch, pod.report, f"{reference.kind}/{reference.name}")


class _IndexedExcerpt:
    """The messages of an excerpt, with the lookups that `LastRunFinder` needs."""

    def __init__(self, excerpt: PodExcerpt) -> None:
        self._messages = {
            (Stream.of(stored.subject), stored.sequence): stored for stored in excerpt.messages
        }
        self._index = MessageIndex()
        for (stream, sequence), stored in self._messages.items():
            is_decision = stream is Stream.DECISIONS
            decode = codec.decode_decision if is_decision else codec.decode_observation
            with suppress(BadFrame):
                self._index.add(sequence, stored.subject, decode(stored.subject, stored.data)[0])

    def find_messages(self, key: str) -> list[tuple[Stream, int]]:
        """Return the stream and the sequence of each message that is indexed under `key`."""
        return self._index.find(key)

    async def get(self, stream: Stream, sequence: int) -> StoredMessage | None:
        """Return a message of the excerpt."""
        return self._messages.get((stream, sequence))
