"""Tests that readers lose and repeat nothing while the server is killed, paused or trimmed."""

import asyncio

import pytest

from mcs.adapters.nats.consumer import WINDOW, PullConsumer
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.jetstream_api import ApiResponse, call_jetstream_api
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.errors import LogError, LogLost
from mcs.ports import Stream
from mcs.testing.nats_server import embedded_server
from tools.polling import eventually, retry
from tools.process.free_ports import reserve_port

pytestmark = pytest.mark.live

OBS, DEC = Stream.OBSERVATIONS, Stream.DECISIONS
SOON_S = 30.0


async def connected(server):
    log = await connect(server.url)
    await create_or_validate_streams(log)
    return log


def batch(start, count=1000):
    return [(f"mcs.dec.c{n % 4}.s", b"%d" % n) for n in range(start, start + count)]


async def fill(log, total):
    for start in range(1, total + 1, 1000):
        await log.append(batch(start, min(1000, total + 1 - start)))


async def read_to(reader, last, *, limit=1000):
    found = []
    while not found or found[-1].sequence < last:
        some = await reader.next(limit=limit, timeout_s=SOON_S)
        assert some, f"nothing after {found[-1].sequence if found else 'the beginning'}"
        found += some
    return found


async def test_fifty_thousand_messages_are_read_once_and_in_order(tmp_path):
    async with embedded_server(tmp_path) as server:
        log = await connected(server)
        await fill(log, 50_000)
        found = await read_to(await log.read(DEC), 50_000)
        assert [m.sequence for m in found] == list(range(1, 50_001))
        assert all(int(m.data) == m.sequence for m in found)
        reader = await log.read(DEC, subject="mcs.dec.c1.*")
        part = await read_to(reader, 49_997)
        assert [m.sequence for m in part] == list(range(1, 50_001, 4))
        await log.close()


@pytest.mark.parametrize("subject", ["", "mcs.dec.*.s"])
async def test_a_log_reader_continues_after_the_nats_server_is_killed_and_restarted(
    tmp_path, subject
):
    async with embedded_server(tmp_path, port=reserve_port().port) as server:
        log = await connected(server)
        reader = await log.read(DEC, subject=subject)
        found = []
        for start in range(1, 10_001, 2_500):
            await fill_up(log, start, 2_500)
            found += await reader.next(limit=700, timeout_s=SOON_S)
            await server.kill()
            await server.start()
        found += await read_to(reader, 10_000)
        assert [m.sequence for m in found] == list(range(1, 10_001))
        await log.close()


async def fill_up(log, start, count):
    for first in range(start, start + count, 500):
        while (await info(log)).last < first + 499:
            try:
                await log.append(batch(first, 500), expected_last=first - 1)
            except LogError:
                await log.connection.connected.wait()


async def info(log):
    return await retry(lambda: log.info(DEC), ignoring=(LogError,))


async def test_a_log_reader_continues_after_the_nats_server_was_paused(tmp_path, monkeypatch):
    monkeypatch.setattr("mcs.adapters.nats.reader.HEARTBEAT_S", 0.05)
    async with embedded_server(tmp_path) as server:
        log = await connected(server)
        reader = await log.read(DEC)
        await fill(log, 1)
        await read_to(reader, 1)
        first = reader._consumer
        server.pause()
        # The reader replaces the consumer, because it gets no heartbeats.
        await eventually(lambda: reader._consumer is not first)
        server.resume()
        await log.append(batch(2, 3))
        assert [m.sequence for m in await read_to(reader, 4)] == [2, 3, 4]
        await log.close()


@pytest.mark.parametrize("subject", ["", "mcs.dec.>"])
async def test_a_log_reader_replaces_its_nats_consumer_if_the_consumer_is_deleted(
    tmp_path, subject
):
    async with embedded_server(tmp_path) as server:
        log = await connected(server)
        reader = await log.read(DEC, subject=subject)
        await fill(log, 10)
        await read_to(reader, 10)
        await call_jetstream_api(
            log.connection, f"CONSUMER.DELETE.DECISIONS.{reader._consumer._name}", ApiResponse
        )
        await log.append(batch(11, 5))
        assert [m.sequence for m in await read_to(reader, 15)] == [11, 12, 13, 14, 15]
        await log.close()


@pytest.mark.parametrize("subject", ["", "mcs.dec.>"])
@pytest.mark.parametrize("lost", [4, 8])
async def test_a_message_lost_in_transit_is_read_again(tmp_path, monkeypatch, subject, lost):
    arrived, dropped = PullConsumer._receive, []

    async def lossy(self, message):
        if message.data == b"%d" % lost and not dropped:
            dropped.append(message)
            return
        await arrived(self, message)

    monkeypatch.setattr(PullConsumer, "_receive", lossy)
    async with embedded_server(tmp_path) as server:
        log = await connected(server)
        reader = await log.read(DEC, subject=subject)
        # If the last message is lost, only a heartbeat reveals that.
        await fill(log, 8)
        assert [m.sequence for m in await read_to(reader, 8)] == list(range(1, 9))
        assert dropped
        await log.close()


