"""Helpers that build logs with the lifecycle of a pod, and format their lines."""

from mcs.events.observations import DelegateGone, End, Phase, ProxyGone
from mcs.text.log_lines import LogFormatter
from tests.log_builder import World, delegate, deleted, node, proxy
from tests.support.logs import WorldLog

NAMED = {"namespace": "default", "name": "d"}
# `tests.log_builder` uses this as the creation time of proxies.
BORN_NS = 1_767_225_600_000_000_000


def born(*proxies, cpu=1000, later_s=2):
    """Return a world in which c1 sees its proxies some seconds after their creation."""
    world = World()
    world.now_ns = BORN_NS - 60_000_000_000
    world.join("c1", node("n1", cpu=cpu))
    world.now_ns = BORN_NS + later_s * 1_000_000_000 - 1_000_000
    world.proxies("c1", *(proxies or (proxy("u1"),)))
    return world


def lines_in_time(world):
    log, formatter = WorldLog(world), LogFormatter()
    messages = [each for stream in log.broker.streams.values() for each in stream.messages]
    messages.sort(key=lambda stored: stored.time_ns)
    return [
        line for stored in messages for line in formatter.format_message(stored)
    ], formatter.names


def whole_life():
    """Build the log of a pod's whole lifecycle.

    The pod is observed after 2 s, placed after 1 s more, starts in 3 s, runs for 10 s, is kept for
    60 s and is deleted in 4 s.
    """
    world = born()
    world.tick(1)
    world.cycle()
    world.tick(1)
    world.delegates("c1", "c1", delegate("u1.1", node="n1"))
    world.tick(3)
    world.delegates("c1", "c1", delegate("u1.1", node="n1", phase=Phase.RUNNING))
    world.tick(10)
    world.delegates("c1", "c1", delegate("u1.1", node="n1", phase=Phase.SUCCEEDED))
    world.proxies("c1", proxy("u1", ended=True))
    world.tick(60)
    world.proxies("c1", deleted("u1"))
    world.cycle()
    world.tick(4)
    world.delegates("c1", "c1", DelegateGone(placement="u1.1", end=End.SUCCEEDED, **NAMED))
    world.cycle()
    world.proxies("c1", ProxyGone(uid="u1", namespace="default", name="pod-u1"))
    return world
