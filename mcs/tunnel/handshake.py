"""The key exchange that starts a session.

Two processes exchange greetings in one NATS request. Relays then get a shared secret from a mutual
TLS handshake (see `tls_steps`). The session's keys are derived from that secret and the greetings.

Without TLS, each greeting contains a random secret. The responder's secret is new for every
request, so replaying a recorded session achieves nothing. Agents encrypt each secret for the public
key in the other agent's join event. Relays without suitable certificates send a public key in the
request, so only the NATS accounts authenticate them.
"""

from __future__ import annotations

import functools
from collections.abc import Awaitable, Callable
from typing import NamedTuple

import msgspec

from mcs.errors import BadSeal, NoAnswer, Unavailable
from mcs.events import subjects
from mcs.ports import Cipher, ClusterCertificate, MessageBus, Sealing
from mcs.tunnel.messages import Greeting
from mcs.tunnel.tls_steps import TlsSteps

KeyFinder = Callable[[str], Awaitable[str]]
"""A function that returns the published public key of a cluster."""


class AgreedSession(NamedTuple):
    """The result of a handshake.

    Attributes:
        peer: The other process's message, with its address and its id of the session.
        peer_key: The published key of the other process, or "" if keys are not published.
        ciphers: The ciphers for sending and for receiving.
        has_tls: Whether TLS has authenticated the other process.
    """

    peer: Greeting
    peer_key: str
    ciphers: tuple[Cipher, Cipher]
    has_tls: bool = False


class Handshaker:
    """Both sides of the handshake, for the process that receives frames at `address`."""

    def __init__(
        self,
        address: str,
        bus: MessageBus,
        sealing: Sealing,
        find_key: KeyFinder | None,
        certificate: ClusterCertificate | None = None,
    ) -> None:
        self.tls = TlsSteps(certificate)
        self._address = address
        self._bus = bus
        self._sealing = sealing
        self._find_key = find_key
        self._own_key = "" if find_key else sealing.renew()

    async def request(
        self,
        cluster: str,
        subject: str,
        session: int,
        timeout_s: float,
        known: tuple[str, ...] = (),
    ) -> AgreedSession | None:
        """Agree on a session with the first process in `cluster` that responds on `subject`.

        The processes with the addresses in `known` let the other replicas respond first. If one of
        them still responds first, return None.

        Raises:
            NoAnswer: No valid response arrived in time.
            Unavailable: The log, which holds the published keys, is unreachable.
        """
        key = await self._find_key(cluster) if self._find_key else ""
        own_secret = secret = self._sealing.generate_secret()
        try:
            if self._find_key:
                secret = self._sealing.seal(own_secret, key, subject.encode())
            offer = self.tls.get_offered_role()
            request = msgspec.msgpack.encode(
                Greeting(self._address, session, secret, self._own_key, known, offer, has_aes=True)
            )
            response = await self._bus.ask(subject, request, timeout_s=timeout_s)
            peer = msgspec.msgpack.decode(response, type=Greeting)
            if peer.address in known:
                return None
            context = _build_context(subject, request, peer.address, peer.session)
            if role := self.tls.choose_role(cluster, peer):
                steps = build_step_subject(subject, peer.address)
                ask = functools.partial(self._bus.ask, steps, timeout_s=timeout_s)
                secrets = await self.tls.run_as_requester(cluster, role, peer, ask)
            else:
                secrets = own_secret + self._sealing.open(peer.secret, context)
        except (Unavailable, BadSeal, msgspec.DecodeError, RecursionError) as error:
            raise NoAnswer(f"cluster {cluster} does not respond: {error}") from error
        return AgreedSession(peer, key, self._create_ciphers(peer, secrets, context), bool(role))

    async def respond(
        self, subject: str, request: bytes, session: int, start: Callable[[AgreedSession], None]
    ) -> tuple[Greeting, bytes]:
        """Return the greeting in a request, and the response to send.

        `start` is called when the session is agreed. With TLS, that happens in `answer_step`.

        Raises:
            BadSeal: The request is not encrypted for this process, the peer has no valid key, or
                only one of the processes can use TLS and requires it.
            msgspec.DecodeError: The request is malformed.
            Unavailable: The log, which holds the published keys, is unreachable.
        """
        peer = msgspec.msgpack.decode(request, type=Greeting)
        cluster, key, peer_secret = subjects.get_request_sender(subject), "", peer.secret
        if self._find_key:
            peer_secret = self._sealing.open(peer.secret, subject.encode())
            key = await self._find_key(cluster)
        context = _build_context(subject, request, self._address, session)
        role = self.tls.choose_role(cluster, peer)

        def agree(secrets: bytes) -> None:
            receiving, sending = self._create_ciphers(peer, secrets, context)
            start(AgreedSession(peer, key, (sending, receiving), bool(role)))

        if role:
            data = self.tls.begin_as_responder(cluster, role, session, agree)
            response = Greeting(
                self._address, session, b"", tls_role=role, tls_data=data, has_aes=True
            )
        else:
            own_secret = self._sealing.generate_secret()
            sealed = self._sealing.seal(own_secret, key if self._find_key else peer.key, context)
            agree(peer_secret + own_secret)
            response = Greeting(self._address, session, sealed, has_aes=True)
        return peer, msgspec.msgpack.encode(response)

    async def answer_step(self, subject: str, request: bytes) -> bytes:
        """Continue a TLS handshake that `respond` has started."""
        return self.tls.answer_step(subjects.get_request_sender(subject), request)

    def _create_ciphers(
        self, peer: Greeting, secrets: bytes, context: bytes
    ) -> tuple[Cipher, Cipher]:
        """Return the ciphers for the requester's frames and for the responder's frames."""
        # If `has_aes` was changed in transit, the two processes get different keys.
        create = functools.partial(self._sealing.create_cipher, secrets, use_aes=peer.has_aes)
        return create(b"requester " + context), create(b"responder " + context)


def build_step_subject(handshake_subject: str, address: str) -> str:
    """Return the subject on which the process at `address` continues its TLS handshakes."""
    return f"{handshake_subject}-{address}-tls"


def _build_context(subject: str, request: bytes, address: str, session: int) -> bytes:
    """Return the data that ties the keys to both clusters and to both handshake messages."""
    return f"{subject} {address} {session} ".encode() + request
