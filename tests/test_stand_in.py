"""The program of a stand-in pod, with real sockets and a fake relay."""

import ast
import asyncio
import contextlib
import json
import socket
import struct
import sys
from pathlib import Path

import pytest

from mcs import stand_in
from mcs.networking.stand_ins import build_stand_in_command
from tools.polling import eventually
from tools.process.free_ports import reserve_port

HOST = "127.0.0.1"


class FakeRelay:
    """A relay that hands the test each connection from the stand-in."""

    def __init__(self, ports):
        self.port, self.readiness_port, *self.ports = ports
        self.subscriptions, self.connections = asyncio.Queue(), asyncio.Queue()
        self.writers = []
        self.subscription = None

    async def accept(self, reader, writer):
        self.writers.append(writer)
        greeting = json.loads(await reader.readline())
        queue = self.connections if "port" in greeting else self.subscriptions
        queue.put_nowait((greeting, reader, writer))

    async def instruct(self, ports, problem="", **more):
        if self.subscription is None:
            *_, self.subscription = await self.subscriptions.get()
        self.subscription.write(
            json.dumps({"ports": ports, "problem": problem, **more}).encode() + b"\n"
        )
        await eventually(lambda: is_open(self.readiness_port) != bool(problem))

    async def connect_client(self):
        """Return the reader and writer of a new client, followed by those of the relay."""
        client = await asyncio.open_connection(HOST, self.ports[0])
        self.writers.append(client[1])
        greeting, *relay = await self.connections.get()
        assert greeting == {"uid": "u", "port": self.ports[0], "client": HOST}
        return client, relay


def is_open(port):
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0


def reset(writer):
    linger = struct.pack("ii", 1, 0)
    writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
    writer.transport.abort()


@contextlib.asynccontextmanager
async def run_relay():
    leases = [reserve_port() for _ in range(4)]
    relay = FakeRelay([lease.port for lease in leases])
    relay.server = await asyncio.start_server(relay.accept, HOST, relay.port)
    try:
        yield relay
    finally:
        relay.server.close()
        for writer in relay.writers:
            writer.transport.abort()
        await asyncio.sleep(0)
        for lease in leases:
            lease.release()


@contextlib.asynccontextmanager
async def run_stand_in():
    async with run_relay() as relay:
        relay.stopping = asyncio.Event()
        server = stand_in.StandInServer((HOST, relay.port), relay.readiness_port, "u", HOST)
        relay.stand_in = asyncio.create_task(server.run(relay.stopping))
        try:
            await relay.instruct(relay.ports[:1])
            yield relay
        finally:
            relay.stand_in.cancel()
            await asyncio.wait([relay.stand_in])


