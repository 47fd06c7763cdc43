"""Informers that share a watch receive the same changes as informers with their own watches."""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager
from random import Random

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.errors import Forbidden, NotFound
from mcs.kubernetes.kinds import NAMESPACES
from mcs.runtime.informers.informer import Informer
from mcs.runtime.informers.shared_watches import WatchSharingClient, deliver_watch_events
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.members import running

pytestmark = pytest.mark.virtual_time


class CountingCluster(MemoryCluster):
    """A cluster with a counter in a namespace label, whose watches can lag."""

    def __init__(self):
        super().__init__("c1", SystemClock())
        self.client = WatchSharingClient(self)
        self.count = self.started_watches = self.lag_s = 0

    @asynccontextmanager
    async def watch(self, kind, **options):
        self.started_watches += 1
        async with super().watch(kind, **options) as events:
            yield (await asyncio.sleep(self.lag_s, event) async for event in events)

    async def increment(self, wait_s=1):
        self.count += 1
        await self.patch(NAMESPACES, "default", {"metadata": {"labels": {"n": str(self.count)}}})
        await asyncio.sleep(wait_s)


class CounterInformer(Informer):
    def __init__(self, cluster, **selectors):
        self.seen = []
        super().__init__(
            cluster.client,
            NAMESPACES,
            SystemClock(),
            keep=lambda item: (item.metadata.labels or {}).get("n"),
            on_change=lambda _, after: self.seen.append(int(after)),
            **selectors,
        )


@asynccontextmanager
async def run_informer(cluster, **selectors):
    informer = CounterInformer(cluster, **selectors)
    async with running(informer):
        await asyncio.sleep(1)
        yield informer


async def test_a_watch_stays_open_from_the_first_informer_until_the_last_informer_stops():
    cluster = CountingCluster()
    async with AsyncExitStack() as stack:
        async with run_informer(cluster) as first:
            await cluster.increment()
            await cluster.increment()
            late = await stack.enter_async_context(run_informer(cluster))
            await cluster.increment()
        await cluster.increment()

    assert (first.seen, late.seen) == ([1, 2, 3], [2, 3, 4])
    assert (cluster.started_watches, cluster.watches) == (1, 0)

    async with run_informer(cluster) as successor:
        await cluster.increment()
    assert successor.seen == [4, 5]


@pytest.mark.parametrize("selector", [{"labels": "other"}, {"fields": "metadata.name=other"}])
async def test_another_selector_gets_its_own_watch(selector):
    cluster = CountingCluster()
    async with run_informer(cluster) as whole, run_informer(cluster, **selector) as filtered:
        await cluster.increment()
        assert (whole.seen, filtered.seen, cluster.watches) == ([1], [], 2)


async def test_a_late_informer_skips_events_that_are_older_than_its_list():
    cluster = CountingCluster()
    cluster.lag_s = 10
    async with run_informer(cluster) as first:
        await cluster.increment()
        await cluster.increment()
        async with run_informer(cluster) as late:
            await cluster.increment(wait_s=60)
    assert (first.seen, late.seen) == ([1, 2, 3], [2, 3])


async def test_changes_during_a_slow_list_are_neither_lost_nor_repeated():
    cluster = CountingCluster()
    async with run_informer(cluster) as first:
        cluster.after = lambda request: asyncio.sleep(10 * (request.verb == "list"))
        async with run_informer(cluster) as late:
            await cluster.increment()
            await cluster.increment()
            assert (first.seen, late.seen) == ([1, 2], [])
            await asyncio.sleep(10)
            assert (first.seen, late.seen, cluster.watches) == ([1, 2], [1, 2], 1)


@pytest.mark.parametrize("error", [Forbidden, NotFound])
async def test_a_refused_list_affects_only_the_informer_that_sent_it(error):
    async def refuse(request):
        if request.verb == "list":
            raise error("no")

    cluster = CountingCluster()
    async with run_informer(cluster) as first:
        cluster.before = refuse
        async with run_informer(cluster) as late:
            await cluster.increment()
            assert (first.seen, late.synced.is_set()) == ([1], False)
            cluster.before = None
            await asyncio.sleep(20)
            assert (late.seen, cluster.started_watches) == ([1], 1)


async def test_a_failing_handler_does_not_affect_other_informers():
    cluster = CountingCluster()
    async with run_informer(cluster) as broken, run_informer(cluster) as other:
        broken.seen = None
        await cluster.increment()
        assert other.seen == [1]


async def test_a_resource_version_that_is_not_a_number_reaches_the_api_server_unchanged():
    def refuse(_kind, *, since):
        raise Forbidden(since)

    client = CountingCluster().client
    client.watch = refuse
    with pytest.raises(Forbidden, match="opaque"):
        await deliver_watch_events(client, NAMESPACES, [].append, "opaque")


@pytest.mark.parametrize("seed", range(20))
async def test_caches_never_go_back_and_become_current_despite_faults(seed):
    random, cluster = Random(seed), CountingCluster()
    cluster.after = lambda request: asyncio.sleep(random.random() * 3 * (request.verb == "list"))
    faults = cluster.break_watches, cluster.end_watches, cluster.compact, cluster.bookmark
    informers = [CounterInformer(cluster) for _ in range(4)]
    async with asyncio.TaskGroup() as group:
        tasks = {informer: group.create_task(informer.run()) for informer in informers}
        for _ in range(60):
            cluster.lag_s = random.choice((0, 0, 2))
            if random.random() < 0.3:
                random.choice(faults)()
            if random.random() < 0.3:
                restarted = random.choice(informers)
                tasks[restarted].cancel()
                tasks[restarted] = group.create_task(restarted.run())
            await cluster.increment(wait_s=random.choice((0, 1)))
        await asyncio.sleep(200)
        assert cluster.watches == 1
        for task in tasks.values():
            task.cancel()

    assert cluster.watches == 0
    for informer in informers:
        assert informer.seen == sorted({*informer.seen, cluster.count})
