"""Tests for detecting objects that pending proxies reference but that do not exist."""

import asyncio
from collections import Counter
from contextlib import asynccontextmanager

import pytest

from mcs.agent.observer.missing_objects import MissingObjectTracker
from mcs.errors import Forbidden, Unreachable
from mcs.events.constraints import Dependency
from mcs.kubernetes.kinds import CLAIMS, CONFIG_MAPS, SECRETS
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.clocks import HandClock, turns
from tests.support.members import running

MAP = Dependency(kind="ConfigMap", name="settings")


class Source:
    def __init__(self):
        self.clock = HandClock()
        self.cluster = MemoryCluster("c1", self.clock)
        self.asked = Counter()
        self.cluster.before = self.count
        self.changed = []
        self.missing = MissingObjectTracker(self.cluster, self.clock, self.changed.append)

    async def count(self, request):
        self.asked[request.verb, request.kind.name, request.name] += 1

    async def create(self, kind, name):
        await self.cluster.create(kind, {"metadata": {"name": name}}, namespace="default")

    def of(self, uid, *needed):
        return self.missing.get_missing(uid, "default", needed)

    @asynccontextmanager
    async def running(self):
        async with running(self.missing):
            yield


@pytest.mark.parametrize("kind", [CONFIG_MAPS, SECRETS, CLAIMS])
async def test_the_observer_soon_notices_when_a_missing_object_that_a_proxy_needs_is_created(kind):
    source, needed = Source(), Dependency(kind=kind.name, name="a")
    async with source.running():
        assert source.of("u1", needed) is None
        await source.missing.wait_for_lookups()
        assert source.of("u1", needed) == (needed,)

        await source.create(kind, "a")
        await source.clock.advance(5)

        assert source.of("u1", needed) == ()
        assert source.changed == ["u1", "u1"]


async def test_optional_objects_and_service_accounts_are_not_looked_up():
    source = Source()
    spare = Dependency(kind="Secret", name="spare", optional=True)

    assert source.of("u1", spare, Dependency(kind="ServiceAccount", name="build")) == ()


async def test_an_object_that_many_proxies_need_is_looked_up_once():
    source = Source()
    await source.create(CONFIG_MAPS, "settings")
    async with source.running():
        for number in range(100):
            source.of(f"u{number}", MAP)
        await source.missing.wait_for_lookups()

        assert source.of("u99", MAP) == ()
        assert source.asked["get", "ConfigMap", "settings"] == 1


async def test_objects_that_a_proxy_references_are_not_looked_up_once_it_has_stopped_waiting():
    source = Source()
    async with source.running():
        source.of("u1", MAP)
        await source.missing.wait_for_lookups()
        source.missing.forget("u1")
        before = source.asked.copy()
        await source.clock.advance(60)

        assert source.asked == before


async def test_checking_thousands_of_missing_objects_takes_few_api_requests():
    source = Source()
    async with source.running():
        for number in range(1000):
            source.of(f"u{number}", Dependency(kind="Secret", name=f"s{number}"))
        await source.missing.wait_for_lookups()
        before = source.asked.total()
        await source.clock.advance(100)

        assert source.asked.total() - before <= 3000


async def test_a_referenced_object_that_the_agent_is_forbidden_to_read_is_assumed_to_exist(caplog):
    source = Source()

    async def refuse(_request):
        raise Forbidden("secrets is forbidden", code=403)

    source.cluster.before = refuse
    async with source.running():
        source.of("u1", MAP)
        await source.missing.wait_for_lookups()

        assert source.of("u1", MAP) == ()
    assert "ConfigMap default/settings, assuming that it exists" in caplog.text


async def test_a_resync_does_not_wait_for_the_lookup_of_an_object_that_no_proxy_needs_anymore():
    source = Source()
    source.of("u1", MAP)
    source.missing.forget("u1")

    waiting = asyncio.create_task(source.missing.wait_for_lookups())
    await turns()

    assert waiting.done()


async def test_a_resync_stops_waiting_for_a_failing_object_lookup_once_no_proxy_needs_the_object():
    source = Source()

    async def fail(_request):
        raise Unreachable("no answer")

    source.cluster.before = fail
    async with source.running():
        source.of("u1", MAP)
        waiting = asyncio.create_task(source.missing.wait_for_lookups())
        await turns()
        source.missing.forget("u1")
        await turns()

        assert waiting.done()
