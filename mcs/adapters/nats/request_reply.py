"""Request-reply between mcs processes over core NATS. Nothing is stored.

If a handler fails, the requester immediately gets a reply with an error header instead of a
timeout. The header names only the type of the error, because its message may contain secrets.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final

from nats.aio.msg import Msg
from nats.aio.subscription import Subscription

from mcs.adapters.nats.connection import NatsConnection
from mcs.errors import LogError, Refused, Unavailable, Uncertain
from mcs.events import subjects

logger = logging.getLogger(__name__)

MAX_CONCURRENT: Final = 4096
"""The number of requests that a responder handles at once. It rejects more as busy.

Each followed container log keeps up to four long-polling requests open.
"""
_ERROR: Final = "Nats-Service-Error"
# Other processes compare the error header with this value, so it must not change.
_BUSY: Final = "busy"


async def request(connection: NatsConnection, subject: str, data: bytes, timeout_s: float) -> bytes:
    """Send a request to another mcs process, and return its response.

    Raises:
        Refused: The handler in the other process failed.
        NoResponders: No process subscribes to the subject.
        Unavailable: No response arrived in time, or the responder is busy.
    """
    try:
        message = await connection.request(subject, data, timeout_s=timeout_s)
    except Uncertain as error:
        raise Unavailable(str(error)) from error
    if message.headers and (failure := message.headers.get(_ERROR)):
        raise (Unavailable if failure == _BUSY else Refused)(f"{subject}: {failure}")
    return message.data


async def subscribe_to_messages(
    connection: NatsConnection, subject: str, receive: Callable[[Msg], Awaitable[None]]
) -> Callable[[], Awaitable[None]]:
    """Subscribe to messages from other mcs processes, and return a function that unsubscribes.

    Raises:
        Unavailable: The server did not confirm the subscription.
    """
    subscriptions: list[Subscription] = []

    async def unsubscribe() -> None:
        while subscriptions:
            await connection.unsubscribe(subscriptions.pop())

    try:
        # Messages arrive on `subject` itself if the NATS server has no accounts configured. With
        # accounts, they arrive on the incoming form of the subject.
        for variant in (subject, subjects.to_incoming_request_subject(subject)):
            subscriptions.append(await connection.subscribe(variant, receive))  # noqa: PERF401
        await connection.flush()
    except BaseException as error:
        await unsubscribe()
        if isinstance(error, Uncertain):
            raise Unavailable(str(error)) from error
        raise
    return unsubscribe


class NatsRequestResponder:
    """A subscriber that handles the requests on one subject concurrently."""

    def __init__(
        self, connection: NatsConnection, handler: Callable[[str, bytes], Awaitable[bytes]]
    ) -> None:
        self._connection = connection
        self._handler = handler
        self._unsubscribe: Callable[[], Awaitable[None]] | None = None
        self._tasks: set[asyncio.Task[None]] = set()

    async def start(self, subject: str) -> None:
        """Subscribe to a subject, and wait until the NATS server has confirmed the subscription.

        Raises:
            Unavailable: The server did not confirm the subscription.
        """
        self._unsubscribe = await subscribe_to_messages(self._connection, subject, self._receive)

    async def stop(self) -> None:
        """Unsubscribe, and cancel the handlers that are still running."""
        if self._unsubscribe is not None:
            await self._unsubscribe()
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
        subject = subjects.to_outgoing_request_subject(message.subject)
        try:
            data, headers = await self._handler(subject, message.data), None
        except Exception as error:  # noqa: BLE001 (reported to the requester)
            logger.warning(
                "handling a request on subject %s failed: %s", subject, type(error).__name__
            )
            data, headers = b"", {_ERROR: f"the request failed: {type(error).__name__}"}
        await self._reply(message.reply, data, headers)

    async def _reply(self, reply: str, data: bytes, headers: dict[str, str] | None) -> None:
        try:
            await self._connection.publish(reply, data, headers=headers)
        except LogError as error:
            logger.warning("cannot send the reply to a request: %s", error)
