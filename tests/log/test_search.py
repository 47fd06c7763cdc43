"""A search of a stream finds the right message in few requests, however long the stream is."""

import random
from bisect import bisect_right
from itertools import accumulate

import pytest

from mcs.log.positions import StreamPositions
from mcs.log.search import find_last_sequence
from mcs.ports import StoredMessage, Stream, StreamInfo


class TimedStream:
    """A log whose messages have the given times, and which counts the messages that are read."""

    def __init__(self, times, first=1):
        self.times, self.first, self.reads = times, first, 0

    async def info(self, _stream):
        return StreamInfo(first=self.first, last=len(self.times), identity="")

    async def get(self, _stream, sequence):
        assert self.first <= sequence <= len(self.times)
        self.reads += 1
        return StoredMessage(sequence, "", self.times[sequence - 1], b"")

    async def find(self, time, near=None):
        self.reads = 0
        ends = StreamPositions(len(self.times), 0)
        near = None if near is None else StreamPositions(near, 0)
        return await find_last_sequence(
            self, Stream.DECISIONS, ends, lambda stored: stored.time_ns, time, near=near
        )


@pytest.mark.parametrize("length", [0, 1, 2, 17, 5000])
async def test_a_search_finds_the_last_match_among_bursts_pauses_and_equal_times(length):
    chance = random.Random(length)
    gaps = chance.choices([0, 1, 1000, 10**9], [50, 50, 5, 0.1], k=length)
    times = list(accumulate(gaps))
    for _ in range(300):
        log = TimedStream(times, first=chance.choice([1, chance.randint(1, length + 1)]))
        time = chance.choice([0, *times[-1:], *chance.sample(times, min(3, length))])
        time += chance.choice([-1, 0, 1])
        expected = bisect_right(times, time)

        found = await log.find(time, chance.choice([None, chance.randint(0, length)]))

        assert found == (expected if expected >= log.first else 0)
        assert log.reads <= length.bit_length() + 12


async def test_a_search_for_a_recent_time_takes_as_few_requests_in_a_long_stream():
    young, old = TimedStream(range(-(10**3), 0)), TimedStream(range(-(10**9), 0))

    assert await young.find(-120) == 10**3 - 119
    assert await old.find(-120) == 10**9 - 119
    assert young.reads == old.reads <= 6
