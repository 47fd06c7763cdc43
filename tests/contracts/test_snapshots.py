"""The contract of ``Snapshots``, for the in-memory store and the object store of NATS."""

import asyncio
import random

import pytest

from mcs.errors import BadSnapshot

LARGE = random.Random(4).randbytes(1_000_000)  # cannot be compressed


async def test_a_saved_snapshot_is_loaded_by_another_connection(world):
    async with world:
        one, other = await world.snapshots(), await world.snapshots()
        await one.save("small", b"state")
        await one.save("empty", b"")
        await one.save("large", LARGE)

        assert await other.load("small") == b"state"
        assert await other.load("empty") == b""
        assert await other.load("large") == LARGE


async def test_snapshot_names_are_sorted_newest_first(world):
    async with world:
        subject = await world.snapshots()
        assert await subject.names() == []
        for name in ("b", "a", "c"):
            await subject.save(name, b"1")
        await subject.save("b", b"2")

        assert await subject.names() == ["b", "c", "a"]


async def test_saving_under_an_existing_name_replaces_the_snapshot(world):
    async with world:
        subject = await world.snapshots()
        await subject.save("a", LARGE)
        await subject.save("a", b"new")

        assert await subject.load("a") == b"new"


async def test_the_shards_of_the_name_index_are_separate_from_the_snapshots(world):
    async with world:
        subject = await world.snapshots()
        await subject.save("a", b"state")
        for shard, data in (1, b"old"), (1, b"new"), (10, LARGE):
            await subject.name_index.save(shard, data)

        assert [await subject.name_index.load(each) for each in (0, 1, 10)] == [b"", b"new", LARGE]
        assert await subject.names() == ["a"]
        await subject.name_index.clear()
        assert await subject.name_index.load(1) == b""
        assert await subject.load("a") == b"state"


async def test_a_snapshot_can_be_deleted_twice(world):
    async with world:
        subject = await world.snapshots()
        await subject.save("a", b"1")
        await subject.save("b", b"2")
        await subject.delete("a")
        await subject.delete("a")

        assert await subject.names() == ["b"]
        with pytest.raises(BadSnapshot, match="no snapshot a"):
            await subject.load("a")
        assert await subject.load("b") == b"2"


async def test_loading_a_snapshot_fails_if_its_stored_data_was_lost(world):
    async with world:
        subject = await world.snapshots()
        await subject.save("a", LARGE)
        await world.lose_snapshots()

        with pytest.raises(BadSnapshot):
            await subject.load("a")
        await subject.delete("a")
        assert await subject.names() == []


async def test_concurrent_saves_both_succeed(world):
    async with world:
        one, other = await world.snapshots(), await world.snapshots()
        await asyncio.gather(one.save("a", LARGE), other.save("b", LARGE), other.save("c", b"3"))

        assert sorted(await one.names()) == ["a", "b", "c"]
        assert await other.load("a") == await one.load("b") == LARGE
