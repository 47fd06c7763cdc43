"""Lookup of the join event of a cluster's current agent."""

from __future__ import annotations

from contextlib import suppress

from mcs.errors import BadFrame
from mcs.events import codec, subjects
from mcs.events.decisions import KnownCluster
from mcs.events.observations import ClusterJoined
from mcs.log.compactions import find_first_compaction
from mcs.ports import EventLog, Stream


async def find_joined_cluster(log: EventLog, name: str) -> KnownCluster | None:
    """Return a cluster's UID, public key and epoch from its last join, or None if unknown.

    If the join was trimmed, the result comes from the compaction at the start of the log.

    Raises:
        Unavailable: The log did not respond.
    """
    subject = subjects.observation(name, subjects.CLUSTER)
    joined = await log.last(Stream.OBSERVATIONS, subject)
    with suppress(BadFrame):
        if joined is not None:
            frame, _ = codec.decode_observation(subject, joined.data)
            # The newest frame on the subject is either the join itself, which has epoch 0, or a
            # later frame. The epoch of a later frame is the stream sequence of the join, so read
            # the join at that sequence.
            if frame.epoch:
                joined = await log.get(Stream.OBSERVATIONS, frame.epoch, subject)
        if joined is not None:
            frame, _ = codec.decode_observation(subject, joined.data)
            for event in frame.events:
                if isinstance(event, ClusterJoined):
                    epoch = joined.sequence
                    return KnownCluster(name=name, uid=event.uid, key=event.key, epoch=epoch)
    compaction = await find_first_compaction(log)
    clusters = compaction.clusters if compaction is not None else ()
    return next((cluster for cluster in clusters if cluster.name == name), None)


async def find_public_key(log: EventLog, cluster: str) -> str:
    """Return the public key of a cluster's current agent, or an empty string if it is unknown.

    Raises:
        Unavailable: The log did not respond.
    """
    known = await find_joined_cluster(log, cluster)
    return known.key if known is not None else ""
