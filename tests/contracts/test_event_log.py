"""The contract of `EventLog`, tested in memory and on NATS.

Tests that only read use the `stored_world` fixture and also run on an exported log.
"""

import asyncio
import time

import pytest

from mcs.adapters.nats.append_limits import HEADER_RESERVE, MAX_PAYLOAD
from mcs.errors import AppendRejected, BadSubject, LogLost, TooLarge, Unavailable, Uncertain
from mcs.ports import StoredMessage, Stream, StreamInfo
from tools.polling import retry

OBS, DEC = Stream.OBSERVATIONS, Stream.DECISIONS
# The timeout for operations that should be immediate. It is long because the machine may stall.
SOON_S = 30.0
FILTERED = pytest.mark.parametrize(
    ("subject", "sequences"),
    [
        ("mcs.dec.c0.s", [1, 4, 7, 10]),
        ("mcs.dec.*.s", list(range(1, 11))),
        ("mcs.dec.>", list(range(1, 11))),
        ("mcs.dec.c1.*", [2, 5, 8]),
    ],
)


async def observe(log, *data, subject="mcs.obs.c1.cluster"):
    for item in data:
        await log.append([(subject, item)])


async def read_all(reader, count, *, limit=1000):
    found = []
    while len(found) < count:
        some = await reader.next(limit=min(limit, count - len(found)), timeout_s=SOON_S)
        assert some, f"only {len(found)} of {count} messages came"
        found += some
    return found


async def lost(reader):
    """Check that a reader raises LogLost, perhaps after some messages."""
    with pytest.raises(LogLost):
        await read_all(reader, 100)


def decisions(count, start=0):
    return [(f"mcs.dec.c{i % 3}.s", str(i).encode()) for i in range(start, start + count)]


async def test_appended_messages_are_read_in_order(stored_world):
    async with stored_world as world:
        log = await world.connect()
        before = time.time_ns()
        assert await log.append([("mcs.obs.c1.cluster", b"one")]) == 1
        assert await log.append([("mcs.obs.c2.delegate.c1", b"")]) == 2
        found = await read_all(await log.read(OBS), 2)
        times = [message.time_ns for message in found]
        assert found == [
            StoredMessage(1, "mcs.obs.c1.cluster", times[0], b"one"),
            StoredMessage(2, "mcs.obs.c2.delegate.c1", times[1], b""),
        ]
        assert times == sorted(times)
        assert before - 10**9 < times[0] < time.time_ns() + 10**9


async def test_each_stream_numbers_its_messages_independently(stored_world):
    async with stored_world as world:
        log = await world.connect()
        await observe(log, b"1", b"2")
        assert await log.append([("mcs.dec._._", b"1")]) == 1
        assert (await log.info(OBS)).last == 2


async def test_a_batch_is_appended_atomically_and_in_order(stored_world):
    async with stored_world as world:
        log = await world.connect()
        assert await log.append(decisions(3)) == 3
        assert await log.append(decisions(2, 3)) == 5
        found = await read_all(await log.read(DEC), 5)
        assert [(m.subject, m.data) for m in found] == decisions(5)
        assert [m.sequence for m in found] == [1, 2, 3, 4, 5]


async def test_one_append_holds_at_most_a_thousand_messages(world):
    async with world:
        log = await world.connect()
        assert await log.append(decisions(1000), expected_last=0) == 1000
        with pytest.raises(TooLarge):
            await log.append(decisions(1001))
        assert (await log.info(DEC)).last == 1000


@pytest.mark.parametrize("count", [1, 2, 5])
async def test_an_append_with_the_correct_expected_sequence_succeeds(world, count):
    async with world:
        log = await world.connect()
        assert await log.append(decisions(count), expected_last=0) == count
        assert await log.append(decisions(count), expected_last=count) == 2 * count


@pytest.mark.parametrize("count", [1, 2, 5])
@pytest.mark.parametrize("expected", [0, 2, 4, 99])
async def test_an_append_with_a_wrong_expected_sequence_is_rejected(world, count, expected):
    async with world:
        log = await world.connect()
        await log.append(decisions(3))
        with pytest.raises(AppendRejected) as refused:
            await log.append(decisions(count), expected_last=expected)
        assert (refused.value.expected, refused.value.actual) == (expected, 3)
        assert (await log.info(DEC)).last == 3
        assert await log.append(decisions(count), expected_last=3) == 3 + count


