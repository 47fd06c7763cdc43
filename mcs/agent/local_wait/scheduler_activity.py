"""Detects a scheduler outage while the scheduler's verdicts keep pods off this cluster's nodes.

Only a scheduler can change a verdict, so these pods would otherwise wait for the whole outage. An
active scheduler appends to DECISIONS every few seconds. An agent reads only the decisions about its
own cluster, so the monitor polls the length of the stream.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from typing import Final

from mcs.errors import Unavailable
from mcs.lifecycle.local_wait import NO_DECISION_S
from mcs.ports import Clock, EventLog, Stream

POLL_S: Final = NO_DECISION_S / 4


class SchedulerActivityMonitor:
    """A monitor that polls the log only while at least one pod depends on the result.

    `requeue` is called with the uid of each of these pods whenever `is_active` changes.

    Attributes:
        is_active: Whether a scheduler has appended a decision in the last `NO_DECISION_S`.
    """

    def __init__(self, log: EventLog, clock: Clock, requeue: Callable[[str], None]) -> None:
        self.is_active = True
        self._log = log
        self._clock = clock
        self._requeue = requeue
        self._uids: dict[str, None] = {}
        self._needed = asyncio.Event()

    def add_pod(self, uid: str) -> None:
        """Start monitoring for a pod."""
        self._uids[uid] = None
        self._needed.set()

    def remove_pod(self, uid: str) -> bool:
        """Stop monitoring for a pod, and return whether the pod had been added."""
        was_added = uid in self._uids
        self._uids.pop(uid, None)
        return was_added

    async def run(self) -> None:
        """Monitor the log until cancelled.

        Raises:
            LogLost: The log was replaced.
        """
        while True:
            await self._needed.wait()
            await self._poll_while_needed()
            self._needed.clear()
            self.is_active = True

    async def _poll_while_needed(self) -> None:
        last, grew_s = 0, self._clock.monotonic()
        while self._uids:
            # An unreachable log counts as an inactive scheduler, because no decisions arrive.
            with contextlib.suppress(Unavailable):
                if (info := await self._log.info(Stream.DECISIONS)).last > last:
                    last, grew_s = info.last, self._clock.monotonic()
            is_active = self._clock.monotonic() - grew_s < NO_DECISION_S
            if is_active != self.is_active:
                self.is_active = is_active
                for uid in self._uids:
                    self._requeue(uid)
            await self._clock.sleep(POLL_S)
