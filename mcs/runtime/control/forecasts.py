"""The scheduler sends each source the forecasts for its waiting pods.

Nothing depends on it but what users read, so it is not in the log, and a lost message is not sent
again: the next one comes soon.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import Final

import msgspec

from mcs.errors import Unavailable
from mcs.events import subjects
from mcs.events.forecasts import Forecast
from mcs.ports import Requests
from mcs.runtime.control.responder import answer

FORECASTS: Final = "forecasts"

Forecasts = dict[str, Forecast]
"""By the pods' uids."""

decoded: Final = msgspec.json.Decoder(Forecasts).decode
_logger = logging.getLogger(__name__)


async def send_forecasts(requests: Requests, cluster: str, forecasts: Forecasts) -> None:
    """Tell a source. An agent of an earlier version does not listen."""
    subject = subjects.control(cluster, subjects.SCHEDULER, FORECASTS)
    try:
        await requests.ask(subject, msgspec.json.encode(forecasts))
    except Unavailable as error:
        _logger.debug("forecasts for %s: %s", cluster, error)


async def receive_forecasts(
    requests: Requests, cluster: str, take: Callable[[Forecasts], None]
) -> None:
    """Pass on what schedulers send, until cancelled. Raises Unavailable: there is no connection."""

    async def reply(asker: str, data: bytes) -> bytes:
        if asker != subjects.SCHEDULER:
            return b"refused"
        try:
            take(decoded(data))
        except msgspec.DecodeError as error:
            _logger.warning("forecasts that cannot be read: %s", error)
        return b"taken"

    await answer(requests, cluster, FORECASTS, reply)
