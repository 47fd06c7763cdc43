"""The contract of `TcpNetwork` and `DuplexConnection`, for sockets, memory and the tunnel."""

import asyncio
import contextlib
import random
import socket
import sys

import pytest

from mcs.adapters.tcp import SystemTcpNetwork
from mcs.errors import BadSettings, Unavailable
from mcs.testing.tcp import MemoryTcpNetwork
from tests.tunnel.peers import Peers, read_all

pytestmark = pytest.mark.usefixtures("each_event_loop")

HOST = "127.0.0.1"
NETWORKS = {"sockets": lambda: SystemTcpNetwork(HOST), "memory": MemoryTcpNetwork}
IDLE_SERVER = """
import asyncio
from mcs.adapters.tcp import SystemTcpNetwork

async def accept(client, _address):
    await client.write(b"half of it")
    await asyncio.sleep(600)

async def main():
    async with SystemTcpNetwork("127.0.0.1").listen(0, accept) as port:
        print(port, flush=True)
        await asyncio.sleep(600)

asyncio.run(main())
"""


@pytest.fixture(params=NETWORKS)
def network(request):
    return NETWORKS[request.param]()


@pytest.fixture(params=["direct", "tunnel"])
def connect(request, network):
    """A context manager that yields a client connection to a server with the given handler."""

    @contextlib.asynccontextmanager
    async def connect(accept):
        async with asyncio.timeout(30), network.listen(0, accept) as port, Peers() as peers:
            if request.param == "direct":
                client = await network.connect(HOST, port)
            else:
                peers.start("b").add_handler("test", lambda *_: network.connect(HOST, port))
                client = await peers.start("a").open("b", "test", b"")
            try:
                yield client
            finally:
                await client.close()

    return connect


async def test_a_server_can_respond_after_the_client_has_finished_writing(connect):
    data = random.Random(1).randbytes(3_000_000)

    async def reverse(connection, address):
        await connection.write(address.encode() + (await read_all(connection))[::-1])

    async with connect(reverse) as client:
        await client.write(data)
        await client.finish_writing()

        assert await read_all(client) == HOST.encode() + data[::-1]


@pytest.mark.parametrize("failure", ["abort", "raise"])
async def test_a_reset_is_an_error_for_every_later_read(connect, failure):
    async def fail(connection, _):
        await connection.read()
        if failure == "raise":
            raise Unavailable("no backend")
        connection.abort()

    async with connect(fail) as client:
        await client.write(b"hello")
        for _ in range(2):
            with pytest.raises(Unavailable):
                await client.read()


@pytest.mark.parametrize("size", [1, 20_000])
async def test_a_waiting_reader_gets_a_reset_that_arrives_together_with_data(connect, size):
    async def accept(client, _address):
        await client.read()
        await client.write(bytes(size))
        client.abort()

    async with connect(accept) as client:
        await client.write(b"request")
        with pytest.raises(Unavailable):
            await read_all(client)


async def test_a_reset_that_a_write_has_noticed_is_no_clean_end_for_a_read(connect):
    async def fail(connection, _):
        await connection.read()
        connection.abort()

    async with connect(fail) as client:
        with pytest.raises(Unavailable):
            await client.write(bytes(50_000_000))
        with pytest.raises(Unavailable):
            await client.read()


async def test_aborting_fails_a_pending_read_and_a_pending_write(connect):
    async with connect(lambda *_: asyncio.Event().wait()) as client:
        pending = [
            asyncio.create_task(each) for each in (client.read(), client.write(bytes(10**8)))
        ]
        done, _ = await asyncio.wait(pending, timeout=0.1)
        assert not done

        client.abort()

        errors = await asyncio.gather(*pending, return_exceptions=True)
        assert [type(error) for error in errors] == [Unavailable, Unavailable]


async def test_a_cancelled_read_loses_no_data(connect):
    async def echo(connection, _):
        await connection.write(await connection.read())

    async with connect(echo) as client:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(client.read(), 0.01)
        await client.write(b"x")

        assert await read_all(client) == b"x"


async def test_closing_a_listener_resets_its_connections_and_refuses_new_ones(network):
    async def greet(connection, _):
        await connection.write(b"x")
        await asyncio.Event().wait()

    async with network.listen(0, greet) as port:
        client = await network.connect(HOST, port)
        await client.read()
        with pytest.raises(BadSettings, match=f"cannot listen on port {port}"):
            await network.listen(port, greet).__aenter__()

    with pytest.raises(Unavailable):
        await client.read()
    await client.close()
    with pytest.raises(Unavailable, match="Connection refused"):
        await network.connect(HOST, port)


async def test_the_clients_of_a_killed_process_get_a_reset():
    server = await asyncio.create_subprocess_exec(
        sys.executable, "-c", IDLE_SERVER, stdout=asyncio.subprocess.PIPE
    )
    try:
        client = await SystemTcpNetwork().connect(HOST, int(await server.stdout.readline()))
        assert await client.read() == b"half of it"
    finally:
        server.kill()
        await server.communicate()

    with pytest.raises(Unavailable, match="reset"):
        await client.read()
    await client.close()


async def test_a_listener_can_close_its_port_and_keep_its_connections(network):
    handlers = []

    async def echo(client, _address):
        handlers.append(asyncio.current_task())
        while data := await client.read():
            await client.write(data)

    async with network.listen(0, echo, keep_connections=True) as port:
        client = await network.connect(HOST, port)
        await client.write(b"before")
        assert await client.read() == b"before"

    with pytest.raises(Unavailable, match="refused"):
        await network.connect(HOST, port)
    await client.write(b"after")
    assert await client.read() == b"after"
    await client.close()
    await asyncio.gather(*handlers)


async def test_a_client_that_connects_as_the_port_opens_can_be_reset(monkeypatch):
    listen = socket.socket.listen

    def listen_and_connect(listener, backlog):
        listen(listener, backlog)
        client.connect(listener.getsockname())

    async def abort(connection, _address):
        connection.abort()

    monkeypatch.setattr(socket.socket, "listen", listen_and_connect)
    with socket.socket() as client:
        async with SystemTcpNetwork(HOST).listen(0, abort):
            with pytest.raises(ConnectionResetError):
                await asyncio.to_thread(client.recv, 1)
