"""Keeps the quotas of this cluster's ClusterQueues in step with the federation (Kueue).

Only queues with the annotation ``quota`` are changed. An agent may do so where ``mcs manifests
kueue`` was applied; elsewhere it only asks now and then whether it may.
"""

from __future__ import annotations

import logging
from typing import Final

from mcs.agent.context import AgentContext
from mcs.agent.virtual_nodes.targets import TargetHeartbeats
from mcs.errors import (
    BadQuantity,
    BadSettings,
    ClusterError,
    Conflict,
    Forbidden,
    Invalid,
    NotFound,
)
from mcs.events import subjects
from mcs.kubernetes.objects.queue_quota import CLUSTER_QUEUES, quota_patch
from mcs.ports import Patch
from mcs.quantities import Resources, add

EVERY_S: Final = 10.0
ABSENT_S: Final = 60.0  # where Kueue is not installed, or the agent may not change queues
_REFUSED: Final = (BadQuantity, BadSettings, Conflict, Forbidden, Invalid, NotFound)
"""What concerns one queue: Kueue refuses less than the queue lends, for one."""

_logger = logging.getLogger(__name__)


class QueueQuotas:
    """Looks at the ClusterQueues every ten seconds. Whoever made ``targets`` runs it."""

    def __init__(self, context: AgentContext, targets: TargetHeartbeats) -> None:
        self._cluster = context.cluster
        self._cluster_status = context.cluster_status
        self._clock = context.clock
        self._keys = context.keys
        self._targets = targets
        self._said = set[str]()

    async def run(self) -> None:
        """Keep them in step, until cancelled."""
        await self._targets.caught_up.wait()
        await self._cluster_status.caught_up.wait()
        while True:
            pause_s = EVERY_S
            try:
                await self._update()
            except (Forbidden, NotFound):
                pause_s = ABSENT_S
            except ClusterError as error:
                _logger.warning("quotas of ClusterQueues are not updated: %s", error)
            await self._clock.sleep(pause_s)

    async def _update(self) -> None:
        capacity = self._capacity()
        listed = await self._cluster.list(CLUSTER_QUEUES)
        for item in listed.items if capacity else ():
            if self._keys.quota in (item.metadata.annotations or {}):
                try:
                    await self._follow(item.metadata.name, capacity)
                except _REFUSED as error:
                    self._warn(f"ClusterQueue {item.metadata.name}: {error}")

    async def _follow(self, name: str, capacity: Resources) -> None:
        queue = await self._cluster.read(CLUSTER_QUEUES, name)
        patch = quota_patch(queue, capacity, self._keys)
        if patch is not None:
            await self._cluster.patch(CLUSTER_QUEUES, name, patch, type=Patch.APPLY)
            _logger.info("ClusterQueue %s: the quota follows the federation", name)

    def _capacity(self) -> Resources:
        """What the nodes of all targets that are not lost have, and may still get; nothing while an
        agent that has just begun does not know its own.
        """
        total: Resources = {}
        for name, beat in self._targets.present(self._cluster_status.removed).items():
            if name in self._cluster_status.lost:
                continue
            if not beat.allocatable and subjects.CAPACITY not in beat.resyncs:
                return {}
            total = add(total, add(beat.allocatable, beat.growth))
        return total

    def _warn(self, message: str) -> None:
        """Say it once."""
        if message not in self._said:
            self._said.add(message)
            _logger.warning("%s", message)
