"""Cells of nodes, of which only changes are read again, compared with a sum over all pods."""

import pytest

from mcs.quantities import CPU
from mcs.query.status import picture as module
from mcs.query.status.picture import picture
from tests.random_histories import RandomWorld


def summed(state, cluster):
    """Millicores of each node: all, those of other pods, and of elected ones by source."""
    found = {}
    for name, node in sorted(state.inventory.nodes.get(cluster, {}).items()):
        others, used = 0, {}
        for key, charge in state.inventory.charges.items():
            if (charge.cluster, charge.node) != (cluster, name):
                continue
            placement, milli = state.ledger.placements.get(key), charge.requests.get(CPU, 0)
            if placement is not None:
                used[placement.source] = used.get(placement.source, 0) + milli
            elif not charge.booking:
                others += milli
        found[name] = (node.allocatable[CPU], others, used)
    return found


@pytest.mark.parametrize("seed", range(5))
def test_cells_show_what_is_used_after_every_change(seed):
    compared = []

    def compare(state, _):
        for cluster in picture(state, 0).clusters:
            cells = {each.node: (each.whole, each.others, each.used) for each in cluster.cells}
            assert cells == summed(state, cluster.name)
            assert list(cells) == sorted(cells)
            left = [whole - others - sum(used.values()) for whole, others, used in cells.values()]
            assert cluster.free == sum(max(0, each) for each in left)
            compared.append(len(cells))

    RandomWorld(seed, compare).run(300)
    assert max(compared) > 1


def test_neighbours_share_a_cell(monkeypatch):
    monkeypatch.setattr(module, "CELLS", 2)
    world = RandomWorld(1).run(100)
    for cluster in picture(world.state, 0).clusters:
        assert sum(each.nodes for each in cluster.cells) == cluster.nodes
        assert sum(each.whole for each in cluster.cells) == cluster.whole
