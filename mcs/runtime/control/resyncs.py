"""Resync requests, which the scheduler sends to an agent whose channel has a gap in the log."""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import Final

from mcs.errors import Unavailable
from mcs.events import subjects
from mcs.ports import RequestReplyClient
from mcs.runtime.control.responder import serve_requests

RESYNC: Final = "resync"

_logger = logging.getLogger(__name__)


async def send_resync_request(requests: RequestReplyClient, cluster: str, channel: str) -> None:
    """Request a full resync of a channel from a cluster's agent.

    The agent may decline, so the caller must repeat the request if the gap remains.
    """
    try:
        await requests.ask(
            subjects.build_request_subject(cluster, subjects.SCHEDULER, RESYNC), channel.encode()
        )
    except Unavailable as error:
        _logger.warning(
            "cannot request a resync from cluster %s for channel %s: %s", cluster, channel, error
        )


async def serve_resync_requests(
    requests: RequestReplyClient, cluster: str, start_resync: Callable[[str], bool]
) -> None:
    """Respond to requests for a full resync, until cancelled.

    The response is `accepted` or `later`. Only a scheduler's requests are accepted, because a
    resync can publish the state of the whole cluster.

    Args:
        requests: The request-reply transport.
        cluster: The name of this agent's cluster.
        start_resync: Receives the channel, or an empty string for all channels. Returns whether it
            accepts the request.

    Raises:
        Unavailable: There is no connection to NATS.
    """

    async def reply(sender: str, data: bytes) -> bytes:
        accepted = sender == subjects.SCHEDULER and start_resync(data.decode(errors="replace"))
        return b"accepted" if accepted else b"later"

    await serve_requests(requests, cluster, RESYNC, reply)
