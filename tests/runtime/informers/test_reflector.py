"""The reflector under faults: after any failure of the API server, the store becomes correct."""

import asyncio
import logging
from contextlib import asynccontextmanager
from random import Random

import pytest

from mcs.errors import Busy, Forbidden, NotFound, Unreachable
from mcs.kubernetes.kinds import LEASES
from mcs.runtime.informers.reflector import Reflector
from mcs.testing.api_server.cluster import MemoryCluster
from tools.polling import eventually


class QuickClock:
    """A clock that records each sleep and only yields to other tasks."""

    def __init__(self):
        self.waits = []
        self.elapsed = 0.0

    def now(self):
        return 1_800_000_000.0 + self.elapsed

    def monotonic(self):
        return self.elapsed

    async def sleep(self, seconds):
        self.waits.append(seconds)
        self.elapsed += seconds
        await asyncio.sleep(0)


class RecordingStore:
    """A store that counts full lists."""

    def __init__(self):
        self.names = set()
        self.lists = 0
        self.changes = []

    def replace(self, items):
        self.names = {item.metadata.name for item in items}
        self.lists += 1

    def update(self, item):
        self.names.add(item.metadata.name)
        self.changes.append(("change", item.metadata.name))

    def delete(self, item):
        self.names.discard(item.metadata.name)
        self.changes.append(("remove", item.metadata.name))

    async def shows(self, *names):
        await eventually(lambda: self.names == set(names), interval_s=0)


class World:
    """A cluster, and a reflector that runs against it."""

    def __init__(self, **options):
        self.clock = QuickClock()
        self.cluster = MemoryCluster("c", self.clock)
        self.store = RecordingStore()
        options |= {"namespace": "default"}
        self.reflector = Reflector(self.cluster, LEASES, self.clock, self.store, **options)

    async def create(self, name):
        await self.cluster.create(LEASES, {"metadata": {"name": name}}, namespace="default")

    async def delete(self, name):
        await self.cluster.delete(LEASES, name, namespace="default")

    @asynccontextmanager
    async def running(self):
        task = asyncio.create_task(self.reflector.run())
        try:
            yield self
        finally:
            task.cancel()
            (result,) = await asyncio.gather(task, return_exceptions=True)
        assert isinstance(result, asyncio.CancelledError)


async def watching(world):
    """Wait until the reflector's watch is open."""
    await eventually(lambda: world.cluster.watches, interval_s=0)


async def test_the_store_receives_the_initial_list_before_any_watch_event():
    world = World()
    await world.create("a")
    assert not world.reflector.synced.is_set()
    async with world.running():
        await world.store.shows("a")
        assert world.reflector.synced.is_set()
        await world.create("b")
        await world.delete("a")
        await world.store.shows("b")

    assert world.store.changes == [("change", "b"), ("remove", "a")]
    assert world.store.lists == 1


async def test_an_ended_watch_is_resumed_from_the_last_resource_version():
    world = World()
    async with world.running():
        await watching(world)
        world.cluster.end_watches()
        await world.create("a")
        await world.store.shows("a")

    assert world.store.lists == 1


async def test_no_change_is_lost_when_a_watch_breaks():
    world = World()
    async with world.running():
        await watching(world)
        await world.create("a")
        # The event for "a" is still in transit when the watch breaks.
        world.cluster.break_watches()
        await world.create("b")
        await world.store.shows("a", "b")

    assert world.store.changes == [("change", "a"), ("change", "b")]
    assert world.store.lists == 1


async def test_an_expired_resource_version_causes_a_relist():
    world = World()
    async with world.running():
        await watching(world)
        world.cluster.break_watches()
        await world.create("a")
        world.cluster.compact()
        await world.store.shows("a")

    assert world.store.lists == 2


async def test_a_watch_bookmark_lets_the_reflector_resume_without_a_relist():
    world = World()
    async with world.running():
        await watching(world)
        await world.cluster.create(LEASES, {"metadata": {"name": "x"}}, namespace="kube-system")
        world.cluster.bookmark()
        # Let the reflector receive the bookmark.
        await asyncio.sleep(0)
        world.cluster.compact()
        world.cluster.end_watches()
        await world.create("a")
        await world.store.shows("a")

    assert world.store.lists == 1


