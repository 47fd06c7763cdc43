"""The request with which a target's relay opens a connection to a Service of a source."""

from __future__ import annotations

import logging
from typing import Final

import msgspec

from mcs.errors import Refused
from mcs.networking.open_services import ServiceName
from mcs.runtime.counters import COUNTERS

SERVICE_TOPIC: Final = "service"
ROUTE_TOPIC: Final = "service-route"
"""Like `SERVICE_TOPIC`, but the first byte from the source says where the backend runs."""
IN_TARGET: Final = b"T"
"""The backend runs in the requesting target. A `PodPortRequest` that names it follows."""
ELSEWHERE: Final = b"S"
"""The connection leads to the backend, whose data follows."""

_logger = logging.getLogger(__name__)


class ServiceConnectRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A request that names a client and a Service, but never an address.

    Relays of different versions exchange this struct.

    Attributes:
        proxy: The uid of the client's proxy.
        port: The port to which the client has connected.
    """

    proxy: str
    service: ServiceName
    port: int


class ServiceRefused(Refused):
    """A relay does not connect a client to a Service.

    Attributes:
        reason: The cause in a few fixed words, which is the label of the metric.
    """

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(message)
        self.reason = reason


def report_refusal(client: str, service: str, refusal: ServiceRefused) -> None:
    """Log and count a refused connection, of which the client itself sees only a reset."""
    COUNTERS["service_connections_refused", refusal.reason] += 1
    _logger.warning("%s cannot connect to Service %s: %s", client, service, refusal)
