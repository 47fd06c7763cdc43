"""Reports what delegates use to the clusters that they come from, for autoscalers there.

The numbers come from the Metrics API of this cluster (metrics-server), if it has one.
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
from mcs.kubernetes.nodes.resource_metrics import POD_METRICS, Meters, PodMetrics, Usage
from mcs.names import split_placement

USAGE: Final = "usage"

_logger = logging.getLogger(__name__)


async def usage(sealed: SealedRequests, target: str) -> dict[str, tuple[Usage, ...]]:
    """What this cluster's pods use in a target, by uid. Raises Unavailable."""
    return msgspec.msgpack.decode(
        await sealed.ask(target, USAGE, b""), type=dict[str, tuple[Usage, ...]]
    )


class UsageReporter:
    """Answers other clusters' questions for the usage of their delegates in this one."""

    def __init__(self, context: AgentContext) -> None:
        self._cluster = context.cluster
        self._pods = context.pods
        self._sealed = context.sealed
        self._meters = Meters()

    async def run(self) -> None:
        """Answer, until cancelled."""
        await self._pods.synced.wait()
        await self._sealed.answer(USAGE, self._answer)

    async def _answer(self, source: str, _question: bytes) -> bytes:
        """The usage of each delegate of ``source``, by the uid of its proxy."""
        delegates = {
            (event.pod.metadata.namespace, event.pod.metadata.name): event.owner
            for event in self._pods.delegates_of(source)
        }
        namespaces = sorted({namespace for namespace, _ in delegates})
        lists = await asyncio.gather(*(self._metrics(namespace) for namespace in namespaces))
        found: dict[str, tuple[Usage, ...]] = {}
        for metrics in (each for listed in lists for each in listed):
            owner = delegates.get((metrics.metadata.namespace, metrics.metadata.name))
            if owner is None:
                continue
            try:
                at_s = dt.datetime.fromisoformat(metrics.timestamp).timestamp()
                used = self._meters.add(owner.placement, metrics, at_s)
                found[split_placement(owner.placement)[0]] = used
            except (BadQuantity, ValueError) as error:
                _logger.warning("metrics of pod %s: %s", metrics.metadata.name, error)
        self._meters.keep(self._pods.delegates)
        return msgspec.msgpack.encode(found)

    async def _metrics(self, namespace: str) -> list[PodMetrics]:
        try:
            return (await self._cluster.list(POD_METRICS, namespace=namespace)).items
        except NotFound as error:  # the cluster has no Metrics API
            _logger.debug("no metrics of namespace %s: %s", namespace, error)
            return []
