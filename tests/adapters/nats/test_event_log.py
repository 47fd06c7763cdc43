"""Tests for authentication, and for the log on a server that is killed, paused or restarted."""

import asyncio
import base64
import socket

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from mcs.adapters.nats import consumer_api
from mcs.adapters.nats.credentials import NatsCredentials, build_connect_options
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.errors import AppendRejected, BadSettings, LogError, Unavailable, Uncertain
from mcs.ports import Stream
from mcs.testing.nats_server import embedded_server
from tools.polling import eventually
from tools.process.free_ports import reserve_port

pytestmark = pytest.mark.live

OBS, DEC = Stream.OBSERVATIONS, Stream.DECISIONS
SOON_S = 60.0


async def connected(server, **options):
    log = await connect(server.url, **options)
    await create_or_validate_streams(log)
    return log


async def connected_with_timeout(server, request_timeout_s):
    """Connect and create the streams, then set a short request timeout."""
    log = await connected(server)
    log.connection.request_timeout_s = request_timeout_s
    return log


async def when_connected(log):
    async with asyncio.timeout(SOON_S):
        await log.connection.connected.wait()


async def settled_append(log, data, last):
    """Append a message with an expected last sequence, retrying until it is stored once."""
    while True:
        try:
            return await log.append([("mcs.dec.a.b", data)], expected_last=last)
        except AppendRejected:
            # An earlier attempt was stored, but its acknowledgement was lost.
            stored = await log.get(DEC, last + 1)
            assert stored is not None
            assert stored.data == data
            return last + 1
        except (Uncertain, Unavailable):
            await when_connected(log)


async def test_each_message_is_stored_exactly_once_even_if_the_nats_server_is_killed(tmp_path):
    async with embedded_server(tmp_path, port=reserve_port().port) as server:
        log = await connected(server)
        halves = asyncio.Event()

        async def append_all():
            last = 0
            for number in range(1, 601):
                last = await settled_append(log, str(number).encode(), last)
                assert last == number
                if number % 200 == 100:
                    halves.set()

        appending = asyncio.create_task(append_all())
        for _ in range(3):
            async with asyncio.timeout(SOON_S):
                await halves.wait()
            halves.clear()
            await server.kill()
            await server.start()
        async with asyncio.timeout(SOON_S):
            await appending
        reader = await log.read(DEC)
        found = []
        while len(found) < 600:
            found += await reader.next(timeout_s=SOON_S)
        assert [int(m.data) for m in found] == list(range(1, 601))
        await log.close()


async def test_an_append_that_nats_does_not_acknowledge_raises_the_uncertain_error(
    tmp_path,
):
    async with embedded_server(tmp_path) as server:
        log = await connected_with_timeout(server, 0.3)
        server.pause()
        for messages in ([("mcs.dec.a.b", b"1")], [("mcs.dec.a.b", b"2"), ("mcs.dec.a.b", b"3")]):
            with pytest.raises(Uncertain):
                await log.append(messages)
        server.resume()
        log.connection.request_timeout_s = SOON_S
        reader = await log.read(DEC)
        found = []
        while len(found) < 3:
            found += await reader.next(timeout_s=SOON_S)
        assert [m.data for m in found] == [b"1", b"2", b"3"]
        # A retry with the old expected sequence must not store a duplicate.
        with pytest.raises(AppendRejected) as rejected:
            await log.append([("mcs.dec.a.b", b"1")], expected_last=0)
        assert rejected.value.actual == 3
        await log.close()


async def test_a_lost_connection_fails_a_pending_append_immediately(tmp_path):
    async with embedded_server(tmp_path) as server:
        log = await connected(server, request_timeout_s=100 * SOON_S)
        server.pause()
        appending = asyncio.create_task(log.append([("mcs.dec.a.b", b"1")]))
        await asyncio.sleep(0)
        await server.kill()
        async with asyncio.timeout(SOON_S):
            with pytest.raises((Uncertain, Unavailable)):
                await appending
            with pytest.raises(Unavailable):
                await log.append([("mcs.dec.a.b", b"1")])
        await log.close()


async def test_a_publish_that_was_buffered_when_the_connection_broke_is_not_sent_after_reconnecting(
    tmp_path,
):
    async with embedded_server(tmp_path, port=reserve_port().port) as server:
        log = await connected(server)
        late = b"PUB mcs.dec.a.b 4\r\nlate\r\n"
        # Simulate a publish that was still in the buffer when the connection broke.
        log.connection.client._pending.append(late)
        log.connection.client._pending_data_size += len(late)
        await server.kill()
        await eventually(lambda: not log.connection.connected.is_set(), interval_s=0)
        with pytest.raises(Unavailable):
            await log.append([("mcs.dec.a.b", b"rejected")])
        await server.start()
        await when_connected(log)
        assert await log.append([("mcs.dec.a.b", b"now")]) == 1
        stored = await log.get(DEC, 1)
        assert stored is not None
        assert stored.data == b"now"
        await log.close()


