"""Transfer of the delegates' CPU and memory usage to their sources, for pod autoscaling.

The values come from the target's Metrics API (metrics-server), if it has one.
"""

from __future__ import annotations

import asyncio
import datetime as dt
import logging
from typing import Final

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.sealed.requests import SealedRequests
from mcs.errors import BadQuantity, NotFound
from mcs.kubernetes.nodes.resource_metrics import (
    POD_METRICS,
    ContainerUsage,
    ContainerUsageCounters,
    PodMetrics,
)
from mcs.names import split_placement_id

USAGE_TOPIC: Final = "usage"

_logger = logging.getLogger(__name__)


async def fetch_pod_metrics(
    client: SealedRequests, target: str
) -> dict[str, tuple[ContainerUsage, ...]]:
    """Fetch the resource usage of this cluster's delegates in a target, by proxy uid.

    Raises:
        Unavailable: The target does not respond.
    """
    return msgspec.msgpack.decode(
        await client.ask(target, USAGE_TOPIC, b""), type=dict[str, tuple[ContainerUsage, ...]]
    )


class PodMetricsResponder:
    """The target's handler that sends the resource usage of delegates to their sources."""

    def __init__(self, context: AgentContext) -> None:
        self._cluster = context.cluster
        self._pods = context.pods
        self._sealed = context.sealed
        self._meters = ContainerUsageCounters()

    async def run(self) -> None:
        """Serve usage requests until cancelled."""
        await self._pods.synced.wait()
        await self._sealed.answer(USAGE_TOPIC, self._handle_request)

    async def _handle_request(self, source: str, _payload: bytes) -> bytes:
        """Return the encoded usage of each delegate of `source`, by the uid of its proxy."""
        delegates = {
            (event.pod.metadata.namespace, event.pod.metadata.name): event.owner
            for event in self._pods.list_delegates_from(source)
        }
        namespaces = sorted({namespace for namespace, _ in delegates})
        lists = await asyncio.gather(*(self._list_metrics(namespace) for namespace in namespaces))
        usage_by_uid: dict[str, tuple[ContainerUsage, ...]] = {}
        for metrics in (item for listed in lists for item in listed):
            owner = delegates.get((metrics.metadata.namespace, metrics.metadata.name))
            if owner is None:
                continue
            try:
                at_s = dt.datetime.fromisoformat(metrics.timestamp).timestamp()
                used = self._meters.add(owner.placement, metrics, at_s)
                usage_by_uid[split_placement_id(owner.placement)[0]] = used
            except (BadQuantity, ValueError) as error:
                _logger.warning(
                    "ignoring invalid metrics of pod %s: %s", metrics.metadata.name, error
                )
        self._meters.retain_pods(self._pods.delegates)
        return msgspec.msgpack.encode(usage_by_uid)

    async def _list_metrics(self, namespace: str) -> list[PodMetrics]:
        try:
            return (await self._cluster.list(POD_METRICS, namespace=namespace)).items
        # The cluster has no Metrics API.
        except NotFound as error:
            _logger.debug("no pod metrics are available in namespace %s: %s", namespace, error)
            return []