async def test_a_log_reader_reports_data_loss_if_the_stream_has_a_gap(tmp_path):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        manager = log.connection.client.jsm()
        await manager.add_stream(name="DECISIONS", subjects=["mcs.dec.>"])
        for number in range(1, 6):
            await log.append([("mcs.dec.a.b", b"%d" % number)])
        await manager.delete_msg("DECISIONS", 3)
        reader = await log.read(DEC)
        assert [m.sequence for m in await read_to(reader, 2)] == [1, 2]
        with pytest.raises(LogLost, match="is missing messages after 2"):
            await reader.next(timeout_s=SOON_S)
        await log.close()


async def test_a_log_reader_with_a_subject_filter_detects_that_unread_messages_were_trimmed(
    tmp_path,
):
    async with embedded_server(tmp_path) as server:
        log = await connected(server)
        reader = await log.read(OBS, subject="mcs.obs.c1.>")
        total = WINDOW + 200
        for start in range(0, total, 100):
            frames = [[("mcs.obs.c1.cluster", b"%d" % n)] for n in range(start, start + 100)]
            await asyncio.gather(*map(log.append, frames))
        await eventually(lambda: len(reader._buffer) == WINDOW)
        request = {"seq": WINDOW + 150}
        assert (
            await call_jetstream_api(
                log.connection, "STREAM.PURGE.OBSERVATIONS", ApiResponse, request
            )
        ).error is None
        with pytest.raises(LogLost):
            await read_to(reader, total)
        await log.close()


async def test_the_position_of_a_reader_with_a_subject_filter_advances_past_other_subjects(
    tmp_path,
):
    async with embedded_server(tmp_path, port=reserve_port().port) as server:
        log = await connected(server)
        reader = await log.read(OBS, subject="mcs.obs.c1.>")
        await log.append([("mcs.obs.c1.cluster", b"1")])
        await read_to(reader, 1)
        for _ in range(5):
            await log.append([("mcs.obs.c2.cluster", b"")])
        await eventually(lambda: reader._consumer is not None and reader._consumer.position == 6)
        await call_jetstream_api(
            log.connection, "STREAM.PURGE.OBSERVATIONS", ApiResponse, {"seq": 6}
        )
        await server.kill()
        await server.start()
        async with asyncio.timeout(SOON_S):
            await eventually(
                lambda: not log.connection.connected.is_set() or reader._consumer is not None
            )
            await log.connection.connected.wait()
        await log.append([("mcs.obs.c1.cluster", b"7")])
        assert [m.sequence for m in await read_to(reader, 7)] == [7]
        await log.close()


async def test_the_read_buffer_holds_a_limited_number_of_messages(tmp_path):
    async with embedded_server(tmp_path) as server:
        log = await connected(server)
        reader = await log.read(DEC)
        await fill(log, WINDOW + 2_000)
        await eventually(lambda: len(reader._buffer) == WINDOW)
        assert reader._consumer is not None
        assert reader._consumer.pulls.outstanding_message_count == 0
        assert len(await read_to(reader, WINDOW + 2_000)) == WINDOW + 2_000
        await log.close()


async def test_the_read_buffer_holds_a_limited_number_of_bytes(tmp_path):
    async with embedded_server(tmp_path) as server:
        log = await connected(server)
        for _ in range(60):
            await log.append([("mcs.dec.a.b", b"x" * 900_000)])
        reader = await log.read(DEC)
        await eventually(lambda: reader._buffer)
        # Wait until the reader stops requesting messages.
        await eventually(lambda: reader._consumer.pulls.outstanding_message_count == 0)
        assert 8 * 2**20 < reader._buffer_bytes < 21 * 2**20
        assert [m.sequence for m in await read_to(reader, 60)] == list(range(1, 61))
        await log.close()


async def test_a_filtered_backlog_needs_no_request_for_each_small_batch(monkeypatch):
    async with embedded_server() as server:
        log = await connected(server)
        await fill(log, 8 * WINDOW)
        reader = await log.read(DEC, subject="mcs.dec.c0.s")
        await eventually(lambda: len(reader._buffer) == WINDOW)
        requests, request = [], log.connection.request

        async def count(subject, *arguments, **options):
            requests.append(subject)
            return await request(subject, *arguments, **options)

        monkeypatch.setattr(log.connection, "request", count)

        found = await read_to(reader, 4 * WINDOW, limit=10)
        await log.close()

    assert [each.sequence for each in found] == list(range(4, 4 * WINDOW + 1, 4))
    assert len(requests) <= 5
