"""Deletes excess JetStream consumers when a stream has reached its maximum number of consumers.

All NATS clients share that maximum, and an agent needs new consumers in order to start. A client
that creates a durable consumer at each start could otherwise block all agents for a week.
"""

from __future__ import annotations

import logging
from collections import defaultdict
from typing import Final

from mcs.adapters.nats.connection import NatsConnection
from mcs.adapters.nats.consumer_api import IDLE_LIMIT_NS, generate_consumer_name, request_consumer
from mcs.adapters.nats.consumer_listing import ConsumerInfo, count_consumers, list_consumers
from mcs.adapters.nats.jetstream_api import ApiResponse, call_jetstream_api, parse_time_ns
from mcs.deployment.nats_accounts import CONSUMER_PREFIX
from mcs.ports import Stream

ALLOWANCE: Final = 100
"""The number of consumers that each owner may always keep.

A consumer's owner is the part of its name before the colon. All consumers whose names have no colon
share one allowance.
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
    """Return whether a consumer has the name prefix and the short idle limit that mcs uses."""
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
    response = await request_consumer(connection, stream, name, start=None, subject="")
    if response.error is None:
        await _delete_consumer(connection, stream, name)
    return response.error is None or response.error.err_code != _LIMIT_REACHED


async def _delete_consumer(connection: NatsConnection, stream: Stream, name: str) -> None:
    # Unlike `delete_consumer`, wait for the response, so that hundreds of deletions do not arrive
    # at once. An error response is ignored, because another scheduler may have been faster.
    await call_jetstream_api(connection, f"CONSUMER.DELETE.{stream}.{name}", ApiResponse)
