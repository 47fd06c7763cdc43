"""Tests that a consumer delivers only consecutive messages, and stops after a gap."""

import json

import pytest
from nats.aio.client import Client
from nats.aio.msg import Msg

from mcs.adapters.nats.consumer import WINDOW, PullConsumer
from mcs.errors import Unavailable
from mcs.ports import Stream


class FakeConnection:
    """A fake connection that records pull requests, or raises `Unavailable` if disconnected."""

    max_payload = 1024 * 1024

    def __init__(self):
        self.pulls = []
        self.connected = True

    async def publish(self, subject, data, *, reply=""):
        if not self.connected:
            raise Unavailable("cut")
        self.pulls.append(json.loads(data))


class Case:
    """A consumer under test, with the messages that it delivered and methods to feed it."""

    def __init__(self, *, subject="", after=0):
        self.connection = FakeConnection()
        self.delivered = []
        self.changes = 0
        self.consumer = PullConsumer(
            self.connection,
            Stream.DECISIONS,
            subject,
            after=after,
            verified=after,
            on_message=self.delivered.append,
            on_change=self.count_change,
        )

    def count_change(self):
        self.changes += 1

    async def message(self, sequence, number, *, pending=0, form="$JS.ACK.DECISIONS.c.1"):
        reply = f"{form}.{sequence}.{number}.1700000000000000001.{pending}"
        if form.count(".") > 4:
            reply += ".random"
        await self.consumer._receive(Msg(Client(), "mcs.dec.a.b", reply, b"data"))

    async def status(self, code, **headers):
        headers = {"Status": str(code)} | {k.replace("_", "-"): str(v) for k, v in headers.items()}
        await self.consumer._receive(Msg(Client(), "_INBOX.x", "", b"", headers))

    @property
    def sequences(self):
        return [message.sequence for message in self.delivered]


@pytest.mark.parametrize("form", ["$JS.ACK.DECISIONS.c.1", "$JS.ACK.hub.ACCOUNT.DECISIONS.c.1"])
async def test_both_formats_of_jetstream_ack_subjects_are_parsed(form):
    case = Case(after=4)
    await case.message(5, 1, form=form)
    assert [(m.sequence, m.time_ns) for m in case.delivered] == [(5, 1700000000000000001)]
    assert not case.consumer.broken


@pytest.mark.parametrize(
    ("subject", "messages", "delivered"),
    [
        ("", [(1, 1), (2, 2)], [1, 2]),
        ("", [(1, 1), (3, 2)], [1]),  # a gap in the stream
        ("", [(1, 1), (1, 1)], [1]),  # a duplicate
        ("", [(1, 1), (2, 3)], [1]),  # a message was lost
        ("x", [(4, 1), (9, 2)], [4, 9]),
        ("x", [(4, 1), (9, 3)], [4]),
        ("x", [(4, 1), (4, 2)], [4]),
    ],
)
async def test_a_nats_consumer_stops_delivering_when_a_message_arrives_out_of_sequence(
    subject, messages, delivered
):
    case = Case(subject=subject)
    for sequence, number in messages:
        await case.message(sequence, number)
    assert case.sequences == delivered
    assert bool(case.consumer.broken) is (len(delivered) < len(messages))


async def test_a_stopped_nats_consumer_delivers_no_more_messages():
    case = Case()
    case.consumer.stop("for a reason")
    case.consumer.stop("for another")
    await case.message(1, 1)
    assert (case.sequences, case.consumer.broken, case.changes) == ([], "for a reason", 1)


@pytest.mark.parametrize(
    ("subject", "last_consumer", "last_stream", "broken", "gap"),
    [
        ("", 1, 1, False, False),
        ("", 2, 2, True, False),
        ("", 1, 5, True, True),
        ("x", 1, 5, False, False),
        ("x", 2, 5, True, False),
    ],
)
async def test_a_nats_consumer_detects_lost_messages_from_a_jetstream_heartbeat(
    subject, last_consumer, last_stream, broken, gap
):
    case = Case(subject=subject)
    await case.message(1, 1)
    await case.status(100, Nats_Last_Consumer=last_consumer, Nats_Last_Stream=last_stream)
    assert bool(case.consumer.broken) is broken
    assert case.consumer.gap is gap
    if not broken:
        assert case.consumer.position == last_stream


async def test_a_new_pull_request_is_sent_when_the_previous_request_ends():
    case = Case()
    await case.consumer.pull(0, 0)
    assert [pull["batch"] for pull in case.connection.pulls] == [1000, 1000, 1000]
    assert case.consumer.pulls.outstanding_message_count == WINDOW
    await case.message(1, 1)
    for code in (408, 409, 404):
        await case.status(code, Nats_Pending_Messages=333, Nats_Pending_Bytes=0)
    assert (case.consumer.pulls.outstanding_message_count, case.changes, case.consumer.broken) == (
        WINDOW - 1000,
        3,
        "",
    )
    await case.consumer.pull(1, 4)
    # The free space is too small for another request.
    assert case.consumer.pulls.outstanding_message_count == WINDOW - 1000
    await case.consumer.pull(0, 0)
    assert case.consumer.pulls.outstanding_message_count == WINDOW


async def test_a_nats_consumer_sends_no_pull_request_while_its_buffer_is_full():
    case = Case()
    await case.consumer.pull(WINDOW, 0)
    await case.consumer.pull(0, 17 * 2**20)
    assert case.connection.pulls == []


@pytest.mark.parametrize("code", [409, 503, 423, 400])
async def test_a_nats_consumer_is_marked_broken_when_the_server_sends_an_error_status(code):
    case = Case()
    await case.status(code, Description="Consumer Deleted")
    assert str(code) in case.consumer.broken
    assert case.changes == 1


async def test_a_nats_consumer_is_marked_broken_if_it_pulls_while_disconnected():
    case = Case()
    case.connection.connected = False
    await case.consumer.pull(0, 0)
    assert case.consumer.broken == "cut"


async def test_a_nats_consumer_that_has_fallen_behind_does_not_mark_new_messages_as_verified():
    case = Case(subject="x", after=3)
    case.consumer.behind = False
    case.consumer.pulls.add(100)
    await case.message(4, 1, pending=0)
    assert (case.consumer.behind, case.consumer.verified) == (False, 4)
    await case.message(5, 2, pending=7)
    await case.message(6, 3, pending=0)
    assert (case.consumer.behind, case.consumer.verified) == (True, 4)
