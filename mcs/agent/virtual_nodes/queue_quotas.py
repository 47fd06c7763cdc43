"""Adjustment of the quotas of Kueue's ClusterQueues to the capacity of the federation.

Only queues with the `quota` annotation are changed. The agent needs the permissions from `mcs
manifests kueue`. Without them, it only checks occasionally whether they have been granted.
"""

from __future__ import annotations

import logging
from typing import Final

from mcs.agent.context import AgentContext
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
from mcs.kubernetes.objects.queue_quota import CLUSTER_QUEUES, build_quota_patch
from mcs.log.target_heartbeats import TargetHeartbeats
from mcs.ports import Patch
from mcs.quantities import Resources, add

UPDATE_INTERVAL_S: Final = 10.0
# The polling interval while Kueue is not installed or the agent has no permission for its queues.
POLL_WHEN_ABSENT_S: Final = 60.0
_QUEUE_ERRORS: Final = (BadQuantity, BadSettings, Conflict, Forbidden, Invalid, NotFound)
"""Errors that affect only one queue, such as a quota below the queue's lending limit."""

_logger = logging.getLogger(__name__)


class QueueQuotaController:
    """A controller that sets the quota of annotated ClusterQueues to a share of total capacity.

    The total is the capacity of all targets.

    The caller must run `targets`.
    """

    def __init__(self, context: AgentContext, targets: TargetHeartbeats) -> None:
        self._cluster = context.cluster
        self._cluster_status = context.cluster_status
        self._clock = context.clock
        self._keys = context.keys
        self._targets = targets
        self._warned = set[str]()
        # The names of all resources that any target has reported since this controller started.
        self._known_resources = set[str]()

    async def run(self) -> None:
        """Update the quotas periodically until cancelled."""
        await self._targets.caught_up.wait()
        await self._cluster_status.caught_up.wait()
        while True:
            pause_s = UPDATE_INTERVAL_S
            try:
                await self._update()
            except (Forbidden, NotFound):
                pause_s = POLL_WHEN_ABSENT_S
            except ClusterError as error:
                _logger.warning("cannot update the quotas of ClusterQueues: %s", error)
            await self._clock.sleep(pause_s)

    async def _update(self) -> None:
        capacity = self._sum_capacity()
        listed = await self._cluster.list(CLUSTER_QUEUES)
        for item in listed.items if capacity else ():
            if self._keys.queue_quota_annotation in (item.metadata.annotations or {}):
                try:
                    await self._update_queue(item.metadata.name, capacity)
                except _QUEUE_ERRORS as error:
                    self._warn_once(f"cannot update ClusterQueue {item.metadata.name}: {error}")

    async def _update_queue(self, name: str, capacity: Resources) -> None:
        queue = await self._cluster.read(CLUSTER_QUEUES, name)
        patch = build_quota_patch(queue, capacity, self._keys)
        if patch is not None:
            await self._cluster.patch(CLUSTER_QUEUES, name, patch, type=Patch.APPLY)
            _logger.info("adjusted the quota of ClusterQueue %s to the federation", name)

    def _sum_capacity(self) -> Resources:
        """Return the total capacity of all targets that are not lost, including possible scale-up.

        The result is empty while a newly started agent has not listed its nodes yet, so that quotas
        do not shrink temporarily. A resource that is no longer available has the amount 0.
        """
        total: Resources = {}
        for name, heartbeat in self._targets.get_current_targets(
            self._cluster_status.removed
        ).items():
            self._known_resources.update(heartbeat.allocatable, heartbeat.growth)
            if name in self._cluster_status.lost:
                continue
            if not heartbeat.allocatable and subjects.CAPACITY not in heartbeat.resyncs:
                return {}
            total = add(total, add(heartbeat.allocatable, heartbeat.growth))
        return dict.fromkeys(self._known_resources, 0) | total if total else {}

    def _warn_once(self, message: str) -> None:
        """Log a warning unless the same message was logged before."""
        if message not in self._warned:
            self._warned.add(message)
            _logger.warning("%s", message)
