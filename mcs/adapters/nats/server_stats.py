"""Asks all nats-servers for their clocks, and how full their disks are."""

from __future__ import annotations

import asyncio
import ssl
from typing import Any, Final

import msgspec
from nats.aio.msg import Msg

from mcs.adapters.nats.connection import Connection, status_of
from mcs.adapters.nats.jetstream_api import ApiResponse, call_api, time_ns
from mcs.deployment.nats_accounts import STATISTICS
from mcs.errors import Unavailable

WAIT_S: Final = 2.0  # for the slowest server


class ServerStats(msgspec.Struct, frozen=True):
    """One server. ``time_s``: its clock (Unix). ``used`` and ``limit``: bytes for streams, 0 where
    JetStream is off. ``tags``: what its configuration says about itself.
    """

    name: str
    time_s: float
    used: int
    limit: int
    id: str = ""
    tags: tuple[str, ...] = ()


class AccountSpace(msgspec.Struct, frozen=True):
    """Bytes that the account of the log uses, and may use; -1: no limit of its own."""

    used: int
    limit: int


class _Account(ApiResponse, frozen=True):
    storage: int = 0
    limits: dict[str, Any] = {}


async def server_stats(connection: Connection) -> tuple[ServerStats, ...]:
    """All servers that answer; none if this user may not ask them. Raises Unavailable."""
    answers: asyncio.Queue[Msg] = asyncio.Queue()
    inbox = connection.client.new_inbox()
    subscription = await connection.subscribe(inbox, answers.put)
    found: list[ServerStats] = []
    expected, peers = 1, set[str]()
    try:
        await connection.publish(STATISTICS, b"", reply=inbox)
        async with asyncio.timeout(WAIT_S):
            while len(found) < expected or peers - {each.name for each in found}:
                answer = await answers.get()
                if status_of(answer):
                    break
                read = msgspec.json.decode(answer.data)
                # A server that has just started counts too few active servers, but its routes
                # already name its peers.
                expected = max(expected, read["statsz"].get("active_servers", 1))
                routes = read["statsz"].get("routes", ())
                peers.update(route["name"] for route in routes if route.get("name"))
                found.append(_stats(read))
    except TimeoutError:
        pass  # some servers are down, which NATS survives
    finally:
        await connection.unsubscribe(subscription)
    return tuple(sorted(found, key=lambda each: each.name))


async def account_space(connection: Connection) -> AccountSpace:
    """The space of the account that has the log. Raises Unavailable."""
    account = await call_api(connection, "INFO", _Account)
    if account.error is not None:
        raise Unavailable(account.error.description)
    return AccountSpace(account.storage, account.limits.get("max_storage", -1))


def served_certificate(connection: Connection) -> bytes:
    """The certificate (PEM) with which the server answered; empty without TLS."""
    transport = connection.client._transport  # noqa: SLF001 (no public way, and a test watches)
    writer = getattr(transport, "_io_writer", None)
    tls = writer.get_extra_info("ssl_object") if writer is not None else None
    data = tls.getpeercert(binary_form=True) if tls is not None else None
    return ssl.DER_cert_to_PEM_cert(data).encode() if data else b""


def _stats(answer: dict[str, Any]) -> ServerStats:
    server, storage = answer["server"], answer["statsz"].get("jetstream", {})
    return ServerStats(
        name=server["name"],
        time_s=time_ns(server["time"]) / 1e9,
        used=storage.get("stats", {}).get("storage", 0),
        limit=storage.get("config", {}).get("max_storage", 0),
        id=server["id"],
        tags=tuple(server.get("tags", ())),
    )
