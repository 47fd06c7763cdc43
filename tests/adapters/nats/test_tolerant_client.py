"""Tests that the client survives invalid bytes and server errors, and closes promptly."""

import asyncio
import contextlib
import os
import signal
import socket
from urllib.parse import urlsplit

import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.adapters.nats.tolerant_client import ResilientNatsClient
from mcs.errors import LogError, TooLarge
from mcs.ports import Stream
from mcs.testing.nats_server import embedded_server
from tools.polling import eventually
from tools.servers.partitionable_link import PartitionableLink

LINES = {
    "subject": b"PUB mcs.obs.c1.\xff\xfe 2\r\n{}\r\n",
    "status": b"HPUB mcs.obs.c1.proxy 18 20\r\nNATS/1.0 404 \xff\r\n\r\n{}\r\n",
    "header": b"HPUB mcs.obs.c1.proxy 20 22\r\nNATS/1.0\r\nA: \xff\xff\xff\r\n\r\n{}\r\n",
    "controls": b"HPUB mcs.obs.c1.proxy 29 31\r\nNATS/1.0 409 Consumer Del\r\n\r\n{}\r\n",
}


@pytest.mark.live
@pytest.mark.parametrize("line", LINES.values(), ids=LINES)
async def test_a_malformed_nats_message_does_not_stop_the_client_from_reading(tmp_path, line):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        parts = urlsplit(server.url)
        with socket.create_connection((parts.hostname, parts.port)) as intruder:
            intruder.sendall(b'CONNECT {"verbose":false,"pedantic":false,"headers":true}\r\n')
            intruder.sendall(line)
            await eventually(lambda: log.info(Stream.OBSERVATIONS), accept=lambda info: info.last)
        await log.append([("mcs.obs.c1.proxy", b"after")])

        reader = await log.read(Stream.OBSERVATIONS)
        found = []
        async with asyncio.timeout(60):
            while len(found) < 2:
                found += await reader.next()
        await log.close()

    assert [stored.data for stored in found] == [b"{}", b"after"]
    assert all(stored.subject.encode() for stored in found)


async def test_closing_the_nats_client_stops_a_reconnect_task_that_ignored_its_cancellation():
    async def reconnect():
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        await asyncio.Event().wait()

    client = ResilientNatsClient()
    client._reconnection_task = asyncio.create_task(reconnect())
    await asyncio.sleep(0)
    await client.close()

    assert client._reconnection_task.done()


@pytest.mark.live
async def test_a_client_reconnects_after_a_server_error(tmp_path):
    conf = tmp_path / "nats.conf"
    conf.write_text("max_payload: 100000\njetstream { store_dir: js }\n")
    async with embedded_server(tmp_path / "store", config=conf) as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        conf.write_text("max_payload: 50000\njetstream { store_dir: js }\n")
        os.kill(server.pid, signal.SIGHUP)
        large, small = ([("mcs.obs.c1.proxy", bytes(size))] for size in (80_000, 10))
        async with asyncio.timeout(30):
            # Repeat until the server has reloaded its configuration and disconnects the client.
            while not log.disconnects:
                with contextlib.suppress(LogError):
                    await log.append(large)
            await log.connection.connected.wait()
        with pytest.raises(TooLarge):
            await log.append(large)
        assert await log.append(small)
        await log.close()


async def test_a_reconnect_that_fails_unexpectedly_is_repeated(monkeypatch):
    client, attempts = ResilientNatsClient(), []

    async def fail(self):
        attempts.append(len(attempts))
        match attempts[-1]:
            case 0:
                raise RuntimeError("readline() called while another coroutine is already waiting")
            case 1:
                # nats-py returns early if it mistakes another task's cancellation for its own.
                return
            case _:
                self._status = ResilientNatsClient.CONNECTED

    monkeypatch.setattr("nats.aio.client.Client._attempt_reconnect", fail)
    monkeypatch.setattr("mcs.adapters.nats.tolerant_client._CLOSE_S", 0.0)
    await asyncio.wait_for(client._attempt_reconnect(), 60)

    assert client.is_connected
    assert attempts == [0, 1, 2]


@pytest.mark.live
async def test_the_nats_client_closes_even_if_a_task_that_waited_for_it_to_close_was_cancelled(
    tmp_path,
):
    async with embedded_server(tmp_path) as server:
        client = ResilientNatsClient()
        await client.connect(server.url)
        waiting = asyncio.create_task(client._transport.wait_closed())
        await asyncio.sleep(0)
        waiting.cancel()
        await asyncio.wait({waiting})
        await client.close()
    assert client.is_closed


async def test_close_succeeds_while_writes_to_an_unresponsive_server_are_blocked(tmp_path):
    async with embedded_server(tmp_path) as server, PartitionableLink(server.port) as link:
        log = await connect(f"nats://127.0.0.1:{link.port}")
        link.silence()
        # Publish more data than all buffers along the way can hold.
        for _ in range(50):
            await log.connection.publish("x", bytes(900_000))
        async with asyncio.timeout(15):
            await log.close()
