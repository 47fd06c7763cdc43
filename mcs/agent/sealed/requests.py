"""Encrypted requests between agents, with responses that can exceed the size of a NATS message.

Request and response are encrypted ("sealed") with the public key from the recipient's join event,
so no other cluster can read them. The request contains a nonce to which the response must be bound,
so no other cluster can forge or replay a response.

The requester fetches a response in parts, each with a separate NATS request. The responder keeps
one response for each requester and topic, until the last part is fetched or a new request arrives.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import Any, Final, TypeVar

import msgspec

from mcs.errors import BadSeal, NoAnswer, Unavailable
from mcs.events import subjects
from mcs.events.event import Count
from mcs.log.joins import find_public_key
from mcs.ports import EventLog, RequestReplyClient, Sealing
from mcs.runtime.control.responder import RequestHandler, serve_requests

T = TypeVar("T")

# The size of one part of a response. NATS accepts messages of up to 1 MiB.
PART_BYTES: Final = 512 * 1024
# The maximum number of parts in one response. The requesting agent holds all parts in memory at
# once, so this limit bounds its memory usage.
MAX_PARTS: Final = 64
# The timeout for fetching one part of a response. The responding agent may have to read many
# objects before it can send the first part.
TIMEOUT_S: Final = 10.0


class _Request(msgspec.Struct, frozen=True, array_like=True):
    """A request for one part of a response. Only the request for part 0 carries the payload.

    Agents of different versions exchange this message, so its fields must not change.
    """

    id: str
    part: Count
    question: bytes


class _Part(msgspec.Struct, frozen=True, array_like=True):
    """One part of an encrypted response, with the total number of `parts`."""

    parts: Count
    data: bytes


class SealedRequests:
    """The client and server that one cluster's agent uses for encrypted requests between agents.

    `name` is the name of that cluster.
    """

    def __init__(
        self,
        name: str,
        *,
        log: EventLog,
        requests: RequestReplyClient,
        sealing: Sealing,
        draw_id: Callable[[], str],
    ) -> None:
        self._name = name
        self._log = log
        self._requests = requests
        self._sealing = sealing
        self._draw_id = draw_id
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        # The id of the latest request on each NATS subject, and its encrypted response, which is
        # kept until all parts are fetched.
        self._responses: dict[str, tuple[str, bytes]] = {}
        # The request handler for each topic.
        self._handlers: dict[str, RequestHandler] = {}

    async def ask(self, cluster: str, topic: str, payload: bytes) -> bytes:
        """Send a request to the agent of `cluster`, and return its decrypted response.

        Requests to the same cluster and topic run one at a time, because the responder keeps only
        one response. A request to this cluster itself is handled within the process.

        Raises:
            NoAnswer: The agent does not respond, refuses, or encrypted its response for another
                agent.
            Unavailable: The log, which holds the public keys, is unreachable.
        """
        if cluster == self._name:
            if topic not in self._handlers:
                raise NoAnswer("this agent is not serving requests yet")
            return await self._handlers[topic](cluster, payload)
        subject = subjects.build_request_subject(cluster, self._name, topic)
        async with self._locks[subject]:
            id, nonce = self._draw_id(), self._draw_id()
            sealed = await self._seal(cluster, msgspec.msgpack.encode((nonce, payload)), subject)
            first = await self._fetch_part(subject, _Request(id, 0, sealed))
            if first.parts > MAX_PARTS:
                raise NoAnswer(f"the response from cluster {cluster} is too large")
            others = [
                await self._fetch_part(subject, _Request(id, number, b""))
                for number in range(1, first.parts)
            ]
        response = b"".join(part.data for part in (first, *others))
        try:
            return self._sealing.open(response, nonce.encode())
        except BadSeal as error:
            raise NoAnswer(
                f"cannot decrypt the response from cluster {cluster}, which encrypted it for "
                f"another agent process of cluster {self._name}"
            ) from error

    async def answer(self, topic: str, handler: RequestHandler) -> None:
        """Serve requests for `topic` with the handler `handler` until cancelled.

        Raises:
            Unavailable: There is no connection to NATS.
        """

        async def serve_part(requester: str, data: bytes) -> bytes:
            subject = subjects.build_request_subject(self._name, requester, topic)
            request = msgspec.msgpack.decode(data, type=_Request)
            if request.part == 0:
                payload = self._sealing.open(request.question, subject.encode())
                self._responses[subject] = (
                    request.id,
                    await self._reply(requester, payload, handler),
                )
            id, sealed = self._responses.get(subject, ("", b""))
            if id != request.id:
                raise Unavailable(
                    "cannot send the rest of the response: a newer request has replaced it, "
                    "or the responding agent has restarted"
                )
            offset = request.part * PART_BYTES
            # Round up. An empty response still has one part.
            parts = max(1, -(-len(sealed) // PART_BYTES))
            if request.part == parts - 1:
                del self._responses[subject]
            return msgspec.msgpack.encode(_Part(parts, sealed[offset : offset + PART_BYTES]))

        self._handlers[topic] = handler
        await serve_requests(self._requests, self._name, topic, serve_part)

    async def _fetch_part(self, subject: str, request: _Request) -> _Part:
        data = msgspec.msgpack.encode(request)
        try:
            response = await self._requests.ask(subject, data, timeout_s=TIMEOUT_S)
            return msgspec.msgpack.decode(response, type=_Part)
        except Unavailable as error:
            raise NoAnswer(str(error)) from error
        except msgspec.DecodeError as error:
            raise NoAnswer(f"the response on NATS subject {subject} is malformed") from error

    async def _reply(self, requester: str, data: bytes, reply: RequestHandler) -> bytes:
        """Handle a decrypted request, and return a response encrypted with the request's nonce."""
        nonce, payload = msgspec.msgpack.decode(data, type=tuple[str, bytes])
        return await self._seal(requester, await reply(requester, payload), nonce)

    async def _seal(self, cluster: str, data: bytes, context: str) -> bytes:
        """Encrypt `data` for the current agent of a cluster, with the key from its join event.

        Raises:
            NoAnswer: The log has no usable key for the cluster.
            Unavailable: The log is unreachable.
        """
        key = await find_public_key(self._log, cluster)
        try:
            return self._sealing.seal(data, key, context.encode())
        except BadSeal as error:
            raise NoAnswer(f"cluster {cluster} has not published an encryption key") from error


async def request_batch(
    client: SealedRequests,
    cluster: str,
    topic: str,
    items: Sequence[Any],
    decoder: msgspec.msgpack.Decoder[list[T]],
) -> list[T]:
    """Send a batch of items in one request, and return one decoded result for each item.

    Raises:
        NoAnswer: The agent does not respond, or its response is malformed or incomplete.
        Unavailable: The log is unreachable.
    """
    response = await client.ask(cluster, topic, msgspec.msgpack.encode(items))
    try:
        results = decoder.decode(response)
    except msgspec.DecodeError as error:
        raise NoAnswer(f"the response from cluster {cluster} is malformed") from error
    if len(results) != len(items):
        raise NoAnswer(
            f"cluster {cluster} sent {len(results)} results for {len(items)} requested items"
        )
    return results
