"""A check of whether mcs can currently schedule new pods.

While it cannot, the webhook lets an elected pod run in its source cluster, if the pod is allowed to
run there.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from typing import Final

from mcs.adapters.nats.event_log import JetStream
from mcs.errors import LogError
from mcs.ports import Stream

# How long the availability check waits for NATS, so that a short interruption does not fail the
# check. The check runs in the admission webhook, which must respond to the API server within three
# seconds.
_TIMEOUT_S: Final = 1.0
# After this long without a new decision, the check concludes that no scheduler is active. A
# scheduler writes every five seconds, and a standby needs several seconds to take over.
_SCHEDULER_TIMEOUT_S: Final = 20.0
# The result is cached for this long, so that a burst of pods causes only one request to NATS.
_CACHE_S: Final = 2.0


class SchedulerAvailability:
    """A check of whether NATS is reachable and a scheduler is active.

    Args:
        connections: The agent's connections to NATS. The list is empty at first, and is filled when
            the agent connects.
    """

    def __init__(self, connections: Sequence[JetStream]) -> None:
        self._connections = connections
        self._cached_reason = ""
        self._checked_s = -_CACHE_S

    async def get_unavailable_reason(self) -> str:
        """Return why mcs cannot schedule a new pod right now, or an empty string if it can."""
        if not self._connections:
            return "this cluster's agent has not reached NATS yet"
        log = self._connections[0]
        try:
            async with asyncio.timeout(_TIMEOUT_S):
                await log.connection.connected.wait()
                if time.monotonic() - self._checked_s >= _CACHE_S:
                    is_stale = (
                        await log.get_seconds_since_append(Stream.DECISIONS) >= _SCHEDULER_TIMEOUT_S
                    )
                    self._cached_reason = "no mcs scheduler is active" if is_stale else ""
                    self._checked_s = time.monotonic()
        except (TimeoutError, LogError):
            return log.connection.unavailable_reason or "the event log is not responding"
        return self._cached_reason
