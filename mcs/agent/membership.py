"""A cluster's membership in the federation: join, succession, removal, leave.

A join is an append, and its sequence is the epoch: all observations of this agent carry it, and a
newer join of the same cluster ends it. A cluster is identified by the uid of its ``kube-system``
namespace, so an agent with a wrong kubeconfig neither takes over another cluster's name nor acts on
another cluster's decisions.
"""

from __future__ import annotations

import functools
import logging
import sys
from contextlib import aclosing, suppress
from typing import Final, NamedTuple

from mcs.agent.observer.publisher import BACKOFF_S, MAX_BACKOFF_S, Publisher
from mcs.errors import BadFrame, BadSettings, LeadershipLost, Unavailable, Uncertain
from mcs.events import codec, subjects
from mcs.events.decisions import ClusterRemoved
from mcs.events.frames import DecisionFrame, ObservationFrame, digest
from mcs.events.observations import ClusterJoined, ClusterLeft
from mcs.kubernetes.kinds import NAMESPACES
from mcs.log.cluster_status import ClusterStatus
from mcs.log.consumer import StreamConsumer
from mcs.log.joins import known_cluster
from mcs.log.ranges import read_range
from mcs.ports import Clock, Cluster, EventLog, Stored, Stream
from mcs.runtime.retry import retry
from mcs.runtime.timestamps import timestamp

HOME: Final = "kube-system"  # every cluster has it, and it cannot be deleted

_logger = logging.getLogger(__name__)


class Epoch(NamedTuple):
    """The time in which one agent writes for its cluster; ``digest`` is the join frame's."""

    number: int
    join: ClusterJoined
    digest: str


async def cluster_uid(cluster: Cluster) -> str:
    """The uid that identifies a cluster. Raises ``ClusterError``."""
    return (await cluster.get(NAMESPACES, HOME)).metadata.uid


async def check_name(log: EventLog, cluster: str, uid: str) -> None:
    """Check that no other cluster uses the name ``cluster``; ``uid`` is that of this one.

    Raises:
        BadSettings: another one does.
        Unavailable: the log does not answer.
    """
    known = await known_cluster(log, cluster)
    if known is None or known.uid == uid or not known.epoch:
        return
    if await _removed(log, cluster, known.epoch):
        return
    raise BadSettings(
        f"the name {cluster} belongs to a cluster whose {HOME} namespace has uid {known.uid}; "
        f"this one's has {uid}. Is it the right kubeconfig and context? Else choose another name. "
        "Only if the other cluster is gone for good, since its pods would run twice: "
        f"mcs cluster remove {cluster}"
    )


async def join(log: EventLog, clock: Clock, cluster: str, event: ClusterJoined) -> Epoch:
    """Append the join that makes this agent the writer of ``cluster``; waits for the log without
    limit.

    Raises:
        BadSettings: the name belongs to a cluster with another uid.
    """
    backoff = functools.partial(
        retry,
        clock=clock,
        on=(Uncertain, Unavailable),
        what=f"{cluster} cannot join yet",
        wait_s=BACKOFF_S,
        max_wait_s=MAX_BACKOFF_S,
    )
    before = (await backoff(lambda: log.info(Stream.OBSERVATIONS))).last
    await backoff(lambda: check_name(log, cluster, event.uid))
    subject = subjects.observation(cluster, subjects.CLUSTER)
    at = timestamp(clock.now())
    frame = ObservationFrame(cluster=cluster, channel=subjects.CLUSTER, at=at, events=(event,))
    data = codec.encode(frame)
    await backoff(lambda: log.append([(subject, data)]))
    number = await _first(log, subject, before, data)
    _logger.info("%s joined: epoch %d", cluster, number)
    return Epoch(number, event, digest(subject, data))


async def watch_succession(log: EventLog, cluster: str, epoch: Epoch) -> None:
    """Wait for a newer join of this cluster.

    Raises:
        LeadershipLost: there is one.
    """

    def judge(stored: Stored, frame: ObservationFrame) -> None:
        for event in frame.events:
            if not isinstance(event, ClusterJoined) or event.id == epoch.join.id:
                continue
            if event.uid == epoch.join.uid:
                raise LeadershipLost(f"a newer agent joined as {cluster} at {stored.sequence}")
            _logger.error("another cluster (uid %s) tries to join as %s", event.uid, cluster)

    subject = subjects.observation(cluster, subjects.CLUSTER)
    await StreamConsumer(log, Stream.OBSERVATIONS, subject, after=epoch.number).run(judge)


def end_when_removed(cluster_status: ClusterStatus, cluster: str, epoch: Epoch) -> None:
    """Have ``cluster_status.run`` raise LeadershipLost when an operator removes the cluster as
    dead: it is not, so its agent has to join again.
    """

    def judge(changed: str) -> None:
        removal = cluster_status.removed.get(cluster)
        if changed == cluster and removal is not None and removal.based_on >= epoch.number:
            raise LeadershipLost(f"{cluster} was removed from the federation")

    cluster_status.subscribe(judge)


async def leave(publisher: Publisher, reason: str) -> None:
    """Append, after all other observations, that the cluster has no agent until the next join."""
    await publisher.publish(subjects.CLUSTER, ClusterLeft(reason=reason))


async def _first(log: EventLog, subject: str, after: int, data: bytes) -> int:
    """The first of equal messages: an append without an answer may have stored one, too, and of
    joins with one id the first counts.
    """
    found = read_range(log, Stream.OBSERVATIONS, after=after, upto=sys.maxsize, subject=subject)
    async with aclosing(found):
        async for stored in found:
            if stored.data == data:
                return stored.sequence
    raise AssertionError("it was appended")


async def _removed(log: EventLog, cluster: str, since: int) -> bool:
    """Whether a decision based on ``since`` or later removed the cluster."""
    info, subject = await log.info(Stream.DECISIONS), subjects.GLOBAL_DECISIONS
    before = max(info.first - 1, 0)
    decisions = read_range(log, Stream.DECISIONS, after=before, upto=info.last, subject=subject)
    async with aclosing(decisions):
        async for stored in decisions:
            with suppress(BadFrame):
                frame, _ = codec.decode_decision(stored.subject, stored.data)
                if frame.based_on >= since and _removes(frame, cluster):
                    return True
    return False


def _removes(frame: DecisionFrame, cluster: str) -> bool:
    return any(
        isinstance(event, ClusterRemoved) and event.cluster == cluster for event in frame.events
    )
