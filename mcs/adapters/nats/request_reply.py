"""Request-reply between processes over core NATS; nothing is stored.

If a handler fails, the requester gets an error header at once, instead of a timeout. The header has
only the error's type, since its text may contain secrets.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final

from nats.aio.msg import Msg
from nats.aio.subscription import Subscription

from mcs.adapters.nats.connection import Connection
from mcs.errors import LogError, Refused, Unavailable, Uncertain
from mcs.events import subjects

logger = logging.getLogger(__name__)

MAX_CONCURRENT: Final = 4096
"""Requests that a responder handles at the same time; it rejects more as busy. Each followed log
has up to four that wait for news (``mcs.agent.sealed.streams``).
"""
_ERROR: Final = "Nats-Service-Error"
_BUSY: Final = "busy"


async def request(connection: Connection, subject: str, data: bytes, timeout_s: float) -> bytes:
    """See ``mcs.ports.Requests.ask``."""
    try:
        message = await connection.request(subject, data, timeout_s=timeout_s)
    except Uncertain as error:
        raise Unavailable(str(error)) from error
    if message.headers and (failure := message.headers.get(_ERROR)):
        raise (Unavailable if failure == _BUSY else Refused)(f"{subject}: {failure}")
    return message.data


class Responder:
    """Handles the requests on one subject concurrently."""

    def __init__(
        self, connection: Connection, handler: Callable[[str, bytes], Awaitable[bytes]]
    ) -> None:
        self._connection = connection
        self._handler = handler
        self._subscriptions: list[Subscription] = []
        self._tasks: set[asyncio.Task[None]] = set()

    async def start(self, subject: str) -> None:
        """Subscribe; when this returns, the server delivers requests here. Raises Unavailable."""
        for each in (subject, subjects.incoming(subject)):  # without, and with, NATS accounts
            subscription = await self._connection.subscribe(each, self._receive)
            self._subscriptions.append(subscription)
        try:
            await self._connection.flush()
        except Uncertain as error:
            raise Unavailable(str(error)) from error

    async def stop(self) -> None:
        """Unsubscribe, and cancel the handlers that still run."""
        while self._subscriptions:
            await self._connection.unsubscribe(self._subscriptions.pop())
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)

    async def _receive(self, message: Msg) -> None:
        if not message.reply:
            return
        if len(self._tasks) >= MAX_CONCURRENT:
            await self._reply(message.reply, b"", {_ERROR: _BUSY})
            return
        task = asyncio.create_task(self._handle(message))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _handle(self, message: Msg) -> None:
        subject = subjects.control_of(message.subject)
        try:
            data, headers = await self._handler(subject, message.data), None
        except Exception as error:  # noqa: BLE001 (any failure is reported, and the responder continues)
            logger.warning("request on %s failed: %s", subject, type(error).__name__)
            data, headers = b"", {_ERROR: f"the request failed: {type(error).__name__}"}
        await self._reply(message.reply, data, headers)

    async def _reply(self, reply: str, data: bytes, headers: dict[str, str] | None) -> None:
        try:
            await self._connection.publish(reply, data, headers=headers)
        except LogError as error:
            logger.warning("a reply was not sent: %s", error)