@pytest.mark.parametrize("count", [1, 3])
async def test_only_one_of_two_concurrent_conditional_appends_succeeds(world, count):
    async with world:
        logs = [await world.connect(), await world.connect()]
        last = 0
        for _ in range(20):
            results = await asyncio.gather(
                *(log.append(decisions(count), expected_last=last) for log in logs),
                return_exceptions=True,
            )
            refused = [result for result in results if isinstance(result, AppendRejected)]
            assert len(refused) == 1, results
            last += count
            assert last in results
            assert refused[0].actual == last
        assert (await logs[0].info(DEC)).last == last


async def test_appends_of_observations_can_also_be_conditional(world):
    async with world:
        log = await world.connect()
        await observe(log, b"1")
        with pytest.raises(AppendRejected):
            await log.append([("mcs.obs._clock", b"")], expected_last=0)


async def test_an_oversized_message_is_rejected_before_it_is_sent(world):
    async with world:
        log = await world.connect()
        most = MAX_PAYLOAD - HEADER_RESERVE
        with pytest.raises(TooLarge):
            await log.append([("mcs.dec.c1.c2", b"x" * (most + 1))])
        with pytest.raises(TooLarge):
            await log.append([("mcs.dec.c1.c2", b"x"), ("mcs.dec.c1.c2", b"x" * (most + 1))])
        sizes = [len(m.data) for m in await _largest(log, most)]
        assert sizes == [most, most, 1]


async def _largest(log, most):
    await log.append([("mcs.dec.c1.c2", b"x" * most)], expected_last=0)
    await log.append([("mcs.dec.c1.c2", b"x" * most), ("mcs.dec.c1.c2", b"x")], expected_last=1)
    largest = await log.get(DEC, 1)
    assert largest is not None
    assert len(largest.data) == most
    return await read_all(await log.read(DEC), 3)


async def test_appending_more_than_one_observation_message_in_a_single_call_is_rejected(world):
    async with world:
        log = await world.connect()
        with pytest.raises(TooLarge):
            await log.append([("mcs.obs.c1.cluster", b"1"), ("mcs.obs.c1.cluster", b"2")])


@pytest.mark.parametrize(
    "messages",
    [
        [("other.subject", b"")],
        [("mcs.ctl.a.b.c", b"")],
        [("mcs.dec.*.b", b"")],
        [("mcs.dec.>", b"")],
        [("mcs.dec..b", b"")],
        [("mcs.dec.a b", b"")],
        [("mcs.obs.c1.cluster", b""), ("mcs.dec.a.b", b"")],
    ],
)
async def test_an_append_is_rejected_unless_all_its_subjects_belong_to_one_stream(world, messages):
    async with world:
        log = await world.connect()
        with pytest.raises(BadSubject):
            await log.append(messages)


async def test_a_reader_starts_after_its_position(stored_world):
    async with stored_world as world:
        log = await world.connect()
        await observe(log, b"1", b"2", b"3")
        reader = await log.read(OBS, after=2)
        assert [m.sequence for m in await read_all(reader, 1)] == [3]
        assert await (await log.read(OBS, after=3)).next(timeout_s=0.05) == []


async def test_a_waiting_reader_is_woken_by_an_append_of_another_connection(world):
    async with world:
        log, other = await world.connect(), await world.connect()
        reader = await log.read(OBS)
        waiting = asyncio.create_task(reader.next())
        await observe(other, b"1")
        async with asyncio.timeout(SOON_S):
            assert [m.data for m in await waiting] == [b"1"]


async def test_a_reader_returns_no_more_than_its_limit(stored_world):
    async with stored_world as world:
        log = await world.connect()
        await log.append(decisions(10))
        reader = await log.read(DEC)
        found = await read_all(reader, 10, limit=3)
        assert [m.data for m in found] == [data for _, data in decisions(10)]


async def test_readers_are_independent(world):
    async with world:
        log = await world.connect()
        first, second = await log.read(DEC), await log.read(DEC)
        await log.append(decisions(4))
        assert await read_all(first, 4) == await read_all(second, 4)


@FILTERED
async def test_a_filtered_reader_gets_its_subject_only(world, subject, sequences):
    async with world:
        log = await world.connect()
        await log.append(decisions(6))
        reader = await log.read(DEC, subject=subject)
        await log.append(decisions(4, 6))
        found = await read_all(reader, len(sequences))
        assert [m.sequence for m in found] == sequences
        assert await reader.next(timeout_s=0.05) == []


@FILTERED
async def test_a_filtered_reader_gets_messages_that_were_stored_before_it_started(
    stored_world, subject, sequences
):
    async with stored_world as world:
        log = await world.connect()
        await log.append(decisions(10))
        reader = await log.read(DEC, subject=subject)
        found = await read_all(reader, len(sequences), limit=2)
        assert [m.sequence for m in found] == sequences
        assert await reader.next(timeout_s=0.05) == []


