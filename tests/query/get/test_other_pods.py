"""The names of non-elected pods are read from their reports, without a search of the log."""

import json

import pytest

from mcs.events.observations import PodGone
from mcs.ports import Stream
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.query.get.other_pods import OtherPodCollector
from tests.log_builder import World, node, pod, pods
from tests.support.log_traffic import CountedLog
from tests.support.logs import WorldLog


@pytest.fixture
def world():
    """Return a world whose node has three pods, with many short-lived pods between them."""
    world = World()
    world.join("c1", node("n1"), pod("first", "n1", 1))
    for report in pods(("second", "n1", 1), ("elsewhere", "n2", 1)), pod("third", "n1", 1):
        for number in range(50):
            gone = PodGone(uid=f"p{number}")
            world.capacity("c1", pod(f"p{number}", "n1", 1), gone)
        world.capacity("c1", report)
    return world


async def list_names(snapshot, log):
    collector = OtherPodCollector("c1", "n1")
    deserialize_state(snapshot).add_listener(collector)
    return [row.name for row in await collector.read_rows(log)]


async def test_only_the_reports_of_the_listed_pods_are_read(world):
    log = CountedLog(WorldLog(world).connection)

    assert await list_names(serialize_state(world.state), log) == ["first", "second", "third"]
    assert log.traffic.messages == 3


async def test_a_trimmed_report_causes_no_search(world):
    log = CountedLog(WorldLog(world).connection)
    await log.trim(Stream.OBSERVATIONS, 20)

    assert await list_names(serialize_state(world.state), log) == ["<unknown>", "second", "third"]
    assert log.traffic.messages == 2


async def test_names_are_found_with_a_snapshot_that_lacks_the_sequences_of_reports(world):
    snapshot = json.loads(serialize_state(world.state))
    del snapshot["inventory"]["pods"]["c1"]["report"]

    names = await list_names(json.dumps(snapshot).encode(), WorldLog(world).connection)

    assert names == ["first", "second", "third"]
