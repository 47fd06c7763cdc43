"""Tests that the filter delivers the tunnel's messages, and leaves all other bytes to nats-py."""

import asyncio
import contextlib
import itertools
import random
import socket
from types import SimpleNamespace

import pytest

from mcs.adapters.nats.message_filter import ImmediateReceiver, MessageFilter
from mcs.errors import Unavailable
from tests.attacks.federation import CLUSTERS, running_server
from tools.polling import eventually, retry

SIZES = (0, 1, 100, 32 * 1024, 100_000, 800_000)


def feed(message_filter, stream, piece_sizes):
    rest = memoryview(stream)
    while rest:
        buffer = message_filter.get_buffer(-1)
        size = min(len(buffer), len(rest), next(piece_sizes))
        assert size, "the buffer is full"
        buffer[:size], rest = rest[:size], rest[size:]
        message_filter.buffer_updated(size)


def create_filter(receive, forward):
    """Create a filter in which the subscription 1 has an `ImmediateReceiver`."""
    inner = SimpleNamespace(data_received=forward)
    receiver = ImmediateReceiver(lambda subject, data: receive(subject, bytes(data)))
    return MessageFilter(inner, {1: receiver}.get)


@pytest.mark.parametrize("seed", range(20))
def test_a_stream_is_divided_correctly_wherever_it_was_split(seed):
    rng, stream, expected_messages, expected_rest = random.Random(seed), [], [], []
    for _ in range(30):
        # The content looks like operations, and the subject is not valid UTF-8.
        data = (b"\r\nMSG a 1 2\r\nPING\r\n" * 50_000)[rng.randrange(9) :][: rng.choice(SIZES)]
        sid, reply = rng.choice((1, 11)), rng.choice((b"", b" ", b"_INBOX.1 "))
        start, headers = b"a.\xff\x0b %d %b" % (sid, reply), b"NATS/1.0\r\nA: b\r\n\r\n"
        plain = b"MSG %b%d\r\n%b\r\n" % (start, len(data), data)
        sizes = len(headers), len(headers + data)
        with_headers = b"HMSG %b%d %d\r\n%b\r\n" % (start, *sizes, headers + data)
        other = rng.choice((b"", b"PING\r\n", b"INFO {%b}\r\n" % (b" " * 70_000)))
        stream += [rng.choice((plain, with_headers)), other]
        expected_rest += stream[-1:] if sid == 1 else stream[-2:]
        expected_messages += [("a.\ufffd\x0b", data)] * (sid == 1)
    messages, rest = [], []

    message_filter = create_filter(lambda *message: messages.append(message), rest.append)
    feed(message_filter, b"".join(stream), iter(lambda: int(2 ** rng.uniform(0, 18)), 0))

    assert messages == expected_messages
    assert b"".join(rest) == b"".join(expected_rest)


@pytest.mark.parametrize("piece_size", [1, 100])
def test_a_failing_receiver_still_gets_later_messages(piece_size, caplog):
    numbers = []
    message_filter = create_filter(lambda _, data: numbers.append(int(data)), None)

    feed(message_filter, b"MSG a 1 1\r\nx\r\nMSG a 1 1\r\n7\r\n", itertools.repeat(piece_size))

    assert numbers == [7]
    assert "handling a message on subject a failed" in caplog.text


@pytest.mark.usefixtures("each_event_loop")
@pytest.mark.parametrize("method", ["close", "abort"])
async def test_the_filter_does_not_keep_an_ended_connection_open(method):
    loop, (own, peer) = asyncio.get_running_loop(), socket.socketpair()
    with peer:
        peer.setblocking(False)
        transport, inner = await loop.create_unix_connection(asyncio.Protocol, sock=own)
        message_filter = MessageFilter(inner, {}.get, transport.get_extra_info("socket"))
        transport.set_protocol(message_filter)

        getattr(transport, method)()

        assert await asyncio.wait_for(loop.sock_recv(peer, 1), 10) == b""


@pytest.mark.live
@pytest.mark.usefixtures("each_event_loop")
async def test_a_real_connection_is_filtered_again_after_a_restart_of_the_server(tmp_path):
    one, other = (member.name for member in CLUSTERS[:2])
    subject, received = f"mcs.ctl.{other}.{one}.", []
    async with contextlib.AsyncExitStack() as stack:
        nats = await stack.enter_async_context(running_server(tmp_path))
        sender, recipient = [await nats.connect(member) for member in CLUSTERS[:2]]
        await recipient.subscribe(f"{subject}frames", lambda _, data: received.append(data))
        await recipient.answer(f"{subject}echo", lambda _, data: asyncio.sleep(0, data))

        for restarts in range(2):
            if restarts:
                await nats.server.kill()
                await nats.server.start()
            await retry(lambda: sender.ask(f"{subject}echo"), ignoring=(Unavailable,))
            sent = [random.Random(seed).randbytes(size) for seed in range(3) for size in SIZES]
            for data in sent:
                await sender.publish(f"{subject}frames", data)

            # The response arrives after the messages, because a sender's messages keep their order.
            assert await sender.ask(f"{subject}echo", sent[-1], timeout_s=60) == sent[-1]
            assert received == sent
            await eventually(lambda: recipient.connection.client._transport.is_filtered)
            received.clear()
