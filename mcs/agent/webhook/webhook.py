"""Keeps the webhook working: its certificate, which is in a Secret, and its registration.

Who may write both renews and repairs them: `mcs cert-controller`, whose account has that right, or
an agent that a user runs. The agents of `mcs manifests` serve what they find and check the
registration. A new authority is registered before a certificate that it signed is served (see
``mcs.adapters.http.certificates``).
"""

from __future__ import annotations

import logging
from typing import Final, Protocol

from mcs.agent.webhook.certificates import CertificateSecret, ServingCertificate
from mcs.agent.webhook.registration import Registration
from mcs.errors import McsError
from mcs.ports import Clock
from mcs.runtime.retry import retry

INTERVAL_S: Final = 60.0  # between two checks of the certificate and the registration
RETRY_S: Final = 2.0  # after an error: elected pods may be waiting for admission
_logger: Final = logging.getLogger(__name__)


class Server(Protocol):
    """The HTTPS server."""

    async def use(self, certificate: bytes, key: bytes) -> None:
        """Serve with this PEM chain and key from now on."""


class WebhookController:
    """Checks certificate and registration every minute, and retries sooner after an error.

    Without a ``server`` others serve the certificate.
    """

    def __init__(
        self,
        server: Server | None,
        source: CertificateSecret,
        registrar: Registration,
        clock: Clock,
    ) -> None:
        self._server = server
        self._source = source
        self._registrar = registrar
        self._clock = clock
        self._served: ServingCertificate | None = None

    async def step(self) -> None:
        """Read or renew the certificate, serve it, then register the webhook.

        Raises:
            McsError: a later step may succeed.
        """
        certificate = await self._source.current()
        if self._server is not None and (
            self._served is None
            or (certificate.certificate, certificate.key)
            != (self._served.certificate, self._served.key)
        ):
            await self._server.use(certificate.certificate, certificate.key)
            self._served = certificate
            _logger.info("the webhook serves with a new certificate")
        await self._registrar.ensure_webhook(certificate.ca_bundle)

    async def run(self) -> None:
        """Repeat ``step``, until cancelled."""
        while True:
            await retry(
                self.step,
                self._clock,
                on=McsError,
                what="the webhook's certificate or registration",
                wait_s=RETRY_S,
            )
            await self._clock.sleep(INTERVAL_S)
