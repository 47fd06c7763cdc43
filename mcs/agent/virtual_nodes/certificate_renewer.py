"""Requests and renews the serving certificate of an agent's virtual nodes.

Standby agents run this loop too, so that `kubectl logs` works as soon as a standby becomes the
leader. A failure never stops the agent, because pods run without this certificate.
"""

from __future__ import annotations

import contextlib
import logging
from typing import Final, Protocol

from mcs.errors import BadSettings, Busy, ClusterError, Unreachable
from mcs.kubernetes.nodes.serving_certificates import (
    DENIED,
    FAILED,
    SIGNING_REQUESTS,
    SigningRequest,
    build_signing_request,
    choose_signer,
    describe_unissued_request,
)
from mcs.ports import Clock, Cluster
from mcs.runtime.platforms import read_platform
from mcs.runtime.retry import retry

_MIN_POLL_S: Final = 0.2
_MAX_POLL_S: Final = 30.0
_WARN_AFTER_S: Final = 60.0
# Kubernetes keeps a denied request for an hour, so the back-off limits how many can pile up.
_RETRY_S: Final = 2.0
_MAX_RETRY_S: Final = 900.0
# A new certificate can already be due for renewal, for example if its CA is about to expire.
_MIN_RENEWAL_INTERVAL_S: Final = 60.0

_logger = logging.getLogger(__name__)


class RenewableCertificate(Protocol):
    """A serving certificate that can be replaced while its servers run."""

    def create_request(self) -> bytes:
        """Generate a private key, and return a certificate signing request for it, as PEM."""

    def install(self, chain: bytes) -> float:
        """Start to serve a newly issued certificate, and return the Unix time to renew it.

        `chain` must have been issued for the latest result of `create_request`.
        """


class NodeCertificateRenewer:
    """A loop that requests and renews the serving certificate of virtual nodes.

    `signer` is the `signerName` of the requests. If it is empty, mcs chooses a signer that suits
    the Kubernetes distribution.
    """

    def __init__(
        self, cluster: Cluster, clock: Clock, certificate: RenewableCertificate, signer: str = ""
    ) -> None:
        self._cluster = cluster
        self._clock = clock
        self._certificate = certificate
        self._signer = signer

    async def run(self) -> None:
        """Request a certificate, and renew it until cancelled."""
        while True:
            due_s = await retry(
                self._renew,
                self._clock,
                on=(ClusterError, BadSettings),
                what="cannot get a certificate for virtual nodes",
                wait_s=_RETRY_S,
                max_wait_s=_MAX_RETRY_S,
            )
            # One long sleep would end too late if the machine is suspended in the meantime.
            await self._clock.sleep(_MIN_RENEWAL_INTERVAL_S)
            while self._clock.now() < due_s:
                await self._clock.sleep(_MIN_RENEWAL_INTERVAL_S)

    async def _renew(self) -> float:
        """Get and install a new certificate, and return the Unix time to renew it."""
        signer = self._signer or choose_signer(await read_platform(self._cluster))
        manifest = build_signing_request(self._certificate.create_request(), signer)
        request = await self._cluster.create(SIGNING_REQUESTS, manifest)
        due_s = self._certificate.install(await self._wait_for_certificate(request))
        _logger.info("virtual nodes use a new certificate of the signer %s", signer)
        return due_s

    async def _wait_for_certificate(self, request: SigningRequest) -> bytes:
        """Poll a request until it has a certificate.

        Raises:
            BadSettings: The request was denied, or its signer has failed.
            NotFound: The request was deleted, which Kubernetes does after a day.
        """
        started_s, reported = self._clock.monotonic(), ""
        while not request.status.certificate:
            problem = describe_unissued_request(request)
            if request.find_condition(DENIED, FAILED):
                raise BadSettings(problem)
            waited_s = self._clock.monotonic() - started_s
            if waited_s >= _WARN_AFTER_S and problem != reported:
                _logger.warning("kubectl logs and exec may fail for remote pods: %s", problem)
                reported = problem
            await self._clock.sleep(min(_MIN_POLL_S + waited_s / 10, _MAX_POLL_S))
            with contextlib.suppress(Unreachable, Busy):
                request = await self._cluster.get(SIGNING_REQUESTS, request.metadata.name)
        return request.status.certificate
