"""Tests of disconnects and shared buckets in the in-memory snapshot store."""

import pytest

from mcs.errors import Unavailable
from mcs.testing.snapshots import MemorySnapshots


async def test_the_in_memory_snapshot_store_fails_every_call_while_it_is_disconnected():
    subject = MemorySnapshots()
    await subject.save("a", b"1")
    subject.cut()
    for call in (subject.names(), subject.load("a"), subject.save("b", b""), subject.delete("a")):
        with pytest.raises(Unavailable):
            await call
    subject.mend()

    assert await subject.names() == ["a"]


async def test_in_memory_snapshot_stores_that_use_the_same_bucket_share_their_snapshots():
    bucket = {}
    await MemorySnapshots(bucket).save("a", b"1")

    assert await MemorySnapshots(bucket).load("a") == b"1"
