"""The parts of the executor that manage guest claims."""

from __future__ import annotations

from collections.abc import Callable

from mcs.agent.context import AgentContext
from mcs.agent.volumes.guest_creator import GuestClaimCreator
from mcs.agent.volumes.guest_responder import GuestResponder
from mcs.agent.volumes.guest_states import GuestStateController
from mcs.agent.volumes.messages import GUESTS_TOPIC
from mcs.agent.volumes.storage_limits import StorageLimitGuard
from mcs.projections.placement import Placement
from mcs.runtime.endless_tasks import EndlessTaskGroup


class GuestClaimControllers:
    """The controllers for the guest claims of a target. Create them before the informers start."""

    def __init__(self, context: AgentContext) -> None:
        limits = StorageLimitGuard(context)
        # The start time identifies this leader. Unlike the epoch, it does not repeat in a new log.
        leader = f"{int(context.clock.now() * 1000):x}"
        self.creator = GuestClaimCreator(context, limits, leader)
        self._responder = GuestResponder(context, limits)
        self._states = GuestStateController(context, leader)
        self._sealed = context.sealed

    def on_unanswered_create(self, placement: Placement) -> None:
        """Keep the volumes of a delegate that could run and disappear during a gap in the watch."""
        if not placement.claims:
            return
        for name in self.creator.prepare(placement).guests.values():
            self._states.mark_uncertain(placement.namespace, name)
        self.creator.prepare_retry(placement)

    async def run(self, notify: Callable[[str], None]) -> None:
        """Run until cancelled, and pass each placement whose claims are prepared to `notify`."""
        async with EndlessTaskGroup() as tasks:
            tasks.create_task(self.creator.run(notify))
            tasks.create_task(self._states.run())
            tasks.create_task(self._sealed.answer(GUESTS_TOPIC, self._responder.handle_request))
