"""Tests for encrypted requests between agents, using an in-memory log."""

import asyncio
import contextlib
import itertools

import pytest

from mcs.agent.sealed.requests import PART_BYTES, SealedRequests
from mcs.errors import Unavailable
from mcs.events import codec
from mcs.events.frames import ObservationFrame
from mcs.events.observations import ClusterJoined
from mcs.testing.event_log import MemoryBroker
from mcs.testing.sealing import PlainSealing
from tests.support.clocks import LeapingClock


class Members:
    """Clusters that joined, each with a connection of its own."""

    def __init__(self):
        self.broker = MemoryBroker(LeapingClock())
        self.ids = itertools.count()

    async def join(self, name, *, owner=""):
        sealing, connection = PlainSealing(owner or name), self.broker.connect()
        event = ClusterJoined(id=f"{name}-{next(self.ids)}", uid=name, key=sealing.renew())
        frame = ObservationFrame(cluster=name, channel="cluster", events=(event,))
        await connection.append([(f"mcs.obs.{name}.cluster", codec.encode(frame))])
        return self.member(name, sealing)

    def member(self, name, sealing):
        connection = self.broker.connect()
        return SealedRequests(
            name,
            log=connection,
            requests=connection,
            sealing=sealing,
            draw_id=lambda: f"q{next(self.ids)}",
        )


class Replays:
    """A connection that replays the first response for every later request."""

    def __init__(self, requests):
        self._requests, self._answer, self.count = requests, None, 0

    async def ask(self, *question, **options):
        self.count += 1
        self._answer = self._answer or await self._requests.ask(*question, **options)
        return self._answer


@contextlib.asynccontextmanager
async def answering(member, reply, topic="copies"):
    task = asyncio.create_task(member.answer(topic, reply))
    await asyncio.sleep(0)
    yield
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


async def echo(asker, question):
    return asker.encode() + b" " + question


@pytest.mark.parametrize("size", [0, 1, PART_BYTES, PART_BYTES + 1, 5 * PART_BYTES])
async def test_sealed_responses_of_any_size_arrive_complete(size):
    members = Members()
    asked, asker = await members.join("c1"), await members.join("c2")
    async with answering(asked, echo):
        answer = await asker.ask("c1", "copies", b"x" * size if size < PART_BYTES else b"?")
        assert answer.startswith(b"c2 ")

    async def large(_asker, _question):
        return bytes(size)

    async with answering(asked, large):
        assert await asker.ask("c1", "copies", b"") == bytes(size)


async def test_a_requester_that_impersonates_another_cluster_cannot_read_the_sealed_response():
    members = Members()
    asked = await members.join("c1")
    await members.join("c2")
    thief = members.member("c2", PlainSealing("thief"))
    async with answering(asked, echo):
        with pytest.raises(Unavailable, match="another agent"):
            await thief.ask("c1", "copies", b"?")


async def test_a_sealed_request_from_a_cluster_that_never_joined_gets_no_response():
    members = Members()
    asked = await members.join("c1")
    stranger = members.member("c9", PlainSealing("c9"))
    async with answering(asked, echo):
        with pytest.raises(Unavailable):
            await stranger.ask("c1", "copies", b"?")


async def test_responses_are_encrypted_for_the_newest_agent_of_a_cluster():
    members = Members()
    asked, old = await members.join("c1"), await members.join("c2", owner="old")
    new = await members.join("c2", owner="new")
    async with answering(asked, echo):
        assert await new.ask("c1", "copies", b"?") == b"c2 ?"
        with pytest.raises(Unavailable):
            await old.ask("c1", "copies", b"?")


async def test_a_client_that_impersonates_a_cluster_cannot_forge_a_sealed_response():
    members = Members()
    _, asker = await members.join("c1"), await members.join("c2")
    forger = members.member("c1", PlainSealing("forger"))
    async with answering(forger, echo):
        with pytest.raises(Unavailable):
            await asker.ask("c1", "copies", b"?")


async def test_a_sealed_response_cannot_be_replayed():
    members = Members()
    asked, asker = await members.join("c1"), await members.join("c2")
    asker._requests = requests = Replays(asker._requests)
    async with answering(asked, echo):
        assert await asker.ask("c1", "copies", b"?") == b"c2 ?"
        with pytest.raises(Unavailable):
            await asker.ask("c1", "copies", b"?")
    assert requests.count == 2


async def test_concurrent_requests_get_their_own_responses():
    members = Members()
    asked = await members.join("c1")
    askers = [await members.join(name) for name in ("c2", "c3")]

    async def large(asker, question):
        return (asker.encode() + question) * PART_BYTES

    async with answering(asked, large):
        questions = [(asker, bytes([65 + number])) for asker in askers for number in range(3)]
        answers = await asyncio.gather(*(each.ask("c1", "copies", q) for each, q in questions))
    assert [answer[:3] for answer in answers] == [b"c2A", b"c2B", b"c2C", b"c3A", b"c3B", b"c3C"]


async def test_a_missing_failed_or_malformed_response_raises_unavailable():
    members = Members()
    asked, asker = await members.join("c1"), await members.join("c2")
    with pytest.raises(Unavailable):
        await asker.ask("c1", "copies", b"?")

    async def fails(_asker, _question):
        raise ValueError("hunter2")

    async with answering(asked, fails):
        with pytest.raises(Unavailable) as failure:
            await asker.ask("c1", "copies", b"?")
    assert "hunter2" not in str(failure.value)

    async def garbage(_subject, _data):
        return b"\xc1"

    await members.broker.connect().answer("mcs.ctl.c1.>", garbage)
    with pytest.raises(Unavailable, match="malformed"):
        await asker.ask("c1", "copies", b"?")


async def test_a_sealed_response_above_the_size_limit_is_not_fetched():
    members = Members()
    _, asker = await members.join("c1"), await members.join("c2")
    asked = []

    async def endless(_subject, data):
        asked.append(data)
        return b"\x92\xcf" + (2**63 - 1).to_bytes(8) + b"\xc4\x00"

    await members.broker.connect().answer("mcs.ctl.c1.>", endless)
    with pytest.raises(Unavailable, match="too large"):
        await asker.ask("c1", "copies", b"?")
    assert len(asked) == 1
