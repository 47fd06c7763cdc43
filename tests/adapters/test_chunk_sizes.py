"""Tests that only fast connections read large chunks, and only within the shared pool."""

from types import SimpleNamespace

import pytest

from mcs.adapters import chunk_sizes
from mcs.adapters.chunk_sizes import (
    MAX_EXTRA_BYTES,
    MAX_READ_BYTES,
    POOL_BYTES,
    ChunkPool,
    ChunkSizer,
)


@pytest.fixture
def read_chunks(monkeypatch):
    """A function that reads 300 full chunks at a rate, and returns the size of the last one."""
    clock = SimpleNamespace(now_s=0.0, monotonic=lambda: clock.now_s)
    monkeypatch.setattr(chunk_sizes, "time", clock)

    def read_chunks(sizer, bytes_per_second):
        for _ in range(300):
            sizer.release()
            sizer.count(size := sizer.choose_size())
            clock.now_s += size / bytes_per_second
        return size

    return read_chunks


def test_a_connection_reads_additional_bytes_only_while_it_is_fast(read_chunks):
    sizer = ChunkSizer(ChunkPool())

    assert read_chunks(sizer, 60e6) == MAX_READ_BYTES + MAX_EXTRA_BYTES
    assert read_chunks(sizer, 1e6) == MAX_READ_BYTES


def test_fast_connections_that_stall_hold_no_more_additional_bytes_than_the_pool(read_chunks):
    pool = ChunkPool()
    sizers = [ChunkSizer(pool) for _ in range(100)]

    held = [read_chunks(sizer, 60e6) for sizer in sizers]

    assert sum(max(0, size - MAX_READ_BYTES) for size in held) <= POOL_BYTES
    for sizer in sizers:
        sizer.release()
    assert pool.free_bytes == POOL_BYTES
