"""Snapshots: saved at cycle boundaries, used only if they match the log."""

import logging
from itertools import pairwise

import msgspec
import pytest

from mcs.errors import BadSnapshot, LogLost, NewerFormat, Unavailable
from mcs.log import snapshot_format
from mcs.log.snapshot_format import decode_snapshot, encode_snapshot
from mcs.log.snapshots import (
    Snapshotter,
    format_snapshot_name,
    list_surplus_snapshots,
    load_newest_snapshot,
    parse_snapshot_sequence,
)
from mcs.ports import Stream
from mcs.projections.state import RULES, State
from mcs.settings import SchedulerSettings
from mcs.testing.event_log import MemoryBroker
from mcs.testing.fork import InlineFork
from mcs.testing.snapshots import MemorySnapshots
from tests.random_histories import RandomWorld, fold_tail
from tests.support.clocks import LeapingClock
from tests.support.snapshots import forged
from tools.polling import eventually

STREAMS = (Stream.DECISIONS, Stream.OBSERVATIONS)


class Saved:
    """A log, in a broker, and a snapshot of each of its cycles."""

    def __init__(self, seed=1, steps=40, identity="memory"):
        self.clock = LeapingClock()
        self.broker = MemoryBroker(self.clock, identity=identity)
        self.packed = []
        self.world = RandomWorld(seed, self._before_cycle).run(steps)
        for _, subject, time_ns, data in self.world.observations:
            self.broker.streams[Stream.OBSERVATIONS].add(subject, data, time_ns)
        for _, subject, data, _ in self.world.decisions:
            self.broker.streams[Stream.DECISIONS].add(subject, data, 1)
        self.log = self.broker.connect()
        self.bucket = {}

    def _before_cycle(self, state, _):
        streams = {name: _Info(stream.identity) for name, stream in self.broker.streams.items()}
        self.packed.append(encode_snapshot(state, streams, self.clock.now()))

    async def start(self):
        infos = {stream: await self.log.info(stream) for stream in STREAMS}
        return await load_newest_snapshot(MemorySnapshots(self.bucket), self.log, self.clock, infos)


class _Info:
    def __init__(self, identity):
        self.identity = identity


# -- start from a snapshot -------------------------------------------------------------------------


async def test_any_snapshot_plus_the_later_messages_gives_the_same_state_as_a_full_replay_i3():
    saved = Saved()
    whole = fold_tail(State(), saved.world)
    for packed in saved.packed[1:]:
        saved.bucket = {"a": packed}
        start = await saved.start()

        assert start.state.decided.sequence > 0
        assert fold_tail(start.state, saved.world).digest() == whole.digest()


async def test_the_startup_message_names_the_snapshot_and_its_age():
    saved = Saved()
    saved.bucket = {"a": saved.packed[-1]}
    await saved.clock.sleep(120)
    head, _ = decode_snapshot(saved.packed[-1])
    tail = len(saved.world.decisions) + len(saved.world.observations)
    tail -= head.decided.sequence + head.observed.sequence

    origin = (await saved.start()).origin

    assert origin.startswith(
        f"starting from snapshot at decision {head.decided.sequence} (2 min old"
    )
    assert origin.endswith(f"KiB) + {tail} messages")


async def test_without_a_snapshot_the_log_is_folded_from_its_beginning(caplog):
    saved = Saved()
    start = await saved.start()

    assert start.origin.startswith("no snapshot: folding the whole log")
    assert start.state.position == 0
    assert caplog.messages == []


