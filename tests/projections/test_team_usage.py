"""`TeamUsage` keeps correct totals when nodes and clusters change, without a full recount."""

import random

import pytest

from mcs.events.observations import NodeGone
from mcs.projections import changes
from mcs.projections.team_shares import read_team_usage
from mcs.quantities import sum_amounts
from tests.log_builder import World, node, proxy
from tests.support.call_counts import count_calls


def toggle_lost(world, cluster):
    member = world.state.membership.members[cluster]
    member.lost = not member.lost


@pytest.mark.parametrize(
    "change",
    [
        pytest.param(lambda world: world.join("new", node()), id="a cluster joins"),
        pytest.param(lambda world: toggle_lost(world, "small"), id="a cluster is lost"),
    ],
)
def test_a_change_of_one_cluster_does_not_recount_the_nodes_and_pods_of_others(change):
    def measure(size):
        world = World()
        nodes = [node(f"n{number}") for number in range(size)]
        world.join("large", *nodes, proxies=[proxy(f"u{number}") for number in range(size)])
        world.cycle()
        world.join("small", node())
        assert read_team_usage(world.state).used["large", ""]["pods"] == size
        change(world)
        return count_calls(lambda: read_team_usage(world.state))

    assert measure(100) == measure(10)


@pytest.mark.parametrize("retained_changes", [1, 1000])
@pytest.mark.parametrize("seed", range(5))
def test_the_index_matches_the_state_after_random_changes(seed, retained_changes, monkeypatch):
    monkeypatch.setattr(changes, "_RETAINED_CHANGES", retained_changes)
    world, rng, clusters = World(), random.Random(seed), ["c1", "c2", "c3"]
    state = world.state
    for cluster in clusters:
        world.join(cluster, node(), proxies=[proxy(f"u-{cluster}", cpu=600)])
    world.cycle()

    for _ in range(100):
        for _ in range(rng.randrange(5)):
            name = f"n{rng.randrange(4)}"
            event = rng.choice([NodeGone(name=name), node(name, cpu=rng.randrange(1, 9000))])
            world.capacity(rng.choice(clusters), event)
        if rng.random() < 0.3:
            toggle_lost(world, rng.choice(clusters))

        targets = [name for name, each in state.membership.members.items() if not each.lost]
        nodes = [each for name in targets for each in state.inventory.nodes[name].values()]
        pods = [each for each in state.inventory.placed.values() if each.cluster in targets]
        usage = read_team_usage(state)
        assert usage.capacity == sum_amounts(each.allocatable for each in nodes)
        assert sum((name, "") in usage.used for name in clusters) == len(pods)
