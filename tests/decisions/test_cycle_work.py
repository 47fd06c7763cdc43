"""The work of a cycle in a full fleet follows the change, and not the backlog or the nodes."""

from collections import Counter
from itertools import count
from zlib import crc32

import pytest

from bench.fleet_generator import FleetSize, InMemoryFleet
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.evaluation.preemption import PreemptionPlanner
from mcs.decisions.placement.placer import Placer
from mcs.decisions.reservations.node_search import NodeSearch
from mcs.events.constraints import Constraints, TopologyRule
from mcs.events.decisions import PodPlaced
from mcs.events.groups import Group
from mcs.events.observations import PodGone
from tests.log_builder import World, namespace, node, pod, proxy

COUNTED = {
    "pods tried": (Placer, "try_pod"),
    "nodes examined for victims": (PreemptionPlanner, "_find_option_on_node"),
    "classes explained": (Evaluator, "get_verdicts"),
    "clusters searched for nodes": (NodeSearch, "_plan"),
}


@pytest.fixture
def work(monkeypatch):
    """Count the calls of the expensive steps."""
    counts = Counter()

    def count_calls(name, function):
        def call(*arguments):
            counts[name] += 1
            return function(*arguments)

        return call

    for name, (owner, method) in COUNTED.items():
        monkeypatch.setattr(owner, method, count_calls(name, getattr(owner, method)))
    return counts


@pytest.mark.parametrize(
    "size", [FleetSize(5, 20, 300), FleetSize(5, 20, 3000), FleetSize(5, 200, 300)], ids=str
)
def test_the_work_and_the_bytes_for_a_change_are_small_in_a_fleet_of_any_size(size, work):
    fleet, rounds, placed = InMemoryFleet(size), 30, 0
    fleet.fill()
    work.clear()
    before = fleet.appended_bytes

    for _ in range(rounds):
        placed += sum(len(cycle.placed) for cycle in fleet.end_pod_and_run_cycles())

    assert placed > 0 and len(fleet.scheduler.state.backlog.queue.classes) > 30
    assert work["pods tried"] <= 8 * rounds
    assert work["nodes examined for victims"] <= 4 * rounds
    # A moved reservation changes the reasons of all classes of one source.
    assert work["classes explained"] <= 15 * rounds
    assert work["clusters searched for nodes"] <= 6 * rounds
    assert fleet.appended_bytes - before < 10_000 * rounds

    work.clear()
    for _ in range(rounds):
        fleet.send_heartbeats()
        fleet.run_cycle()

    assert work["pods tried"] <= 2 * rounds
    assert work["classes explained"] <= 5 * rounds


def test_room_for_a_single_member_wakes_none_of_many_gangs(work):
    world = World()
    world.join("c1", node(cpu=4000), *(pod(f"busy-{number}", "n1", 1000) for number in range(4)))
    for gang in range(200):
        group = Group(name=f"gang-{gang}", size=2)
        world.proxies("c1", *(proxy(f"{gang:03}-{n}", cpu=1000, group=group) for n in range(2)))
    while world.cycle():
        pass
    work.clear()

    world.capacity("c1", PodGone(uid="busy-0"))
    assert not any(isinstance(each, PodPlaced) for each in world.cycle())
    assert work["pods tried"] == 0

    world.capacity("c1", PodGone(uid="busy-1"))
    assert [each.uid for each in world.cycle() if isinstance(each, PodPlaced)] == ["000-0", "000-1"]
    assert work["pods tried"] <= 4


def test_a_burst_of_spread_replicas_in_many_clusters_takes_several_short_cycles(work):
    world = World()
    for number in range(50):
        world.join(f"c{number}", node(labels={"zone": str(number)}))
    spread = Constraints(topology=(TopologyRule(kind="spread", key="zone", selector="web"),))
    world.proxies("c1", *(proxy(f"u{number}", cpu=1, constraints=spread) for number in range(250)))

    assert [len(world.cycle()) for _ in range(4)] == [100, 100, 50, 0]


def test_a_namespace_whose_hash_equals_that_of_the_cluster_scope_wakes_no_other_pods(work):
    names = (f"team-{number}" for number in count())
    name = next(each for each in names if crc32(each.encode()) % 2**16 == crc32(b""))
    world = World()
    world.join("c1", node(), pod("busy", "n1", 1000))
    world.proxies("c1", *(proxy(f"u{number}", cpu=100 + number) for number in range(20)))
    while world.cycle():
        pass
    work.clear()

    world.capacity("c1", namespace(name))
    world.cycle()

    assert work["pods tried"] == 0
