"""Lookup of the join event of a cluster's current agent."""

from __future__ import annotations

import asyncio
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
    if (
        joined := await _read_last_join(log, subjects.observation(name, subjects.CLUSTER))
    ) is not None:
        return joined
    compaction = await find_first_compaction(log)
    clusters = compaction.clusters if compaction is not None else ()
    return next((cluster for cluster in clusters if cluster.name == name), None)


async def list_last_joins(log: EventLog) -> list[KnownCluster]:
    """Return the last join of every cluster, except for the joins that were trimmed.

    Raises:
        Unavailable: The log did not respond.
    """
    pattern = subjects.observation("*", subjects.CLUSTER)
    async with asyncio.TaskGroup() as tasks:
        lookups = [
            tasks.create_task(_read_last_join(log, subject))
            for subject in await log.list_subjects(Stream.OBSERVATIONS, pattern)
        ]
    return [cluster for lookup in lookups if (cluster := lookup.result()) is not None]


async def _read_last_join(log: EventLog, subject: str) -> KnownCluster | None:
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
                    return KnownCluster(
                        name=frame.cluster,
                        uid=event.uid,
                        key=event.key,
                        epoch=joined.sequence,
                        roles=event.roles,
                        kubernetes=event.kubernetes,
                    )
    return None


async def find_public_key(log: EventLog, cluster: str) -> str:
    """Return the public key of a cluster's current agent, or an empty string if it is unknown.

    Raises:
        Unavailable: The log did not respond.
    """
    known = await find_joined_cluster(log, cluster)
    return known.key if known is not None else ""
