"""Transfer of a finished delegate's Argo task results from the target to the source.

The results arrive before the proxy finishes (see `mcs.kubernetes.objects.task_results`). No agent
stores them. They exist in the target for as long as the delegate does, so they can be requested
again after any restart. Their content may be confidential and never enters the log.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from itertools import islice
from typing import Final, cast

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.sealed.requests import request_batch
from mcs.errors import AlreadyExists, ClusterError, Invalid, NotFound, Unavailable
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.objects.task_results import (
    NODE_ID_ANNOTATION,
    TASK_RESULTS,
    ArgoTaskResult,
    build_argo_result_for_source,
    extract_argo_task_result,
    get_task_result_name,
    has_same_owner,
)
from mcs.kubernetes.ownership import find_delegate_owner
from mcs.lifecycle.proxy_reconciler import WorkflowResultsState
from mcs.projections.placement import Placement
from mcs.runtime.log_fields import get_proxy_log_fields
from mcs.runtime.pod_writes import get_pod_key
from mcs.runtime.workqueue import WorkQueue

RESULTS_TOPIC: Final = "results"
# The maximum number of placements in one request. Each Argo task result can be as large as 1.5 MB.
BATCH_SIZE: Final = 16


class DelegateTaskResults(msgspec.Struct, frozen=True, array_like=True):
    """A target's response with the Argo task results that one delegate wrote.

    Attributes:
        objects: The result objects, by the plural name of their kind.
        error: Why the results could not be read.
        gone: Whether the delegate does not exist.
    """

    objects: dict[str, ArgoTaskResult] = {}
    error: str = ""
    gone: bool = False


_results_decoder: Final = msgspec.msgpack.Decoder(list[DelegateTaskResults])


class TaskResultResponder:
    """The target's handler that sends the Argo task results of delegates to their sources."""

    def __init__(self, context: AgentContext) -> None:
        self._cluster = context.cluster
        self._pods = context.pods
        self._sealed = context.sealed
        self._keys = context.keys

    async def run(self) -> None:
        """Serve the sources' requests for Argo task results until cancelled."""
        await self._pods.synced.wait()
        await self._sealed.answer(RESULTS_TOPIC, self._handle_request)

    async def _handle_request(self, source: str, payload: bytes) -> bytes:
        placements = msgspec.msgpack.decode(payload, type=list[str])[:BATCH_SIZE]
        responses = await asyncio.gather(
            *(self._read(source, placement) for placement in placements)
        )
        return msgspec.msgpack.encode(responses)

    async def _read(self, source: str, placement: str) -> DelegateTaskResults:
        pod = self._pods.delegates.get(placement)
        owned = find_delegate_owner(pod, self._keys) if pod is not None else None
        if pod is None or owned is None or owned.source != source:
            return DelegateTaskResults(gone=True)
        name, namespace = pod.metadata.name, pod.metadata.namespace
        try:
            if get_task_result_name(pod):
                manifest = await self._cluster.read(TASK_RESULTS, name, namespace=namespace)
                return DelegateTaskResults(
                    objects={TASK_RESULTS.plural: extract_argo_task_result(manifest)}
                )
        except NotFound:
            # The delegate did not write an Argo task result.
            pass
        except ClusterError as error:
            return DelegateTaskResults(error=str(error))
        return DelegateTaskResults()


RETRY_S: Final = 1.0
# Warn about missing Argo task results only after this time, which is enough for the target's agent
# to restart.
OVERDUE_WARNING_S: Final = 10.0
# Stop waiting for Argo task results from a lost cluster after this time. Kubernetes waits equally
# long before it evicts the pods of an unreachable node.
LOST_TARGET_TIMEOUT_S: Final = 300.0
# The number of targets that can be queried concurrently.
WORKERS: Final = 32

_logger = logging.getLogger(__name__)


class _PendingFetch(msgspec.Struct, frozen=True):
    """A pending request for a proxy's Argo task results, queued at the monotonic time `since_s`."""

    proxy: Pod
    target: str
    placement: str
    since_s: float


