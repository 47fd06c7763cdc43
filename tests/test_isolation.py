"""The garbage of one test changes neither the call counts nor the log records of later tests."""

import asyncio
import gc

import pytest

from tests.support.call_counts import count_calls


def leak_failed_future():
    """Leave garbage for which asyncio logs an error during the next collection."""
    loop = asyncio.new_event_loop()
    cycle = [loop.create_future()]
    cycle[0].set_exception(ValueError("never retrieved"))
    cycle.append(cycle)
    loop.close()


@pytest.fixture(scope="module")
def earlier_garbage():
    gc.collect()
    leak_failed_future()


@pytest.mark.usefixtures("earlier_garbage")
def test_earlier_garbage_adds_no_log_records(caplog):
    gc.collect()

    assert caplog.records == []


def test_earlier_garbage_adds_no_calls():
    def allocate():
        return [[] for _ in range(20_000)]

    expected = count_calls(allocate)
    gc.collect()
    leak_failed_future()

    assert count_calls(allocate) == expected
