"""The operation that switches mcs off and on. New pods still pass through the webhook."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial

from mcs.kubernetes.kinds import NAMESPACES
from mcs.names import Keys
from simulator.clusters import SYSTEM_NAMESPACE
from simulator.fault_phase import FaultPhase
from simulator.plan import CordonCluster
from simulator.world import World


async def switch_off(
    world: World, item: CordonCluster, retry: Callable[..., Awaitable[object]], phase: FaultPhase
) -> None:
    """Set the annotation of `mcs cluster off` for a while, and send each request with `retry`."""
    api = world.clusters[item.cluster].api
    for since in (str(item.at_s), None):
        change = {"metadata": {"annotations": {Keys().switched_off_annotation: since}}}
        await retry(partial(api.patch, NAMESPACES, SYSTEM_NAMESPACE, change))
        if since:
            await phase.wait(item.for_s)
