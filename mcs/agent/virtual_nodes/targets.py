"""The latest heartbeat of each target, folded from ``mcs.obs.*.cluster``.

A cluster whose agent left remains a target: its virtual node stays, so that upgrading an agent
evicts no pod. A name belongs to the cluster (by uid) that joined under it first, until that one is
removed; a join by another cluster is probably a wrong kubeconfig.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from typing import Final

import msgspec

from mcs.events import subjects
from mcs.events.decisions import KnownCluster
from mcs.events.frames import ObservationFrame
from mcs.events.observations import ClusterHeartbeat, ClusterJoined
from mcs.log.cluster_status import Removal
from mcs.log.consumer import StreamConsumer
from mcs.ports import EventLog, Stored, Stream
from mcs.runtime.timestamps import timestamp
from mcs.settings import TARGET

MAX_EPOCHS: Final = 32  # for each cluster name; a faulty agent can invent uids and epoch numbers

Listener = Callable[[str], None]
"""Called with the name of a cluster that joined or sent a heartbeat. It must not block."""


class AgentEpoch(msgspec.Struct):
    """One epoch of a cluster's agent. If its join is no longer in the log, the uid is unknown and
    the cluster counts as a target.
    """

    number: int
    uid: str = ""
    is_target: bool = True
    heartbeat: ClusterHeartbeat | None = None


class TargetHeartbeats:
    """The epochs of each cluster's agent, kept up to date by ``run``."""

    def __init__(self, log: EventLog) -> None:
        self._epochs: dict[str, list[AgentEpoch]] = {}
        self._seen_ns: dict[str, int] = {}
        self._listeners: list[Listener] = []
        self._consumer = StreamConsumer(
            log,
            Stream.OBSERVATIONS,
            subjects.observation("*", subjects.CLUSTER),
        )

    @property
    def caught_up(self) -> asyncio.Event:
        """Set once everything that the log held at the start was folded."""
        return self._consumer.caught_up

    def subscribe(self, listener: Listener) -> None:
        """Call ``listener`` for every later join and heartbeat."""
        self._listeners.append(listener)

    async def run(self) -> None:
        """Read and fold, until cancelled. Raises LogLost, as ``StreamConsumer.run``."""
        await self._consumer.run(self._fold)

    def restate(self, cluster: KnownCluster) -> None:
        """Add what was known of a cluster before the log begins. Call it after ``caught_up``."""
        epochs = self._epochs.setdefault(cluster.name, [])
        number = max(cluster.epoch, 1)  # 0: it was removed
        known = next((epoch for epoch in epochs if epoch.number == number), None)
        if known is None:
            known = AgentEpoch(number=number)
            epochs.insert(0, known)
        known.uid = cluster.uid
        known.is_target = TARGET in cluster.roles
        known.heartbeat = known.heartbeat or ClusterHeartbeat(kubernetes=cluster.kubernetes)

    def names(self) -> list[str]:
        """All clusters in the log."""
        return sorted(self._epochs)

    def heartbeat(self, name: str, *, since: int = 0) -> ClusterHeartbeat | None:
        """The last heartbeat of a target; None if the cluster is no target, or if it sent none in
        an epoch that began after sequence ``since``.
        """
        epochs = [epoch for epoch in self._epochs.get(name, ()) if epoch.number > since]
        uid = next((epoch.uid for epoch in epochs if epoch.uid), "")
        own = [epoch for epoch in epochs if epoch.uid in {"", uid}]
        if not own or not own[-1].is_target:
            return None
        return next((epoch.heartbeat for epoch in reversed(own) if epoch.heartbeat), None)

    def present(self, removed: Mapping[str, Removal]) -> dict[str, ClusterHeartbeat]:
        """The last heartbeat of each target that was not removed since."""
        beats = {
            name: self.heartbeat(name, since=removed[name].based_on if name in removed else 0)
            for name in self.names()
        }
        return {name: beat for name, beat in beats.items() if beat is not None}

    def last_seen(self, name: str) -> str:
        """When the last message of a cluster's agent came (RFC 3339); empty if none did."""
        seen_ns = self._seen_ns.get(name)
        return timestamp(seen_ns / 1e9) if seen_ns else ""

    def _fold(self, stored: Stored, frame: ObservationFrame) -> None:
        self._seen_ns[frame.cluster] = stored.time_ns
        for event in frame.events:
            match event:
                case ClusterJoined():
                    self._join(frame.cluster, stored.sequence, event)
                case ClusterHeartbeat():
                    self._epoch(frame.cluster, frame.epoch).heartbeat = event
                case _:
                    continue
            for listener in self._listeners:
                listener(frame.cluster)

    def _join(self, name: str, sequence: int, join: ClusterJoined) -> None:
        epochs = self._epochs.setdefault(name, [])
        # Of each cluster, its first and its two newest epochs are enough.
        older = [epoch for epoch in epochs if epoch.uid == join.uid]
        for epoch in older[1:-1]:
            epochs.remove(epoch)
        _append(epochs, AgentEpoch(number=sequence, uid=join.uid, is_target=TARGET in join.roles))

    def _epoch(self, name: str, number: int) -> AgentEpoch:
        """The epoch with this number; created if its join is not in the log."""
        epochs = self._epochs.setdefault(name, [])
        for epoch in epochs:
            if epoch.number == number:
                return epoch
        unknown = AgentEpoch(number=number)
        if not epochs or number > epochs[-1].number:
            _append(epochs, unknown)
        return unknown


def _append(epochs: list[AgentEpoch], epoch: AgentEpoch) -> None:
    """Append an epoch, and keep only the oldest and the newest epochs of a list that is full."""
    epochs.append(epoch)
    if len(epochs) > MAX_EPOCHS:
        del epochs[MAX_EPOCHS // 2]
