"""Events about proxies are written once, after a delay, and do not hold up other work."""

import msgspec
import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.errors import Forbidden
from mcs.kubernetes.kinds import EVENTS
from mcs.lifecycle.user_messages import ProxyNotice
from mcs.names import PodKey
from mcs.runtime import event_recorder
from mcs.runtime.counters import COUNTERS
from mcs.runtime.event_recorder import (
    EventRecorder,
    QueuedKubernetesEvent,
    build_event_manifest,
    build_event_name,
    compute_event_digest,
)
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.members import running, settled
from tools.polling import eventually

POD = PodKey("default", "a")
PLACED = ProxyNotice(type="Normal", reason="Placed", message="to run in cluster c2", about="u.1")


@pytest.fixture(autouse=True)
def quick(monkeypatch):
    """Remove the delay and the rate limit for Events."""
    monkeypatch.setattr(event_recorder, "DELAY_S", 0.0)
    monkeypatch.setattr(event_recorder, "PER_SECOND", 10_000)


class World:
    def __init__(self):
        COUNTERS.clear()
        self.clock = SystemClock()
        self.cluster = MemoryCluster("c1", self.clock)
        self.recorder = EventRecorder(self.cluster, self.clock)

    def record(self, notice=PLACED, pod=POD):
        self.recorder.record(pod, "u", notice, at_s=0.0)

    async def events(self):
        return (await self.cluster.list(EVENTS)).items


def test_an_event_refers_to_its_pod_and_has_mcs_as_its_source():
    event = QueuedKubernetesEvent(pod=POD, uid="u", notice=PLACED, at_s=1_700_000_000.5)
    made = build_event_manifest(event, "a.1")

    assert made["involvedObject"] == {
        "apiVersion": "v1",
        "kind": "Pod",
        "namespace": "default",
        "name": "a",
        "uid": "u",
    }
    assert made["source"] == {"component": "mcs"}
    assert made["firstTimestamp"] == "2023-11-14T22:13:20Z"
    assert (made["type"], made["reason"]) == ("Normal", "Placed")


def test_an_event_of_a_pod_with_a_long_name_has_a_valid_name():
    pod = PodKey("default", "a" * 253)

    event = QueuedKubernetesEvent(pod=pod, uid="u", notice=PLACED, at_s=1_700_000_000.5)
    assert len(build_event_name(event, compute_event_digest(event))) <= 253


def test_event_names_sort_by_time():
    names = [
        build_event_name(event, compute_event_digest(event))
        for at_s in (1_700_000_000.0, 1_700_000_000.001, 1_700_000_000.002, 1_800_000_000.0)
        for event in [QueuedKubernetesEvent(pod=POD, uid="u", notice=PLACED, at_s=at_s)]
    ]

    assert names == sorted(set(names))


async def test_a_kubernetes_event_that_is_recorded_twice_is_created_only_once():
    world = World()
    async with running(world.recorder):
        world.record()
        world.record()
        await eventually(world.events)
        await settled()

        assert len(await world.events()) == 1
        assert not COUNTERS


async def test_a_repeated_event_updates_the_count():
    world = World()
    failed = ProxyNotice(type="Warning", reason="BackOff", message="m")
    async with running(world.recorder):
        world.record(failed)
        world.record(msgspec.structs.replace(failed, count=5))

        async def counted():
            (event,) = await eventually(world.events)
            return event.count == 5

        await eventually(counted)


async def test_an_event_that_the_api_server_rejects_does_not_block_later_events():
    world = World()

    def refuse(request):
        if request.body and request.body.get("reason") == "Placed":
            raise Forbidden("namespace is being terminated", code=403)

    world.cluster.validators.append(refuse)
    async with running(world.recorder):
        world.record()
        world.record(ProxyNotice(type="Warning", reason="Deferred", message="no room"))
        (only,) = await eventually(world.events)

        assert only.reason == "Deferred"
        assert COUNTERS == {("events_dropped", "Forbidden"): 1}


def test_the_oldest_event_is_dropped_from_a_full_queue(monkeypatch):
    monkeypatch.setattr(event_recorder, "MAX_QUEUED", 2)
    world = World()
    for number in range(3):
        world.record(ProxyNotice(type="Normal", reason="Placed", message=str(number)))

    waiting = [world.recorder._normal.get_nowait() for _ in range(2)]
    assert [event.notice.message for event in waiting] == ["1", "2"]
    assert COUNTERS == {("events_dropped", "queue full"): 1}


async def test_a_warning_event_is_written_immediately_while_normal_events_are_delayed(monkeypatch):
    monkeypatch.setattr(event_recorder, "DELAY_S", 3600.0)
    world = World()
    async with running(world.recorder):
        world.record()
        world.record(ProxyNotice(type="Warning", reason="Deferred", message="no room"))
        (only,) = await eventually(world.events)

        assert only.reason == "Deferred"


async def test_the_event_recorder_drops_obsolete_normal_events_but_keeps_warnings():
    world = World()
    world.recorder.obsolete = lambda event: event.uid == "u"
    warning = ProxyNotice(type="Warning", reason="Evicted", message="deleted with its delegate")
    async with running(world.recorder):
        world.record()
        world.recorder.record(PodKey("default", "b"), "other", PLACED, at_s=0.0)
        world.record(warning)
        await settled()

        found = [(each.metadata.name[0], each.reason) for each in await world.events()]
    assert sorted(found) == [("a", "Evicted"), ("b", "Placed")]
