"""Incremental replica counts equal fresh counts, and the sums over single nodes."""

import itertools

import pytest

from mcs.decisions.capacity import node_columns
from mcs.decisions.capacity.node_columns import CapacityColumns
from mcs.decisions.capacity.node_filter import NodeFilter
from mcs.decisions.capacity.node_fit import MAX_REPLICAS, count_replicas, find_node_exclusion
from mcs.decisions.capacity.shapes import EligibleNodes, PodShapeCapacity
from mcs.events.constraints import Constraints
from mcs.events.decisions import Fits, Insufficient
from mcs.projections.inventory import Inventory
from mcs.quantities import MAX_AMOUNT, PODS
from tests.decisions.inventories import CLUSTERS, CONSTRAINTS, REQUESTS, RandomInventory
from tests.decisions.kernels import KERNELS, use
from tests.log_builder import excluded, node

SHAPES = list(itertools.product(REQUESTS, CONSTRAINTS))[::2]
ALL = range(len(CLUSTERS))


@pytest.fixture(params=KERNELS, autouse=True)
def _kernel(request, monkeypatch):
    use(monkeypatch, request.param)


class Counted:
    """Incrementally updated replica counts over the columns of an inventory."""

    def __init__(self, inventory, shapes=SHAPES, clusters=CLUSTERS):
        self.inventory, self.shapes = inventory, shapes
        self.columns = CapacityColumns(inventory, clusters)
        self.kept = [self.shape(*shape) for shape in shapes]

    def shape(self, requests, constraints):
        node_filter = NodeFilter(constraints, self.columns.kinds)
        return PodShapeCapacity(self.columns, requests, EligibleNodes(self.columns, node_filter))

    def plain(self, requests, constraints, cluster):
        """Return the replicas of each node, counted one node at a time."""
        return {
            name: count_replicas(requests, node, self.columns.get_used_resources(cluster, name))[0]
            for name, node in self.inventory.nodes.get(cluster, {}).items()
            if not find_node_exclusion(constraints, node)
        }

    def check(self):
        for asked, shape in zip(self.shapes, self.kept, strict=True):
            fresh = self.shape(*asked)
            for each in (shape, fresh):
                each.update(ALL)
            assert shape.replicas.tolist() == fresh.replicas.tolist()
            for number, cluster in enumerate(CLUSTERS):
                plain = self.plain(*asked, cluster)
                assert shape.rooms[number] == sum(plain.values())
                assert shape.get_verdict(number) == fresh.get_verdict(number)
                if shape.rooms[number]:
                    best = min(plain, key=lambda name: (-plain[name], name))
                    assert shape.find_best_node(number) == fresh.find_best_node(number) == best

    def book_some(self, random):
        for shape in random.sample(self.kept, 4):
            number = random.randrange(len(CLUSTERS))
            shape.update((number,))
            if shape.rooms[number]:
                self.columns.book(CLUSTERS[number], shape.find_best_node(number), shape.requests)


@pytest.mark.parametrize("listed", [node_columns._MIN_CHANGES, 11])
@pytest.mark.parametrize("seed", range(3))
def test_incrementally_updated_replica_counts_equal_a_full_recount(seed, listed, monkeypatch):
    monkeypatch.setattr(node_columns, "_MIN_CHANGES", listed)
    stock = RandomInventory(seed)
    counted = Counted(stock.inventory)
    for _ in range(8):
        stock.change(stock.random.choice((3, 60)))
        counted.columns.refresh()
        counted.check()
        counted.book_some(stock.random)
        counted.check()


def test_replica_counts_are_updated_only_for_the_requested_clusters():
    counted = Counted(RandomInventory(1).inventory, [({"cpu": 100}, Constraints())])
    (shape,) = counted.kept
    shape.update((1,))

    assert [room > 0 for room in shape.rooms.tolist()] == [False, True, False]


def single(requests, *nodes, constraints=CONSTRAINTS[0]):
    """Return the replica counts for one shape in a cluster with these nodes."""
    inventory = Inventory()
    for event in nodes:
        inventory.observe_node("c1", event, 1)
    counted = Counted(inventory, [(requests, constraints)], ["c1"])
    counted.kept[0].update((0,))
    return counted.kept[0]


def test_among_equally_good_nodes_the_node_whose_name_sorts_first_is_chosen():
    names = [*[f"n{number}" for number in range(10, 50)], "a", "n00", "Z"]
    for count in range(1, len(names)):
        there = names[:count]
        assert single({"cpu": 100}, *map(node, there)).find_best_node(0) == min(there)


def test_a_verdict_gives_the_reason_that_applies_to_the_most_nodes():
    def verdict(*args):
        return single(*args).get_verdict(0)

    few, many = node("n1", cpu=10), node("n2", pods=0)

    assert verdict({"cpu": 100}, few, node("n3")) == Fits()
    assert verdict({"cpu": 100}, few, many) == Insufficient(resource="cpu")
    assert verdict({"cpu": 100}, few, many, node("n3", pods=0)) == Insufficient(resource=PODS)
    assert verdict({"none": 1}, node("n1")) == Insufficient(resource="none")
    assert verdict({}, node("n1", ready=False)) == excluded("node-not-ready")
    assert verdict({}) == excluded("no-nodes")


def test_if_several_resources_are_insufficient_the_scarcest_is_reported():
    inventory = Inventory()
    inventory.observe_node("c1", node("n1", cpu=8, more={"gpu": 8}), 1)
    inventory.observe_pod("c1", "p", "n1", {"gpu": 10}, 1)
    (shape,) = Counted(inventory, [({"cpu": 9, "gpu": 9}, CONSTRAINTS[0])], ["c1"]).kept
    shape.update((0,))

    assert shape.get_verdict(0) == Insufficient(resource="gpu")


def test_the_number_of_replicas_that_fit_on_a_node_is_capped_at_a_maximum():
    nodes = [node(name, cpu=MAX_AMOUNT, pods=MAX_AMOUNT) for name in ("n1", "n2")]

    for requests in ({}, {"cpu": 1}):
        assert single(requests, *nodes).rooms.tolist() == [2 * MAX_REPLICAS]


def test_no_replicas_fit_in_a_cluster_whose_overcommitment_exceeds_its_free_capacity():
    inventory = Inventory()
    inventory.observe_node("c1", node("n1", cpu=1000), 1)
    inventory.observe_node("c1", node("n2", cpu=300), 1)
    inventory.allocate("u1", "c1", "n1", {"cpu": 1000}, booking=True)
    inventory.observe_node("c1", node("n1", cpu=0), 1)
    (shape,) = Counted(inventory, [({"cpu": 100}, CONSTRAINTS[0])], ["c1"]).kept
    shape.update((0,))

    assert (shape.rooms.tolist(), shape.replicas.tolist()) == ([3], [0])
    assert shape.get_verdict(0) == Insufficient(resource="cpu")
