"""Detection of freed quota after a ResourceQuota has rejected delegates.

Quota usage is not published in normal operation. After a rejection, the usage is polled every few
seconds until it drops. The scheduler then retries the rejected pods before their back-off ends.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from mcs.events import Decision, Observation
from mcs.events.observations import DelegateRejected
from mcs.kubernetes.kinds import QUOTAS
from mcs.lifecycle.rejections import QUOTA_EXCEEDED
from mcs.log.placement_ledger import PlacementLedger
from mcs.ports import Clock, Cluster, StoredMessage
from mcs.projections.placement import Placement
from mcs.quantities import Resources, parse_all
from mcs.runtime.workqueue import WorkQueue

# The interval between two polls of a namespace's quotas.
POLL_S: Final = 2.0
# The maximum rate at which the scheduler retries pods that a ResourceQuota has rejected. Each time
# the agent reports freed quota, the scheduler retries all rejected pods of that namespace. The
# agent delays its reports to stay within this rate.
RETRIES_PER_SECOND: Final = 20
# Polling of a namespace's quotas stops after this many polls without a new rejection. By then, the
# scheduler retries the rejected pods anyway, because their back-off has ended.
MAX_POLLS: Final = 300


class FreedQuotaPoller:
    """A poller that detects freed quota in namespaces where a ResourceQuota rejected delegates.

    It calls `notify` with the namespace when the usage drops.
    """

    def __init__(
        self,
        cluster: Cluster,
        clock: Clock,
        placements: PlacementLedger,
        notify: Callable[[str], None],
    ) -> None:
        self._cluster = cluster
        self._notify = notify
        # The number of rejected delegates in each namespace since freed quota was last reported.
        self._rejected: dict[str, int] = {}
        # The number of polls in each namespace since the last rejection.
        self._polls: dict[str, int] = {}
        # The ResourceQuota usage at the last poll, by namespace and quota name.
        self._used: dict[str, dict[str, Resources]] = {}
        self._queue = WorkQueue(self._poll, clock, name="quotas", workers=1)
        placements.subscribe(self._on_event)

    async def run(self) -> None:
        """Poll the ResourceQuotas that rejected a delegate, until this task is cancelled."""
        await self._queue.run()

    def _on_event(
        self, _stored: StoredMessage, event: Decision | Observation, _placement: Placement | None
    ) -> None:
        if isinstance(event, DelegateRejected) and event.reason == QUOTA_EXCEEDED:
            namespace = event.namespace
            self._rejected[namespace] = self._rejected.get(namespace, 0) + 1
            self._polls[namespace] = 0
            if namespace not in self._used:
                self._queue.add(namespace)

    async def _poll(self, namespace: str) -> float | None:
        listed = await self._cluster.list(QUOTAS, namespace=namespace)
        used = {item.metadata.name: parse_all(item.status.used or {}) for item in listed.items}
        before, self._used[namespace] = self._used.get(namespace, {}), used
        rejected = self._rejected.get(namespace, 0)
        if rejected and any(_has_dropped(before[name], used.get(name, {})) for name in before):
            self._rejected[namespace] = 0
            self._notify(namespace)
            return max(POLL_S, rejected / RETRIES_PER_SECOND)
        self._polls[namespace] += 1
        if self._polls[namespace] > MAX_POLLS:
            for table in (self._rejected, self._polls, self._used):
                table.pop(namespace, None)
            return None
        return POLL_S


def _has_dropped(before: Resources, now: Resources) -> bool:
    return any(now.get(name, 0) < amount for name, amount in before.items())
