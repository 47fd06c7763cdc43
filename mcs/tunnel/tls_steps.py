"""Carries the messages of TLS handshakes between relays in NATS requests.

A relay requires TLS if its certificate allows server authentication. A relay with an older,
client-only certificate acts as the TLS client, even if its peer has requested the session. Clusters
can therefore receive their new certificates one at a time.
"""

from __future__ import annotations

import logging
from collections import defaultdict
from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple

import msgspec

from mcs.errors import BadSeal
from mcs.ports import ClusterCertificate, TlsExchange
from mcs.tunnel.messages import Greeting, TlsRole, TlsStep

# The maximum number of unfinished handshakes with one cluster. Unfinished handshakes are normal,
# because all replicas respond to a request, and the requester continues only with the fastest.
MAX_PENDING_HANDSHAKES: Final = 32
# A handshake takes up to two steps, and one more if the TLS server requests another key share.
_MAX_STEPS: Final = 3

_logger = logging.getLogger(__name__)


class _Pending(NamedTuple):
    """A handshake that awaits the requester's next step, and the callback for its secret."""

    exchange: TlsExchange
    on_secret: Callable[[bytes], None]


class TlsSteps:
    """The TLS handshakes of one process. If `certificate` is None, the process cannot use TLS."""

    def __init__(self, certificate: ClusterCertificate | None) -> None:
        self._certificate = certificate
        self._pending: defaultdict[str, dict[int, _Pending]] = defaultdict(dict)

    def is_required(self) -> bool:
        """Return whether this process refuses handshakes without TLS."""
        return self._certificate is not None and self._certificate.can_serve()

    def get_offered_role(self) -> TlsRole:
        """Return the role that this process states when it requests a session."""
        if self._certificate is None:
            return TlsRole.NONE
        return TlsRole.SERVER if self.is_required() else TlsRole.CLIENT

    def choose_role(self, cluster: str, peer: Greeting) -> TlsRole:
        """Return the role that this process takes toward a peer.

        Raises:
            BadSeal: One process requires TLS, but the other cannot use it.
        """
        if peer.tls_role == TlsRole.SERVER:
            if self._certificate is None:
                raise _report(cluster, "this relay has no certificate from `mcs nats`")
            return TlsRole.CLIENT
        if not self.is_required():
            return TlsRole.NONE
        if peer.tls_role != TlsRole.CLIENT:
            raise _report(cluster, "its relay does not offer TLS")
        return TlsRole.SERVER

    async def run_as_requester(
        self, cluster: str, role: TlsRole, peer: Greeting, ask: Callable[[bytes], Awaitable[bytes]]
    ) -> bytes:
        """Send each step to the responder with `ask`, and return the shared secret.

        Raises:
            BadSeal: The handshake failed.
        """
        exchange = self._start_exchange(cluster, role)
        data = _advance(cluster, exchange, peer.tls_data)
        for _ in range(_MAX_STEPS):
            if data:
                response = await ask(msgspec.msgpack.encode(TlsStep(peer.session, data)))
                data = _advance(cluster, exchange, response)
        if not exchange.secret:
            raise _report(cluster, "its relay did not finish the handshake")
        return exchange.secret

    def begin_as_responder(
        self, cluster: str, role: TlsRole, session: int, on_secret: Callable[[bytes], None]
    ) -> bytes:
        """Start a handshake that `answer_step` continues, and return its first TLS message."""
        exchange, pending = self._start_exchange(cluster, role), self._pending[cluster]
        if len(pending) >= MAX_PENDING_HANDSHAKES:
            del pending[next(iter(pending))]
        pending[session] = _Pending(exchange, on_secret)
        return exchange.advance(b"")

    def answer_step(self, cluster: str, request: bytes) -> bytes:
        """Continue a handshake with the requester's `TlsStep`, and return the next TLS message.

        Raises:
            BadSeal: The handshake failed, or is unknown.
            msgspec.DecodeError: The request is malformed.
        """
        step = msgspec.msgpack.decode(request, type=TlsStep)
        if (pending := self._pending[cluster].pop(step.session, None)) is None:
            raise BadSeal("the handshake is unknown")
        response = _advance(cluster, pending.exchange, step.data)
        if pending.exchange.secret:
            pending.on_secret(pending.exchange.secret)
        else:
            self._pending[cluster][step.session] = pending
        return response

    def _start_exchange(self, cluster: str, role: TlsRole) -> TlsExchange:
        assert self._certificate is not None, "only a process with a certificate has a TLS role"
        return self._certificate.start_exchange(cluster, is_server=role is TlsRole.SERVER)


def _advance(cluster: str, exchange: TlsExchange, received: bytes) -> bytes:
    try:
        return exchange.advance(received)
    except BadSeal as error:
        raise _report(cluster, str(error)) from error


def _report(cluster: str, cause: str) -> BadSeal:
    """Log why a handshake failed, and return the error. A peer only receives the error's type."""
    message = (
        f"the TLS handshake with cluster {cluster} failed, because {cause}. Check that both "
        "relays are upgraded, and have current credentials from the same folder"
    )
    _logger.warning("%s", message)
    return BadSeal(message)
