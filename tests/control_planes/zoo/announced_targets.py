"""Target clusters that only exist in the log, so that a source gets many virtual nodes."""

import asyncio

from mcs.adapters.process.clock import SystemClock
from mcs.agent.membership import join_federation
from mcs.agent.observer.publisher import ObservationPublisher
from mcs.events import subjects
from mcs.events.observations import ClusterHeartbeat, ClusterJoined


async def announce(federation, names):
    """Have a cluster of each name join and send one heartbeat."""
    clock = SystemClock()
    log = await federation.connect()
    for name in names:
        event = ClusterJoined(id=f"id-{name}", uid=f"uid-{name}")
        epoch = await join_federation(log, clock, name, event)
        words = ObservationPublisher(log.append, clock, name, epoch.number, joined=epoch.digest)
        run = asyncio.create_task(words.run())
        await words.publish(subjects.CLUSTER, ClusterHeartbeat(kubernetes="v1.36.3"))
        run.cancel()
        await asyncio.gather(run, return_exceptions=True)
    await log.close()
