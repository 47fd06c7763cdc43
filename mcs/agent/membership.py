"""Membership of a cluster in the federation: joining, leaving, being replaced or removed.

An agent joins by appending a `ClusterJoined` event, whose sequence becomes the epoch number. All
observations of the agent carry that number. A newer join of the same cluster ends the epoch.

A cluster is identified by the uid of its `kube-system` namespace. An agent with a wrong kubeconfig
therefore cannot take over the name of another cluster or act on that cluster's decisions.
"""

from __future__ import annotations

import functools
import logging
import sys
from contextlib import aclosing
from typing import Final, NamedTuple

from mcs.agent.observer.publisher import BACKOFF_S, MAX_BACKOFF_S, ObservationPublisher
from mcs.errors import BadSettings, LeadershipLost, Unavailable, Uncertain
from mcs.events import codec, subjects
from mcs.events.frames import ObservationFrame, digest
from mcs.events.observations import ClusterJoined, ClusterLeft
from mcs.kubernetes.kinds import NAMESPACES
from mcs.log.agent_start import find_agent_start
from mcs.log.cluster_status import ClusterStatus
from mcs.log.consumer import StreamConsumer
from mcs.log.joins import find_joined_cluster
from mcs.log.ranges import read_message_range
from mcs.ports import Clock, Cluster, EventLog, StoredMessage, Stream
from mcs.runtime.retry import retry
from mcs.runtime.timestamps import format_metav1_micro_time

# mcs identifies a cluster by the uid of this namespace. The namespace exists in every cluster and
# cannot be deleted.
IDENTITY_NAMESPACE: Final = "kube-system"

_logger = logging.getLogger(__name__)


class Epoch(NamedTuple):
    """The period in which one agent process writes observations for its cluster.

    Attributes:
        number: The sequence of the join frame in the observation stream.
        join: The event that started the epoch.
        digest: The digest of the join frame, to which the next frame is chained.
    """

    number: int
    join: ClusterJoined
    digest: str


async def fetch_cluster_uid(cluster: Cluster) -> str:
    """Return the uid of the `kube-system` namespace, which identifies the cluster.

    Raises:
        ClusterError: The namespace cannot be read.
    """
    return (await cluster.get(NAMESPACES, IDENTITY_NAMESPACE)).metadata.uid


async def check_cluster_name(log: EventLog, cluster: str, uid: str) -> None:
    """Verify that the name `cluster` is unused or belongs to the cluster with this `uid`.

    Raises:
        BadSettings: The name belongs to another cluster.
        Unavailable: The log is unreachable.
    """
    known = await find_joined_cluster(log, cluster)
    if known is None or known.uid == uid or not known.epoch:
        return
    if await _was_removed(log, cluster, known.epoch):
        return
    raise BadSettings(
        f"the name {cluster} belongs to a cluster whose {IDENTITY_NAMESPACE} namespace has uid "
        f"{known.uid}, but this cluster has uid {uid}. Check the kubeconfig and context, or choose "
        "another name. Remove the other cluster only if it is permanently gone, because its pods "
        f"would otherwise run twice: mcs cluster remove {cluster}"
    )


async def join_federation(
    log: EventLog, clock: Clock, cluster: str, join_event: ClusterJoined
) -> Epoch:
    """Append the join event that makes this agent the writer for `cluster`, and return the epoch.

    Retries indefinitely while the log is unavailable.

    Raises:
        BadSettings: The name belongs to a cluster with another uid.
    """
    with_retries = functools.partial(
        retry,
        clock=clock,
        on=(Uncertain, Unavailable),
        what=f"{cluster} cannot join yet",
        wait_s=BACKOFF_S,
        max_wait_s=MAX_BACKOFF_S,
    )
    before = (await with_retries(lambda: log.info(Stream.OBSERVATIONS))).last
    await with_retries(lambda: check_cluster_name(log, cluster, join_event.uid))
    subject = subjects.observation(cluster, subjects.CLUSTER)
    at = format_metav1_micro_time(clock.now())
    frame = ObservationFrame(cluster=cluster, channel=subjects.CLUSTER, at=at, events=(join_event,))
    data = codec.encode(frame)
    await with_retries(lambda: log.append([(subject, data)]))
    number = await _find_first_sequence(log, subject, before, data)
    _logger.info("%s joined: epoch %d", cluster, number)
    return Epoch(number, join_event, digest(subject, data))


async def watch_for_newer_agent(log: EventLog, cluster: str, epoch: Epoch) -> None:
    """Watch the log until a newer agent of this cluster joins.

    Raises:
        LeadershipLost: A newer agent has joined.
    """

    def check_frame(stored: StoredMessage, frame: ObservationFrame) -> None:
        for event in frame.events:
            # Only a join by another agent process matters. This agent's own join can appear in the
            # log a second time if its append was retried, so skip a join with the same id.
            if not isinstance(event, ClusterJoined) or event.id == epoch.join.id:
                continue
            if event.uid == epoch.join.uid:
                raise LeadershipLost(
                    f"a newer agent joined as {cluster} at sequence {stored.sequence} "
                    "and has replaced this agent"
                )
            _logger.error(
                "another cluster (uid %s) is trying to join as %s: check its agent's kubeconfig",
                event.uid,
                cluster,
            )

    subject = subjects.observation(cluster, subjects.CLUSTER)
    await StreamConsumer(log, Stream.OBSERVATIONS, subject, after=epoch.number).run(check_frame)


def end_epoch_on_cluster_removal(cluster_status: ClusterStatus, cluster: str, epoch: Epoch) -> None:
    """End the epoch with `LeadershipLost` when an operator removes this cluster.

    The error is raised from `cluster_status.run`.

    A removal declares the cluster dead. This agent is evidently alive, so it has to join again.
    """

    def check_removal(changed: str) -> None:
        removal = cluster_status.removed.get(cluster)
        # End the epoch only if the scheduler removed this cluster after it had read this agent's
        # join. An earlier removal applies to a previous epoch and is ignored.
        if changed == cluster and removal is not None and removal.based_on >= epoch.number:
            raise LeadershipLost(f"{cluster} was removed from the federation")

    cluster_status.subscribe(check_removal)


async def leave_federation(publisher: ObservationPublisher, reason: str) -> None:
    """Publish that the agent is stopping, after all observations that are already queued."""
    await publisher.publish(subjects.CLUSTER, ClusterLeft(reason=reason))


async def _find_first_sequence(log: EventLog, subject: str, after: int, data: bytes) -> int:
    """Return the sequence of the first stored message that equals `data`.

    An append that got no response may still have been stored, so a join can be in the log more than
    once. Readers use the first copy.
    """
    messages = read_message_range(
        log, Stream.OBSERVATIONS, after=after, upto=sys.maxsize, subject=subject
    )
    async with aclosing(messages):
        async for stored in messages:
            if stored.data == data:
                return stored.sequence
    raise AssertionError("the agent's join event was appended but cannot be found in the log")


async def _was_removed(log: EventLog, cluster: str, since: int) -> bool:
    """Return whether the scheduler removed the cluster after it had read observation `since`."""
    status = ClusterStatus(log, await find_agent_start(log))
    await status.run(follow=False)
    removal = status.removed.get(cluster)
    return removal is not None and removal.based_on >= since
