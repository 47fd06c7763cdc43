"""The name index rules out only segments that lack a name, whatever happens to the log."""

import asyncio
import itertools
import random

import msgspec
import pytest

from mcs.errors import Unavailable
from mcs.events import codec, subjects
from mcs.events.frames import ObservationFrame
from mcs.events.observations import Group, ProxyGone, ProxyObserved
from mcs.log.name_index import (
    ANY_USE,
    SHARDS,
    NameUse,
    build_entries,
    decode_shard,
    encode_shard,
    look_up_name,
)
from mcs.ports import Stream
from mcs.projections.state import State
from mcs.query.listings.workloads import belongs_to_workload
from mcs.scheduler.name_indexer import maintain_name_index, update_name_index
from mcs.testing.event_log import MemoryBroker
from mcs.testing.snapshots import MemorySnapshots
from mcs.testing.virtual_time import VirtualClock
from tests.support.clocks import LeapingClock
from tests.support.log_traffic import CountedLog
from tools.polling import eventually

SUBJECT = subjects.observation("c1", subjects.PROXY)


@pytest.fixture(autouse=True)
def small_segments(monkeypatch):
    monkeypatch.setattr("mcs.scheduler.name_indexer._SEGMENT_MESSAGES", 10)
    monkeypatch.setattr("mcs.log.ranges._PAGE_SIZE", 10)


def encode(*events):
    return codec.encode(ObservationFrame(cluster="c1", channel=subjects.PROXY, events=events))


def gone(name):
    return ProxyGone(uid=name, namespace="default", name=name)


class IndexedLog:
    """A log in which observation N is about the pod `pN`, unless a test adds other names."""

    def __init__(self, count=35, identity="memory"):
        self.broker = MemoryBroker(VirtualClock(), identity=identity)
        self.log = CountedLog(self.broker.connect())
        self.snapshots = MemorySnapshots()
        self.store = self.snapshots.name_index
        self.add(count)

    def add(self, count, prefix="p"):
        for _ in range(count):
            sequence = self.broker.streams[Stream.OBSERVATIONS].last + 1
            self.broker.store([(SUBJECT, encode(gone(f"{prefix}{sequence}")))])

    async def update(self):
        await update_name_index(self.log, self.store, LeapingClock())

    async def list_skipped(self, name, uses=ANY_USE):
        locations = await look_up_name(self.log, self.snapshots, name)
        return locations and locations.list_ranges_without(uses)

    def has_entry(self, name):
        ((shard, entry),) = build_entries(gone(name), "c1")
        return entry in self.store.shards.get(shard, b"")


async def test_a_lookup_skips_the_segments_without_the_name_in_the_given_use():
    log = IndexedLog()
    await log.update()
    own = NameUse(is_pod=True, namespace="default", source="c1")

    assert await log.list_skipped("p15") == [range(1, 11), range(21, 36)]
    assert await log.list_skipped("p15", [own]) == [range(1, 11), range(21, 36)]
    assert await log.list_skipped("p99") == [range(1, 36)]
    for change in {"is_pod": False}, {"namespace": "ml"}, {"source": "c2"}:
        assert await log.list_skipped("p15", [own._replace(**change)]) == [range(1, 36)]


async def test_every_name_that_can_refer_to_a_workload_is_indexed():
    draw = random.Random(1)
    words = ["a", "b", "7", "x7k2p", "", "w" * 260]
    names = ["-".join(each) for n in (1, 2, 3) for each in itertools.product(words, repeat=n)]
    kinds = ["job", "cronjob", "rs", "deploy", "jobset"]
    matches = 0
    for _ in range(60):
        workload = draw.choice(["", "Job/", "Deployment/"])
        event = ProxyObserved(
            uid="u",
            namespace="default",
            name=draw.choice(names),
            created="",
            workload=workload and workload + draw.choice(names),
            group=Group(name=f"JobSet/{draw.choice(names)}/0", size=2, inferred=True),
        )
        state = State()
        if event.workload:
            state.backlog.workloads["u"] = event.workload
        log = IndexedLog(0)
        log.broker.store([(SUBJECT, encode(event))])
        await log.update()
        for name in filter(None, names):
            if any(belongs_to_workload(state, event, f"{kind}/{name}") for kind in kinds):
                matches += 1
                assert await log.list_skipped(name, [NameUse(is_pod=False)]) == []

    assert matches > 100