async def test_the_reflector_resumes_watching_after_the_api_server_restarts():
    world = World()
    await world.create("a")
    async with world.running():
        await world.store.shows("a")
        world.cluster.stop()
        # Let the reflector retry several times while the server is down.
        for _ in range(50):
            await asyncio.sleep(0)
        world.cluster.start()
        await world.delete("a")
        await world.create("b")
        await world.store.shows("b")


async def test_changes_during_a_list_are_not_lost():
    world = World()
    racing = []

    async def race(request):
        if request.verb == "list" and len(racing) < 3:
            racing.append(f"during-{len(racing)}")
            await world.create(racing[-1])

    world.cluster.after = race
    async with world.running():
        await world.store.shows("during-0")
        world.cluster.break_watches()
        await world.create("later")
        # Compaction prevents the watch from resuming and forces a relist.
        world.cluster.compact()
        await world.store.shows("during-0", "later", "during-1")


@pytest.mark.parametrize(
    "error", [Unreachable("gone"), Forbidden("no rights"), NotFound("no such kind")]
)
async def test_the_back_off_grows_to_a_maximum_and_is_reset_by_success(error, caplog):
    caplog.set_level(logging.WARNING)
    world = World()
    failing = 12

    async def fail(request):
        nonlocal failing
        if request.verb == "list" and failing:
            failing -= 1
            raise error

    world.cluster.before = fail
    async with world.running():
        await world.reflector.synced.wait()
        waits = world.clock.waits[:]
        assert len(waits) == 12
        assert 0.05 <= waits[0] <= 0.1
        assert 5.0 <= waits[-1] <= 10.0
        await watching(world)
        world.cluster.break_watches()
        await world.create("a")
        await world.store.shows("a")
        assert world.clock.waits[12] <= 0.1
    assert "retrying in" in caplog.text


async def test_the_reflector_honours_retry_after_up_to_a_maximum():
    world = World()
    answers = [Busy("slow down", retry_after_s=7.0), Busy("slow down", retry_after_s=3600.0)]

    async def fail(request):
        if request.verb == "list" and answers:
            raise answers.pop(0)

    world.cluster.before = fail
    async with world.running():
        await world.reflector.synced.wait()

    assert world.clock.waits == [7.0, 60.0]


async def test_a_watch_that_never_opens_causes_a_relist():
    world = World()

    async def fail(request):
        if request.verb == "watch" and world.store.lists < 3:
            raise Unreachable("no watches today")

    world.cluster.before = fail
    async with world.running():
        await eventually(lambda: world.store.lists == 3, interval_s=0)
        await world.create("a")
        await world.store.shows("a")


async def test_watches_that_end_immediately_are_reopened_with_back_off():
    world = World()

    async def end(request):
        if request.verb == "watch" and world.store.lists < 2:
            asyncio.get_running_loop().call_soon(world.cluster.end_watches)

    world.cluster.after = end
    async with world.running():
        await eventually(lambda: world.store.lists == 2, interval_s=0)

    assert len(world.clock.waits) >= 3


async def test_the_store_converges_after_random_faults():
    for seed in range(20):
        world, random = World(), Random(seed)
        accidents = [
            world.cluster.break_watches,
            world.cluster.end_watches,
            world.cluster.compact,
            world.cluster.bookmark,
            world.cluster.stop,
            world.cluster.start,
        ]
        existing = set()
        async with world.running():
            for number in range(100):
                random.choice(accidents)()
                world.cluster.start() if random.random() < 0.7 else None
                for _ in range(random.randrange(6)):
                    await asyncio.sleep(0)
                try:
                    if existing and random.random() < 0.4:
                        name = random.choice(sorted(existing))
                        await world.delete(name)
                        existing.discard(name)
                    else:
                        await world.create(f"l{number}")
                        existing.add(f"l{number}")
                except Unreachable:
                    pass
            world.cluster.start()
            listed = await world.cluster.list(LEASES, namespace="default")
            await world.store.shows(*(item.metadata.name for item in listed.items))


async def test_a_reflector_with_the_only_new_option_skips_existing_objects():
    world = World(only_new=True)
    await world.create("old")
    async with world.running():
        await watching(world)
        await world.create("new")
        await world.store.shows("new")

    assert world.store.changes == [("change", "new")]
