"""Tests that a client switches servers after repeated timeouts of JetStream requests."""

import asyncio

import pytest
from nats.aio.msg import Msg

from mcs.adapters.nats.connection import NatsConnection
from mcs.errors import Uncertain

ASKED = "$JS.API.STREAM.INFO.DECISIONS"


class Client:
    """A fake client that knows two servers. Its server responds while `answers` is true."""

    servers = ("a", "b")
    is_connected = True

    def __init__(self):
        self.answers = True
        self.left = 0

    async def publish(self, subject, data, *, reply, headers):
        if self.answers:
            await self.connection._receive_reply(Msg(self, reply, "", b"{}"))

    async def force_reconnect(self):
        self.left += 1


@pytest.mark.parametrize(("subject", "left"), [(ASKED, 1), ("mcs.ctl.c1.c2.usage", 0)])
async def test_repeated_jetstream_timeouts_cause_a_switch_to_another_server(subject, left):
    client = Client()
    client.connection = connection = NatsConnection(client, "nats://a", request_timeout_s=0.01)
    for client.answers in (True, False, True, False):
        if client.answers:
            await connection.request(subject)
        else:
            with pytest.raises(Uncertain):
                await connection.request(subject)

    assert client.left == left


async def test_a_single_timeout_does_not_cause_a_switch_to_another_server():
    client = Client()
    client.connection = connection = NatsConnection(client, "nats://a", request_timeout_s=0.01)
    client.answers = False
    with pytest.raises(Uncertain):
        await connection.request(ASKED)
    client.answers = True
    await asyncio.gather(*(connection.request(ASKED) for _ in range(3)))

    assert client.left == 0
