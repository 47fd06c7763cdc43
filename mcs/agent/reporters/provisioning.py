"""Tracks the provisioning of the volumes for which delegates wait."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from mcs.agent.context import AgentContext
from mcs.kubernetes.kinds import EVENTS, CoreEvent, Pod
from mcs.kubernetes.pods.mounted_claims import list_mounted_claims
from mcs.kubernetes.status.provisioning import PROVISIONING_REASONS, assess_provisioning
from mcs.runtime.informers.claim_users import ClaimUserIndex
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.informers.reflector import Reflector


class ProvisioningWatcher:
    """A controller that passes the status of each delegate's claims to `UnhandledPodTimer`.

    Create it before the informers start.
    """

    def __init__(self, context: AgentContext) -> None:
        assert context.observer.delegates is not None, "only a target has delegates"
        self._context = context
        self._timer = context.observer.delegates.unhandled
        self._unbound = ClaimUserIndex()
        # The Events by claim UID and Event name, in the order of their last updates.
        self._events: dict[str, dict[str, CoreEvent]] = {}
        self._needed = asyncio.Event()
        context.pods.add_event_handler(self._on_pod)
        context.storage.subscribe(self._on_claim)

    async def run(self) -> None:
        """Watch the Events of claims until cancelled."""
        # Listing Events is expensive, and most clusters have no delegate that waits for a volume.
        await self._needed.wait()
        context, fields = self._context, "involvedObject.kind=PersistentVolumeClaim"
        await Reflector(context.cluster, EVENTS, context.clock, self, fields=fields).run()

    def replace(self, events: Sequence[CoreEvent]) -> None:
        """Replace all Events with the result of a list request."""
        self._events.clear()
        for event in sorted(events, key=lambda each: int(each.metadata.resource_version)):
            self._store(event)
        for pod in self._unbound.pods.values():
            self._assess(pod)

    def update(self, event: CoreEvent) -> None:
        """Store an Event, and update the delegates that wait for its claim."""
        self._store(event)
        self._on_claim(event.metadata.namespace, event.involved_object.name)

    def delete(self, event: CoreEvent) -> None:
        """Forget an Event."""
        events = self._events.get(event.involved_object.uid, {})
        if events.pop(event.metadata.name, None) and not events:
            del self._events[event.involved_object.uid]

    def _store(self, event: CoreEvent) -> None:
        self.delete(event)
        if event.reason in PROVISIONING_REASONS:
            self._events.setdefault(event.involved_object.uid, {})[event.metadata.name] = event

    def _on_pod(self, event: PodEvent) -> None:
        pod = event.after
        if event.owner is None or pod is None or pod.spec.node_name:
            self._unbound.discard(event.pod.metadata.uid)
        elif self._unbound.add(pod):
            self._assess(pod)

    def _on_claim(self, namespace: str, name: str) -> None:
        for pod in self._unbound.list_users(namespace, name):
            self._assess(pod)

    def _assess(self, pod: Pod) -> None:
        context, statuses = self._context, []
        for name in list_mounted_claims(pod):
            claim = context.storage.get_claim(pod.metadata.namespace, name)
            if claim is not None and not claim.spec.volume_name:
                self._needed.set()
                events = [*self._events.get(claim.metadata.uid, {}).values()]
                statuses.append(assess_provisioning(claim, events, context.keys))
        if owner := context.pods.get_owner(pod.metadata.uid):
            self._timer.set_provisioning(owner.placement, max(filter(None, statuses), default=None))
