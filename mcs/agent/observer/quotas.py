"""Notices that a ResourceQuota which rejected delegates has room again.

Nothing about the quota is published while it is not full. After a rejection its use is read every
few seconds until it falls; then the scheduler tries the rejected pods again, before their back-off
ends.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from mcs.decisions.rejections import QUOTA_EXCEEDED
from mcs.events import Decision, Observation
from mcs.events.observations import DelegateRejected
from mcs.kubernetes.kinds import QUOTAS
from mcs.log.placement_ledger import PlacementLedger
from mcs.ports import Clock, Cluster, Stored
from mcs.projections.placement import Placement
from mcs.quantities import Resources, parse_all
from mcs.runtime.workqueue import WorkQueue

EVERY_S: Final = 2.0
PER_SECOND: Final = 20  # pods of a namespace that are tried again, however many were rejected
GIVE_UP: Final = 300  # looks without a new rejection: by then the scheduler has tried again


class QuotaReporter:
    """Calls ``notify`` with a namespace whose quotas have more room than before."""

    def __init__(
        self,
        cluster: Cluster,
        clock: Clock,
        placements: PlacementLedger,
        notify: Callable[[str], None],
    ) -> None:
        self._cluster = cluster
        self._notify = notify
        self._rejected: dict[str, int] = {}  # delegates since the last notification, by namespace
        self._looks: dict[str, int] = {}  # since the last rejection
        self._used: dict[str, dict[str, Resources]] = {}  # by namespace and quota
        self._queue = WorkQueue(self._look, clock, name="quotas", workers=1)
        placements.subscribe(self._on_event)

    async def run(self) -> None:
        """Read quotas that rejected delegates, until cancelled."""
        await self._queue.run()

    def _on_event(
        self, _stored: Stored, event: Decision | Observation, _placement: Placement | None
    ) -> None:
        if isinstance(event, DelegateRejected) and event.reason == QUOTA_EXCEEDED:
            namespace = event.namespace
            self._rejected[namespace] = self._rejected.get(namespace, 0) + 1
            self._looks[namespace] = 0
            if namespace not in self._used:
                self._queue.add(namespace)

    async def _look(self, namespace: str) -> float | None:
        listed = await self._cluster.list(QUOTAS, namespace=namespace)
        used = {item.metadata.name: parse_all(item.status.used or {}) for item in listed.items}
        before, self._used[namespace] = self._used.get(namespace, {}), used
        rejected = self._rejected.get(namespace, 0)
        if rejected and any(_fell(before[name], used.get(name, {})) for name in before):
            self._rejected[namespace] = 0
            self._notify(namespace)
            return max(EVERY_S, rejected / PER_SECOND)
        self._looks[namespace] += 1
        if self._looks[namespace] > GIVE_UP:
            for table in (self._rejected, self._looks, self._used):
                table.pop(namespace, None)
            return None
        return EVERY_S


def _fell(before: Resources, now: Resources) -> bool:
    return any(now.get(name, 0) < amount for name, amount in before.items())
