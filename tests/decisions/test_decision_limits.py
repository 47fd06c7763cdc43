"""No report that fits into the log can stop the scheduler, even if no agent has shortened it."""

from random import Random

import msgspec
import pytest

from mcs.events import observations as o
from mcs.events.decisions import CompactionCompleted, PodDeferred, PodPlaced
from mcs.events.groups import Group
from mcs.events.node_pools import NodePoolObserved
from tests.log_builder import World, delegate, deleted, namespace, node, pod, proxy
from tests.support.oversized import inflate, list_growable_fields

MESSAGE_BYTES = 1024 * 1024 - 4096
DELEGATE = {"placement": "u1.1", "namespace": "default", "name": "d"}
REPORTS = [
    ("c3", "cluster", o.ClusterJoined(id="i", uid="k")),
    ("c2", "cluster", o.ClusterHeartbeat()),
    ("c2", "capacity", node("odd", cpu=9000)),
    ("c2", "capacity", NodePoolObserved(name="odd", nodes=0, allocatable={"cpu": 90_000})),
    ("c2", "capacity", pod("odd", "n1", 100, priority=-1)),
    ("c2", "capacity", namespace("odd")),
    ("c1", "proxy", proxy("odd")),
    ("c1", "proxy", proxy("u1")),
    ("c2", "delegate.c1", delegate("u1.1", node="n1")),
    ("c2", "delegate.c1", o.DelegateRejected(**DELEGATE, reason="Invalid")),
    ("c2", "delegate.c1", o.DelegateDelayed(**DELEGATE, message="no")),
]


def create_world():
    world = World()
    world.join("c2", node())
    world.join("c1", node(), proxies=[proxy("u1", pinned_to="c2")])
    world.cycle()
    world.delegates("c2", "c1")
    return world


def settle(world):
    """Request a compaction, and return the decisions until the scheduler has nothing to do."""
    world.command(id=str(world.state.cycle), verb=o.OperatorAction.ERASE, by="ada")
    events = [event for _ in range(4) for event in world.cycle()]
    assert len(world.cycle()) == 0
    assert max(len(data) for _, _, data, _ in world.decisions) <= MESSAGE_BYTES
    assert CompactionCompleted in set(map(type, events))
    return events


def list_uids(events, cls):
    return {event.uid[:20] for event in events if isinstance(event, cls)}


@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize(
    ("cluster", "channel", "event", "field"),
    [
        pytest.param(*each, field, id=f"{type(each[2]).__name__}.{field.name}")
        for each in REPORTS
        for field in list_growable_fields(msgspec.inspect.type_info(type(each[2])))
    ],
)
def test_an_oversized_report_does_not_affect_other_pods(cluster, channel, event, field, seed):
    world = create_world()
    odd = inflate(event, field, MESSAGE_BYTES, Random(f"{field.name} {seed}"))
    world.observe(cluster, channel, odd, epoch=world.epochs.get(cluster, 0))
    world.proxies("c1", proxy("small"), proxy("large", cpu=50_000))

    events = settle(world)

    assert "small" in list_uids(events, PodPlaced)
    assert "large" in list_uids(events, PodPlaced | PodDeferred)
    world.proxies("c1", deleted("u1"), deleted("odd"))
    settle(world)


def test_a_long_detail_for_each_of_many_clusters_is_recorded_once():
    world = World()
    for number in range(100):
        world.join(f"c{number}", node())
    world.proxies("c1", proxy(pinned_to="\x01" * 4000))

    assert list_uids(settle(world), PodDeferred) == {"u1"}


def test_a_gang_does_not_start_without_a_member_whose_placement_is_too_large():
    world, group = create_world(), Group(name="g", size=2)
    odd = proxy("b", group=group, digest="x" * MESSAGE_BYTES)
    world.proxies("c1", proxy("a", group=group), odd, proxy("other"))

    assert list_uids(settle(world), PodPlaced) == {"other"}


def test_large_releases_do_not_keep_a_compaction_from_starting():
    world = create_world()
    for uid in "abcdefg":
        world.proxies("c1", proxy(uid, name="x" * 700_000), deleted(uid))
        world.cycle()

    settle(world)
