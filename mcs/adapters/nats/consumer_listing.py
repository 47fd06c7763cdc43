"""Counts and lists the JetStream consumers of a stream."""

from __future__ import annotations

from typing import Any

import msgspec

from mcs.adapters.nats.connection import NatsConnection
from mcs.adapters.nats.jetstream_api import ApiResponse, call_jetstream_api, to_read_error
from mcs.ports import Stream


class ConsumerInfo(msgspec.Struct, frozen=True):
    """A consumer in the response to CONSUMER.LIST."""

    name: str
    created: str
    config: dict[str, Any]
    num_waiting: int = 0
    push_bound: bool = False

    @property
    def is_durable(self) -> bool:
        """Whether the client has created the consumer in order to keep a position."""
        return bool(self.config.get("durable_name"))

    @property
    def is_in_use(self) -> bool:
        """Whether a client is waiting for messages."""
        return self.push_bound or self.num_waiting > 0

    @property
    def idle_limit_ns(self) -> int:
        """The time after which NATS deletes the unused consumer, or 0 for never."""
        return int(self.config.get("inactive_threshold", 0))


class _StreamResponse(ApiResponse, frozen=True):
    config: dict[str, Any] = {}
    state: dict[str, Any] = {}


class _ListResponse(ApiResponse, frozen=True):
    consumers: list[ConsumerInfo] = []
    total: int = 0


async def count_consumers(connection: NatsConnection, stream: Stream) -> int:
    """Return the number of consumers of a stream.

    Raises:
        LogError: The request failed.
    """
    return int((await _fetch_stream(connection, stream)).state.get("consumer_count", 0))


async def fetch_idle_limit_ns(connection: NatsConnection, stream: Stream) -> int:
    """Return the longest idle limit that a stream allows its consumers, or 0 for any limit.

    Raises:
        LogError: The request failed.
    """
    config = (await _fetch_stream(connection, stream)).config
    return int(config.get("consumer_limits", {}).get("inactive_threshold", 0))


async def list_consumers(connection: NatsConnection, stream: Stream) -> list[ConsumerInfo]:
    """Return all consumers of a stream. Only schedulers and administrators have the permission.

    Raises:
        LogError: A request failed.
    """
    consumers: list[ConsumerInfo] = []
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


async def _fetch_stream(connection: NatsConnection, stream: Stream) -> _StreamResponse:
    response = await call_jetstream_api(connection, f"STREAM.INFO.{stream}", _StreamResponse)
    if response.error is not None:
        raise to_read_error(response.error, stream)
    return response