def test_the_program_imports_only_the_standard_library():
    for path in Path(stand_in.__file__), Path(stand_in.__file__).with_name("__init__.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Import | ast.ImportFrom):
                name = getattr(node, "module", None) or node.names[0].name
                assert name.partition(".")[0] in sys.stdlib_module_names


@pytest.mark.parametrize("first", [0, 1], ids=["client", "pod"])
async def test_one_end_can_half_close_and_still_receive_a_large_response(first):
    async with run_stand_in() as relay:
        ends = await relay.connect_client()
        (early_reader, early_writer), (late_reader, late_writer) = ends[first], ends[1 - first]

        early_writer.write(b"request")
        early_writer.write_eof()
        assert await late_reader.read() == b"request"
        late_writer.write(bytes(5_000_000))
        late_writer.write_eof()

        assert await early_reader.read() == bytes(5_000_000)


@pytest.mark.parametrize("is_writing", [False, True])
@pytest.mark.parametrize("broken", [0, 1], ids=["client", "pod"])
async def test_a_reset_of_one_end_never_looks_like_a_clean_end(broken, is_writing):
    async with run_stand_in() as relay:
        ends = await relay.connect_client()
        reader, writer = ends[1 - broken]
        if is_writing:
            writer.write(bytes(20_000_000))

        reset(ends[broken][1])

        with pytest.raises(ConnectionError):
            await reader.read()


async def test_ports_and_readiness_follow_the_relay_without_breaking_connections(capsys):
    async with run_stand_in() as relay:
        (reader, _), (_, pod) = await relay.connect_client()

        await relay.instruct(relay.ports[1:], "a cause")

        assert [is_open(port) for port in relay.ports] == [False, True]
        assert capsys.readouterr().out.endswith("unreachable: a cause\n")
        pod.write(b"a")
        assert await reader.read(1) == b"a"


async def test_the_stand_in_is_not_ready_without_a_relay_and_subscribes_again(capsys, monkeypatch):
    monkeypatch.setattr(stand_in, "FAILOVER_S", 0.2)
    async with run_stand_in() as relay:
        relay.server.close()
        reset(relay.subscription)
        await eventually(lambda: not is_open(relay.readiness_port))
        assert "Check that the Deployment mcs-relay runs" in capsys.readouterr().out

        relay.server = await asyncio.start_server(relay.accept, HOST, relay.port)
        relay.subscription = None
        await relay.instruct(relay.ports)


async def test_the_stand_in_stays_ready_if_another_replica_takes_over_its_subscription(capsys):
    async with run_stand_in() as relay:
        reset(relay.subscription)
        relay.subscription = None

        await relay.instruct(relay.ports)

        assert "unreachable" not in capsys.readouterr().out


async def test_a_stopping_stand_in_accepts_connections_and_waits_for_their_end(monkeypatch):
    monkeypatch.setattr(stand_in, "IDLE_EXIT_S", 0.05)
    async with run_stand_in() as relay:
        first = await relay.connect_client()
        relay.stopping.set()
        await asyncio.wait([relay.stand_in], timeout=0.3)
        second = await relay.connect_client()

        for _, writer in (*first, *second):
            writer.write_eof()

        await relay.stand_in


@pytest.mark.parametrize("end", ["replacement", "lost relay"])
async def test_a_stopping_stand_in_serves_for_as_long_as_it_is_needed(monkeypatch, end):
    for name in "IDLE_EXIT_S", "DRAIN_S", "FAILOVER_S":
        monkeypatch.setattr(stand_in, name, 0.05)
    async with run_stand_in() as relay:
        # Make the stand-in unready first, so that the second `instruct` waits for a visible change.
        await relay.instruct(relay.ports, "a problem")
        await relay.instruct(relay.ports, needed=True)
        relay.stopping.set()
        await asyncio.wait([relay.stand_in], timeout=0.3)
        (reader, _), _ = await relay.connect_client()

        if end == "replacement":
            await relay.instruct(relay.ports)
        else:
            relay.server.close()
            reset(relay.subscription)

        await relay.stand_in
        with pytest.raises(ConnectionResetError):
            await reader.read()


@pytest.mark.parametrize("iterations", range(6))
async def test_a_stand_in_exits_even_if_an_instruction_arrives_at_that_moment(iterations):
    async with run_stand_in() as relay:
        relay.subscription.write(b"{}\n")
        for _ in range(iterations):
            await asyncio.sleep(0)

        relay.stand_in.cancel()

        await eventually(relay.stand_in.done, timeout_s=10)


async def test_the_command_of_the_manifest_runs_and_a_killed_stand_in_resets_its_connections():
    async with run_relay() as relay:
        python, *options, _, _, _, _ = build_stand_in_command("mcs-system")
        arguments = [HOST, str(relay.port), str(relay.readiness_port), "u"]
        process = await asyncio.create_subprocess_exec(
            Path(sys.executable).with_name(python), *options, *arguments
        )
        try:
            await relay.instruct(relay.ports)
            ends = await relay.connect_client()
        finally:
            process.kill()
            await process.wait()

        for reader, _ in ends:
            with pytest.raises(ConnectionResetError):
                await reader.read()
