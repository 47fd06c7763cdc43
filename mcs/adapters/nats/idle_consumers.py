"""Limits how long NATS keeps the JetStream consumers that nobody uses.

A stream has a single limit for the idle time of its consumers. The limit is long, so that a durable
consumer keeps its position during an outage of its reader. However, an ephemeral consumer inherits
that limit unless its client sets another. A client that restarts often would then fill the stream's
limited number of consumers, and agents could no longer read the log.
"""

from __future__ import annotations

import logging
from typing import Any, Final

from mcs.adapters.nats.connection import NatsConnection
from mcs.adapters.nats.jetstream_api import ApiResponse, call_jetstream_api, to_read_error
from mcs.deployment.nats_accounts import CONSUMER_PREFIX
from mcs.errors import LogError
from mcs.ports import Clock, Stream

_HOUR_NS: Final = 3600 * 1_000_000_000
DURABLE_IDLE_LIMIT_NS: Final = 7 * 24 * _HOUR_NS
EPHEMERAL_IDLE_LIMIT_NS: Final = _HOUR_NS
_CHECK_INTERVAL_S: Final = 600.0

_logger = logging.getLogger(__name__)


class _StreamResponse(ApiResponse, frozen=True):
    config: dict[str, Any] = {}
    state: dict[str, Any] = {}


class _ListResponse(ApiResponse, frozen=True):
    consumers: list[dict[str, Any]] = []
    total: int = 0


async def limit_ephemeral_consumers_forever(connection: NatsConnection, clock: Clock) -> None:
    """Call `limit_ephemeral_consumers` for both streams at regular intervals, until cancelled."""
    while True:
        await clock.sleep(_CHECK_INTERVAL_S)
        # Stop at the first error. NATS does not respond to a forbidden request, and a second
        # timeout would make the scheduler reconnect to another server.
        try:
            for stream in Stream:
                await limit_ephemeral_consumers(connection, stream)
        except LogError as error:
            _logger.warning(
                "cannot limit the lifetime of unused consumers: %s. If this error persists, run "
                "`mcs nats renew`",
                error,
            )


async def limit_ephemeral_consumers(connection: NatsConnection, stream: Stream) -> None:
    """Lower the idle limit of a stream's ephemeral consumers to `EPHEMERAL_IDLE_LIMIT_NS`.

    The consumers that a cluster may create count as ephemeral, even if they are durable.

    Raises:
        LogError: A request failed.
    """
    info = await _fetch_stream(connection, stream)
    stream_limit_ns = info.config.get("consumer_limits", {}).get("inactive_threshold", 0)
    # A stream that no command has upgraded yet has no long limit. Its NATS server is likely to have
    # the old accounts too, which do not allow listing consumers.
    if stream_limit_ns <= EPHEMERAL_IDLE_LIMIT_NS:
        return
    for consumer in await _list_consumers(connection, stream):
        name = consumer["name"]
        config = consumer["config"]
        if config.get("durable_name") and not name.startswith(CONSUMER_PREFIX):
            continue
        if config.get("inactive_threshold", 0) > EPHEMERAL_IDLE_LIMIT_NS:
            limited = config | {"inactive_threshold": EPHEMERAL_IDLE_LIMIT_NS}
            request = {"stream_name": stream, "config": limited, "action": "update"}
            # An error response is ignored, because the consumer may have just been deleted.
            endpoint = f"CONSUMER.CREATE.{stream}.{name}"
            await call_jetstream_api(connection, endpoint, ApiResponse, request)


async def count_consumers(connection: NatsConnection, stream: Stream) -> int:
    """Return the number of consumers of a stream.

    Raises:
        LogError: The request failed.
    """
    return int((await _fetch_stream(connection, stream)).state.get("consumer_count", 0))


async def _fetch_stream(connection: NatsConnection, stream: Stream) -> _StreamResponse:
    response = await call_jetstream_api(connection, f"STREAM.INFO.{stream}", _StreamResponse)
    if response.error is not None:
        raise to_read_error(response.error, stream)
    return response


async def _list_consumers(connection: NatsConnection, stream: Stream) -> list[dict[str, Any]]:
    consumers: list[dict[str, Any]] = []
    while True:
        request = {"offset": len(consumers)}
        page = await call_jetstream_api(
            connection, f"CONSUMER.LIST.{stream}", _ListResponse, request
        )
        if page.error is not None:
            raise to_read_error(page.error, stream)
        consumers += page.consumers
        if not page.consumers or len(consumers) >= page.total:
            return consumers
