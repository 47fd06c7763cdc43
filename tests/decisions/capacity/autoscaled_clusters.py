"""Clusters with autoscaled GPU node pools, and pods that need those pools."""

from mcs.events.decisions import PodPlaced, Policy
from mcs.events.node_pools import NodePoolObserved
from mcs.events.observations import DelegateGone, End
from tests.log_builder import World, delegate, node, proxy

GPU = "nvidia.com/gpu"
POLICY = Policy(max_gap_s=1000, lost_after_s=10_000, backoff_s=10)
UNSCHEDULABLE = "0/1 nodes are available: 1 Insufficient nvidia.com/gpu."


def pool(name="a100", nodes=0, limit=2, gpus=8, **fields):
    """Return a node pool whose nodes have eight GPUs."""
    return NodePoolObserved(
        name=name, nodes=nodes, limit=limit, allocatable={"cpu": 96_000, GPU: gpus}, **fields
    )


def gpus(uid, count=1, **fields):
    return proxy(uid, requests={"cpu": 1000, GPU: count}, **fields)


def federation(policy=POLICY, **pools):
    """Return clusters that have one node without a GPU, and these node pools."""
    world = World(policy)
    for name in ("c1", "c2", "c3"):
        world.join(name, node(cpu=4000), *pools.get(name, ()))
    return world


def places(events):
    """Return the cluster and node of each placed pod, by UID."""
    return {each.uid: (each.target, each.node) for each in events if isinstance(each, PodPlaced)}


def placed(world, *pods):
    world.proxies("c1", *pods)
    return places(world.cycle())


def waiting(id, **fields):
    """Return the observation of a delegate that waits for a node."""
    return delegate(id, problem=UNSCHEDULABLE, **fields)


def refused(world):
    """Make the autoscaler of c2 refuse a node for u1, so that the pod is withdrawn."""
    placed(world, gpus("u1"))
    world.delegates("c2", "c1", waiting("u1.1", refused=True))
    world.tick(31)
    withdrawals = world.cycle()
    gone = DelegateGone(placement="u1.1", namespace="default", name="d", end=End.DELETED)
    world.delegates("c2", "c1", gone)
    return withdrawals