@pytest.mark.parametrize("data", [b"junk", encode(gone("p")).replace(b"proxy.gone", b"proxy.new")])
async def test_a_segment_with_an_unreadable_event_is_never_skipped(data):
    log = IndexedLog()
    log.broker.store([(SUBJECT, data)])
    await log.update()

    assert await log.list_skipped("other") == [range(1, 31)]


def damage(log):
    log.store.shards = {
        n: data[:-1] + bytes([data[-1] ^ 1]) for n, data in log.store.shards.items()
    }


def swap_shards(log):
    log.store.shards = {(n + 1) % SHARDS: data for n, data in log.store.shards.items()}


def use_newer_format(log):
    for number, data in log.store.shards.items():
        newer = msgspec.structs.replace(decode_shard(data, number), format=2)
        log.store.shards[number] = encode_shard(newer)


def use_other_stream(log):
    log.broker.streams[Stream.OBSERVATIONS].identity = "other"


def restore_backup(log):
    del log.broker.streams[Stream.OBSERVATIONS].messages[15:]


def restore_backup_and_grow(log):
    restore_backup(log)
    log.add(30, prefix="q")


@pytest.mark.parametrize(
    "spoil",
    [
        damage,
        swap_shards,
        use_newer_format,
        use_other_stream,
        restore_backup,
        restore_backup_and_grow,
    ],
)
async def test_an_index_that_does_not_match_the_log_is_ignored_and_rebuilt(spoil):
    log = IndexedLog()
    await log.update()

    spoil(log)

    assert await log.list_skipped("q16") is None
    await log.update()
    rebuilt = dict(log.store.shards)
    await log.store.clear()
    await log.update()
    assert rebuilt == log.store.shards
    assert await log.list_skipped("q16")


async def test_an_update_continues_from_the_stored_index():
    log = IndexedLog(505)
    await log.update()
    log.add(10)
    before = log.log.traffic.messages

    await log.update()

    assert log.log.traffic.messages - before < 20
    assert await log.list_skipped("p507") == [range(1, 501), range(511, 516)]


async def test_an_interrupted_update_leaves_valid_shards_and_is_completed():
    log = IndexedLog()
    await log.update()
    older = {number: log.store.shards[number] for number in range(SHARDS // 2, SHARDS)}
    log.add(30)
    await log.update()
    complete = dict(log.store.shards)
    log.store.shards |= older

    for sequence in range(1, 66):
        assert not any(sequence in each for each in await log.list_skipped(f"p{sequence}"))
    await log.update()
    assert log.store.shards == complete


async def test_a_trim_removes_exactly_the_trimmed_names_within_seconds():
    log = IndexedLog()
    task = asyncio.create_task(
        maintain_name_index(log.log, log.store, VirtualClock(), lambda: True)
    )
    await eventually(lambda: log.has_entry("p1"))

    log.broker.trim(Stream.OBSERVATIONS, 15)
    await asyncio.sleep(10)

    assert [n for n in range(1, 36) if log.has_entry(f"p{n}")] == [*range(15, 36)]
    task.cancel()


@pytest.mark.parametrize("error", [Unavailable("the store is full"), ValueError("a bug")])
async def test_only_the_active_scheduler_indexes_and_it_retries_after_errors(error, caplog):
    log = IndexedLog()
    active = []

    async def fail_once(*_):
        del log.store.save
        raise error

    log.store.save = fail_once
    task = asyncio.create_task(
        maintain_name_index(log.log, log.store, VirtualClock(), lambda: bool(active))
    )
    await asyncio.sleep(600)
    assert not log.log.traffic.requests

    active.append(True)
    await asyncio.sleep(320)
    assert "cannot update the name index" in caplog.text
    assert log.has_entry("p1")
    log.add(1)
    await asyncio.sleep(310)
    assert log.has_entry("p36")
    task.cancel()