async def test_the_error_for_disabled_atomic_batches_suggests_mcs_streams_apply(tmp_path):
    async with embedded_server(tmp_path) as server:
        log = await connected(server)
        manager = log.connection.client.jsm()
        await manager.delete_stream("DECISIONS")
        await manager.add_stream(name="DECISIONS", subjects=["mcs.dec.>"])
        with pytest.raises(Unavailable, match="mcs streams apply"):
            await log.append([("mcs.dec.a.b", b"1"), ("mcs.dec.a.b", b"2")], expected_last=0)
        await log.close()


async def test_an_error_names_the_unreachable_server():
    url = f"nats://user:secret@127.0.0.1:{reserve_port().port}"
    with pytest.raises(Unavailable, match=r"127\.0\.0\.1.*running") as failure:
        await connect(url, timeout_s=0.2)
    assert "secret" not in str(failure.value)


async def test_connecting_to_an_unresponsive_server_times_out():
    with socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))
        silent.listen()
        with pytest.raises(Unavailable):
            await connect(f"nats://127.0.0.1:{silent.getsockname()[1]}", timeout_s=0.2)


@pytest.mark.parametrize("url", ["nats://:4222", "nats://host:notaport", "ws://a:1,nats://b:2"])
async def test_a_malformed_url_is_rejected(url):
    with pytest.raises(BadSettings):
        await connect(url, timeout_s=SOON_S)


def nkey():
    """Generate the nkey seed of a new user. Its checksum is wrong, but mcs does not check it."""
    user = 20 << 3
    body = bytes([18 << 3 | user >> 5, (user & 31) << 3])
    body += Ed25519PrivateKey.generate().private_bytes_raw()
    return base64.b32encode(body + b"\0\0").decode().rstrip("=")


async def test_a_client_authenticates_by_nkey_or_password(tmp_path):
    seed_file = tmp_path / "user.nk"
    seed_file.write_text(nkey() + "\n")
    _, public = build_connect_options(NatsCredentials(nkey_file=str(seed_file)))
    assert public.startswith("U")
    conf = tmp_path / "nats.conf"
    users = f"[{{nkey: {public}}}, {{user: ann, password: secret}}]"
    conf.write_text(f"authorization {{ users: {users} }}\n")
    async with embedded_server(tmp_path / "store", extra=["-c", str(conf)]) as server:
        for credentials in (
            NatsCredentials(nkey_file=str(seed_file)),
            NatsCredentials(user="ann", password="secret"),
        ):
            log = await connect(server.url, credentials=credentials)
            assert not (await create_or_validate_streams(log)).streams[0].differences
            await log.close()
        for credentials in (NatsCredentials(), NatsCredentials(user="ann", password="wrong")):
            with pytest.raises(BadSettings, match="credentials") as failure:
                await connect(server.url, credentials=credentials)
            assert "wrong" not in str(failure.value)


async def test_getting_a_message_succeeds_even_if_its_new_nats_consumer_responds_late(
    tmp_path, monkeypatch
):
    """In a NATS cluster, a consumer may not be routable yet when its creation is confirmed."""
    create, creating = consumer_api.create_consumer, []

    async def create_late(*arguments, **options):
        async def later():
            await asyncio.sleep(0.3)
            await create(*arguments, **options)

        creating.append(asyncio.create_task(later()))
        return "server"

    monkeypatch.setattr(consumer_api, "create_consumer", create_late)
    async with embedded_server(tmp_path) as server:
        log = await connected(server)
        for data in (b"one", b"two"):
            await log.append([("mcs.dec.a.b", data)])

        found = await log.get(DEC, 1, "mcs.dec.a.b")

        assert (found.sequence, found.data) == (1, b"one")
        await asyncio.gather(*creating)
        await log.close()


async def test_timeouts_of_all_read_calls_are_raised_as_log_errors(tmp_path):
    async with embedded_server(tmp_path) as server:
        log = await connected_with_timeout(server, 0.2)
        server.pause()
        for call in (log.info(OBS), log.get(OBS, 1), log.last(OBS, "mcs.obs.>"), log.ask("mcs.x")):
            with pytest.raises(LogError):
                await call
        server.resume()
        await log.close()
