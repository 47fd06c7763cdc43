"""Whether mcs can decide about a new pod. If not, one that may run in its own cluster does so."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from typing import Final

from mcs.adapters.nats.event_log import JetStream
from mcs.errors import LogError
from mcs.ports import Stream

_PATIENCE_S: Final = 1.0  # a short interruption is waited for; API servers wait for three seconds
_SILENCE_S: Final = 20.0  # schedulers write every five seconds, and standbys need some to take over
_KNOWN_S: Final = 2.0  # the pods of a burst ask once


class Availability:
    """``connections``: to the log, once there are any."""

    def __init__(self, connections: Sequence[JetStream]) -> None:
        self._connections = connections
        self._decided = ""
        self._asked_s = -_KNOWN_S

    async def missing(self) -> str:
        """Why nothing could be decided about a new pod; empty if nothing is missing."""
        if not self._connections:
            return "this cluster's agent has not reached NATS yet"
        log = self._connections[0]
        try:
            async with asyncio.timeout(_PATIENCE_S):
                await log.connection.connected.wait()
                if time.monotonic() - self._asked_s >= _KNOWN_S:
                    late = await log.get_idle_s(Stream.DECISIONS) >= _SILENCE_S
                    self._decided = "no scheduler of mcs is active" if late else ""
                    self._asked_s = time.monotonic()
        except (TimeoutError, LogError):
            return log.connection.missing or "the log does not answer"
        return self._decided
