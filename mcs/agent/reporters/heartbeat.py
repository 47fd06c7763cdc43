"""The heartbeat of a cluster, which shows that its agent is alive and reports its capacity."""

from __future__ import annotations

import asyncio
from typing import Final

from mcs.agent.context import AgentContext
from mcs.events import subjects
from mcs.events.observations import ClusterHeartbeat

# The first heartbeat is delayed until the initial resync is complete, because an earlier heartbeat
# would report the cluster as empty. This constant limits the delay, in heartbeat intervals.
MAX_INITIAL_WAIT_HEARTBEATS: Final = 2


async def publish_heartbeats(context: AgentContext, *, kubernetes: str) -> None:
    """Publish a heartbeat every `heartbeat_s` seconds until cancelled.

    The first heartbeat waits a limited time for the initial resync. Each later one waits until its
    predecessor is stored, so that heartbeats do not pile up during an outage of the log.

    Args:
        context: The context of the agent.
        kubernetes: The version of the API server.
    """
    clock, every_s = context.clock, context.settings.heartbeat_s

    def report_switch() -> None:
        if context.observer.complete.is_set():
            context.publisher.offer(subjects.CLUSTER, _build_heartbeat(context, kubernetes))
        else:
            context.observer.before_complete = publish

    async def publish() -> None:
        await context.publisher.publish(subjects.CLUSTER, _build_heartbeat(context, kubernetes))

    context.switch.subscribe(report_switch)
    if context.settings.relay:
        # The scheduler places waiting pods here as soon as the resync is complete. Unless it knows
        # about the relay by then, those pods lose the single Services that their source has opened.
        context.observer.before_complete = publish
    waits = [
        asyncio.create_task(context.observer.complete.wait()),
        asyncio.create_task(clock.sleep(MAX_INITIAL_WAIT_HEARTBEATS * every_s)),
    ]
    try:
        await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for wait in waits:
            wait.cancel()
    while True:
        await publish()
        await clock.sleep(every_s)


def _build_heartbeat(context: AgentContext, kubernetes: str) -> ClusterHeartbeat:
    summary, placements = context.observer.summarize_capacity(), context.placements
    positions = [
        context.cluster_status.last_decision_position,
        *([placements.last_decision_position] if placements else []),
    ]
    return ClusterHeartbeat(
        allocatable=summary.totals,
        growth=context.observer.capacity.get_scale_up_capacity(),
        free=summary.free,
        kubernetes=kubernetes,
        largest_node=summary.largest_node,
        nodes=summary.nodes,
        pods=summary.pods,
        relay=context.settings.relay,
        reservable_percent=context.settings.reservable_percent,
        switched_off=context.switch.is_off,
        resyncs=dict(context.observer.resyncs),
        # This is the newest decision that the agent has read.
        decision=max(positions, key=lambda last: last.sequence),
    )
