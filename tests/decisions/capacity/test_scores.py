"""Replica counts stay correct when kube-scheduler ignores the reserved nodes."""

from hypothesis import given, settings
from hypothesis import strategies as st

from mcs.events.decisions import Insufficient, PodPlaced
from mcs.events.observations import Phase
from mcs.quantities import MAX_AMOUNT
from tests.log_builder import World, delegate, node, proxy


def burst(world, *, first, count, **fields):
    """Create more pods, and return the reserved node of each placement."""
    uids = [f"u{number}" for number in range(first, first + count)]
    world.proxies("c1", *[proxy(uid, **fields) for uid in uids])
    return {e.placement: e.node for e in world.cycle() if isinstance(e, PodPlaced)}


def test_capacity_missing_on_an_overcommitted_node_is_subtracted_from_the_clusters_free_capacity():
    world = World()
    world.join("c1", node("n1", cpu=400), node("n2", cpu=400))
    booked = burst(world, first=1, count=3)
    assert sorted(booked.values()) == ["n1", "n1", "n2"]

    on_n2 = next(id for id, name in booked.items() if name == "n2")
    on_n1 = [id for id, name in booked.items() if name == "n1"]
    # kube-scheduler exchanged two of them, and only one of the two was observed so far
    world.delegates("c1", "c1", delegate(on_n2, node="n1", phase=Phase.RUNNING))
    assert world.state.inventory.get_used("c1", "n1")["cpu"] == 600
    assert len(burst(world, first=4, count=2)) == 1

    (waiting,) = [world.state.backlog.proxies[uid] for *_, uid in world.state.backlog.queue.waiting]
    assert waiting.deferred == {"c1": Insufficient(resource="cpu")}
    world.delegates("c1", "c1", delegate(on_n1[0], node="n2", phase=Phase.RUNNING))
    assert world.cycle() == ()


def test_an_overcommitted_node_blocks_only_pods_that_request_the_overcommitted_resource():
    world = World()
    world.join("c1", node("n1", cpu=400), node("n2", cpu=400), node("n3", cpu=400))
    booked = burst(world, first=1, count=3, cpu=400)
    first, second, _ = booked
    world.delegates("c1", "c1", delegate(first, node=booked[second], requests={"cpu": 400}))

    # one node has 400m free, but the second needs them
    assert burst(world, first=4, count=1, cpu=1) == {}
    assert burst(world, first=5, count=1, cpu=0, requests={"memory": 1}) != {}


def test_a_node_that_shrinks_below_its_bound_pods_does_not_reduce_the_capacity_of_other_nodes():
    world = World()
    world.join("c1", node("n1", cpu=400), node("n2", cpu=400))
    booked = burst(world, first=1, count=1)
    placement, name = next(iter(booked.items()))
    world.delegates("c1", "c1", delegate(placement, node=name, requests={"cpu": 200}))
    world.capacity("c1", node(name, cpu=100))

    assert len(burst(world, first=2, count=3)) == 2


ROOM = 4  # replicas on each of three nodes


@settings(max_examples=80, deadline=None)
@given(st.data())
def test_bursts_of_identical_pods_never_exceed_the_clusters_capacity(data):
    world = World()
    names = ["n1", "n2", "n3"]
    world.join("c1", *[node(name, cpu=200 * ROOM) for name in names])
    pending, really, number = [], dict.fromkeys(names, 0), 0
    while number < 3 * ROOM + 3:
        if pending and data.draw(st.booleans()):
            free = [name for name in names if really[name] < ROOM]
            chosen = data.draw(st.sampled_from(free))
            really[chosen] += 1
            placement = pending.pop(data.draw(st.integers(0, len(pending) - 1)))
            world.delegates("c1", "c1", delegate(placement, node=chosen, phase=Phase.RUNNING))
            pending += [e.placement for e in world.cycle() if isinstance(e, PodPlaced)]
        else:
            number += 1
            pending += burst(world, first=number, count=1)
        placed = sum(really.values()) + len(pending)
        assert placed == min(number, 3 * ROOM)
    assert world.replay().digest() == world.state.digest()


def test_a_cluster_that_is_overcommitted_by_more_than_the_largest_integer_gets_no_pods():
    world = World()
    names = ("n1", "n2", "n3")
    world.join("c1", *[node(name, cpu=MAX_AMOUNT) for name in names])
    assert len(burst(world, first=1, count=3, cpu=MAX_AMOUNT)) == 3
    world.capacity("c1", *[node(name, cpu=0) for name in names[:2]], node("n4", cpu=1000))

    assert burst(world, first=4, count=1, cpu=1) == {}
    (waiting,) = [world.state.backlog.proxies[uid] for *_, uid in world.state.backlog.queue.waiting]
    assert waiting.deferred == {"c1": Insufficient(resource="cpu")}
