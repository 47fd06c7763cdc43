"""Limits how long NATS keeps the JetStream consumers that nobody uses.

A stream has a single limit for the idle time of its consumers. The limit is long, so that a durable
consumer keeps its position during an outage of its reader. However, an ephemeral consumer inherits
that limit unless its client sets another. A client that restarts often would then fill the stream's
limited number of consumers, and agents could no longer read the log.
"""

from __future__ import annotations

from typing import Final

from mcs.adapters.nats.connection import NatsConnection
from mcs.adapters.nats.consumer_listing import fetch_idle_limit_ns, list_consumers
from mcs.adapters.nats.jetstream_api import ApiResponse, call_jetstream_api
from mcs.deployment.nats_accounts import CONSUMER_PREFIX
from mcs.ports import Stream

_HOUR_NS: Final = 3600 * 1_000_000_000
DURABLE_IDLE_LIMIT_NS: Final = 7 * 24 * _HOUR_NS
EPHEMERAL_IDLE_LIMIT_NS: Final = _HOUR_NS


async def limit_ephemeral_consumers(connection: NatsConnection, stream: Stream) -> None:
    """Lower the idle limit of a stream's ephemeral consumers to `EPHEMERAL_IDLE_LIMIT_NS`.

    The consumers that a cluster may create count as ephemeral, even if they are durable.

    Raises:
        LogError: A request failed.
    """
    # A stream that no command has upgraded yet has no long limit. Its NATS server is likely to have
    # the old accounts too, which do not allow listing consumers.
    if await fetch_idle_limit_ns(connection, stream) <= EPHEMERAL_IDLE_LIMIT_NS:
        return
    for consumer in await list_consumers(connection, stream):
        if consumer.is_durable and not consumer.name.startswith(CONSUMER_PREFIX):
            continue
        if consumer.idle_limit_ns > EPHEMERAL_IDLE_LIMIT_NS:
            limited = consumer.config | {"inactive_threshold": EPHEMERAL_IDLE_LIMIT_NS}
            request = {"stream_name": stream, "config": limited, "action": "update"}
            # An error response is ignored, because the consumer may have just been deleted.
            endpoint = f"CONSUMER.CREATE.{stream}.{consumer.name}"
            await call_jetstream_api(connection, endpoint, ApiResponse, request)
