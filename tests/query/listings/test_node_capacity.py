"""Node usage that is updated incrementally equals the sum over all pods."""

import pytest

from mcs.quantities import CPU, MAX_AMOUNT, MEMORY
from mcs.query.listings.node_capacity import read_cluster_nodes
from mcs.query.status import web_view as module
from mcs.query.status.web_view import build_web_view
from tests.log_builder import World, node
from tests.random_histories import RandomWorld


def summed(state, cluster):
    """Return each node's allocatable CPU, and the use by other pods and by each source."""
    found = {}
    for name, observed in sorted(state.inventory.nodes.get(cluster, {}).items()):
        others, used = 0, {}
        for key, charge in state.inventory.allocations.items():
            if (charge.cluster, charge.node) != (cluster, name):
                continue
            placement, milli = state.ledger.placements.get(key), charge.requests.get(CPU, 0)
            if placement is not None:
                used[placement.source] = used.get(placement.source, 0) + milli
            elif not charge.booking:
                others += milli
        found[name] = (observed.allocatable[CPU], others, used)
    return found


@pytest.mark.parametrize("seed", range(5))
def test_the_web_ui_shows_the_correct_node_usage_after_every_change(seed):
    compared = []

    def compare(state, _):
        for cluster in build_web_view(state, 0).clusters:
            cells = {each.node: (each.whole, each.others, each.used) for each in cluster.cells}
            assert cells == summed(state, cluster.name)
            assert list(cells) == sorted(cells)
            nodes = state.inventory.nodes.get(cluster.name, {})
            member = state.membership.members[cluster.name]
            is_open = not (member.lost or member.left or member.cordoned or member.removing)
            free = [
                max(0, whole - others - sum(used.values()))
                if is_open and nodes[name].ready and not nodes[name].cordoned
                else 0
                for name, (whole, others, used) in cells.items()
            ]
            assert [each.free for each in cluster.cells] == free
            assert cluster.free == sum(free)
            compared.append(len(cells))

    RandomWorld(seed, compare).run(300)
    assert max(compared) > 1


def test_grouping_nodes_in_the_web_ui_preserves_node_count_and_total_cpu(monkeypatch):
    monkeypatch.setattr(module, "MAX_NODE_CELLS", 2)
    world = RandomWorld(1).run(100)
    for cluster in build_web_view(world.state, 0).clusters:
        assert sum(each.nodes for each in cluster.cells) == cluster.nodes
        assert sum(each.whole for each in cluster.cells) == cluster.whole


def test_resource_totals_of_a_cluster_are_exact_even_if_they_exceed_64_bits():
    world = World()
    world.join("c1", *(node(f"n{number}", memory=MAX_AMOUNT) for number in range(3)))

    nodes = read_cluster_nodes(world.state, "c1")

    assert nodes.allocatable[MEMORY] == nodes.free[MEMORY] == 3 * MAX_AMOUNT
