"""Builds logs in which large pods reserve GPU nodes."""

from mcs.events.decisions import Policy
from mcs.events.observations import Phase
from tests.log_builder import World, delegate, node, proxy

GPU = "nvidia.com/gpu"
# The log of a `World` begins at 22:13:20 on this day.
DAY = "2023-11-14"


def gpu_pod(uid, gpus, created="22:13:20", **fields):
    return proxy(uid, requests={GPU: gpus}, created=f"{DAY}T{created}Z", **fields)


def build_world(**nodes):
    """Return a world with the source `c0`, and with targets whose nodes have these many GPUs."""
    world = World(Policy(score="auto", reserve_after_s=20, lost_after_s=10_000))
    world.join("c0", roles=("source",))
    for cluster, sizes in nodes.items():
        world.join(cluster, *(node(f"n{n}", more={GPU: size}) for n, size in enumerate(sizes, 1)))
    return world


def start(world, *pods):
    """Create pods, and report that they run on the nodes that the scheduler chose."""
    world.proxies("c0", *pods)
    for each in world.cycle():
        running = {"node": each.node, "requests": each.requests, "phase": Phase.RUNNING}
        world.delegates(each.target, "c0", delegate(each.placement, **running))


def reserve(*large, deadline_s=0):
    """Return a world in which large pods have reserved nodes, and the pod `small` waits."""
    world = build_world(c1=[4] * len(large))
    start(world, *(gpu_pod(f"busy{n}", 3, deadline_s=deadline_s) for n in range(len(large))))
    world.proxies("c0", *large)
    world.cycle()
    world.tick(30)
    world.cycle()
    world.proxies("c0", gpu_pod("small", 1, "22:13:50"))
    world.cycle()
    return world
