"""Searches for deleted pods on the query server, reading the log only as far back as needed."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Final

from mcs.durations import SECOND_NS
from mcs.log.name_index import NameUse, is_name_absent
from mcs.log.points_in_time import ResolvedPointInTime
from mcs.log.positions import StreamPositions
from mcs.query.cache.log_cache import LogCache
from mcs.query.pods.references import PodOrWorkload
from mcs.query.reader import StateReader
from mcs.query.scoped.answers import QueryScope
from mcs.query.why.answers import find_pods
from mcs.query.why.last_run import DeletedPod, LastRunFinder

MAX_WAIT_S: Final = 3.0
"""How long a query waits for older parts of the log. The name may just be mistyped."""
# A pod that was deleted this long before a run can still belong to it, such as a workflow's step.
_MAX_GAP_NS: Final = 60 * SECOND_NS
_NS_PER_MS: Final = 1_000_000


async def find_deleted_pods(
    reader: StateReader,
    cache: LogCache,
    moment: ResolvedPointInTime,
    scope: QueryScope,
    reference: PodOrWorkload,
) -> list[DeletedPod] | None:
    """Return the last pod of a name, or the pods of a workload's last run.

    The cache keeps what it reads, so no later search reads the same messages again.

    Returns:
        The pods, newest first, or None if the cache is still reading messages that the search
        needs.
    """
    deadline_s = asyncio.get_running_loop().time() + MAX_WAIT_S
    # The lookup is limited to the caller's scope. Otherwise, the time that a query takes would
    # reveal which names other namespaces and clusters have used.
    use = NameUse(not reference.kind, reference.namespace, scope.source)
    while True:
        # The cache can read more during the search, so note beforehand what the search covers.
        since, since_ns = cache.read_since, cache.read_since_ms * _NS_PER_MS
        covers_namespace = cache.is_complete or since_ns < scope.oldest_pod_ns
        finder = LastRunFinder(reader.log, cache, moment)
        pods = await finder.find(reference, scope.source, scope.oldest_pod_ns)
        if covers_namespace:
            return pods
        if pods and await _begins_after(cache, since, scope, reference, pods):
            return pods
        if not pods and await is_name_absent(
            reader.log, reader.snapshots, reference.name, use, upto=since.observations
        ):
            return pods
        try:
            async with asyncio.timeout_at(deadline_s):
                await cache.read_older_segment(since)
        except TimeoutError:
            return None


async def _begins_after(
    cache: LogCache,
    position: StreamPositions,
    scope: QueryScope,
    reference: PodOrWorkload,
    pods: Sequence[DeletedPod],
) -> bool:
    """Return whether all events of the pods and of their run come after a position."""
    state = await cache.at(position)
    if not reference.kind:
        return pods[0].answer.uid not in state.backlog.proxies
    began_ns = min(pod.first_ns for pod in pods)
    return began_ns - _MAX_GAP_NS > state.now_ns and not find_pods(state, reference, scope.source)
