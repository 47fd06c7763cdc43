"""Long answers between agents, and connections in both directions, over requests.

The asker takes each part of a stream by a request of its own, so it decides how fast the stream
flows: a slow reader delays no other, and a fast one has several requests on their way. A request
without news is answered after some seconds. All parts are sealed to the two agents (see
``mcs.ports.Sealing``), and nothing is stored.

Requests are numbered, and what one asks for is done once. So the asker repeats a request that gets
no answer: a stream outlives a short silence of the network, and then goes on where it was. What
ends it otherwise is an error, never its end.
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
from mcs.log.joins import sealing_key
from mcs.ports import Clock, EventLog, Exchange, HttpResponse, Requests, Sealing

TOPIC: Final = "streams"
IDLE_S: Final = 10.0  # then a request without news is answered
ANSWER_S: Final = 4.0  # for everything else; kubectl's users should not wait longer than 5 s
RETRY_S: Final = 0.5  # before a request is repeated
LOST_S: Final = 60.0  # without an answer, or a request; a cluster is lost after 40 s by default
MAX_AHEAD: Final = 4  # requests on their way while data flows
MAX_STREAMS: Final = 512  # of one asker; each is a connection to the API server
PART_BYTES: Final = 512 * 1024  # NATS accepts messages of 1 MiB

Open = Callable[[str, bytes], Awaitable[Exchange]]
"""Opens what a cluster asks for. It decides what that cluster may have."""

_logger = logging.getLogger(__name__)


class _Verb(IntEnum):
    OPEN = 0
    READ = 1
    WRITE = 2
    CLOSE = 3


class _Call(msgspec.Struct, frozen=True, array_like=True):
    """One request about stream ``id``; ``number`` counts those of each verb."""

    id: str
    verb: _Verb
    number: Count
    sealed: bytes = b""


class _Part(msgspec.Struct, frozen=True, array_like=True):
    """What a read gives: first the head of the response, then parts of its body; nothing if there
    is no news.
    """

    head: HttpResponse | None = None
    data: bytes = b""
    ended: bool = False


class _Opened(msgspec.Struct, frozen=True, array_like=True):
    """The answer to ``OPEN``. That of older agents is empty: they do a repeated request again."""

    refusal: str = ""


class SealedStreams:
    """Opens streams in other clusters in the name of cluster ``name``, and serves those of others.

    ``requests`` should be a connection of its own: what flows here must not delay the log.
    """

    def __init__(
        self,
        name: str,
        *,
        log: EventLog,
        requests: Requests,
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
        self._open: Open | None = None
        self._served: dict[tuple[str, str], _Served] = {}  # by asker and id

    async def open(self, cluster: str, question: bytes) -> Exchange:
        """What ``cluster`` answers. One to this cluster itself does not leave the process.

        Raises:
            Refused: it has a reason not to.
            NoAnswer: it does not answer in time.
            Unavailable: the log cannot be reached.
        """
        if cluster == self._name:
            if self._open is None:
                raise NoAnswer("this agent does not answer yet")
            return await self._open(cluster, question)
        until_s = self._clock.monotonic() + ANSWER_S
        while True:
            key = await sealing_key(self._log, cluster)
            stream = _Asked(self._draw_id(), cluster, self, key)
            try:
                await stream.begin(question)
            except NoAnswer as error:
                restarts = isinstance(error.__cause__, NoResponders)
                if not restarts or self._clock.monotonic() >= until_s:
                    raise
                await self._clock.sleep(RETRY_S)
            else:
                return stream

    async def serve(self, open: Open) -> None:
        """Open what other clusters ask for, until cancelled. Raises Unavailable."""
        self._open = open
        stop = await self._requests.answer(subjects.control(self._name, "*", TOPIC), self._answer)
        try:
            await asyncio.get_running_loop().create_future()
        finally:
            self._open = None
            await asyncio.gather(*(served.end() for served in list(self._served.values())))
            await stop()  # last: askers that wait for news hear of the end

    async def call(
        self, cluster: str, key: str, call: _Call, data: bytes, *, patience_s: float
    ) -> bytes:
        """The opened answer to a request about a stream, which is repeated for ``patience_s``.
        Raises NoAnswer.
        """
        subject = subjects.control(cluster, self._name, TOPIC)
        wait_s = ANSWER_S + (IDLE_S if call.verb is _Verb.READ else 0.0)
        until_s = self._clock.monotonic() + patience_s
        try:
            sealed = self._sealing.seal(data, key, _context(subject, call, "ask"))
            packed = msgspec.msgpack.encode(msgspec.structs.replace(call, sealed=sealed))
            while True:
                try:
                    answer = await self._requests.ask(subject, packed, timeout_s=wait_s)
                    return self._sealing.open(answer, _context(subject, call, "answer"))
                except Unavailable as error:
                    if isinstance(error, Refused) or self._clock.monotonic() >= until_s:
                        raise
                await self._clock.sleep(RETRY_S)
        except (Unavailable, BadSeal) as error:
            raise NoAnswer(f"cluster {cluster} does not answer: {error}") from error

    async def _answer(self, subject: str, packed: bytes) -> bytes:
        """Answer one request; errors reach the asker as ``Unavailable``."""
        asker = subjects.asker(subject)
        call = msgspec.msgpack.decode(packed, type=_Call)
        data = self._sealing.open(call.sealed, _context(subject, call, "ask"))
        if call.verb is _Verb.OPEN:
            key = await sealing_key(self._log, asker)
            answer = msgspec.msgpack.encode(_Opened(self._begin(asker, key, call.id, data)))
        elif (served := self._served.get((asker, call.id))) is None:
            raise Unavailable("there is no such stream")
        else:
            key, answer = served.key, await served.do(call, data)
        return self._sealing.seal(answer, key, _context(subject, call, "answer"))

    def _begin(self, asker: str, key: str, id: str, question: bytes) -> str:
        """Open a stream; returns why not."""
        if self._open is None:
            raise Unavailable("this agent stops")
        if Counter(each for each, _ in self._served)[asker] >= MAX_STREAMS:
            return (
                f"cluster {self._name}, where the pod runs, already serves {MAX_STREAMS} logs and "
                f"other connections to cluster {asker}: end some of them"
            )
        served = _Served(key, self._open(asker, question), self._clock)
        self._served[asker, id] = served
        served.on_end(lambda: self._served.pop((asker, id), None))
        return ""


class _Served:
    """A stream that another cluster reads. It ends when no request comes any more."""

    def __init__(self, key: str, opening: Awaitable[Exchange], clock: Clock) -> None:
        self.key = key
        self._clock = clock
        self._used_s = clock.monotonic()
        self._reading = asyncio.Lock()
        self._has_head = self._ended = False
        self._begun: Counter[_Verb] = Counter()
        self._answers: dict[tuple[_Verb, int], asyncio.Task[bytes]] = {}
        self._exchange = asyncio.ensure_future(opening)
        self._watching = asyncio.create_task(self._watch())

    def on_end(self, callback: Callable[[], object]) -> None:
        self._watching.add_done_callback(lambda _: callback())

    async def end(self) -> None:
        """Close the connection; requests that wait for news fail."""
        self._watching.cancel()
        await asyncio.wait({self._watching})

    async def do(self, call: _Call, data: bytes) -> bytes:
        """Read, write or close; a repeated request gets the answer of the first."""
        self._used_s = self._clock.monotonic()
        verb, number = call.verb, call.number
        if verb is _Verb.CLOSE:
            await self.end()
            return b""
        if number > self._begun[verb] + MAX_AHEAD:
            raise Unavailable("requests are missing")
        while self._begun[verb] < number:  # more than once: this one overtook others
            self._begun[verb] += 1
            each = asyncio.create_task(self._read() if verb is _Verb.READ else self._write(data))
            each.add_done_callback(lambda task: task.cancelled() or task.exception())
            self._answers[verb, self._begun[verb]] = each
            self._answers.pop((verb, self._begun[verb] - MAX_AHEAD), None)  # it has arrived
        if (answer := self._answers.get((verb, number))) is None:
            raise Unavailable("that part was taken")
        await asyncio.wait({answer})  # it goes on if this request is cancelled
        if answer.cancelled():
            raise Unavailable("the stream was closed")
        return answer.result()

    async def _write(self, data: bytes) -> bytes:
        if not self._ended:  # else it was sent before the asker knew of the end
            await (await asyncio.shield(self._exchange)).write(data)
        return b""

    async def _read(self) -> bytes:
        return msgspec.msgpack.encode(await self._next())

    async def _next(self) -> _Part:
        try:
            # The lock is fair: the parts are in the order of the requests.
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
        """Close the connection when the stream ends, or after a while without requests."""
        try:
            while (left_s := self._used_s + LOST_S - self._clock.monotonic()) > 0:
                await self._clock.sleep(left_s)
        finally:
            for each in self._answers.values():
                each.cancel()
            if not self._exchange.done():
                self._exchange.cancel()
            elif not self._exchange.cancelled() and self._exchange.exception() is None:
                await self._exchange.result().close()


class _Asked:
    """A stream that another cluster serves; an ``Exchange``."""

    response: HttpResponse

    def __init__(self, id: str, cluster: str, streams: SealedStreams, key: str) -> None:
        self._id = id
        self._cluster = cluster
        self._streams = streams
        self._key = key
        self._patience_s = 0.0
        self._counts: Counter[_Verb] = Counter()
        self._ahead = 1
        self._reads: deque[asyncio.Task[bytes]] = deque()
        self._ended = False

    async def begin(self, question: bytes) -> None:
        """Open the stream, and wait for the head of its response."""
        if opened := await self._call(_Verb.OPEN, question):
            if refusal := msgspec.msgpack.decode(opened, type=_Opened).refusal:
                raise Refused(refusal)
            self._patience_s = LOST_S
        part = await self._part()
        while part.head is None:
            part = await self._part()
        self.response = part.head

    async def read(self) -> bytes:
        """See ``mcs.ports.Connection.read``."""
        while not self._ended:
            part = await self._part()
            self._ended = part.ended
            if part.data:
                self._ahead = min(self._ahead + 1, MAX_AHEAD)
                return part.data
            self._ahead = 1
        return b""

    async def write(self, data: bytes) -> None:
        """See ``mcs.ports.Connection.write``."""
        for at in range(0, len(data), PART_BYTES):
            await self._call(_Verb.WRITE, data[at : at + PART_BYTES])

    async def close(self) -> None:
        """See ``mcs.ports.Connection.close``."""
        for task in self._reads:
            task.cancel()
        await asyncio.gather(*self._reads, return_exceptions=True)
        self._ended = True
        self._patience_s = 0.0  # without requests it ends, too
        with contextlib.suppress(NoAnswer):
            await self._call(_Verb.CLOSE)

    async def _part(self) -> _Part:
        while len(self._reads) < self._ahead:
            self._reads.append(asyncio.create_task(self._call(_Verb.READ)))
        data = await asyncio.shield(self._reads[0])  # a cancelled read leaves it for the next one
        self._reads.popleft()
        return msgspec.msgpack.decode(data, type=_Part)

    async def _call(self, verb: _Verb, data: bytes = b"") -> bytes:
        self._counts[verb] += 1
        call = _Call(self._id, verb, self._counts[verb])
        return await self._streams.call(
            self._cluster, self._key, call, data, patience_s=self._patience_s
        )


def _context(subject: str, call: _Call, side: str) -> bytes:
    """Binds a sealed part to its stream, direction and place."""
    return f"{subject} {call.id} {call.verb} {call.number} {side}".encode()
