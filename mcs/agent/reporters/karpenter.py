"""Reads what Karpenter can still add to this cluster, where it runs."""

from __future__ import annotations

import logging
from typing import Final

from mcs.agent.context import AgentContext
from mcs.errors import ClusterError, Forbidden, NotFound
from mcs.kubernetes.nodes.node_pools import KARPENTER_POOLS, karpenter_pool

EVERY_S: Final = 10.0
ABSENT_S: Final = 60.0  # until the next look whether there is a Karpenter

_logger = logging.getLogger(__name__)


class KarpenterReader:
    """Gives the observer a cluster's NodePools: a few objects, read every few seconds."""

    def __init__(self, context: AgentContext) -> None:
        self._cluster = context.cluster
        self._clock = context.clock
        self._capacity = context.observer.capacity

    async def run(self) -> None:
        """Read them until cancelled."""
        while True:
            await self._clock.sleep(await self._read())

    async def _read(self) -> float:
        """Read them once; returns the seconds until the next time."""
        try:
            listed = await self._cluster.list(KARPENTER_POOLS)
        except (NotFound, Forbidden):  # no such kind, or an administrator withheld the right
            self._capacity.set_autoscaling_pools(())
            return ABSENT_S
        except ClusterError as error:
            _logger.warning("Karpenter's NodePools: %s; retrying in %.0f s", error, EVERY_S)
            return EVERY_S
        found = (karpenter_pool(item) for item in listed.items)
        self._capacity.set_autoscaling_pools([pool for pool in found if pool is not None])
        return EVERY_S
