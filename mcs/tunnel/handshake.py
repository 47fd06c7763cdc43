"""The key exchange that starts a session, in one NATS request.

Each process contributes a random secret, and the session's keys are derived from both secrets. The
responder's secret is new for every request, so replaying a recorded session achieves nothing.

The NATS accounts guarantee that a request comes from the cluster that its subject names, and that
only the addressed cluster receives it. Agents additionally encrypt each secret for the public key
in the other agent's join event, so that only these two processes can derive the keys. Relays have
no join events, so a relay sends its public key in the request.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import NamedTuple

import msgspec

from mcs.errors import BadSeal, NoAnswer, Unavailable
from mcs.events import subjects
from mcs.ports import Cipher, MessageBus, Sealing
from mcs.tunnel.messages import Greeting

KeyFinder = Callable[[str], Awaitable[str]]
"""A function that returns the published public key of a cluster."""


class AgreedSession(NamedTuple):
    """The result of a handshake.

    Attributes:
        peer: The other process's message, with its address and its id of the session.
        peer_key: The published key of the other process, or "" if keys are not published.
        ciphers: The ciphers for sending and for receiving.
    """

    peer: Greeting
    peer_key: str
    ciphers: tuple[Cipher, Cipher]


class Handshaker:
    """Both sides of the handshake, for the process that receives frames at `address`."""

    def __init__(
        self, address: str, bus: MessageBus, sealing: Sealing, find_key: KeyFinder | None
    ) -> None:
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
    ) -> AgreedSession:
        """Agree on a session with the first process in `cluster` that responds on `subject`.

        The processes with the addresses in `known` let the other replicas respond first.

        Raises:
            NoAnswer: No valid response arrived in time.
            Unavailable: The log, which holds the published keys, is unreachable.
        """
        key = await self._find_key(cluster) if self._find_key else ""
        own_secret = secret = self._sealing.generate_secret()
        try:
            if self._find_key:
                secret = self._sealing.seal(own_secret, key, subject.encode())
            request = msgspec.msgpack.encode(
                Greeting(self._address, session, secret, self._own_key, known)
            )
            response = await self._bus.ask(subject, request, timeout_s=timeout_s)
            peer = msgspec.msgpack.decode(response, type=Greeting)
            context = _build_context(subject, request, peer.address, peer.session)
            secrets = own_secret + self._sealing.open(peer.secret, context)
        except (Unavailable, BadSeal, msgspec.DecodeError, RecursionError) as error:
            raise NoAnswer(f"cluster {cluster} does not respond: {error}") from error
        return AgreedSession(peer, key, self._create_ciphers(secrets, context))

    async def respond(
        self, subject: str, request: bytes, session: int
    ) -> tuple[AgreedSession, bytes]:
        """Agree to a requested session, and return it together with the response to send.

        Raises:
            BadSeal: The request is not encrypted for this process, or the peer has no valid key.
            msgspec.DecodeError: The request is malformed.
            Unavailable: The log, which holds the published keys, is unreachable.
        """
        peer = msgspec.msgpack.decode(request, type=Greeting)
        key, peer_secret = "", peer.secret
        if self._find_key:
            peer_secret = self._sealing.open(peer.secret, subject.encode())
            key = await self._find_key(subjects.get_request_sender(subject))
        own_secret = self._sealing.generate_secret()
        context = _build_context(subject, request, self._address, session)
        sealed = self._sealing.seal(own_secret, key if self._find_key else peer.key, context)
        receiving, sending = self._create_ciphers(peer_secret + own_secret, context)
        response = msgspec.msgpack.encode(Greeting(self._address, session, sealed))
        return AgreedSession(peer, key, (sending, receiving)), response

    def _create_ciphers(self, secrets: bytes, context: bytes) -> tuple[Cipher, Cipher]:
        """Return the ciphers for the requester's frames and for the responder's frames."""
        return (
            self._sealing.create_cipher(secrets, b"requester " + context),
            self._sealing.create_cipher(secrets, b"responder " + context),
        )


def _build_context(subject: str, request: bytes, address: str, session: int) -> bytes:
    """Return the data that ties the keys to both clusters and to both handshake messages."""
    return f"{subject} {address} {session} ".encode() + request
