"""The scheduler asks agents to publish a channel again, of which the log lacks an observation."""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import Final

from mcs.errors import Unavailable
from mcs.events import subjects
from mcs.ports import Requests
from mcs.runtime.control.responder import answer

RESYNC: Final = "resync"

_logger = logging.getLogger(__name__)


async def ask_for_resync(requests: Requests, cluster: str, channel: str) -> None:
    """Ask for a full resync. The agent may not take it; then ask again later."""
    try:
        await requests.ask(subjects.control(cluster, subjects.SCHEDULER, RESYNC), channel.encode())
    except Unavailable as error:
        _logger.warning("resync of %s %s: %s", cluster, channel, error)


async def answer_resyncs(requests: Requests, cluster: str, ask: Callable[[str], bool]) -> None:
    """Answer requests for a full resync of a channel (empty: of all), until cancelled. The answer
    is ``accepted``, or ``later`` when ``ask`` does not take it, or for anyone but a scheduler: a
    resync publishes a whole cluster.

    Raises:
        Unavailable: there is no connection.
    """

    async def reply(asker: str, data: bytes) -> bytes:
        taken = asker == subjects.SCHEDULER and ask(data.decode(errors="replace"))
        return b"accepted" if taken else b"later"

    await answer(requests, cluster, RESYNC, reply)