class TaskResultCollector:
    """A client that copies the Argo task results of finished delegates into this source.

    `changed(uid)` is called when a proxy's results have arrived or are lost. `late(proxy, message)`
    is called while they are overdue.
    """

    def __init__(
        self,
        context: AgentContext,
        *,
        changed: Callable[[str], None],
        late: Callable[[Pod, str], None],
    ) -> None:
        self._name = context.name
        self._cluster = context.cluster
        self._sealed = context.sealed
        self._cluster_status = context.cluster_status
        self._clock = context.clock
        self._changed = changed
        self._late = late
        # The placement id and the outcome of each finished request for task results, by proxy uid.
        self._outcomes: dict[str, tuple[str, WorkflowResultsState]] = {}
        # The pending requests for task results, by target and placement id.
        self._wanted: dict[str, dict[str, _PendingFetch]] = {}
        self._queue = WorkQueue(self._fetch_batch, context.clock, name="results", workers=WORKERS)

    async def run(self) -> None:
        """Fetch the requested Argo task results from the targets until cancelled."""
        await self._queue.run()

    def get_state(self, proxy: Pod, latest_placement: Placement | None) -> WorkflowResultsState:
        """Return whether a proxy's Argo task results are pending, complete or lost.

        The results of a local pod, and of a pod with its source's identity, are already in the
        right cluster. They count as complete.
        """
        if (
            latest_placement is None
            or latest_placement.target == self._name
            or latest_placement.uses_source_identity
            or not get_task_result_name(proxy)
        ):
            return WorkflowResultsState()
        placement, state = self._outcomes.get(proxy.metadata.uid, ("", WorkflowResultsState()))
        return state if placement == latest_placement.id else WorkflowResultsState(due=True)

    def request_results(self, proxy: Pod, latest_placement: Placement) -> None:
        """Queue a request for the Argo task results of a finished delegate."""
        wanted = _PendingFetch(
            proxy, latest_placement.target, latest_placement.id, self._clock.monotonic()
        )
        self._wanted.setdefault(latest_placement.target, {}).setdefault(latest_placement.id, wanted)
        self._queue.add(latest_placement.target)

    def forget(self, uid: str) -> None:
        """Drop the state and the pending requests of a deleted proxy."""
        self._outcomes.pop(uid, None)
        for wanted in self._wanted.values():
            for item in [item for item in wanted.values() if item.proxy.metadata.uid == uid]:
                del wanted[item.placement]

    async def _fetch_batch(self, target: str) -> float | None:
        """Fetch a batch of task results from a target, and return the delay until the next."""
        batch = list(islice(self._wanted[target].values(), BATCH_SIZE))
        if not batch:
            return None
        try:
            placements = [item.placement for item in batch]
            responses = await request_batch(
                self._sealed, target, RESULTS_TOPIC, placements, _results_decoder
            )
        except Unavailable as error:
            responses = [DelegateTaskResults(error=str(error))] * len(batch)
        done = await asyncio.gather(*map(self._store_results, batch, responses))
        if not self._wanted[target]:
            return None
        return 0.0 if any(done) else RETRY_S

    async def _store_results(self, wanted: _PendingFetch, response: DelegateTaskResults) -> bool:
        """Store a delegate's Argo task results in the source. Return False to request a retry."""
        proxy, error = wanted.proxy, response.error
        lost = "the pod was deleted before they were read" if response.gone else ""
        try:
            if get_task_result_name(proxy) and TASK_RESULTS.plural in response.objects:
                await self._write(response.objects[TASK_RESULTS.plural], proxy)
        except Invalid as refused:
            lost = str(refused)
        except ClusterError as failed:
            error = str(failed)
        waited_s = self._clock.monotonic() - wanted.since_s
        if (
            error
            and wanted.target in self._cluster_status.lost
            and waited_s > LOST_TARGET_TIMEOUT_S
        ):
            lost = "the cluster is lost"
        waiting = self._wanted[wanted.target]
        if waiting.pop(wanted.placement, None) is None:
            # The proxy was deleted during the request.
            return True
        if error and not lost:
            # The request failed. Put it at the end of the queue, so that the other requests are
            # sent before this one is retried.
            waiting[wanted.placement] = wanted
            if waited_s > OVERDUE_WARNING_S:
                self._late(proxy, f"cannot fetch the results from cluster {wanted.target}: {error}")
            return False
        self._outcomes[proxy.metadata.uid] = wanted.placement, WorkflowResultsState(lost=lost)
        self._changed(proxy.metadata.uid)
        return True

    async def _write(self, task_result: ArgoTaskResult, proxy: Pod) -> None:
        namespace = proxy.metadata.namespace
        manifest = build_argo_result_for_source(task_result, proxy)
        try:
            await self._cluster.create(TASK_RESULTS, manifest, namespace=namespace)
        except AlreadyExists:
            # The task result already exists in the source. Either a previous agent wrote it, or the
            # pod's first containers ran locally and wrote it.
            name = get_task_result_name(proxy)
            # Read the existing task result to check its owner. The agent's RBAC role allows `patch`
            # but not `get`, so send an empty patch, which returns the object unchanged.
            existing = (
                await self._cluster.patch(TASK_RESULTS, name, {}, namespace=namespace)
            ).metadata
            if not has_same_owner(existing, manifest):
                raise Invalid(
                    f"{TASK_RESULTS.name} {name} belongs to another pod: correct the annotation "
                    f"{NODE_ID_ANNOTATION}"
                ) from None
            cast(Json, manifest["metadata"])["resourceVersion"] = existing.resource_version
            await self._cluster.patch(TASK_RESULTS, name, manifest, namespace=namespace)
        # Argo's task result CRD is not installed in the source, so no controller there needs the
        # result.
        except NotFound as error:
            fields = get_proxy_log_fields(proxy)
            _logger.info(
                "discarding the results of pod %s: %s", get_pod_key(proxy), error, extra=fields
            )
