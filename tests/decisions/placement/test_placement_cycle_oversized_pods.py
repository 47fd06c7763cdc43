"""Pods that fit on no node do not hold up the pods behind them in the queue."""

from mcs.events.decisions import PodPlaced
from tests.log_builder import World, node, proxy


def test_a_small_pod_is_placed_although_older_pods_fit_on_no_node():
    world = World()
    world.join("c1", node(cpu=100))
    world.join("c2", node(cpu=1000))
    world.proxies("c1", *(proxy(f"huge-{number}", cpu=64_000) for number in range(50)))
    world.proxies("c1", proxy("small", created="2026-01-01T00:01:00Z"))

    placed = [(event.uid, event.target) for event in world.cycle() if isinstance(event, PodPlaced)]

    assert placed == [("small", "c2")]
