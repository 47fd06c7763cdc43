"""The first cycle finds the best victims, however large the fleet and the queue are."""

import pytest

from mcs.decisions.evaluation.preemption import MAX_COMPARED_NODES
from mcs.decisions.older_rules.capped_preemption import MAX_NODES, MAX_PODS
from mcs.events.groups import Group
from tests.log_builder import World, node, pods
from tests.support.priorities import POLICY, classes, placed, urgent

MANY = 3 * MAX_COMPARED_NODES


def create_fleet(*clusters):
    """Return full clusters, given a list of the priorities of the pods on each node of 4 cores."""
    world = World(POLICY)
    for number, nodes in enumerate(clusters, 1):
        running = (
            (f"p{n}-{index}", f"n{n}", 4000 // len(priorities), priority)
            for n, priorities in enumerate(nodes)
            for index, priority in enumerate(priorities)
        )
        empty = (node(f"n{n}", cpu=4000) for n in range(len(nodes)))
        world.join(f"c{number}", *empty, *classes(), pods(*running))
    return world


def test_one_cycle_searches_all_clusters_although_they_run_many_pods():
    cluster = [[0], *[[5] * 100] * (MAX_PODS // 200 + 1)]
    world = create_fleet(cluster, cluster, cluster)

    result = placed(world, *(urgent(uid, 4000) for uid in "uvw"))

    assert sorted(result.values()) == [(name, ("p0-0",)) for name in ("c1", "c2", "c3")]


def test_many_classes_that_cannot_preempt_do_not_delay_a_later_pod():
    world = create_fleet([[0, 2000]] * 100)
    hopeless = (urgent(f"a{n}", 3000 + n) for n in range(MAX_NODES // 100 + 10))

    assert placed(world, *hopeless, urgent("z")).keys() == {"z"}


@pytest.mark.parametrize("position", [0, MANY // 2, MANY - 1])
@pytest.mark.parametrize(
    ("usual", "best", "cpu"),
    [([5, 5], [1, 1], 4000), ([5, 5], [5], 4000), ([5, 5], [1, 9], 2000), ([1, 9], [5, 5], 4000)],
    ids=["lower priority", "fewer victims", "spared neighbor", "lower highest priority"],
)
def test_the_best_of_many_feasible_nodes_is_chosen(usual, best, cpu, position):
    world = create_fleet([best if n == position else usual for n in range(MANY)])

    _, victims = placed(world, urgent(cpu=cpu))["u"]

    assert f"p{position}-0" in victims


@pytest.mark.parametrize("group", [None, Group(name="job", size=MANY)], ids=["single", "gang"])
def test_one_cycle_preempts_on_more_nodes_than_it_compares_for_one_pod(group):
    world = create_fleet([[0]] * MANY)

    result = placed(world, *(urgent(f"u{n}", 4000, group=group) for n in range(MANY)))

    assert set(result.values()) == {("c1", (f"p{n}-0",)) for n in range(MANY)}
