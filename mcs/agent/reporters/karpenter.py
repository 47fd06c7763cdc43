"""Discovery of Karpenter's NodePools, which show how far this cluster can scale up."""

from __future__ import annotations

import logging
from typing import Final

from mcs.agent.context import AgentContext
from mcs.errors import ClusterError, Forbidden, NotFound
from mcs.kubernetes.nodes.karpenter_pools import KARPENTER_POOLS

POLL_S: Final = 10.0
# The polling interval while Karpenter is not installed or its NodePools cannot be listed.
POLL_WHEN_ABSENT_S: Final = 60.0

_logger = logging.getLogger(__name__)


class KarpenterReader:
    """A poller that passes this cluster's Karpenter NodePools to the observer."""

    def __init__(self, context: AgentContext) -> None:
        self._cluster = context.cluster
        self._clock = context.clock
        self._capacity = context.observer.capacity

    async def run(self) -> None:
        """Poll the NodePools until cancelled."""
        while True:
            await self._clock.sleep(await self._read())

    async def _read(self) -> float:
        """List the NodePools once, and return the seconds until the next poll."""
        try:
            listed = await self._cluster.list(KARPENTER_POOLS)
        # The CRD is not installed, or an administrator has not granted the permission.
        except (NotFound, Forbidden):
            self._capacity.set_karpenter_pools(())
            return POLL_WHEN_ABSENT_S
        except ClusterError as error:
            _logger.warning(
                "cannot list Karpenter's NodePools: %s; retrying in %.0f s", error, POLL_S
            )
            return POLL_S
        self._capacity.set_karpenter_pools(listed.items)
        return POLL_S
