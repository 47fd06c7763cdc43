"""Questions between agents whose answers are confidential, and may be larger than a NATS message.

Question and answer are sealed to the public keys with which the two clusters joined, as the log
shows them: no other member reads either. The question has a random text that the answer must be
bound to, so no other member can answer. The answer is sent in parts, each by a request of its own.
An answerer keeps one answer for each asker and topic, until the next question.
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
from mcs.log.joins import sealing_key
from mcs.ports import EventLog, Requests, Sealing
from mcs.runtime.control.responder import Reply, answer

T = TypeVar("T")

PART_BYTES: Final = 512 * 1024  # NATS accepts messages of 1 MiB
MAX_PARTS: Final = 64  # the asker has them all in memory
TIMEOUT_S: Final = 10.0  # the answerer may have to read many objects first


class _Request(msgspec.Struct, frozen=True, array_like=True):
    """Asks for one part of the answer. ``id`` identifies the question, which comes with part 0."""

    id: str
    part: Count
    question: bytes


class _Part(msgspec.Struct, frozen=True, array_like=True):
    """One part of the sealed answer, which has ``parts`` of them."""

    parts: Count
    data: bytes


class SealedRequests:
    """Asks other clusters in the name of cluster ``name``, and answers them."""

    def __init__(
        self,
        name: str,
        *,
        log: EventLog,
        requests: Requests,
        sealing: Sealing,
        draw_id: Callable[[], str],
    ) -> None:
        self._name = name
        self._log = log
        self._requests = requests
        self._sealing = sealing
        self._draw_id = draw_id
        self._asking: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._answers: dict[str, tuple[str, bytes]] = {}  # by subject: id of the question, answer
        self._replies: dict[str, Reply] = {}  # by topic

    async def ask(self, cluster: str, topic: str, question: bytes) -> bytes:
        """The answer of ``cluster``; questions to the same cluster and topic wait for each other.
        One to this cluster itself does not leave the process.

        Raises:
            NoAnswer: it does not answer, refuses, or sealed the answer to another agent.
            Unavailable: the log cannot be reached.
        """
        if cluster == self._name:
            if topic not in self._replies:
                raise NoAnswer("this agent does not answer yet")
            return await self._replies[topic](cluster, question)
        subject = subjects.control(cluster, self._name, topic)
        async with self._asking[subject]:
            id, proof = self._draw_id(), self._draw_id()
            sealed = await self._seal(cluster, msgspec.msgpack.encode((proof, question)), subject)
            first = await self._ask_part(subject, _Request(id, 0, sealed))
            if first.parts > MAX_PARTS:
                raise NoAnswer(f"the answer of {cluster} is too large")
            others = [
                await self._ask_part(subject, _Request(id, number, b""))
                for number in range(1, first.parts)
            ]
        answer = b"".join(part.data for part in (first, *others))
        try:
            return self._sealing.open(answer, proof.encode())
        except BadSeal as error:
            raise NoAnswer(f"{cluster} answered to another agent of {self._name}") from error

    async def answer(self, topic: str, reply: Reply) -> None:
        """Answer questions about ``topic``, until cancelled.

        Raises:
            Unavailable: there is no connection.
        """

        async def answer_part(asker: str, data: bytes) -> bytes:
            subject = subjects.control(self._name, asker, topic)
            request = msgspec.msgpack.decode(data, type=_Request)
            if request.part == 0:
                question = self._sealing.open(request.question, subject.encode())
                self._answers[subject] = request.id, await self._reply(asker, question, reply)
            id, sealed = self._answers.get(subject, ("", b""))
            if id != request.id:
                raise Unavailable("a newer question came, or this agent is a new one")
            at = request.part * PART_BYTES
            parts = max(1, -(-len(sealed) // PART_BYTES))
            if request.part == parts - 1:
                del self._answers[subject]
            return msgspec.msgpack.encode(_Part(parts, sealed[at : at + PART_BYTES]))

        self._replies[topic] = reply
        await answer(self._requests, self._name, topic, answer_part)

    async def _ask_part(self, subject: str, request: _Request) -> _Part:
        data = msgspec.msgpack.encode(request)
        try:
            answer = await self._requests.ask(subject, data, timeout_s=TIMEOUT_S)
            return msgspec.msgpack.decode(answer, type=_Part)
        except Unavailable as error:
            raise NoAnswer(str(error)) from error
        except msgspec.DecodeError as error:
            raise NoAnswer(f"{subject}: unreadable answer") from error

    async def _reply(self, asker: str, data: bytes, reply: Reply) -> bytes:
        """The sealed answer to a question."""
        proof, question = msgspec.msgpack.decode(data, type=tuple[str, bytes])
        return await self._seal(asker, await reply(asker, question), proof)

    async def _seal(self, cluster: str, data: bytes, context: str) -> bytes:
        """``data`` for the present agent of a cluster, as the log shows it. Raises Unavailable."""
        key = await sealing_key(self._log, cluster)
        try:
            return self._sealing.seal(data, key, context.encode())
        except BadSeal as error:
            raise NoAnswer(f"{cluster} has not joined with a key") from error


async def ask_each(
    sealed: SealedRequests,
    cluster: str,
    topic: str,
    questions: Sequence[Any],
    answers: msgspec.msgpack.Decoder[list[T]],
) -> list[T]:
    """The answers of ``cluster`` to a list of questions, one to each.

    Raises: as ``SealedRequests.ask``.
    """
    answer = await sealed.ask(cluster, topic, msgspec.msgpack.encode(questions))
    try:
        found = answers.decode(answer)
    except msgspec.DecodeError as error:
        raise NoAnswer("its answer is unreadable") from error
    if len(found) != len(questions):
        raise NoAnswer("its answer is incomplete")
    return found
