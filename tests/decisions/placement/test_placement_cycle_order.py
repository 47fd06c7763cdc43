"""Freed capacity goes to the first pod in queue order that can use it."""

import random

import pytest
from msgspec.structs import replace

from mcs.events.decisions import DEFAULT_POLICY, PodPlaced
from mcs.events.groups import Group
from mcs.events.observations import PodGone
from mcs.runtime.timestamps import format_metav1_time
from tests.log_builder import GIB, World, namespace, node, pod, proxy
from tests.support.cycles import settle


def create_world(team_count, *capacity, **policy):
    world = World(replace(DEFAULT_POLICY, lost_after_s=100_000, **policy))
    world.join("c1", *capacity, *(namespace(f"team-{n}") for n in range(team_count)))
    return world


def build_pod(uid, team, second=0, **fields):
    """Return a pod of a team's namespace. Pods with a lower `second` are older."""
    created = format_metav1_time(1_700_000_000 + second)
    return replace(proxy(uid, created=created, **fields), namespace=f"team-{team}")


def list_placed(events):
    return [each.uid for each in events if isinstance(each, PodPlaced)]


def free_nodes_one_by_one(team_count, waiting, node_count=8):
    """Queue pods behind full nodes of one core, and return the pods that get each freed node."""
    nodes = [node(f"n{n}") for n in range(node_count)]
    world = create_world(team_count, *nodes, *(pod(each.name, each.name, 1000) for each in nodes))
    world.proxies("c1", *waiting)
    assert settle(world, PodPlaced) == []
    winners = []
    for each in nodes:
        world.tick()
        world.mark()
        world.capacity("c1", PodGone(uid=each.name))
        winners.append(list_placed(world.cycle()))
    return winners


def build_oversized_pods(team_count):
    return [build_pod(f"huge-{team}", team, cpu=64_000) for team in range(1, team_count)]


@pytest.mark.parametrize(("teams", "shapes"), [(20, 60), (50, 60)])
def test_the_pods_with_the_highest_priority_come_before_many_other_shapes(teams, shapes):
    others = [
        build_pod(f"other-{n}", 0, requests={"cpu": 1000, "memory": GIB + n}) for n in range(shapes)
    ]
    urgent = [build_pod(f"urgent-{n}", 0, 60, cpu=1000, priority=1000) for n in range(8)]

    winners = free_nodes_one_by_one(teams, [*build_oversized_pods(teams), *others, *urgent])

    assert winners == [[each.uid] for each in urgent]


@pytest.mark.parametrize(("teams", "jobs", "priority"), [(20, 100, 9), (20, 100, 0), (50, 30, 9)])
def test_gangs_start_in_queue_order_while_other_namespaces_wait(teams, jobs, priority):
    members = []
    for job in range(jobs):
        fields = {"group": Group(name=f"job-{job}", size=2), "priority": 0 if job else priority}
        members += (build_pod(f"{job}-{n}", 0, job, cpu=500, **fields) for n in range(2))

    winners = free_nodes_one_by_one(teams, [*build_oversized_pods(teams), *members])

    assert winners == [[f"{job}-0", f"{job}-1"] for job in range(8)]


def test_the_oldest_pod_that_fits_is_found_among_2000_classes_in_100_namespaces():
    teams = random.Random(0).choices(range(100), k=2000)
    waiting = [
        build_pod(f"u{n}", team, n, requests={"cpu": 2000 if n < 1500 else 1000, "memory": GIB + n})
        for n, team in enumerate(teams)
    ]

    assert free_nodes_one_by_one(100, waiting) == [[f"u{n}"] for n in range(1500, 1508)]


def free_one_large_node(cores, waiting):
    """Return a world in which a node has just become free, and whose cycles hold about 85 pods."""
    capacity = node(cpu=cores * 1000, pods=10_000), pod("busy", "n1", cores * 1000)
    world = create_world(20, *capacity, cycle_bytes=20_000)
    world.proxies("c1", *waiting)
    settle(world)
    world.capacity("c1", PodGone(uid="busy"))
    return world


BURSTS = {
    "one class": lambda n: {"cpu": 1000},
    "many classes": lambda n: {"requests": {"cpu": 1000, "memory": 1 + n}},
    "gangs": lambda n: {"cpu": 1000, "group": Group(name=f"job-{n // 2}", size=2)},
}


def build_burst(kind):
    return [build_pod(f"burst-{n:03}", 0, **BURSTS[kind](n)) for n in range(120)]


@pytest.mark.parametrize("cores", [100, 130])
@pytest.mark.parametrize("kind", BURSTS)
def test_a_namespace_that_has_used_its_share_of_a_cycle_loses_no_capacity(kind, cores):
    later = [build_pod(f"later-{n}", 1 + n % 19, 1 + n, cpu=1000) for n in range(60)]
    waiting = [*build_burst(kind), *later]

    placed = list_placed(settle(free_one_large_node(cores, waiting)))

    assert set(placed) == {each.uid for each in waiting[:cores]}


@pytest.mark.parametrize("kind", ["one class", "many classes"])
def test_a_burst_that_fits_anyway_does_not_delay_another_namespace(kind):
    world = free_one_large_node(1000, [*build_burst(kind), build_pod("later", 1, 1, cpu=1000)])

    first = list_placed(world.cycle())

    assert "later" in first
    assert len(first) < 100
    assert len(first + list_placed(settle(world))) == 121
