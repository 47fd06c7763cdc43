"""Reports the state of a pod group in a Kubernetes Event on one of its placed members.

A waiting member shows the group's state in its reason for waiting. A member that is placed but
cannot start has no such reason, and mcs does not write the conditions of a local pod. Such a member
therefore needs an Event.

If a PodDisruptionBudget blocks the group's move to another cluster, all members may be running. The
Event is then recorded on a member whose eviction is denied.
"""

from __future__ import annotations

import asyncio
from typing import Final

from mcs.agent.context import AgentContext
from mcs.events import Decision, Observation
from mcs.events.decisions import GroupChanged, PodPlaced
from mcs.lifecycle.group_text import format_recovery, format_why_command
from mcs.lifecycle.user_messages import MAX_MESSAGE, ProxyNotice
from mcs.names import PodKey
from mcs.ports import StoredMessage
from mcs.projections.ledger import Ledger
from mcs.projections.placement import Placement
from mcs.runtime.workqueue import WorkQueue

REPEAT_S: Final = 300.0
"""How often an Event that suggests a command is recorded again, because Events expire."""


class GroupStateReporter:
    """The controller that records the last `GroupChanged` decision of each group as an Event.

    Args:
        context: The agent's context.
        ledger: The placements of this source. Pass each change of it to `on_ledger_changed`.
        ready: An event that is set once the ledger has read the log to the end.
    """

    def __init__(self, context: AgentContext, ledger: Ledger, ready: asyncio.Event) -> None:
        self._context = context
        self._ledger = ledger
        self._ready = ready
        self._changes: dict[str, tuple[int, GroupChanged]] = {}
        self._queue = WorkQueue(self._report, context.clock, name="group events", workers=1)

    async def run(self) -> None:
        """Record Events until cancelled."""
        await self._ready.wait()
        await self._queue.run()

    def on_ledger_changed(
        self, stored: StoredMessage, event: Decision | Observation, _placement: Placement | None
    ) -> None:
        """Queue the Event for a group whose state has changed."""
        if isinstance(event, GroupChanged):
            key = f"{event.namespace}/{event.group}/{event.run}"
            self._changes[key] = stored.sequence, event
            self._queue.add(key)
        elif isinstance(event, PodPlaced):
            # A waiting member shows the restart command in its reason for waiting. Once the member
            # is placed, that reason disappears, so an Event must show the command.
            for key, (_, change) in self._changes.items():
                if change.uid == event.uid:
                    self._queue.add(key)

    async def _report(self, key: str) -> float | None:
        sequence, event = self._changes.pop(key, (0, None))
        if event is None or event.recovery is None:
            return None
        placement = self._ledger.get_live_placement(event.uid)
        if placement is not None and (event.recovery.obstacle or not placement.started):
            message = f"its group {format_recovery(event.recovery, event.namespace, event.name)}"
            if event.recovery.is_overdue:
                command = format_why_command(event.namespace, event.name)
                message += f". For advice, run `kubectl {command}`"
            reason = f"Group{event.recovery.state.capitalize()}"
            # Include the decision's sequence, so that a group that returns to an earlier state gets
            # a new Event. The newest Event thus always shows the current state.
            notice = ProxyNotice(
                type="Warning", reason=reason, message=message[:MAX_MESSAGE], about=str(sequence)
            )
            pod, now_s = PodKey(event.namespace, event.name), self._context.clock.now()
            self._context.recorder.record(pod, event.uid, notice, at_s=now_s)
        if event.recovery.obstacle is None:
            return None
        self._changes[key] = sequence, event
        return REPEAT_S
