"""Finds the pods of a node that are not elected, for `mcs get pods --node`.

A federation can have millions of such pods, so the scheduler's state does not keep their names.
It keeps the sequence of each pod's last report, from which the name is read.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterator
from typing import Final

from msgspec.structs import replace

from mcs.errors import BadFrame
from mcs.events import codec, subjects
from mcs.events.frames import ObservationFrame
from mcs.events.observations import PodObserved, PodsObserved
from mcs.ports import EventLog, StoredMessage, Stream
from mcs.projections.membership import FrameAdmission
from mcs.projections.state import DecodedObservation, Listener, State
from mcs.query.listings.pods import BY_NAME, PodRow, PodStatus, find_pod_model

NOT_ELECTED: Final = "NotElected"
"""The displayed status of a pod that is not elected. The log does not record its real status."""
UNKNOWN_NAME: Final = "<unknown>"
"""The name that is shown for a pod whose reports have expired from the log."""
# One report can describe thousands of pods, so only this many are requested at the same time.
_MAX_CONCURRENT_READS: Final = 16


class OtherPodCollector(Listener):
    """A listener that collects the non-elected pods that were on a node during a period."""

    def __init__(self, cluster: str, node: str) -> None:
        """Select the node. An empty `cluster` selects the nodes with that name in all clusters."""
        self._cluster = cluster
        self._node = node
        self._rows: dict[tuple[str, str], PodRow] = {}
        # The cluster and the sequence of each message that reported one of the unnamed pods.
        self._reports: set[tuple[str, int]] = set()
        # Snapshots of older versions lack those sequences, so the names of their pods need a
        # search. For each cluster, this is the log sequence at which that search starts.
        self._resyncs: dict[str, int] = {}

    def on_attach(self, state: State) -> None:
        """Collect the pods that the node has at the beginning, without their names."""
        pods = state.inventory.pods
        for cluster, usage in state.inventory.usage.items():
            if self._cluster not in {"", cluster} or self._node not in usage.rows:
                continue
            for priority, uid, requests in pods.list_on_node(usage.get_node_number(self._node)):
                if report := pods.get_report_sequence(cluster, uid):
                    self._reports.add((cluster, report))
                else:
                    known = pods.get(usage, uid)
                    resync = known[2] if known else 0
                    self._resyncs[cluster] = min(resync, self._resyncs.get(cluster, resync))
                pod = PodObserved(
                    uid=uid,
                    namespace=pods.get_namespace(cluster, uid),
                    name=UNKNOWN_NAME,
                    node=self._node,
                    requests=requests,
                    priority=priority,
                )
                self._rows[cluster, uid] = _build_row(state, cluster, pod)

    def after_observation(
        self, state: State, message: DecodedObservation, admission: FrameAdmission | None
    ) -> None:
        """Collect the pods that a frame reports on the node."""
        cluster = message.frame.cluster
        if admission is FrameAdmission.ACCEPTED and self._cluster in {"", cluster}:
            for pod in _list_reported_pods(message.frame, self._node):
                self._rows[cluster, pod.uid] = _build_row(state, cluster, pod)

    async def read_rows(self, log: EventLog) -> list[PodRow]:
        """Return the collected pods, with the names that the log still has."""
        first = (await log.info(Stream.OBSERVATIONS)).first if self._reports else 0
        reports = sorted(each for each in self._reports if each[1] >= first)
        for begin in range(0, len(reports), _MAX_CONCURRENT_READS):
            batch = reports[begin : begin + _MAX_CONCURRENT_READS]
            reads = (log.get(Stream.OBSERVATIONS, sequence) for _, sequence in batch)
            for (cluster, _), stored in zip(batch, await asyncio.gather(*reads), strict=True):
                self._add_names(cluster, _decode_reported_pods(stored, self._node))
        for cluster, resync in self._resyncs.items():
            unnamed = [key for key, row in self._rows.items() if row.name == UNKNOWN_NAME]
            uids = {uid for owner, uid in unnamed if owner == cluster}
            self._add_names(cluster, await _search_reports(log, cluster, self._node, uids, resync))
        return sorted(self._rows.values(), key=BY_NAME)

    def _add_names(self, cluster: str, reported: list[PodObserved]) -> None:
        for pod in reported:
            if row := self._rows.get((cluster, pod.uid)):
                self._rows[cluster, pod.uid] = replace(row, namespace=pod.namespace, name=pod.name)


async def _search_reports(
    log: EventLog, cluster: str, node: str, uids: Collection[str], since_sequence: int
) -> list[PodObserved]:
    """Read a cluster's capacity channel until each of the pods has been reported."""
    subject = subjects.observation(cluster, subjects.CAPACITY)
    last = await log.last(Stream.OBSERVATIONS, subject)
    if last is None:
        return []
    position = max(since_sequence, (await log.info(Stream.OBSERVATIONS)).first, 1) - 1
    found: dict[str, PodObserved] = {}
    reader = await log.read(Stream.OBSERVATIONS, after=position, subject=subject)
    try:
        while position < last.sequence and len(found) < len(uids):
            for stored in await reader.next():
                position = stored.sequence
                found |= {p.uid: p for p in _decode_reported_pods(stored, node) if p.uid in uids}
    finally:
        await reader.close()
    return list(found.values())


def _decode_reported_pods(stored: StoredMessage | None, node: str) -> list[PodObserved]:
    """Return the pods that a message reports on a node, or none if it is missing or damaged."""
    if stored is None:
        return []
    try:
        frame, _ = codec.decode_observation(stored.subject, stored.data)
    except BadFrame:
        return []
    return list(_list_reported_pods(frame, node))


def _list_reported_pods(frame: ObservationFrame, node: str) -> Iterator[PodObserved]:
    for event in frame.events if frame.channel == subjects.CAPACITY else ():
        if isinstance(event, PodObserved) and event.node == node:
            yield event
        elif isinstance(event, PodsObserved) and node in event.nodes and event.fits:
            yield from (pod for pod in event.each() if pod.node == node)


def _build_row(state: State, cluster: str, pod: PodObserved) -> PodRow:
    return PodRow(
        source=cluster,
        namespace=pod.namespace,
        name=pod.name,
        uid=pod.uid,
        workload="",
        user="",
        status=PodStatus.UNKNOWN,
        cluster=cluster,
        node=pod.node,
        requests=pod.requests,
        priority=pod.priority,
        created="",
        reason="",
        display_status=NOT_ELECTED,
        model=find_pod_model(state, cluster, pod.node, pod.requests),
    )
