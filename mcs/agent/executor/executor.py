"""The reconciliation loop that creates, updates and deletes delegates in a target.

The executor folds the decisions for its cluster and the cluster's own delegate observations into a
ledger. It then reconciles the cluster with the ledger, one placement at a time. It writes nothing
until it has read both streams to the end and listed all pods, because a partial history can look
like a reason to delete a pod.

The executor's own reports reach the ledger only when they are read back from the log. It remembers
them until then, so that it does not publish them twice.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final, assert_never

from mcs.agent.context import AgentContext
from mcs.agent.executor.blockers import DelegateBlockerReporter
from mcs.agent.executor.creations import (
    WATCH_TIMEOUT_S,
    CreationOutcome,
    DelegateCreationBlocker,
    DelegateCreator,
    describe_delegate,
)
from mcs.agent.executor.delays import CreationDelayTracker
from mcs.agent.executor.gang_gates import GangGateOpener
from mcs.agent.executor.local_pods import LocalPodMover
from mcs.agent.executor.retention import EndedPlacementPruner, has_placement_ended
from mcs.agent.executor.stalls import StalledCreationReporter
from mcs.agent.executor.updates import DelegateUpdater
from mcs.errors import ClusterError, Conflict, NotFound
from mcs.events import Decision, Observation, subjects
from mcs.events.observations import DelegateGone, DelegateRejected
from mcs.kubernetes.kinds import PODS, Pod
from mcs.lifecycle.delegate_reconciler import (
    BindToVirtualNode,
    CreateDelegatePod,
    DelegateCreationState,
    DelegateView,
    DeleteDelegatePod,
    NoActionNeeded,
    ReportDelegateGone,
    ReturnToQueue,
    WaitForChange,
    reconcile_delegate,
)
from mcs.lifecycle.rejections import format_creation_error
from mcs.ports import StoredMessage
from mcs.projections.placement import Placement, PlacementStage
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.log_fields import LogFields, get_placement_log_fields
from mcs.runtime.workqueue import WorkQueue

# The number of concurrent writes to the API server. A higher number would not be faster, because
# the additional requests would wait in the API server's queue.
WORKERS: Final = 32
WAITING_FOR_API_SERVER: Final = (
    "waiting for the API server to respond, or for the watch to report the change"
)
_logger = logging.getLogger(__name__)


class PlacementExecutor:
    """The controller that reconciles the delegates in a target with the scheduler's decisions.

    Create it before the agent starts the log readers and informers, so that it misses no event.

    Attributes:
        ready: Set once the executor has read the log and listed all pods, and may write.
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
        self._delays = CreationDelayTracker(clock)
        self._stalls = StalledCreationReporter(context, self._delays)
        self._blockers = DelegateBlockerReporter(context)
        self._gang_gates = GangGateOpener(context.cluster, self._queue.add)
        self._local_pods = LocalPodMover(context)
        self._updates = DelegateUpdater(context, creator.manifests, creator.copies, creator.limits)
        # The placements whose delegate the watch has reported as deleted. The observer publishes
        # these deletions, so the executor does not.
        self._seen_deleted: set[str] = set()
        # The ids of the placements whose end (a rejected or deleted delegate) the executor has
        # published. An id is removed when the executor reads the end of that placement from the
        # log.
        self._reported: set[str] = set()
        # Deletions that the API server has accepted but the watch has not reported yet.
        self._deleted: dict[str, DeleteDelegatePod] = {}
        self._retention = EndedPlacementPruner(context)
        self._switch = context.switch
        context.switch.subscribe(self._requeue_pending_creations)
        context.switch.may_create_delegates = self._may_create_delegates
        context.placements.subscribe(self._on_event)
        context.pods.add_event_handler(self._on_pod)

    async def run(self) -> None:
        """Catch up with the log, then reconcile placements until cancelled.

        Raises:
            LogLost: The log was replaced or has lost messages. It is wrapped in an exception group.
        """
        self._creator.manifests.subscribe(self._queue.add)
        self._creator.copies.subscribe(self._queue.add)
        self._creator.tokens.subscribe(self._queue.add)
        async with asyncio.TaskGroup() as tasks:
            await self._placements.wait_until_caught_up()
            for synced in (
                self._cluster_status.caught_up,
                self._namespaces.synced,
                self._pods.synced,
            ):
                await synced.wait()
            self._assume_creates_in_flight()
            for placement in [*self._placements.ledger.placements, *self._pods.delegates]:
                self._queue.add(placement)
            self.ready.set()
            tasks.create_task(self._creator.manifests.run())
            tasks.create_task(self._creator.copies.run())
            tasks.create_task(self._creator.tokens.run())
            tasks.create_task(self._creator.services.run(self._queue.add))
            tasks.create_task(self._creator.guests.run(self._queue.add))
            tasks.create_task(self._sets.run())
            tasks.create_task(self._creator.created_namespaces.run())
            tasks.create_task(self._stalls.run(self._list_begun_creations))
            tasks.create_task(
                self._placements.read_earlier_ends(self._list_unexplained_delegates())
            )
            await self._queue.run()

    def _assume_creates_in_flight(self) -> None:
        """Assume that the previous leader may still be creating each withdrawn delegate.

        This applies only to placements whose delegate was never seen. While mcs is switched off, it
        also applies to placements that are not withdrawn. While mcs is on, the executor repeats the
        create request of such a placement, and the response shows whether the delegate exists.
        """
        for placement in self._placements.ledger.placements.values():
            unseen = (
                placement.stage is PlacementStage.DECIDED
                and not placement.is_revoked
                and placement.id not in self._pods.delegates
            )
            is_refused = self._switch.is_off and not placement.runs_locally
            if unseen and placement.decided and (is_refused or not placement.should_delegate_run):
                self._requests.assume_request_in_flight(placement.id)

    def _list_unexplained_delegates(self) -> set[str]:
        """Return the placement ids of the delegates whose decision this agent has not read."""
        placements = self._placements.ledger.placements
        return {
            id for id in self._pods.delegates if id not in placements or not placements[id].decided
        }

    def _list_pending_creations(self) -> list[str]:
        """Return the ids of the placements for which this agent may still create a delegate."""
        return [
            id
            for id, placement in self._placements.ledger.placements.items()
            if placement.stage is PlacementStage.DECIDED
            and not (placement.runs_locally or id in self._reported)
            and self._requests.get_state(id) is not DelegateCreationState.MADE
        ]

    def _list_begun_creations(self) -> list[Placement]:
        """Return the pending creations that no longer wait for their manifest from the source."""
        placements = self._placements.ledger.placements
        pending = (placements[id] for id in self._list_pending_creations() if placements[id].live)
        return [
            each
            for each in pending
            if self._creator.manifests.has_received(each) or self._requests.is_unanswered(each.id)
        ]

    def _may_create_delegates(self) -> bool:
        return not self.ready.is_set() or bool(self._list_pending_creations())

    def _requeue_pending_creations(self) -> None:
        for id in self._list_pending_creations():
            self._queue.add(id)

    def _on_event(
        self, _stored: StoredMessage, _event: Decision | Observation, placement: Placement | None
    ) -> None:
        if placement is None:
            return
        if placement.stage.is_final:
            self._reported.discard(placement.id)
        self._gang_gates.on_placement(placement)
        self._queue.add(placement.id)

    def _on_pod(self, event: PodEvent) -> None:
        if event.owner is None:
            return
        placement = event.owner.placement
        if event.after is None:
            self._seen_deleted.add(placement)
            self._deleted.pop(placement, None)
        else:
            self._seen_deleted.discard(placement)
            # The delegate's pod might be deleted before a worker reconciles the placement. The
            # worker would then find no pod and create the delegate a second time. To prevent that,
            # record immediately that the delegate was created.
            self._requests.mark_created(placement)
            self._delays.forget(placement)
            if event.before is None:
                self._stalls.record_creation()
        self._queue.add(placement)

    def _describe(self, id: str) -> tuple[str, LogFields]:
        placement = self._placements.ledger.placements.get(id)
        text = describe_delegate(placement) if placement else f"placement {id}"
        return text, get_placement_log_fields(placement)

    async def _reconcile(self, id: str) -> float | None:
        placement, pod = self._placements.ledger.placements.get(id), self._pods.delegates.get(id)
        if placement is None:
            self._waiting.pop(id, None)
            if pod is not None:
                meta = pod.metadata
                _logger.warning(
                    "keeping delegate %s/%s, although its placement %s is not in the log",
                    meta.namespace,
                    meta.name,
                    id,
                )
            return None
        # While `_step` waits for the API server, the `/debug/placements` endpoint shows this text
        # as the reason why the placement is waiting. `_step` later replaces or removes the text.
        self._waiting[id] = WAITING_FOR_API_SERVER
        try:
            return self._blockers.record_success(placement, pod, await self._step(placement, pod))
        except ClusterError as error:
            # Only the error type is shown, because `/debug/placements` needs no authentication.
            failed = f"a request to the API server failed ({type(error).__name__})"
            self._waiting[id] = f"{failed}: see the agent's log for details"
            self._blockers.record_failure(placement, pod, error)
            raise

    async def _step(self, placement: Placement, pod: Pod | None) -> float | None:
        """Perform the next action for a placement, and return when to reconcile it again."""
        id = placement.id
        if pod is None and self._requests.is_unanswered(id):
            self._set_wait_reason(placement, "the outcome of a create request is still unknown")
            return await self._attempt_creation(placement, self._creator.resolve_unanswered_create)
        if pod is None and has_placement_ended(placement):
            del self._waiting[id]
            return await self._update_or_forget(placement, pod)
        view = DelegateView(
            pod=pod,
            creation=self._requests.get_state(id),
            left=id in self._seen_deleted,
            reported=id in self._reported,
        )
        match step := reconcile_delegate(placement, view, removed=self._get_removal_sequence()):
            case CreateDelegatePod():
                return await self._attempt_creation(placement, self._creator.create)
            case DeleteDelegatePod():
                return await self._delete(placement, step)
            case ReportDelegateGone():
                self._report(placement, step.event)
            case WaitForChange():
                self._set_wait_reason(placement, step.reason)
                unseen = (
                    pod is None and view.creation is DelegateCreationState.MADE and not view.left
                )
                return await self._creator.verify_delegate_exists(placement) if unseen else None
            case ReturnToQueue() | BindToVirtualNode() | NoActionNeeded():
                del self._waiting[id]
                if pod is not None and pod.metadata.uid == placement.uid:
                    return await self._local_pods.apply(pod, step)
                # The pod watch reports an opened gate, which causes another reconciliation.
                if pod is None or not await self._gang_gates.open_gate(placement, pod):
                    return await self._update_or_forget(placement, pod)
            case _:
                assert_never(step)
        return None

    def _set_wait_reason(self, placement: Placement, reason: str) -> None:
        self._waiting[placement.id] = reason
        _logger.debug(
            "skipped %s: %s",
            describe_delegate(placement),
            reason,
            extra=get_placement_log_fields(placement),
        )

    async def _delete(self, placement: Placement, step: DeleteDelegatePod) -> float | None:
        if self._deleted.get(step.placement) == step:
            # The API server has already accepted this delete request, so do not send it again. The
            # pod watch will report the deletion.
            return None
        await self._sets.exclude_from_replica_count(step.placement)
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
            # The delegate has already been deleted. No retry is needed, because the pod watch will
            # report the deletion.
            return None
        except Conflict:
            self._sets.restore_to_replica_count(step.placement)
            # The delete request conflicted because the pod has changed, for example because it has
            # started. The watch event for that change normally triggers another reconciliation. If
            # no watch event arrives, retry after this timeout.
            return WATCH_TIMEOUT_S
        self._deleted[step.placement] = step
        reason = placement.reason or "released"
        _logger.info(
            "deleted %s: %s",
            describe_delegate(placement),
            reason,
            extra=get_placement_log_fields(placement),
        )
        return None

    async def _attempt_creation(
        self, placement: Placement, attempt: Callable[[Placement], Awaitable[CreationOutcome]]
    ) -> float | None:
        """Try to create a delegate, and return the seconds until the next reconciliation.

        A rejection is published immediately. An error or a blocker is published only if it
        persists.
        """
        started_s = self._clock.monotonic()
        try:
            outcome = await attempt(placement)
        except ClusterError as error:
            self._record_delay(placement, format_creation_error(error), started_s)
            raise
        match outcome:
            case DelegateRejected():
                self._report(placement, outcome)
                return None
            case DelegateCreationBlocker():
                self._set_wait_reason(placement, outcome.reason)
                if outcome.user_message:
                    self._record_delay(placement, outcome.user_message, started_s)
                return outcome.retry_after_s
            case _:
                return outcome

    def _record_delay(self, placement: Placement, reason: str, started_s: float) -> None:
        if placement.should_delegate_run and (
            event := self._delays.record_failure(placement, reason, started_s)
        ):
            self._publisher.offer(subjects.delegate_channel(placement.source), event)

    def _report(self, placement: Placement, event: DelegateGone | DelegateRejected) -> None:
        # Remember that the end of this placement was reported. Keeping this record in memory is
        # enough: if this agent crashes before the report is stored in the log, the next leading
        # agent publishes the same report.
        self._reported.add(placement.id)
        self._waiting[placement.id] = "the report of its end has not reached the log yet"
        self._delays.forget(placement.id)
        self._creator.manifests.forget(placement)
        self._publisher.offer(subjects.delegate_channel(placement.source), event)
        delegate, fields = describe_delegate(placement), get_placement_log_fields(placement)
        if isinstance(event, DelegateRejected):
            _logger.debug(
                "rejected %s: %s: %s", delegate, event.reason, event.message, extra=fields
            )
        else:
            _logger.debug("reported the end of %s: %s", delegate, event.end, extra=fields)

    async def _update_or_forget(self, placement: Placement, pod: Pod | None) -> float | None:
        """Update a running delegate, or drop the state of a placement that has ended."""
        if pod is not None:
            return await self._updates.update(placement, pod)
        if not has_placement_ended(placement):
            return None
        self._creator.manifests.forget(placement)
        self._requests.forget(placement.id)
        self._sets.forget(placement.id)
        self._creator.copies.forget(placement.id)
        self._creator.tokens.forget(placement.id)
        self._creator.guests.creator.forget(placement.id)
        self._seen_deleted.discard(placement.id)
        # `_on_pod` normally removes this entry when the watch reports the pod's deletion. If that
        # watch event arrived before the response to the delete request, the entry was added
        # afterwards and still exists. Remove it now.
        self._deleted.pop(placement.id, None)
        return self._retention.forget_expired_placements(placement)

    def _get_removal_sequence(self) -> int:
        """Return the sequence of the decision that removed this cluster, or 0 if there is none."""
        removal = self._cluster_status.removed.get(self._name)
        return removal.sequence if removal else 0
