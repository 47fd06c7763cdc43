"""The controller that keeps the webhook's certificate and registration valid.

`mcs cert-controller` has permission to renew and repair both, and so does an agent that runs with a
user's credentials. The agents from `mcs manifests` only serve the stored certificate and verify the
registration. A new CA is registered before any certificate that it signed is served (see
`mcs.adapters.http.webhook_certificates`).
"""

from __future__ import annotations

import logging
from typing import Final, Protocol

from mcs.agent.webhook.certificates import CertificateSecret, ServingCertificate
from mcs.agent.webhook.registration import WebhookRegistration
from mcs.errors import McsError
from mcs.ports import Clock
from mcs.runtime.retry import retry

# The interval between two checks of the certificate and the registration.
INTERVAL_S: Final = 60.0
# The retry delay after an error. It is short because elected pods may be waiting for admission.
RETRY_S: Final = 2.0
_logger: Final = logging.getLogger(__name__)


class TlsServer(Protocol):
    """An HTTPS server whose certificate can be replaced while it runs."""

    async def serve_with_certificate(self, certificate: bytes, key: bytes) -> None:
        """Switch to this PEM certificate chain and private key."""


class WebhookController:
    """A controller that periodically checks the webhook's certificate and registration.

    `server` is None if other processes serve the webhooks.
    """

    def __init__(
        self,
        server: TlsServer | None,
        source: CertificateSecret,
        registrar: WebhookRegistration,
        clock: Clock,
    ) -> None:
        self._server = server
        self._source = source
        self._registrar = registrar
        self._clock = clock
        self._served: ServingCertificate | None = None

    async def reconcile(self) -> None:
        """Load or renew the certificate, start serving it, and then register the webhooks.

        Raises:
            McsError: The attempt failed. A later one may succeed.
        """
        certificate = await self._source.load_or_renew()
        if self._server is not None and (
            self._served is None
            or (certificate.certificate, certificate.key)
            != (self._served.certificate, self._served.key)
        ):
            await self._server.serve_with_certificate(certificate.certificate, certificate.key)
            self._served = certificate
            _logger.info("loaded a new webhook certificate")
        await self._registrar.ensure_webhook(certificate.ca_bundle)

    async def run(self) -> None:
        """Reconcile the certificate and the registration every minute until cancelled."""
        while True:
            await retry(
                self.reconcile,
                self._clock,
                on=McsError,
                what="cannot set up the webhook's certificate or registration",
                wait_s=RETRY_S,
            )
            await self._clock.sleep(INTERVAL_S)
