"""Encrypted byte streams to and from agents of earlier releases, built on NATS request-reply.

`mcs.agent.sealed.exchanges` falls back to this protocol if the other agent has no tunnel.

The client fetches each part of a stream with a separate request, which provides flow control. A
slow reader delays no other stream, and a fast reader keeps several requests in flight. If no data
arrives, a read gets an empty response after a few seconds. All parts are encrypted for the two
agents (see `mcs.ports.Sealing`), and nothing is stored.

Requests are numbered, and the server executes each number only once. The client can therefore retry
a request that got no response, so a stream survives a short network partition. A stream that breaks
raises an error and never looks like a normal end of data.

Agents of different versions exchange these messages, so their fields and values must not change.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections import Counter, deque
from collections.abc import Awaitable, Callable
from enum import IntEnum
from typing import Final

import msgspec

from mcs.errors import BadSeal, NoAnswer, NoResponders, Refused, Unavailable
from mcs.events import subjects
from mcs.events.event import Count
from mcs.log.joins import find_public_key
from mcs.ports import Clock, EventLog, HttpExchange, HttpResponse, RequestReplyClient, Sealing

TOPIC: Final = "streams"
# A read gets an empty response if no data has arrived for this long.
IDLE_S: Final = 10.0
# How long the requesting agent waits for a response. For a read request, the timeout is this value
# plus `IDLE_S`. With four seconds, kubectl can report an unresponsive cluster within five seconds.
RESPONSE_TIMEOUT_S: Final = 4.0
# The delay before a request is retried.
RETRY_S: Final = 0.5
# The client and the server each give up a byte stream after this time without contact. It is longer
# than the default 40 seconds after which a cluster is declared lost.
ABANDON_AFTER_S: Final = 60.0
# The maximum number of read requests in flight while data is flowing.
MAX_PIPELINED_READS: Final = 4
# The maximum number of open byte streams for each requesting cluster. Each one holds a connection
# to the API server.
MAX_STREAMS: Final = 512
# The maximum size of one write. NATS accepts messages of up to 1 MiB.
PART_BYTES: Final = 512 * 1024

StreamHandler = Callable[[str, bytes], Awaitable[HttpExchange]]
"""A handler that authorizes and opens a stream, given the requesting cluster and its request."""

_logger = logging.getLogger(__name__)


class _Verb(IntEnum):
    OPEN = 0
    READ = 1
    WRITE = 2
    CLOSE = 3


class _Call(msgspec.Struct, frozen=True, array_like=True):
    """One open, read, write or close request on an encrypted byte stream between two agents.

    `id` identifies the stream. The requests of each verb are numbered separately.
    """

    id: str
    verb: _Verb
    number: Count
    sealed: bytes = b""


class _Part(msgspec.Struct, frozen=True, array_like=True):
    """The response to a read request: the HTTP status and headers at first, then body chunks.

    All fields are empty if no data arrived in time.
    """

    head: HttpResponse | None = None
    data: bytes = b""
    ended: bool = False


class _Opened(msgspec.Struct, frozen=True, array_like=True):
    """The server's response to a request to open an encrypted byte stream.

    Older agents send an empty response instead. They do not deduplicate requests, so a request to
    them must never be retried.
    """

    refusal: str = ""


class SealedStreams:
    """The client and server that one cluster's agent uses for encrypted byte streams to others.

    `name` is the name of that cluster.

    `requests` should be a dedicated NATS connection, so that large transfers do not delay the log.
    """

    def __init__(
        self,
        name: str,
        *,
        log: EventLog,
        requests: RequestReplyClient,
        sealing: Sealing,
        clock: Clock,
        draw_id: Callable[[], str],
    ) -> None:
        self._name = name
        self._log = log
        self._requests = requests
        self._sealing = sealing
        self._clock = clock
        self._draw_id = draw_id
        self._open: StreamHandler | None = None
        # The streams that this agent serves, by requesting cluster and stream id.
        self._served: dict[tuple[str, str], _ServerStream] = {}

    async def open(self, cluster: str, payload: bytes) -> HttpExchange:
        """Open a byte stream to the agent of `cluster`, and wait for the HTTP response headers.

        Raises:
            Refused: The agent refuses the stream, for example because it serves too many.
            NoAnswer: The agent does not respond in time.
            Unavailable: The log, which holds the public keys, is unreachable.
        """
        until_s = self._clock.monotonic() + RESPONSE_TIMEOUT_S
        while True:
            key = await find_public_key(self._log, cluster)
            stream = _ClientStream(self._draw_id(), cluster, self, key)
            try:
                await stream.begin(payload)
            except NoAnswer as error:
                # `NoResponders` means that the other agent is not subscribed to its NATS subject,
                # probably because it is restarting. Retry in that case. A restarted agent has a new
                # public key, which is why the loop looks up the key for every attempt.
                is_restarting = isinstance(error.__cause__, NoResponders)
                if not is_restarting or self._clock.monotonic() >= until_s:
                    raise
                await self._clock.sleep(RETRY_S)
            else:
                return stream

    async def serve(self, handler: StreamHandler) -> None:
        """Accept byte streams from other clusters and pass each to `handler`, until cancelled.

        Raises:
            Unavailable: There is no connection to NATS.
        """
        self._open = handler
        stop = await self._requests.answer(
            subjects.build_request_subject(self._name, "*", TOPIC), self._handle_request
        )
        try:
            await asyncio.get_running_loop().create_future()
        finally:
            self._open = None
            await asyncio.gather(*(served.end() for served in list(self._served.values())))
            # Unsubscribe from NATS only after all streams have ended. Clients that are waiting for
            # a read then receive an error response instead of no response.
            await stop()

    async def send_stream_request(
        self, cluster: str, public_key: str, call: _Call, data: bytes, *, retry_for_s: float
    ) -> bytes:
        """Send one open, read, write or close request, and return the decrypted response.

        A request that gets no response is retried for up to `retry_for_s` seconds.

        Raises:
            NoAnswer: The request failed, or no valid response arrived in time.
        """
        subject = subjects.build_request_subject(cluster, self._name, TOPIC)
        wait_s = RESPONSE_TIMEOUT_S + (IDLE_S if call.verb is _Verb.READ else 0.0)
        until_s = self._clock.monotonic() + retry_for_s
        try:
            sealed = self._sealing.seal(data, public_key, _build_context(subject, call, "ask"))
            packed = msgspec.msgpack.encode(msgspec.structs.replace(call, sealed=sealed))
            while True:
                try:
                    response = await self._requests.ask(subject, packed, timeout_s=wait_s)
                    return self._sealing.open(response, _build_context(subject, call, "answer"))
                except Unavailable as error:
                    if isinstance(error, Refused) or self._clock.monotonic() >= until_s:
                        raise
                await self._clock.sleep(RETRY_S)
        except (Unavailable, BadSeal) as error:
            raise NoAnswer(f"cluster {cluster} does not respond: {error}") from error

    async def _handle_request(self, subject: str, packed: bytes) -> bytes:
        """Handle a client's request to open, read, write or close an encrypted byte stream.

        The client sees any exception as `Unavailable`.
        """
        requester = subjects.get_request_sender(subject)
        call = msgspec.msgpack.decode(packed, type=_Call)
        data = self._sealing.open(call.sealed, _build_context(subject, call, "ask"))
        if call.verb is _Verb.OPEN:
            key = await find_public_key(self._log, requester)
            response = msgspec.msgpack.encode(_Opened(self._begin(requester, key, call.id, data)))
        elif (served := self._served.get((requester, call.id))) is None:
            raise Unavailable(f"the connection with id {call.id} was closed or never opened")
        else:
            key, response = served.key, await served.execute(call, data)
        return self._sealing.seal(response, key, _build_context(subject, call, "answer"))

    def _begin(self, requester: str, key: str, id: str, payload: bytes) -> str:
        """Start serving a byte stream for a cluster. Return "" on success, or why it is refused."""
        if self._open is None:
            raise Unavailable("this agent is shutting down")
        if Counter(cluster for cluster, _ in self._served)[requester] >= MAX_STREAMS:
            return (
                f"cluster {self._name}, where the pod runs, already serves {MAX_STREAMS} logs and "
                f"other connections to cluster {requester}: close some of them"
            )
        served = _ServerStream(key, self._open(requester, payload), self._clock)
        self._served[requester, id] = served
        served.on_end(lambda: self._served.pop((requester, id), None))
        return ""


class _ServerStream:
    """The server side of an encrypted byte stream, which closes itself if requests stop."""

    def __init__(self, key: str, opening: Awaitable[HttpExchange], clock: Clock) -> None:
        self.key = key
        self._clock = clock
        self._used_s = clock.monotonic()
        self._reading = asyncio.Lock()
        self._has_head = self._ended = False
        self._last_started: Counter[_Verb] = Counter()
        self._responses: dict[tuple[_Verb, int], asyncio.Task[bytes]] = {}
        self._exchange = asyncio.ensure_future(opening)
        self._watching = asyncio.create_task(self._watch())

    def on_end(self, callback: Callable[[], object]) -> None:
        """Register a callback to run after the stream has been closed."""
        self._watching.add_done_callback(lambda _: callback())

    async def end(self) -> None:
        """Close the connection, which makes all pending reads fail."""
        self._watching.cancel()
        await asyncio.wait({self._watching})

    async def execute(self, call: _Call, data: bytes) -> bytes:
        """Execute a read, write or close request once, and repeat its response for any retry."""
        self._used_s = self._clock.monotonic()
        verb, number = call.verb, call.number
        if verb is _Verb.CLOSE:
            await self.end()
            return b""
        if number > self._last_started[verb] + MAX_PIPELINED_READS:
            raise Unavailable(
                f"cannot execute {verb.name} request number {number} of a connection between "
                "agents: too many earlier requests have not arrived"
            )
        # Read requests are numbered, and they can arrive out of order. Each number must get the
        # chunk of data at that position in the stream. If read 5 arrives before read 4, this loop
        # therefore starts read 4 first and then read 5. Write requests are sent one at a time and
        # always arrive in order.
        while self._last_started[verb] < number:
            self._last_started[verb] += 1
            task = asyncio.create_task(self._read() if verb is _Verb.READ else self._write(data))
            # Retrieve the exception, so that asyncio does not log it if no request waits for it.
            task.add_done_callback(lambda done: done.cancelled() or done.exception())
            self._responses[verb, self._last_started[verb]] = task
            # Responses are kept in case the client retries a request. The client has at most
            # `MAX_PIPELINED_READS` requests in flight, so it has already received any older
            # response. Discard the response that has just become too old.
            self._responses.pop((verb, self._last_started[verb] - MAX_PIPELINED_READS), None)
        if (response := self._responses.get((verb, number))) is None:
            raise Unavailable(
                f"cannot repeat the response to {verb.name} request number {number} of a "
                "connection between agents: the retry arrived after the response was discarded"
            )
        # Use `asyncio.wait` instead of awaiting the task directly, so that the read or write
        # continues if this request is cancelled.
        await asyncio.wait({response})
        if response.cancelled():
            raise Unavailable("the connection to the pod was closed before the request completed")
        return response.result()

    async def _write(self, data: bytes) -> bytes:
        # Ignore data that the client sent before it learned that the stream had ended.
        if not self._ended:
            await (await asyncio.shield(self._exchange)).write(data)
        return b""

    async def _read(self) -> bytes:
        return msgspec.msgpack.encode(await self._read_next_part())

    async def _read_next_part(self) -> _Part:
        try:
            # Several read requests can wait for the `_reading` lock at the same time. An asyncio
            # lock is granted in FIFO order, so the requests get their data in the order of their
            # numbers.
            async with asyncio.timeout(IDLE_S), self._reading:
                if self._ended:
                    return _Part(ended=True)
                exchange = await asyncio.shield(self._exchange)
                if not self._has_head:
                    self._has_head = True
                    return _Part(head=exchange.response)
                data = await exchange.read()
        except TimeoutError:
            return _Part()
        self._ended = not data
        return _Part(data=data, ended=self._ended)

    async def _watch(self) -> None:
        """Close the connection when the stream is ended or the client stops sending requests."""
        try:
            while (left_s := self._used_s + ABANDON_AFTER_S - self._clock.monotonic()) > 0:
                await self._clock.sleep(left_s)
        finally:
            for task in self._responses.values():
                task.cancel()
            if not self._exchange.done():
                self._exchange.cancel()
            elif not self._exchange.cancelled() and self._exchange.exception() is None:
                await self._exchange.result().close()


class _ClientStream:
    """The client side of an encrypted byte stream between agents, as an `HttpExchange`."""

    response: HttpResponse

    def __init__(self, id: str, cluster: str, streams: SealedStreams, key: str) -> None:
        self._id = id
        self._cluster = cluster
        self._streams = streams
        self._key = key
        self._retry_for_s = 0.0
        self._counts: Counter[_Verb] = Counter()
        self._ahead = 1
        self._reads: deque[asyncio.Task[bytes]] = deque()
        self._ended = False

    async def begin(self, payload: bytes) -> None:
        """Open the byte stream, and wait for the status and headers of the HTTP response."""
        if opened := await self._call(_Verb.OPEN, payload):
            if refusal := msgspec.msgpack.decode(opened, type=_Opened).refusal:
                raise Refused(refusal)
            # A non-empty response to `OPEN` shows that the other agent runs a newer mcs version.
            # Such an agent recognizes a retried request and does not execute it twice, so enable
            # retries for this stream.
            self._retry_for_s = ABANDON_AFTER_S
        part = await self._read_part()
        while part.head is None:
            part = await self._read_part()
        self.response = part.head

    async def read(self) -> bytes:
        """Return the next chunk of data, or an empty result when the stream has ended."""
        while not self._ended:
            part = await self._read_part()
            self._ended = part.ended
            if part.data:
                # Data has arrived, so allow one more read request in flight, up to the limit. When
                # a read returns no data, the number is reset to one.
                self._ahead = min(self._ahead + 1, MAX_PIPELINED_READS)
                return part.data
            self._ahead = 1
        return b""

    async def write(self, data: bytes) -> None:
        """Send data, in chunks that fit into a NATS message."""
        for offset in range(0, len(data), PART_BYTES):
            await self._call(_Verb.WRITE, data[offset : offset + PART_BYTES])

    async def close(self) -> None:
        """Cancel the pending reads, and request that the server close the stream."""
        for task in self._reads:
            task.cancel()
        await asyncio.gather(*self._reads, return_exceptions=True)
        self._ended = True
        # Do not retry the close request. If it is lost, the server closes the idle stream after a
        # timeout.
        self._retry_for_s = 0.0
        with contextlib.suppress(NoAnswer):
            await self._call(_Verb.CLOSE)

    async def _read_part(self) -> _Part:
        while len(self._reads) < self._ahead:
            self._reads.append(asyncio.create_task(self._call(_Verb.READ)))
        # Shield the read request from cancellation. If the caller is cancelled, the request stays
        # in `_reads`, and the next call receives its data.
        data = await asyncio.shield(self._reads[0])
        self._reads.popleft()
        return msgspec.msgpack.decode(data, type=_Part)

    async def _call(self, verb: _Verb, data: bytes = b"") -> bytes:
        self._counts[verb] += 1
        call = _Call(self._id, verb, self._counts[verb])
        return await self._streams.send_stream_request(
            self._cluster, self._key, call, data, retry_for_s=self._retry_for_s
        )


def _build_context(subject: str, call: _Call, side: str) -> bytes:
    """Return the authenticated data for a message, so that it cannot be replayed elsewhere.

    It ties the message to its byte stream, its request number and its direction.

    Both agents must compute the same bytes, so the `side` values "ask" and "answer" must not
    change.
    """
    return f"{subject} {call.id} {call.verb} {call.number} {side}".encode()
