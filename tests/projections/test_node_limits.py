"""Invented resource names do not enlarge the scheduler's arrays."""

from random import Random

import pytest

from mcs.decisions.capacity.node_columns import CapacityColumns
from mcs.decisions.cycle import warm_up_caches
from mcs.events.decisions import Exclusion, Insufficient, Policy, PolicyActivated
from mcs.events.node_pools import NodePoolObserved
from mcs.events.observations import NodeGone, PodGone, PodObserved
from mcs.events.shortening import MAX_RESOURCES
from mcs.projections.inventory import Inventory
from mcs.projections.node_usage import MAX_COLUMNS
from mcs.projections.state import RULES
from tests.log_builder import World, delegate, node, proxy
from tests.support.oversized import invent_resources


def activate(world, schema):
    world._append([PolicyActivated(rules=RULES, schema=schema, version="", policy=Policy())])


def create_world(schema=12):
    world = World()
    activate(world, schema)
    world.join("c1", node())
    return world


def plain_pod(requests):
    return PodObserved(uid="odd", namespace="any", name="odd", node="n1", requests=requests)


def count_array_bytes(inventory):
    columns = CapacityColumns(inventory, ["c1"])
    arrays = columns.free, columns.offered, columns.before, *inventory.usage["c1"].used.values()
    return sum(each.nbytes for each in arrays)


@pytest.mark.parametrize("schema", [11, 12])
def test_pods_with_invented_resources_enlarge_no_array(schema):
    world = create_world(schema)
    inventory, restored = world.state.inventory, Inventory()
    before = count_array_bytes(inventory)
    world.capacity("c1", plain_pod(invent_resources(5000)))
    world.proxies("c1", proxy(requests=invent_resources(900, 0, "elected.io")))
    [placed] = world.cycle()
    requests = invent_resources(5000, prefix="delegate.io")
    world.delegates("c1", "c1", delegate(placed.placement, node="n1", requests=requests))
    restored.restore(inventory.dump())

    assert count_array_bytes(inventory) == count_array_bytes(restored) == before
    assert len(inventory.get_used("c1", "n1")) == len(restored.get_used("c1", "n1")) == 10_001


def test_a_succession_of_pods_leaves_no_resource_names_behind():
    world = create_world()
    inventory = world.state.inventory
    inventory.allocate("stays", "c1", "n1", {"cpu": 1}, booking=True)
    before = count_array_bytes(inventory)
    for number in range(100):
        requests = invent_resources(3, prefix=f"{number}.io")
        world.capacity("c1", plain_pod(requests), PodGone(uid="odd"))
        inventory.allocate("ends", "c1", "n1", requests, booking=True)
        inventory.free_allocation("ends")

    assert (count_array_bytes(inventory), inventory.usage["c1"].rare) == (before, {})
    assert inventory._bookings._booked == {"c1": {"n1": {"cpu": 1, "pods": 1}}}


def test_a_node_that_keeps_inventing_resources_occupies_a_bounded_number_of_arrays():
    world = create_world()
    columns = CapacityColumns(world.state.inventory, ["c1"])
    for number in range(5):
        world.capacity("c1", node("odd", more=invent_resources(2000, prefix=f"{number}.io")))
        columns.refresh()
        assert len(columns.free) <= MAX_RESOURCES + MAX_COLUMNS
        assert columns.before.nbytes <= 8 << 20
    world.capacity("c1", NodeGone(name="odd"))
    columns.refresh()

    assert len(columns.free) <= MAX_COLUMNS + 1


def test_an_upgrade_limits_the_nodes_and_pools_that_the_log_already_holds():
    world, resources = create_world(schema=11), invent_resources(2000)
    inventory = world.state.inventory
    pool = NodePoolObserved(name="p", nodes=0, allocatable=resources)
    world.capacity("c1", node(more=resources), node("x" * 1000), pool)
    warm_up_caches(world.state)
    assert (len(inventory.nodes["c1"]["n1"].allocatable), inventory.cache) == (2003, None)

    activate(world, 12)

    stored = *inventory.nodes["c1"].values(), inventory.prospects.pools["c1", "p"].seen
    assert [len(each.allocatable) for each in stored] == [MAX_RESOURCES] * 2
    assert world.replay().digest() == world.state.digest()


def test_a_pod_that_needs_more_resources_than_a_node_can_offer_is_invalid():
    world = create_world()
    world.proxies("c1", proxy(requests=invent_resources(900)))

    assert world.cycle()[0].reasons["c1"].reason is Exclusion.INVALID_POD


def test_an_old_schema_still_names_an_overused_resource_that_no_node_offers():
    world = create_world(schema=8)
    world.capacity("c1", plain_pod({"cpu": 1000, "x.io/a": 1}))
    world.proxies("c1", proxy(requests={"cpu": 1, "x.io/a": 1}))
    assert world.cycle()[0].reasons == {"c1": Insufficient(resource="x.io/a")}

    world.capacity("c1", plain_pod({"cpu": 1000}))
    assert world.cycle()[0].reasons == {"c1": Insufficient(resource="cpu")}


@pytest.mark.parametrize("seed", range(5))
def test_usage_stays_exact_while_resources_gain_and_lose_their_arrays(seed):
    random, names, inventory = Random(seed), list(invent_resources(150)), Inventory()
    columns, expected = CapacityColumns(inventory, ["c1", "c2"]), {}
    for _ in range(150):
        cluster, name = random.choice(["c1", "c2"]), f"n{random.randrange(10)}"
        amounts = dict.fromkeys(random.sample(names, 8), random.randrange(1, 5))
        if random.randrange(2):
            inventory.observe_pod(cluster, name, name, amounts, 1)
            expected[cluster, name] = amounts | {"pods": 1}
        elif random.randrange(4):
            inventory.observe_node(cluster, node(name, more=amounts), 1)
        else:
            inventory.drop_node(cluster, name)
        if random.randrange(2):
            columns.refresh()
            assert {key: columns.get_used_resources(*key) for key in expected} == expected
