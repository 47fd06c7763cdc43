"""The contract of `UdpNetwork`, for sockets and for memory."""

import asyncio
import socket

import pytest

from mcs.adapters.udp import SystemUdpNetwork
from mcs.errors import BadSettings, Unavailable
from mcs.testing.udp import MemoryUdpNetwork

pytestmark = pytest.mark.usefixtures("each_event_loop")

HOST = "127.0.0.1"


@pytest.fixture(params=[SystemUdpNetwork, MemoryUdpNetwork], ids=["sockets", "memory"])
def network(request):
    return request.param()


async def echo(request, address):
    return request + address.encode()


async def test_a_slow_request_does_not_delay_another_one(network):
    answered = asyncio.Event()

    async def respond(request, address):
        if request == b"slow":
            await answered.wait()
        answered.set()
        return await echo(request, address)

    async with asyncio.timeout(30), network.listen(0, respond) as port:
        requests = (network.exchange(HOST, port, each) for each in (b"slow", b"fast"))
        assert await asyncio.gather(*requests) == [b"slow127.0.0.1", b"fast127.0.0.1"]


async def test_a_port_is_refused_while_it_is_in_use_and_unreachable_afterwards(network):
    async with network.listen(0, echo) as port:
        with pytest.raises(BadSettings, match=f"UDP port {port}"):
            await network.listen(port, echo).__aenter__()

    with pytest.raises(Unavailable):
        await network.exchange(HOST, port, b"x")


@pytest.mark.parametrize("has_ipv6", {False, socket.has_dualstack_ipv6()})
async def test_a_response_comes_from_the_address_that_received_the_request(monkeypatch, has_ipv6):
    monkeypatch.setattr(socket, "has_dualstack_ipv6", lambda: has_ipv6)
    network = SystemUdpNetwork()

    async with asyncio.timeout(30), network.listen(0, echo) as port:
        # The client's socket accepts only datagrams from the address that it has sent to.
        assert await network.exchange("127.0.0.2", port, b"x") == b"x127.0.0.1"
