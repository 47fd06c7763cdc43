"""The scheduler's background task that cleans up the JetStream consumers of other clients."""

from __future__ import annotations

import itertools
import logging
from typing import Final

from mcs.adapters.nats.connection import NatsConnection
from mcs.adapters.nats.consumer_overflow import make_room_for_consumers
from mcs.adapters.nats.idle_consumers import limit_ephemeral_consumers
from mcs.errors import LogError
from mcs.ports import Clock, Stream

_OVERFLOW_INTERVAL_S: Final = 10.0
_ROUNDS_PER_IDLE_CHECK: Final = 60
_RETRY_S: Final = 60.0

_logger = logging.getLogger(__name__)


async def maintain_consumers(connection: NatsConnection, clock: Clock) -> None:
    """Remove excess consumers and limit the lifetime of unused consumers, until cancelled."""
    for round_number in itertools.count(1):
        await clock.sleep(_OVERFLOW_INTERVAL_S)
        # Stop at the first error. NATS does not respond to a forbidden request, and a second
        # timeout would make the scheduler reconnect to another server.
        try:
            for stream in Stream:
                await make_room_for_consumers(connection, stream)
                if round_number % _ROUNDS_PER_IDLE_CHECK == 0:
                    await limit_ephemeral_consumers(connection, stream)
        except LogError as error:
            _logger.warning(
                "cannot remove unused consumers: %s. If this error persists while NATS is "
                "available, run `mcs nats renew`",
                error,
            )
            await clock.sleep(_RETRY_S)
