"""kube-scheduler does not preempt pods to free DRA devices, so mcs must not plan for that."""

import msgspec
import pytest

from mcs.events.node_pools import NodePoolObserved
from mcs.kubernetes.objects.devices import DEVICE_CLASS_PREFIX
from tests.log_builder import World, node, pod
from tests.support.priorities import POLICY, classes, placed, urgent

CLAIMED = f"{DEVICE_CLASS_PREFIX}gpu"
GPU = "nvidia.com/gpu"


def holder(requests):
    return msgspec.structs.replace(pod("low", "n1", 0), requests=requests)


def world_with(*observations):
    world = World(POLICY)
    world.join("c1", *observations, *classes())
    return world


@pytest.mark.parametrize("resource", [CLAIMED, GPU])
def test_a_high_priority_pod_gets_a_new_node_if_a_low_priority_pod_holds_the_device(resource):
    devices = {CLAIMED: 1, GPU: 1}
    world = world_with(node(more=devices, dra_resources=(GPU,)), holder(devices))
    pool = NodePoolObserved(name="gpus", nodes=0, limit=1, allocatable={"cpu": 1000, resource: 1})
    world.join("c2", pool, *classes())

    assert placed(world, urgent(requests={resource: 1})) == {"u": ("c2", ())}


def test_the_gpus_of_a_device_plugin_are_freed_by_preemption():
    world = world_with(node(more={GPU: 1, CLAIMED: 1}), holder({GPU: 1, CLAIMED: 1}))

    assert placed(world, urgent(requests={GPU: 1})) == {"u": ("c1", ("low",))}


def test_a_pod_whose_device_is_free_preempts_for_cpu():
    world = world_with(node(more={CLAIMED: 2}), holder({"cpu": 1000, CLAIMED: 1}))

    assert placed(world, urgent(requests={"cpu": 500, CLAIMED: 1})) == {"u": ("c1", ("low",))}