async def test_two_readers_of_the_same_stored_messages_keep_independent_positions(stored_world):
    async with stored_world as world:
        log = await world.connect()
        await log.append(decisions(10))
        first, second = await log.read(DEC), await log.read(DEC, after=2)
        assert await read_all(first, 10, limit=3) == [
            *await read_all(await log.read(DEC), 2),
            *await read_all(second, 8, limit=5),
        ]


async def test_a_slow_reader_of_many_messages_skips_none(stored_world):
    async with stored_world as world:
        log = await world.connect()
        for start in range(0, 8000, 1000):
            await log.append(decisions(1000, start))
        whole = await log.read(DEC)
        part = await log.read(DEC, subject="mcs.dec.c1.s", after=5)
        found = await read_all(whole, 8000, limit=77)
        assert [m.sequence for m in found] == list(range(1, 8001))
        of_part = [m for m in found if m.subject == "mcs.dec.c1.s" and m.sequence > 5]
        assert await read_all(part, len(of_part), limit=501) == of_part


async def test_a_cancelled_read_consumes_no_message(world):
    async with world:
        log = await world.connect()
        reader = await log.read(OBS)
        for round in range(5):
            waiting = asyncio.create_task(reader.next())
            appending = asyncio.create_task(log.append([("mcs.obs.c1.cluster", b"%d" % round)]))
            await asyncio.sleep(0)
            waiting.cancel()
            await appending
            taken = (await asyncio.gather(waiting, return_exceptions=True))[0]
            if isinstance(taken, BaseException):
                taken = await read_all(reader, 1)
            assert [m.data for m in taken] == [b"%d" % round]


async def test_closing_a_reader_ends_a_waiting_read(world):
    async with world:
        log = await world.connect()
        reader = await log.read(OBS)
        waiting = asyncio.create_task(reader.next())
        await asyncio.sleep(0)
        await reader.close()
        with pytest.raises(Unavailable):
            await waiting
        with pytest.raises(Unavailable):
            await reader.next()


async def test_a_closed_log_rejects_reads_and_appends(stored_world):
    async with stored_world as world:
        log = await world.connect()
        reader = await log.read(OBS)
        await log.close()
        with pytest.raises(Unavailable):
            await log.append([("mcs.obs.c1.cluster", b"")])
        with pytest.raises(Unavailable):
            await reader.next()
        with pytest.raises(Unavailable):
            await log.info(OBS)


async def test_info_returns_the_first_and_last_sequence(stored_world):
    async with stored_world as world:
        log = await world.connect()
        identity = (await log.info(OBS)).identity
        assert identity
        assert identity != (await log.info(DEC)).identity
        assert await log.info(OBS) == StreamInfo(first=1, last=0, identity=identity)
        await observe(log, b"1", b"2", b"3")
        assert await log.info(OBS) == StreamInfo(first=1, last=3, identity=identity)
        await world.trim(OBS, 3)
        assert await log.info(OBS) == StreamInfo(first=3, last=3, identity=identity)
        await world.trim(OBS, 4)
        assert await log.info(OBS) == StreamInfo(first=4, last=3, identity=identity)
        await observe(log, b"4")
        assert await log.info(OBS) == StreamInfo(first=4, last=4, identity=identity)


async def test_the_subjects_that_match_a_pattern_can_be_listed(stored_world):
    async with stored_world as world:
        log = await world.connect()
        assert await log.list_subjects(OBS, "mcs.obs.*.cluster") == []
        for subject in ("c3.cluster", "c2.cluster", "c2.proxy", "c1.cluster", "c2.cluster"):
            await observe(log, b"1", subject=f"mcs.obs.{subject}")
        await world.trim(OBS, 2)

        listed = await log.list_subjects(OBS, "mcs.obs.*.cluster")

        assert listed == ["mcs.obs.c1.cluster", "mcs.obs.c2.cluster"]


async def test_a_message_can_be_looked_up_by_sequence_or_as_the_last_on_a_subject(stored_world):
    async with stored_world as world:
        log = await world.connect()
        await observe(log, b"1", b"2")
        await observe(log, b"3", subject="mcs.obs.c2.cluster")
        found = await read_all(await log.read(OBS), 3)
        assert [await log.get(OBS, n) for n in (0, 1, 2, 3, 4)] == [None, *found, None]
        assert await log.get(OBS, 2, "mcs.obs.c1.cluster") == found[1]
        assert await log.get(OBS, 1, "mcs.obs.*.cluster") == found[0]
        assert await log.get(OBS, 1, "mcs.obs.c2.cluster") is None
        assert await log.get(OBS, 3, "mcs.obs.c1.cluster") is None
        assert await log.last(OBS, "mcs.obs.c1.cluster") == found[1]
        assert await log.last(OBS, "mcs.obs.*.cluster") == found[2]
        assert await log.last(OBS, "mcs.obs.>") == found[2]
        assert await log.last(OBS, "mcs.obs.c3.cluster") is None
        await world.trim(OBS, 2)
        assert await log.get(OBS, 1) is None


