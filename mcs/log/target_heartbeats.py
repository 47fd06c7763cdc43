"""The latest heartbeat of each target, folded from the subjects `mcs.obs.*.cluster`.

A cluster remains a target after its agent has stopped. Its virtual node stays, so upgrading an
agent evicts no pod. A name belongs to the first cluster (by uid) that joined under it, until that
cluster is removed. A join by another cluster is probably caused by a wrong kubeconfig.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final

import msgspec

from mcs.errors import BadFrame
from mcs.events import codec, subjects
from mcs.events.frames import ObservationFrame
from mcs.events.observations import ClusterHeartbeat, ClusterJoined
from mcs.events.summaries import KnownCluster
from mcs.log.agent_start import WHOLE_LOG, AgentStart
from mcs.log.backward import search_backward
from mcs.log.cluster_status import ClusterRemoval
from mcs.log.consumer import StreamConsumer
from mcs.log.joins import list_last_joins
from mcs.ports import EventLog, StoredMessage, Stream
from mcs.runtime.timestamps import format_metav1_micro_time
from mcs.settings import TARGET

# The maximum number of epochs to remember for one cluster name. Without this limit, a faulty agent
# that keeps joining with a different cluster uid would use unbounded memory.
MAX_EPOCHS: Final = 32
# Reading this many heartbeats takes about as long as the requests that look up every cluster.
MAX_UNSUMMARIZED_MESSAGES: Final = 5000

Listener = Callable[[str], None]
"""A callback that gets the name of a cluster that joined or sent a heartbeat. It must not block."""


class AgentEpoch(msgspec.Struct):
    """One epoch of a cluster's agent, with its last heartbeat.

    If the join was not read, the uid is unknown. The cluster is then assumed to be a target, unless
    an earlier epoch says otherwise.
    """

    number: int
    uid: str = ""
    is_target: bool = True
    heartbeat: ClusterHeartbeat | None = None


class TargetHeartbeats:
    """A log reader that tracks which clusters are targets, and their latest heartbeats.

    Attributes:
        caught_up: Set once the reader knows every cluster and its last heartbeat.
    """

    def __init__(self, log: EventLog, start: AgentStart = WHOLE_LOG) -> None:
        self.caught_up = asyncio.Event()
        self._log = log
        self._epochs: dict[str, list[AgentEpoch]] = {}
        self._seen_ns: dict[str, int] = {}
        self._listeners: list[Listener] = []
        self._start = start

    def subscribe(self, listener: Listener) -> None:
        """Register a listener for all later joins and heartbeats."""
        self._listeners.append(listener)

    async def run(self) -> None:
        """Read joins and heartbeats from the log until cancelled.

        Raises:
            LogLost: The log was replaced or has lost messages.
        """
        clusters, after = await self._choose_start()
        for cluster in clusters:
            # A summary records epoch 0 for a cluster that was removed. This class considers only
            # epoch numbers above 0, so use 1 for such a cluster.
            epoch = AgentEpoch(max(cluster.epoch, 1), cluster.uid, TARGET in cluster.roles)
            self._epochs[cluster.name] = [epoch]
        subject = subjects.observation("*", subjects.CLUSTER)
        consumer = StreamConsumer(self._log, Stream.OBSERVATIONS, subject, after=after)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(consumer.run(self._fold))
            await consumer.caught_up.wait()
            async with asyncio.TaskGroup() as lookups:
                for cluster in clusters:
                    is_target = TARGET in cluster.roles and not cluster.removed
                    if is_target and self.get_heartbeat(cluster.name) is None:
                        lookups.create_task(self._look_up_heartbeat(cluster))
            self.caught_up.set()

    def list_cluster_names(self) -> list[str]:
        """Return the sorted names of all clusters that appear in the log."""
        return sorted(self._epochs)

    def get_heartbeat(self, name: str, *, since: int = 0) -> ClusterHeartbeat | None:
        """Return a target's last heartbeat from an epoch that began after sequence `since`.

        The result is None if there is no such heartbeat or the cluster is not a target.
        """
        epochs = [epoch for epoch in self._epochs.get(name, ()) if epoch.number > since]
        # Two clusters with different uids might join under the same name. The name belongs to the
        # cluster that joined first, so find that cluster's uid and use only its epochs.
        uid = next((epoch.uid for epoch in epochs if epoch.uid), "")
        own = [epoch for epoch in epochs if epoch.uid in {"", uid}]
        if not own or not own[-1].is_target:
            return None
        return next((epoch.heartbeat for epoch in reversed(own) if epoch.heartbeat), None)

    def get_current_targets(
        self, removed_clusters: Mapping[str, ClusterRemoval]
    ) -> dict[str, ClusterHeartbeat]:
        """Return the last heartbeat of each target that is currently part of the federation."""
        heartbeats = {
            name: self.get_heartbeat(
                name, since=removed_clusters[name].based_on if name in removed_clusters else 0
            )
            for name in self.list_cluster_names()
        }
        return {name: heartbeat for name, heartbeat in heartbeats.items() if heartbeat is not None}

    def format_last_seen(self, cluster_name: str) -> str:
        """Return the RFC 3339 time of the last message from a cluster's agent, or "" if none."""
        seen_ns = self._seen_ns.get(cluster_name)
        return format_metav1_micro_time(seen_ns / 1e9) if seen_ns else ""

    async def _choose_start(self) -> tuple[Sequence[KnownCluster], int]:
        """Return the clusters that have joined up to some observation, and its sequence.

        That is normally the position of the last summary. The summary is old if no scheduler is
        active or if its schema is old. Looking up each cluster's last join is then cheaper than
        reading all heartbeats since the summary.
        """
        summarized = self._start.clusters, self._start.federation.observations
        if self._start.unsummarized <= MAX_UNSUMMARIZED_MESSAGES:
            return summarized
        last = (await self._log.info(Stream.OBSERVATIONS)).last
        clusters = {cluster.name: cluster for cluster in self._start.clusters}
        for joined in await list_last_joins(self._log):
            known = clusters.get(joined.name)
            # If two clusters have used a name, only the order of all joins shows which one owns it.
            if known is not None and not known.removed and known.uid != joined.uid:
                return summarized
            clusters[joined.name] = joined
        return list(clusters.values()), last

    async def _look_up_heartbeat(self, cluster: KnownCluster) -> None:
        """Find the last heartbeat of a cluster that has sent none since the start position."""

        def parse(stored: StoredMessage, _: StoredMessage | None) -> ClusterHeartbeat | None:
            self._seen_ns.setdefault(cluster.name, stored.time_ns)
            with suppress(BadFrame):
                frame, _unknown = codec.decode_observation(stored.subject, stored.data)
                # A later epoch may belong to another cluster that uses this name.
                if frame.epoch <= cluster.epoch:
                    events = reversed(frame.events)
                    return next((e for e in events if isinstance(e, ClusterHeartbeat)), None)
            return None

        epoch = self._epochs[cluster.name][0]
        subject = subjects.observation(cluster.name, subjects.CLUSTER)
        heartbeat = await search_backward(self._log, Stream.OBSERVATIONS, subject, parse)
        # If all heartbeats were trimmed, the cluster keeps its virtual node without any capacity.
        unknown = ClusterHeartbeat(kubernetes=cluster.kubernetes)
        epoch.heartbeat = epoch.heartbeat or heartbeat or unknown

    def _fold(self, stored: StoredMessage, frame: ObservationFrame) -> None:
        self._seen_ns[frame.cluster] = stored.time_ns
        for event in frame.events:
            match event:
                case ClusterJoined():
                    self._join(frame.cluster, stored.sequence, event)
                case ClusterHeartbeat():
                    self._record_heartbeat(frame.cluster, frame.epoch, event)
                case _:
                    continue
            for listener in self._listeners:
                listener(frame.cluster)

    def _record_heartbeat(self, name: str, number: int, heartbeat: ClusterHeartbeat) -> None:
        current = self._get_epoch(name, number)
        current.heartbeat = heartbeat
        # The heartbeats of this cluster's earlier epochs are outdated from now on.
        for epoch in self._epochs[name]:
            if epoch.number < number and epoch.uid == current.uid:
                epoch.heartbeat = None

    def _join(self, name: str, sequence: int, join: ClusterJoined) -> None:
        epochs = self._epochs.setdefault(name, [])
        # Limit the history of each cluster uid to three epochs, including the new epoch. The oldest
        # epoch is kept because it shows which cluster first joined under this name. The two newest
        # epochs are kept because they have the latest heartbeats.
        older = [epoch for epoch in epochs if epoch.uid == join.uid]
        for epoch in older[1:-1]:
            epochs.remove(epoch)
        _append(epochs, AgentEpoch(number=sequence, uid=join.uid, is_target=TARGET in join.roles))

    def _get_epoch(self, name: str, number: int) -> AgentEpoch:
        """Return the epoch with this number, creating it if its join is not in the log."""
        epochs = self._epochs.setdefault(name, [])
        for epoch in epochs:
            if epoch.number == number:
                return epoch
        unknown = AgentEpoch(number=number, is_target=epochs[-1].is_target if epochs else True)
        if not epochs or number > epochs[-1].number:
            _append(epochs, unknown)
        return unknown


def _append(epochs: list[AgentEpoch], epoch: AgentEpoch) -> None:
    """Append an epoch, and drop one from the middle of the list if it exceeds `MAX_EPOCHS`."""
    epochs.append(epoch)
    if len(epochs) > MAX_EPOCHS:
        del epochs[MAX_EPOCHS // 2]
