"""Makes room for the consumers of mcs after another reader has used up a stream's consumers.

NATS has one limit for the consumers of all members. Without this module, a client that creates a
new durable consumer at each start would keep every agent from starting until a week has passed.
"""

from __future__ import annotations

import logging
from collections import defaultdict
from typing import Final

from mcs.adapters.nats.connection import NatsConnection
from mcs.adapters.nats.consumer_api import IDLE_LIMIT_NS, generate_consumer_name
from mcs.adapters.nats.consumer_listing import ConsumerInfo, count_consumers, list_consumers
from mcs.adapters.nats.jetstream_api import ApiResponse, call_jetstream_api, parse_time_ns
from mcs.deployment.nats_accounts import CONSUMER_PREFIX
from mcs.ports import Stream

ALLOWANCE: Final = 100
"""The number of consumers that each owner may always keep.

All names without an owner share one allowance.
"""
_LIMIT_REACHED: Final = 10026

_logger = logging.getLogger(__name__)


async def make_room_for_consumers(connection: NatsConnection, stream: Stream) -> None:
    """Delete the excess consumers of each owner if NATS refuses to create another consumer.

    Raises:
        LogError: A request failed.
    """
    if await count_consumers(connection, stream) <= ALLOWANCE:
        return
    if await _can_create_consumer(connection, stream):
        return
    by_owner = defaultdict[str, list[ConsumerInfo]](list)
    for consumer in await list_consumers(connection, stream):
        if not _belongs_to_mcs(consumer):
            owner, colon, _ = consumer.name.partition(":")
            by_owner[owner if colon else ""].append(consumer)
    for owner, consumers in by_owner.items():
        excess = sorted(consumers, key=_rank)[ALLOWANCE:]
        if excess:
            _logger.warning(
                "NATS allows no more consumers of %s, so the scheduler deletes %d consumers of %s, "
                "such as %s: make that client reuse one durable consumer",
                stream,
                len(excess),
                owner or "an unknown client",
                excess[0].name,
            )
        for consumer in excess:
            await _delete_consumer(connection, stream, consumer.name)


def _belongs_to_mcs(consumer: ConsumerInfo) -> bool:
    """Return whether a consumer is like those of mcs, which NATS deletes soon after their use."""
    is_short_lived = 0 < consumer.idle_limit_ns <= IDLE_LIMIT_NS
    return is_short_lived and consumer.name.startswith(CONSUMER_PREFIX)


def _rank(consumer: ConsumerInfo) -> tuple[bool, bool, int]:
    """Return a sort key that puts the most valuable consumers first."""
    # The oldest durable consumers stay even if their readers are offline, as if NATS had refused
    # to create the later ones.
    return not consumer.is_in_use, not consumer.is_durable, parse_time_ns(consumer.created)


async def _can_create_consumer(connection: NatsConnection, stream: Stream) -> bool:
    """Return whether a stream has room for a consumer.

    NATS does not report the limit that applies by default, so this function creates a consumer.
    """
    name = generate_consumer_name()
    config = {
        "name": name,
        "deliver_policy": "new",
        "mem_storage": True,
        "num_replicas": 1,
        "inactive_threshold": IDLE_LIMIT_NS,
    }
    request = {"stream_name": stream, "config": config}
    endpoint = f"CONSUMER.CREATE.{stream}.{name}"
    response = await call_jetstream_api(connection, endpoint, ApiResponse, request)
    if response.error is None:
        await _delete_consumer(connection, stream, name)
    return response.error is None or response.error.err_code != _LIMIT_REACHED


async def _delete_consumer(connection: NatsConnection, stream: Stream, name: str) -> None:
    # An error response is ignored, because another scheduler may have deleted the consumer.
    await call_jetstream_api(connection, f"CONSUMER.DELETE.{stream}.{name}", ApiResponse)