async def test_the_event_log_counts_a_lost_connection_before_the_next_append_succeeds(world):
    async with world:
        log = await world.connect()
        await observe(log, b"before")
        assert log.disconnects == 0
        await world.break_connections()
        await retry(lambda: observe(log, b"after"), ignoring=(Unavailable, Uncertain))
        assert log.disconnects == 1


async def test_a_reader_fails_if_its_next_message_was_trimmed_from_the_stream(stored_world):
    async with stored_world as world:
        log = await world.connect()
        await observe(log, b"1", b"2", b"3")
        await world.trim(OBS, 3)
        for subject in ("", "mcs.obs.c1.*"):
            assert [m.data for m in await read_all(await log.read(OBS, after=2), 1)] == [b"3"]
            with pytest.raises(LogLost):
                await (await log.read(OBS, after=1, subject=subject)).next(timeout_s=SOON_S)


async def test_a_reader_beyond_the_end_of_the_stream_raises_log_lost(stored_world):
    async with stored_world as world:
        log = await world.connect()
        await observe(log, b"1")
        with pytest.raises(LogLost):
            await (await log.read(OBS, after=2)).next(timeout_s=SOON_S)


async def test_a_reader_keeps_working_when_messages_that_it_does_not_need_are_trimmed(world):
    async with world:
        log = await world.connect()
        reader = await log.read(OBS)
        filtered = await log.read(OBS, subject="mcs.obs.c1.cluster")
        await observe(log, b"1")
        assert len(await read_all(reader, 1)) == len(await read_all(filtered, 1)) == 1
        await observe(log, b"2", b"3", subject="mcs.obs.c2.cluster")
        await read_all(reader, 2)
        await world.trim(OBS, 4)
        await observe(log, b"4")
        assert [m.sequence for m in await read_all(reader, 1)] == [4]
        assert [m.sequence for m in await read_all(filtered, 1)] == [4]


async def test_a_replaced_stream_raises_log_lost(world):
    async with world:
        log = await world.connect()
        await observe(log, b"1")
        reader = await log.read(OBS)
        await read_all(reader, 1)
        await world.replace(OBS)
        await observe(log, b"other")
        with pytest.raises(LogLost):
            await reader.next(timeout_s=SOON_S)
        with pytest.raises(LogLost):
            await reader.next(timeout_s=SOON_S)


async def test_a_truncated_stream_raises_log_lost(world):
    async with world:
        log = await world.connect()
        await observe(log, b"1", b"2", b"3")
        reader = await log.read(OBS)
        await read_all(reader, 3)
        await world.shorten(OBS, 2)
        with pytest.raises(LogLost):
            await reader.next(timeout_s=SOON_S)


@pytest.mark.parametrize("subject", ["", "mcs.obs.*.cluster"])
async def test_a_reader_raises_log_lost_if_its_stream_is_truncated_and_then_refilled(
    world, subject
):
    async with world:
        log = await world.connect()
        await observe(log, b"1", b"2", b"3")
        reader = await log.read(OBS, subject=subject)
        await read_all(reader, 3)
        others = [("mcs.obs.c1.cluster", data) for data in (b"other", b"more", b"still more")]
        await world.rewrite(OBS, 2, others)
        await lost(reader)


async def test_a_stream_with_missing_messages_raises_log_lost(world):
    async with world:
        log = await world.connect()
        await observe(log, b"1", b"2", b"3")
        reader = await log.read(OBS)
        await read_all(reader, 3)
        await world.damage(OBS, 1)
        with pytest.raises(LogLost):
            await log.info(OBS)
        assert await log.get(OBS, 2) is None
        for each in reader, await log.read(OBS), await log.read(OBS, after=1):
            await lost(each)


async def test_a_deleted_stream_raises_log_lost(world):
    async with world:
        log = await world.connect()
        await observe(log, b"1")
        reader = await log.read(OBS)
        await read_all(reader, 1)
        await world.remove(OBS)
        with pytest.raises(LogLost):
            await log.info(OBS)
        with pytest.raises(LogLost):
            await reader.next(timeout_s=SOON_S)
        with pytest.raises(LogLost):
            await (await log.read(OBS)).next(timeout_s=SOON_S)
        with pytest.raises(Unavailable):
            await log.append([("mcs.obs.c1.cluster", b"")])
