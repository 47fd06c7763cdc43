"""Queries for the clocks, disk usage and certificates of the NATS servers."""

from __future__ import annotations

import asyncio
import ssl
from typing import Any, Final

import msgspec
from nats.aio.msg import Msg

from mcs.adapters.nats.connection import NatsConnection, get_status_code
from mcs.adapters.nats.jetstream_api import ApiResponse, call_jetstream_api, parse_time_ns
from mcs.deployment.nats_accounts import STATISTICS_SUBJECT
from mcs.errors import Unavailable

# This is how long to wait for the slowest server to respond.
TIMEOUT_S: Final = 2.0


class ServerStats(msgspec.Struct, frozen=True):
    """The statistics of one NATS server.

    Attributes:
        name: The name of the server.
        time_s: The server's clock, as a Unix time.
        used: The bytes that streams take on this server, or 0 if JetStream is disabled.
        limit: The bytes that streams may take on this server, or 0 if JetStream is disabled.
        id: The ID of the server.
        tags: The `server_tags` from its configuration.
    """

    name: str
    time_s: float
    used: int
    limit: int
    id: str = ""
    tags: tuple[str, ...] = ()


class AccountStorageUsage(msgspec.Struct, frozen=True):
    """The storage usage of the NATS account that holds the log.

    Attributes:
        used: The bytes in use.
        limit: The account's limit in bytes, or -1 if it has no limit of its own.
    """

    used: int
    limit: int


class _AccountInfoResponse(ApiResponse, frozen=True):
    storage: int = 0
    limits: dict[str, Any] = {}


async def fetch_server_stats(connection: NatsConnection) -> tuple[ServerStats, ...]:
    """Return the statistics of all NATS servers that respond, sorted by name.

    The result is empty if the user lacks permission to query them.

    Raises:
        Unavailable: The client is not connected.
    """
    responses: asyncio.Queue[Msg] = asyncio.Queue()
    inbox = connection.client.new_inbox()
    subscription = await connection.subscribe(inbox, responses.put)
    servers: list[ServerStats] = []
    expected, peers = 1, set[str]()
    try:
        await connection.publish(STATISTICS_SUBJECT, b"", reply=inbox)
        async with asyncio.timeout(TIMEOUT_S):
            while len(servers) < expected or peers - {stats.name for stats in servers}:
                response = await responses.get()
                if get_status_code(response):
                    break
                report = msgspec.json.decode(response.data)
                # Determine how many NATS servers should respond. A server that has just started
                # reports too low a number in `active_servers`. Its `routes` field already lists the
                # other servers, so also wait for each server in that list.
                expected = max(expected, report["statsz"].get("active_servers", 1))
                routes = report["statsz"].get("routes", ())
                peers.update(route["name"] for route in routes if route.get("name"))
                servers.append(_parse_stats(report))
    except TimeoutError:
        # Some servers are down, which NATS tolerates. Return the servers that responded.
        pass
    finally:
        await connection.unsubscribe(subscription)
    return tuple(sorted(servers, key=lambda stats: stats.name))


async def fetch_account_storage_usage(connection: NatsConnection) -> AccountStorageUsage:
    """Return the storage usage and limit of the NATS account that holds the log.

    Raises:
        Unavailable: The server did not respond or returned an error.
    """
    account = await call_jetstream_api(connection, "INFO", _AccountInfoResponse)
    if account.error is not None:
        raise Unavailable(account.error.description)
    return AccountStorageUsage(account.storage, account.limits.get("max_storage", -1))


def get_server_id(connection: NatsConnection) -> str:
    """Return the ID of the connected server."""
    return str(connection.client._server_info["server_id"])  # noqa: SLF001 (no public way)


def get_server_certificate(connection: NatsConnection) -> bytes:
    """Return the connected server's certificate as PEM, or empty bytes if TLS is not used."""
    transport = connection.client._transport  # noqa: SLF001 (no public API; a test guards this)
    writer = getattr(transport, "_io_writer", None) or getattr(transport, "_ws", None)
    tls = writer.get_extra_info("ssl_object") if writer is not None else None
    data = tls.getpeercert(binary_form=True) if tls is not None else None
    return ssl.DER_cert_to_PEM_cert(data).encode() if data else b""


def _parse_stats(response: dict[str, Any]) -> ServerStats:
    server, storage = response["server"], response["statsz"].get("jetstream", {})
    return ServerStats(
        name=server["name"],
        time_s=parse_time_ns(server["time"]) / 1e9,
        used=storage.get("stats", {}).get("storage", 0),
        limit=storage.get("config", {}).get("max_storage", 0),
        id=server["id"],
        tags=tuple(server.get("tags", ())),
    )
