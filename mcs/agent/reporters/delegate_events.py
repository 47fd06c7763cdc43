"""Publication of the Kubernetes Events about delegates, so that sources can show them on proxies.

Only new Events are watched, and Events about other pods are discarded, because a large cluster can
have a hundred thousand. Warnings are published immediately, and normal Events in batches every few
seconds. A repeated Event is published only when its count has doubled.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Iterable, Sequence
from typing import Final

from mcs.agent.context import AgentContext
from mcs.agent.peers.probe_outputs import PROBE_OUTPUTS_TOPIC, ProbeOutputResponder
from mcs.agent.reporters.provisioning import ProvisioningWatcher
from mcs.events.observations import DelegateReported, KubernetesEvent
from mcs.events.subjects import delegate_channel
from mcs.kubernetes.kinds import EVENTS, CoreEvent, EventSource, ObjectReference, Pod
from mcs.kubernetes.ownership import DelegateOwner
from mcs.kubernetes.status.delegate_events import (
    POST_START_HOOK_REASON,
    describe_start_failure_event,
    sanitize_event,
)
from mcs.kubernetes.status.hook_failures import list_hook_failures
from mcs.names import split_placement_id
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.informers.reflector import Reflector

# How long Events of type Normal are collected before they are published. One batch usually covers
# all Events of a pod's startup.
BATCH_S: Final = 5.0
# The maximum number of buffered Events. Beyond it, the oldest are dropped.
MAX_BUFFERED_EVENTS: Final = 10_000
# The number of distinct Event messages to publish for one Event reason. Further messages are
# treated as repetitions and mostly dropped.
MAX_MESSAGES_PER_REASON: Final = 8
# The maximum number of distinct Event reasons to publish for one delegate.
MAX_REASONS: Final = 32


class _RepetitionCounter:
    """A counter of a delegate's Kubernetes Events that have the same component and reason.

    It also remembers the hashes of their distinct messages.
    """

    __slots__ = ("count", "texts")

    def __init__(self) -> None:
        self.count = 0
        self.texts: set[int] = set()

    def add(self, text: int) -> bool:
        """Count an Event with this hash of its text, and return whether it should be published."""
        self.count += 1
        if text not in self.texts and len(self.texts) < MAX_MESSAGES_PER_REASON:
            self.texts.add(text)
            return True
        # This Event counts as a repetition. To limit the volume, publish it only if it is the 2nd,
        # 4th, 8th, 16th (and so on) Event with this reason.
        return self.count.bit_count() == 1


class DelegateEventReporter:
    """A controller that watches Kubernetes Events and publishes those about delegates.

    It also notifies the observer of Events that show why a delegate cannot start.
    """

    def __init__(self, context: AgentContext) -> None:
        assert context.observer.delegates is not None, "only a target has delegates"
        self._clock = context.clock
        self._pods = context.pods
        self._publisher = context.publisher
        self._sealed = context.sealed
        self._outputs = ProbeOutputResponder()
        self._delegates = context.observer.delegates
        self._provisioning = ProvisioningWatcher(context)
        self._waiting: deque[tuple[CoreEvent, DelegateOwner | None]] = deque(
            maxlen=MAX_BUFFERED_EVENTS
        )
        self._wake = asyncio.Event()
        # The repetition counters by placement, and then by component and reason.
        self._repeated: dict[str, dict[tuple[str, str], _RepetitionCounter]] = {}
        self._reflector = Reflector(
            context.cluster,
            EVENTS,
            context.clock,
            self,
            fields="involvedObject.kind=Pod",
            only_new=True,
        )
        context.pods.add_event_handler(self._on_pod)

    async def run(self) -> None:
        """Watch Events and publish them in batches until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._reflector.run())
            tasks.create_task(self._provisioning.run())
            tasks.create_task(
                self._sealed.answer(PROBE_OUTPUTS_TOPIC, self._outputs.handle_request)
            )
            while True:
                await self._wake.wait()
                await self._clock.sleep(BATCH_S)
                self._wake.clear()
                waiting = list(self._waiting)
                self._waiting.clear()
                self._publish(waiting)

    def replace(self, events: Sequence[CoreEvent]) -> None:
        """Ignore a list of existing Events, because only new Events are published."""

    def delete(self, event: CoreEvent) -> None:
        """Ignore the deletion of an Event, which only means that it has expired."""

    def update(self, event: CoreEvent) -> None:
        """Buffer a new or updated Event, or publish it immediately if it warns about a delegate."""
        uid = event.involved_object.uid
        # `get_owner` returns None if the pod is not a delegate. It also returns None for a new
        # delegate that the pod informer has not seen yet. The Event is therefore buffered even
        # without an owner, and the owner is looked up again when the buffer is published.
        owner = self._pods.get_owner(uid)
        self._waiting.append((event, owner))
        if event.type == "Warning" and owner is not None:
            # A warning is published immediately. Earlier Events of the same pod might still be in
            # the buffer, so publish them together with the warning to keep the order.
            pod_events = [entry for entry in self._waiting if entry[0].involved_object.uid == uid]
            for entry in pod_events:
                self._waiting.remove(entry)
            self._publish(pod_events)
        self._wake.set()

    def _publish(self, events: Iterable[tuple[CoreEvent, DelegateOwner | None]]) -> None:
        """Publish the Events that concern delegates, as one observation for each delegate."""
        by_owner: dict[DelegateOwner, list[KubernetesEvent]] = {}
        placements: set[str] = set()
        for event, known_owner in events:
            owner = known_owner or self._pods.get_owner(event.involved_object.uid)
            if owner is not None:
                placements.add(owner.placement)
                converted, message = sanitize_event(event), event.message or ""
                self._delegates.unhandled.record_event(owner.placement, converted.reason)
                if not self._should_publish(owner.placement, converted, message):
                    continue
                # A local pod already shows its own Events, so they need not be published.
                if event.involved_object.uid != split_placement_id(owner.placement)[0]:
                    by_owner.setdefault(owner, []).append(converted)
                    self._outputs.remember(owner, converted, message)
                problem = describe_start_failure_event(converted)
                # Update the recorded reason why the delegate cannot start. An Event about a startup
                # failure sets the reason. An Event of type Normal shows progress and clears the
                # reason. Any other warning leaves the reason unchanged.
                if problem or not converted.warning:
                    self._delegates.set_startup_error(owner, problem)
        # A delegate can be deleted while its Events are still in the buffer. The loop above then
        # creates repetition counters for a delegate that no longer exists. Remove those counters,
        # so that they do not leak memory.
        for placement in placements:
            if placement not in self._pods.delegates:
                self._repeated.pop(placement, None)
        for owner, new_events in by_owner.items():
            observed = DelegateReported(placement=owner.placement, events=tuple(new_events))
            self._publisher.offer(delegate_channel(owner.source), observed)

    def _should_publish(self, placement: str, event: KubernetesEvent, message: str) -> bool:
        """Count an Event whose complete text is `message`, and return whether to publish it."""
        reasons = self._repeated.setdefault(placement, {})
        # Count Events by component as well as by reason, because kube-scheduler and Karpenter use
        # the same reason for different Events.
        reason = event.component, event.reason
        if reason not in reasons and len(reasons) >= MAX_REASONS:
            return False
        return reasons.setdefault(reason, _RepetitionCounter()).add(hash(message))

    def _on_pod(self, event: PodEvent) -> None:
        if event.owner is not None and event.after is None:
            self._repeated.pop(event.owner.placement, None)
        elif event.owner is not None and event.after is not None:
            self._report_hook_failures(event.before, event.after)

    def _report_hook_failures(self, before: Pod | None, after: Pod) -> None:
        """Publish an Event for each new failure of a postStart hook in a delegate's status."""
        for message in list_hook_failures(after):
            if before is not None and message not in list_hook_failures(before):
                event = CoreEvent(
                    involved_object=ObjectReference(uid=after.metadata.uid),
                    reason=POST_START_HOOK_REASON,
                    message=message,
                    type="Warning",
                    source=EventSource(component="kubelet"),
                )
                self.update(event)
