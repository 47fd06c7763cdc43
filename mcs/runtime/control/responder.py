"""Answers requests of other members, about one topic."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from mcs.events import subjects
from mcs.ports import Requests

Reply = Callable[[str, bytes], Awaitable[bytes]]
"""Returns the answer for a member and its question. Hand out only what concerns that member."""


async def answer(requests: Requests, cluster: str, topic: str, reply: Reply) -> None:
    """Answer by ``reply`` what all members ask ``cluster``, until cancelled.

    Raises:
        Unavailable: there is no connection.
    """

    async def respond(subject: str, data: bytes) -> bytes:
        return await reply(subjects.asker(subject), data)

    stop = await requests.answer(subjects.control(cluster, "*", topic), respond)
    try:
        await asyncio.get_running_loop().create_future()
    finally:
        await stop()
