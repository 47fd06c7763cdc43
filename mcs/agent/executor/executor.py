"""Creates, updates and deletes delegate pods in the target cluster.

The executor folds the decisions for its cluster and the cluster's own observations of delegates
into a ledger, and reconciles the cluster with it, placement by placement. It writes nothing before
it has read both streams to the end and has listed all pods, since part of a history can look like a
reason to delete.

What it reports comes back through the log and is folded then; until then it remembers the report.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final, assert_never

from mcs.agent.context import AgentContext
from mcs.agent.executor.creations import (
    VIEW_S,
    Blocked,
    DelegateCreator,
    Outcome,
    describe,
)
from mcs.agent.executor.delays import Delays
from mcs.agent.executor.local_pods import settle
from mcs.agent.executor.retention import PlacementRetention, has_ended
from mcs.agent.executor.updates import DelegateUpdater
from mcs.decisions.delegate_reconciler import (
    Create,
    Creation,
    DelegateView,
    Delete,
    Leave,
    Nothing,
    Report,
    Wait,
    reconcile,
)
from mcs.decisions.rejections import delay_text
from mcs.errors import ClusterError, Conflict, NotFound
from mcs.events import Decision, Observation, subjects
from mcs.events.observations import DelegateGone, DelegateRejected
from mcs.kubernetes.kinds import PODS, Pod
from mcs.ports import Stored
from mcs.projections.placement import Placement, Stage
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.log_fields import Fields, placement_fields
from mcs.runtime.workqueue import WorkQueue

WORKERS: Final = 32  # concurrent writes: more would only queue in the API server
NO_ANSWER: Final = "its API server has not answered yet, or not shown the change"
_logger = logging.getLogger(__name__)


class Executor:
    """Reconciles the delegates in target ``name``. The agent runs ``placements``,
    ``cluster_status`` and ``pods``; create the executor before they run, so that it misses no
    event.

    ``ready`` is set once the executor may write.
    """

    def __init__(self, context: AgentContext) -> None:
        assert context.placements is not None, "an executor belongs to the role target"
        self.ready = asyncio.Event()
        self._name = context.name
        self._cluster = context.cluster
        self._publisher = context.publisher
        self._cluster_status = context.cluster_status
        self._pods = context.pods
        self._placements = context.placements
        self._waiting = context.placements.waiting
        self._clock = clock = context.clock
        self._queue = WorkQueue(
            self._reconcile,
            clock,
            name="executor",
            workers=WORKERS,
            describe=self._describe,
        )
        self._namespaces = context.namespaces
        self._creator = creator = DelegateCreator(context)
        self._requests, self._sets = creator.requests, creator.sets
        self._delays = Delays(clock)
        self._keys = context.keys
        self._updates = DelegateUpdater(context, creator.manifests)
        self._left: set[str] = set()  # the watch showed their deletion: the observer reports it
        self._reported: set[str] = set()  # reported by us, and not yet read back from the log
        self._deleted: dict[str, Delete] = {}  # deletions accepted, and not yet shown by the watch
        self._retention = PlacementRetention(context)
        context.placements.subscribe(self._on_event)
        context.pods.add_event_handler(self._on_pod)

    async def run(self) -> None:
        """Read the log, then reconcile, until cancelled.

        Raises (in an exception group):
            LogLost: the log is not the one that was known.
        """
        self._creator.manifests.subscribe(self._queue.add)
        self._creator.copies.subscribe(self._queue.add)
        async with asyncio.TaskGroup() as tasks:
            await self._placements.caught_up()
            for synced in (
                self._cluster_status.caught_up,
                self._namespaces.synced,
                self._pods.synced,
            ):
                await synced.wait()
            self._assume_requests()
            for placement in [*self._placements.ledger.placements, *self._pods.delegates]:
                self._queue.add(placement)
            self.ready.set()
            tasks.create_task(self._creator.manifests.run())
            tasks.create_task(self._creator.copies.run())
            tasks.create_task(self._sets.run())
            await self._queue.run()

    def _assume_requests(self) -> None:
        """Assume that the process before this one sent a create for each withdrawn placement whose
        delegate does not exist. (A wanted one is created again, which settles it.)
        """
        for placement in self._placements.ledger.placements.values():
            unseen = placement.stage is Stage.DECIDED and placement.id not in self._pods.delegates
            if unseen and placement.decided and not placement.wanted:
                self._requests.assume_unanswered(placement.id)

    def _on_event(
        self, _stored: Stored, _event: Decision | Observation, placement: Placement | None
    ) -> None:
        if placement is None:
            return
        if placement.stage.over:
            self._reported.discard(placement.id)
        self._queue.add(placement.id)

    def _on_pod(self, event: PodEvent) -> None:
        if event.owner is None:
            return
        placement = event.owner.placement
        if event.after is None:
            self._left.add(placement)
            self._deleted.pop(placement, None)
        else:
            self._left.discard(placement)
            self._requests.created(placement)  # now: it may be gone when its key is processed
            self._delays.forget(placement)
        self._queue.add(placement)

    def _describe(self, id: str) -> tuple[str, Fields]:
        placement = self._placements.ledger.placements.get(id)
        text = describe(placement) if placement else f"placement {id}"
        return text, placement_fields(placement)

    async def _reconcile(self, id: str) -> float | None:
        placement, pod = self._placements.ledger.placements.get(id), self._pods.delegates.get(id)
        if placement is None:
            self._waiting.pop(id, None)
            if pod is not None:
                meta = pod.metadata
                _logger.warning(
                    "pod %s/%s is a delegate of placement %s, which is not in the log: it is kept",
                    meta.namespace,
                    meta.name,
                    id,
                )
            return None
        self._waiting[id] = NO_ANSWER
        try:
            return await self._step(placement, pod)
        except ClusterError as error:
            failed = f"a request to its API server failed ({type(error).__name__})"
            self._waiting[id] = f"{failed}: see the output of this agent"
            raise

    async def _step(self, placement: Placement, pod: Pod | None) -> float | None:
        id = placement.id
        if pod is None and self._requests.is_unanswered(id):
            self._wait(placement, "a create has no definite answer yet")
            return await self._try(placement, self._creator.settle)
        if pod is None and has_ended(placement):
            del self._waiting[id]
            return await self._settle(placement, pod)
        view = DelegateView(
            pod=pod,
            creation=self._requests.state(id),
            left=id in self._left,
            reported=id in self._reported,
        )
        match step := reconcile(placement, view, removed=self._removed()):
            case Create():
                return await self._try(placement, self._creator.create)
            case Delete():
                return await self._delete(placement, step)
            case Report():
                self._report(placement, step.event)
            case Wait():
                self._wait(placement, step.reason)
                unseen = pod is None and view.creation is Creation.MADE and not view.left
                return await self._creator.look_up(placement) if unseen else None
            case Leave() | Nothing():
                del self._waiting[id]
                if pod is None or pod.metadata.uid != placement.uid:
                    return await self._settle(placement, pod)
                await settle(
                    self._cluster, self._keys, pod, step.node if isinstance(step, Leave) else ""
                )
            case _:
                assert_never(step)
        return None

    def _wait(self, placement: Placement, reason: str) -> None:
        self._waiting[placement.id] = reason
        _logger.debug(
            "skipped %s: %s", describe(placement), reason, extra=placement_fields(placement)
        )

    async def _delete(self, placement: Placement, step: Delete) -> float | None:
        if self._deleted.get(step.placement) == step:
            return None  # the watch will show it
        await self._sets.leave(step.placement)
        try:
            await self._cluster.delete(
                PODS,
                step.name,
                namespace=step.namespace,
                uid=step.uid,
                resource_version=step.resource_version,
                grace_s=step.grace_s,
            )
        except NotFound:
            return None  # the watch will show it
        except Conflict:
            self._sets.stay(step.placement)
            return VIEW_S  # it changed: the watch will show that sooner
        self._deleted[step.placement] = step
        reason = placement.reason or "released"
        _logger.info(
            "deleted %s: %s", describe(placement), reason, extra=placement_fields(placement)
        )
        return None

    async def _try(
        self, placement: Placement, attempt: Callable[[Placement], Awaitable[Outcome]]
    ) -> float | None:
        """Try to create a delegate, or to learn whether it was; returns when to reconcile again.
        What is in the way for too long is reported, as is a rejection.
        """
        begun_s = self._clock.monotonic()
        try:
            outcome = await attempt(placement)
        except ClusterError as error:
            self._delay(placement, delay_text(error), begun_s)
            raise
        match outcome:
            case DelegateRejected():
                self._report(placement, outcome)
                return None
            case Blocked():
                self._wait(placement, outcome.why)
                if outcome.fault:
                    self._delay(placement, outcome.fault, begun_s)
                return outcome.again_s
            case _:
                return outcome

    def _delay(self, placement: Placement, why: str, begun_s: float) -> None:
        if placement.wanted and (event := self._delays.note(placement, why, begun_s)):
            self._publisher.offer(subjects.delegate_channel(placement.source), event)

    def _report(self, placement: Placement, event: DelegateGone | DelegateRejected) -> None:
        # If the report is lost with this process, the next one reports the same.
        self._reported.add(placement.id)
        self._waiting[placement.id] = "its end is not in the log yet"
        self._delays.forget(placement.id)
        self._creator.manifests.forget(placement)
        self._publisher.offer(subjects.delegate_channel(placement.source), event)
        delegate, fields = describe(placement), placement_fields(placement)
        if isinstance(event, DelegateRejected):
            _logger.debug(
                "rejected %s: %s: %s", delegate, event.reason, event.message, extra=fields
            )
        else:
            _logger.debug("reported the end of %s: %s", delegate, event.end, extra=fields)

    async def _settle(self, placement: Placement, pod: Pod | None) -> float | None:
        """Update a running delegate, or drop the state of a placement that has ended."""
        if pod is not None:
            return await self._updates.update(placement, pod)
        if not has_ended(placement):
            return None
        self._creator.manifests.forget(placement)
        self._requests.forget(placement.id)
        self._sets.forget(placement.id)
        self._creator.copies.forget(placement.id)
        self._left.discard(placement.id)
        # The watch may have reported the deletion before the response to the request arrived.
        self._deleted.pop(placement.id, None)
        return self._retention.forget_if_due(placement)

    def _removed(self) -> int:
        removal = self._cluster_status.removed.get(self._name)
        return removal.sequence if removal else 0