async def test_the_newest_valid_snapshot_is_used_with_a_warning_for_each_invalid_one(caplog):
    saved = Saved()
    good = saved.packed[len(saved.packed) // 2]
    saved.bucket = {
        "oldest": saved.packed[1],
        "good": good,
        "damaged": saved.packed[-2][:-9],
        "future": forged(saved.packed[-1], format=99),
    }
    start = await saved.start()

    assert start.state.decided == decode_snapshot(good)[0].decided
    assert [message.split(":")[0] for message in caplog.messages] == [
        "snapshot future is skipped",
        "snapshot damaged is skipped",
    ]


class Dumb(MemorySnapshots):
    """A snapshot store in which the methods named in `fails` raise an error."""

    def __init__(self, bucket, *fails):
        super().__init__(bucket)
        self.fails = set(fails)

    async def names(self):
        return await self._or_fail("names", super().names())

    async def load(self, name):
        return await self._or_fail("load", super().load(name))

    async def save(self, name, data):
        await self._or_fail("save", super().save(name, data))

    async def _or_fail(self, what, call):
        result = await call
        if what in self.fails:
            raise Unavailable(f"no {what}")
        return result


@pytest.mark.parametrize("fails", ["names", "load"])
async def test_a_scheduler_starts_without_an_answer_from_the_snapshot_store(fails, caplog):
    saved = Saved()
    infos = {stream: await saved.log.info(stream) for stream in STREAMS}
    store = Dumb({"a": saved.packed[-1]}, fails)

    start = await load_newest_snapshot(store, saved.log, saved.clock, infos)

    assert start.state.position == 0
    assert f"no {fails}" in caplog.text


# -- skipped snapshots ----------------------------------------------------------------------------


@pytest.mark.parametrize("at", [0, 5, 40, 90, 400, -400, -1])
@pytest.mark.parametrize("how", ["changed", "cut", "inserted"])
def test_a_damaged_snapshot_is_rejected(at, how):
    packed = Saved().packed[-1]
    at %= len(packed)
    other = bytes([packed[at] ^ 1])
    damaged = {
        "changed": packed[:at] + other + packed[at + 1 :],
        "cut": packed[:at],
        "inserted": packed[:at] + b"7" + packed[at:],
    }[how]

    with pytest.raises(BadSnapshot):
        decode_snapshot(damaged)


@pytest.mark.parametrize("field", ["format", "schema", "rules"])
def test_a_snapshot_of_a_newer_version_is_rejected(field):
    packed = Saved().packed[-1]
    number = getattr(decode_snapshot(packed)[0], field) + 1

    with pytest.raises(NewerFormat, match=r"written by a newer mcs: format .*; use mcs 9.9 or"):
        decode_snapshot(forged(packed, version="9.9", **{field: number}))


def test_a_snapshot_is_rejected_as_too_new_based_only_on_its_format_version():
    head = b'{"format":2,"schema":1,"rules":1,"version":"9.9","shape":[1]}\n\x00\x01'
    with pytest.raises(NewerFormat, match="written by a newer mcs: format 2"):
        decode_snapshot(b"sum " + head)


@pytest.mark.parametrize("by", [1, 2, 10])
@pytest.mark.parametrize("number", ["SCHEMA", "RULES"])
def test_snapshots_of_all_earlier_versions_are_loaded(number, by, monkeypatch):
    packed = Saved().packed[-1]
    monkeypatch.setattr(snapshot_format, number, getattr(snapshot_format, number) + by)

    assert decode_snapshot(packed)[1].position > 0


def test_a_snapshot_with_a_wrong_state_digest_is_rejected():
    with pytest.raises(BadSnapshot, match="has the digest"):
        decode_snapshot(forged(Saved().packed[-1], state="0" * 32))


def test_a_snapshot_with_a_wrong_position_is_rejected():
    saved = Saved()
    other = decode_snapshot(saved.packed[-2])[0].decided
    with pytest.raises(BadSnapshot, match="differs from its header"):
        decode_snapshot(forged(saved.packed[-1], decided=other))


async def is_skipped(saved, caplog):
    start = await saved.start()
    assert start.state.position == 0
    return caplog.text


async def test_a_snapshot_taken_from_a_different_nats_stream_is_skipped(caplog):
    saved = Saved(identity="this")
    saved.bucket = {"a": Saved(identity="other").packed[-1]}

    assert "is from another DECISIONS" in await is_skipped(saved, caplog)


@pytest.mark.parametrize("stream", STREAMS)
async def test_a_snapshot_beyond_the_end_of_the_log_is_skipped(stream, caplog):
    saved = Saved()
    saved.bucket = {"a": saved.packed[-1]}
    head, _ = decode_snapshot(saved.packed[-1])
    ends = {
        Stream.DECISIONS: head.decided.sequence,  # without the decision that confirms it
        Stream.OBSERVATIONS: head.observed.sequence - 1,
    }
    saved.broker.lose_tail(stream, ends[stream])

    warning = await is_skipped(saved, caplog)

    assert f"ahead of {stream}, which ends at message {ends[stream]}: the log may have" in warning


async def test_a_trimmed_log_without_a_usable_snapshot_is_rejected():
    saved = Saved()
    saved.bucket = {"a": saved.packed[3]}
    head, _ = decode_snapshot(saved.packed[3])
    saved.broker.trim(Stream.OBSERVATIONS, head.observed.sequence + 2)

    with pytest.raises(LogLost, match="a: the snapshot is too old: OBSERVATIONS was trimmed"):
        await saved.start()


async def test_a_snapshot_is_used_if_the_log_was_trimmed_exactly_up_to_the_snapshot():
    saved = Saved()
    saved.bucket = {"a": saved.packed[3]}
    head, _ = decode_snapshot(saved.packed[3])
    saved.broker.trim(Stream.OBSERVATIONS, head.observed.sequence + 1)

    assert (await saved.start()).state.observed == head.observed


async def test_a_snapshot_computed_by_older_folding_rules_is_skipped_if_the_log_is_untrimmed_i3(
    caplog,
):
    """Older rules may have produced a state that a replay with the current rules does not."""
    saved = Saved()
    saved.bucket = {"a": forged(saved.packed[-1], rules=RULES - 1)}

    warning = await is_skipped(saved, caplog)

    assert f"with version {RULES - 1} of the folding rules" in warning
    assert f"folding the complete log with the current version {RULES}" in warning


async def test_a_snapshot_computed_by_older_folding_rules_is_used_if_the_log_was_trimmed():
    saved = Saved()
    saved.bucket = {"a": forged(saved.packed[3], rules=RULES - 1)}
    head, _ = decode_snapshot(saved.packed[3])
    saved.broker.trim(Stream.OBSERVATIONS, head.observed.sequence + 1)

    assert (await saved.start()).state.observed == head.observed


async def test_a_snapshot_is_skipped_if_the_log_has_diverged_from_it(caplog):
    """A log restored from a backup has the same identity, but different later decisions."""
    saved, other = Saved(seed=1), Saved(seed=2)
    saved.bucket = {"a": other.packed[5]}

    assert "this is a different log" in await is_skipped(saved, caplog)


async def test_a_snapshot_is_skipped_if_the_next_decision_has_a_different_state_digest(caplog):
    saved = Saved()
    state = decode_snapshot(saved.packed[-1])[1]
    state.elapsed_ms += 1
    infos = {stream: await saved.log.info(stream) for stream in STREAMS}
    saved.bucket = {"a": encode_snapshot(state, infos, 0.0)}

    assert "was made in a state with digest" in await is_skipped(saved, caplog)


async def test_a_snapshot_is_skipped_if_the_next_decision_in_the_log_is_unreadable(caplog):
    saved = Saved()
    saved.bucket = {"a": saved.packed[-1]}
    at = decode_snapshot(saved.packed[-1])[0].decided.sequence
    stream = saved.broker.streams[Stream.DECISIONS]
    stream.messages[at] = msgspec.structs.replace(stream.messages[at], data=b"{")

    assert "cannot be read" in await is_skipped(saved, caplog)


# -- save snapshots -------------------------------------------------------------------------------


class Kept:
    """A snapshotter, and the states that it may save."""

    def __init__(self, store=None, **settings):
        self.clock = LeapingClock()
        self.store = store if store is not None else MemorySnapshots()
        settings = {"snapshot_every_s": 100.0, "snapshot_messages": 50, **settings}
        self.snapshotter = Snapshotter(
            self.store, InlineFork(), self.clock, SchedulerSettings(**settings)
        )
        self.snapshotter.reset_snapshot_timer(State(), {})
        self.states = [decode_snapshot(packed)[1] for packed in Saved(steps=120).packed]

    async def show(self, state):
        self.snapshotter.save_if_due(state)
        await eventually(lambda: not self.snapshotter._saving)
        return list(self.store.bucket)


def name(state):
    return f"decision-{state.decided.sequence:012d}"


async def test_a_snapshot_is_saved_after_the_configured_number_of_messages():
    kept = Kept()
    early = [state for state in kept.states if state.position < 50]
    late = next(state for state in kept.states if state.position >= 50)
    for state in early:
        assert await kept.show(state) == []

    assert await kept.show(late) == [name(late)]
    assert decode_snapshot(kept.store.bucket[name(late)])[1].digest() == late.digest()


async def test_a_snapshot_is_saved_after_the_configured_time():
    kept = Kept(snapshot_messages=10**9)
    await kept.clock.sleep(99)
    assert await kept.show(kept.states[-2]) == []
    await kept.clock.sleep(1)

    assert await kept.show(kept.states[-1]) == [name(kept.states[-1])]


async def test_no_snapshot_is_saved_with_an_interval_of_0():
    kept = Kept(snapshot_every_s=0.0, snapshot_messages=1)

    assert await kept.show(kept.states[-1]) == []


async def test_only_the_newest_snapshots_are_kept():
    kept = Kept(snapshot_messages=1, snapshots_kept=2)
    for state in kept.states[1:6]:
        await kept.show(state)

    assert list(kept.store.bucket) == [name(state) for state in kept.states[4:6]]


def test_a_few_older_snapshots_keep_the_cost_of_a_query_proportional_to_its_distance():
    names, interval = [], 300
    for number in range(1, 3 * 288):
        newest = number * interval
        names.insert(0, format_snapshot_name(newest, base=number % 288 == 0))
        surplus = list_surplus_snapshots(names, 3)
        names = [each for each in names if each not in surplus]

        for newer, older in pairwise([*map(parse_snapshot_sequence, names), 0]):
            assert newer - older <= max(interval, 3 * (newest - newer))
        assert len(names) <= 12
    assert sum(each.startswith("base-") for each in names) == 2


async def test_a_scheduler_that_restarts_within_every_interval_still_saves_snapshots():
    kept = Kept(snapshot_messages=10**9)
    restored, current = kept.states[1], kept.states[-1]
    kept.snapshotter.reset_snapshot_timer(restored, {})
    current.elapsed_ms = restored.elapsed_ms + 100_000

    assert await kept.show(current) == [name(current)]


async def test_only_one_snapshot_is_saved_at_a_time():
    kept = Kept(snapshot_messages=1)
    kept.snapshotter.save_if_due(kept.states[1])
    kept.snapshotter.save_if_due(kept.states[2])

    assert await kept.show(kept.states[3]) == [name(kept.states[1])]


async def test_state_changes_made_while_a_snapshot_is_being_saved_are_not_in_the_snapshot():
    """The scheduler continues to fold while the store is slow."""
    kept = Kept(snapshot_messages=1)
    state = kept.states[-1]
    before, key = state.digest(), name(state)
    kept.snapshotter.save_if_due(state)
    state.membership.members.clear()
    state.elapsed_ms += 1
    await eventually(lambda: not kept.snapshotter._saving)

    assert decode_snapshot(kept.store.bucket[key])[1].digest() == before


class Forgetful(MemorySnapshots):
    """Stores each snapshot without its last byte."""

    async def save(self, name, data):
        await super().save(name, data[:-1])


@pytest.mark.parametrize(
    ("store", "warning"),
    [
        (Dumb({}, "save"), "no save"),
        (Dumb({}, "load"), "no load"),
        (Dumb({}, "names"), "no names"),
        (Forgetful(), "the snapshot that was read back differs from the one written"),
    ],
)
async def test_a_failed_save_is_a_warning_and_is_retried_later(store, warning, caplog):
    caplog.set_level(logging.WARNING)
    kept = Kept(store)
    await kept.show(kept.states[-2])
    await kept.show(kept.states[-1])

    assert caplog.text.count(warning) == 1
    await kept.clock.sleep(100)
    await kept.show(kept.states[-1])
    assert caplog.text.count(warning) == 2


async def test_old_snapshots_are_kept_if_the_new_snapshot_cannot_be_read_back():
    store = Forgetful({f"old-{number}": b"" for number in range(3)})
    kept = Kept(store)
    await kept.show(kept.states[-1])

    assert len(store.bucket) == 4
