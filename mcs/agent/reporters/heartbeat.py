"""Publishes the heartbeat of a cluster, with the capacity that its virtual nodes show elsewhere."""

from __future__ import annotations

import asyncio
from typing import Final

from mcs.agent.context import AgentContext
from mcs.events import subjects
from mcs.events.observations import ClusterHeartbeat

FIRST_WAIT_BEATS: Final = 2  # a cluster not looked at yet would be shown as an empty one


async def publish_heartbeats(context: AgentContext, *, kubernetes: str) -> None:
    """Publish a heartbeat every ``heartbeat_s`` seconds, until cancelled. The first one waits
    until the whole cluster was observed, but not for long; each other one until the one before is
    stored. ``kubernetes``: the API server's version.
    """
    clock, every_s = context.clock, context.settings.heartbeat_s
    waits = [
        asyncio.create_task(context.observer.complete.wait()),
        asyncio.create_task(clock.sleep(FIRST_WAIT_BEATS * every_s)),
    ]
    try:
        await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for wait in waits:
            wait.cancel()
    while True:
        await context.publisher.publish(subjects.CLUSTER, _heartbeat(context, kubernetes))
        await clock.sleep(every_s)


def _heartbeat(context: AgentContext, kubernetes: str) -> ClusterHeartbeat:
    summary, placements = context.observer.summarize_capacity(), context.placements
    read = [context.cluster_status.last, *([placements.last] if placements else [])]
    return ClusterHeartbeat(
        allocatable=summary.totals,
        growth=context.observer.capacity.get_scale_up_capacity(),
        free=summary.free,
        kubernetes=kubernetes,
        nodes=summary.nodes,
        pods=summary.pods,
        resyncs=dict(context.observer.resyncs),
        decision=max(read, key=lambda last: last.sequence),  # the last one that this agent has read
    )
