"""Delivery of estimated start times of waiting pods from the scheduler to source clusters.

Forecasts are only shown to users, so they are not stored in the log. A lost message is not resent,
because the next one follows soon.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import Final

import msgspec

from mcs.errors import Unavailable
from mcs.events import subjects
from mcs.events.forecasts import Forecast
from mcs.ports import RequestReplyClient
from mcs.runtime.control.responder import serve_requests

FORECASTS: Final = "forecasts"

Forecasts = dict[str, Forecast]
"""Forecasts by pod uid."""

decode_forecasts: Final = msgspec.json.Decoder(Forecasts).decode
_logger = logging.getLogger(__name__)


async def send_forecasts(requests: RequestReplyClient, cluster: str, forecasts: Forecasts) -> None:
    """Send estimated pod start times to the agent of a source cluster, ignoring failures.

    Agents of older versions do not subscribe to forecasts.
    """
    subject = subjects.build_request_subject(cluster, subjects.SCHEDULER, FORECASTS)
    # Agents use only the times, and an older agent cannot decode a cause that was added later.
    times = {uid: Forecast() if each.cause else each for uid, each in forecasts.items()}
    try:
        await requests.ask(subject, msgspec.json.encode(times))
    except Unavailable as error:
        _logger.debug("cannot send forecasts to cluster %s: %s", cluster, error)


async def receive_forecasts(
    requests: RequestReplyClient, cluster: str, on_forecasts: Callable[[Forecasts], None]
) -> None:
    """Call `on_forecasts` with the pod start times that a scheduler estimates, until cancelled.

    Raises:
        Unavailable: There is no connection to NATS.
    """

    async def reply(sender: str, data: bytes) -> bytes:
        if sender != subjects.SCHEDULER:
            return b"refused"
        try:
            on_forecasts(decode_forecasts(data))
        except msgspec.DecodeError as error:
            _logger.warning("cannot decode the forecasts from the scheduler: %s", error)
        return b"taken"

    await serve_requests(requests, cluster, FORECASTS, reply)
