"""Finds what the log has of a cluster's present agent."""

from __future__ import annotations

from contextlib import suppress

from mcs.errors import BadFrame
from mcs.events import codec, subjects
from mcs.events.decisions import KnownCluster
from mcs.events.observations import ClusterJoined
from mcs.log.cluster_status import first_compaction
from mcs.ports import EventLog, Stream


async def known_cluster(log: EventLog, name: str) -> KnownCluster | None:
    """A cluster as its present agent joined; of a trimmed log, as it was where that begins. None:
    the log does not have it.

    Raises:
        Unavailable: the log does not answer.
    """
    subject = subjects.observation(name, subjects.CLUSTER)
    joined = await log.last(Stream.OBSERVATIONS, subject)
    with suppress(BadFrame):
        if joined is not None:
            frame, _ = codec.decode_observation(subject, joined.data)
            if frame.epoch:
                joined = await log.get(Stream.OBSERVATIONS, frame.epoch, subject)
        if joined is not None:
            frame, _ = codec.decode_observation(subject, joined.data)
            for event in frame.events:
                if isinstance(event, ClusterJoined):
                    number = joined.sequence
                    return KnownCluster(name=name, uid=event.uid, key=event.key, epoch=number)
    begun = await first_compaction(log)
    clusters = begun.clusters if begun is not None else ()
    return next((each for each in clusters if each.name == name), None)


async def sealing_key(log: EventLog, cluster: str) -> str:
    """The public key of a cluster's present agent; empty if the log does not have it. Raises
    Unavailable.
    """
    known = await known_cluster(log, cluster)
    return known.key if known is not None else ""
