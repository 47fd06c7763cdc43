"""Tests for the snapshot store on a real server: compatibility, damage and orphaned chunks."""

import pytest

from mcs.adapters.nats import object_store
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.object_store import BUCKET, CHUNK_PREFIX, STREAM, JetStreamSnapshots
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.errors import BadSnapshot, Unavailable
from mcs.testing.nats_server import embedded_server

pytestmark = pytest.mark.live


async def test_nats_py_can_read_the_objects_that_mcs_writes(tmp_path):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        snapshots = JetStreamSnapshots(log.connection)
        await snapshots.save("a", b"state")
        store = await log.connection.client.jetstream().object_store(BUCKET)
        info = await store.get_info("a")
        stored = (await store.get("a")).data

        assert (info.name, info.size) == ("a", len(stored))
        await log.close()


async def test_the_error_for_a_missing_snapshot_bucket_names_the_command_that_creates_it(tmp_path):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        snapshots = JetStreamSnapshots(log.connection)
        with pytest.raises(Unavailable, match="mcs streams apply"):
            await snapshots.names()
        with pytest.raises(Unavailable):
            await snapshots.save("a", b"")
        await log.close()


async def test_a_modified_chunk_of_a_snapshot_is_detected(tmp_path):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        snapshots = JetStreamSnapshots(log.connection)
        await snapshots.save("a", b"state")
        (chunks,) = await chunk_subjects(log)
        await log.connection.client.jsm().purge_stream(STREAM, subject=chunks)
        await log.connection.client.jetstream().publish(chunks, b"other")

        with pytest.raises(BadSnapshot, match="data is damaged"):
            await snapshots.load("a")
        await log.close()


async def test_saving_a_snapshot_purges_old_chunks_left_by_interrupted_uploads(
    tmp_path, monkeypatch
):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        snapshots = JetStreamSnapshots(log.connection)
        await log.connection.client.jetstream().publish(CHUNK_PREFIX + "dead", b"x")
        await snapshots.save("a", b"1")
        assert CHUNK_PREFIX + "dead" in await chunk_subjects(log), (
            "it may belong to a save in progress"
        )
        monkeypatch.setattr(object_store, "_ORPHAN_AGE_NS", 0)
        await snapshots.save("a", b"2")

        assert len(await chunk_subjects(log)) == 1
        assert await snapshots.load("a") == b"2"
        await log.close()


async def test_the_name_index_is_neither_purged_nor_listed_as_an_object(tmp_path, monkeypatch):
    monkeypatch.setattr(object_store, "_ORPHAN_AGE_NS", 0)
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        await log.snapshots.name_index.save(3, b"shard")
        await log.snapshots.save("a", b"state")

        assert await log.snapshots.name_index.load(3) == b"shard"
        store = await log.connection.client.jetstream().object_store(BUCKET)
        assert [each.name for each in await store.list()] == ["a"]
        await log.close()


async def test_a_shard_that_is_too_large_does_not_break_the_connection(tmp_path):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)

        with pytest.raises(Unavailable, match="exceeds max_payload"):
            await log.snapshots.name_index.save(0, bytes(log.connection.max_payload - 1))
        assert not await log.snapshots.name_index.load(0)
        assert not log.disconnects
        await log.close()


async def chunk_subjects(log):
    info = await log.connection.client.jsm().stream_info(STREAM, subjects_filter=CHUNK_PREFIX + ">")
    return sorted(info.state.subjects or {})
