"""A short log for tests of playback."""

from mcs.events.observations import Phase
from tests.log_builder import World, delegate, node, proxy

HOUR_S = 3600


def history():
    """A pod that is placed after a second, runs after two, and ends an hour later."""
    world = World()
    world.join("c1", node("n1"))
    world.proxies("c1", proxy("u1"))
    world.tick(1)
    world.cycle()
    world.tick(1)
    world.delegates("c1", "c1", delegate("u1.1", node="n1", phase=Phase.RUNNING))
    world.mark()
    for _ in range(60):
        world.tick(HOUR_S / 60)
        world.mark()
    world.delegates("c1", "c1", delegate("u1.1", node="n1", phase=Phase.SUCCEEDED))
    world.tick(1)
    return world
