"""A server for one type of NATS request that an agent receives from schedulers or agents."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from mcs.events import subjects
from mcs.ports import RequestReplyClient

RequestHandler = Callable[[str, bytes], Awaitable[bytes]]
"""A request handler that takes the sender's name and the payload, and returns the response.

The handler must return only data that the sender is allowed to see.
"""


async def serve_requests(
    requests: RequestReplyClient, cluster: str, topic: str, handler: RequestHandler
) -> None:
    """Handle a cluster's incoming requests on one topic by calling `handler`, until cancelled.

    Raises:
        Unavailable: There is no connection to NATS.
    """

    async def respond(subject: str, data: bytes) -> bytes:
        return await handler(subjects.get_request_sender(subject), data)

    stop = await requests.answer(subjects.build_request_subject(cluster, "*", topic), respond)
    try:
        # This future never completes, so the subscription stays open until the task is cancelled.
        await asyncio.get_running_loop().create_future()
    finally:
        await stop()
