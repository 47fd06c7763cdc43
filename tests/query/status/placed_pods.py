"""Builds a log with a pod that is placed in another cluster."""

from mcs.events.observations import Phase
from tests.log_builder import World, delegate, node, proxy


def placed_on_c2(*, phase=Phase.RUNNING):
    world = World()
    world.join("c1", node("n1", cpu=100))
    world.join("c2", node("n1"))
    world.proxies("c1", proxy("u1"))
    world.cycle()
    world.delegates("c2", "c1", delegate("u1.1", node="n1", phase=phase))
    return world
