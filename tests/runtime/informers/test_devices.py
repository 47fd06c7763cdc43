"""Tests of how DRA devices appear in the observations of nodes and pods."""

import pytest

from mcs.errors import Forbidden, NotFound
from mcs.events.observations import DelegateObserved, NodeObserved, PodObserved, PodsObserved
from mcs.kubernetes.kinds import NODES
from mcs.kubernetes.objects.devices import DEVICE_CLASSES, RESOURCE_CLAIMS, RESOURCE_SLICES
from mcs.runtime.informers.devices import API_PROBE_INTERVAL_S, RECOUNT_INTERVAL_S
from tests.support.observer_target import TO_C1, Target, placed

GPU = "deviceclass.resource.kubernetes.io/gpu"


async def publish_devices(cluster, *names, node="n1"):
    """Publish devices of the class `gpu` on a node, as a DRA driver does."""
    await cluster.create(DEVICE_CLASSES, {"metadata": {"name": "gpu"}, "spec": {}})
    devices = [{"name": name} for name in names]
    spec = {"driver": "d", "pool": {"name": node}, "nodeName": node, "devices": devices}
    await cluster.create(RESOURCE_SLICES, {"metadata": {"name": f"{node}-d"}, "spec": spec})


async def allocate(cluster, pod, *names, node="n1"):
    """Allocate devices to a pod, as kube-scheduler does."""
    results = [{"request": "r", "driver": "d", "pool": node, "device": name} for name in names]
    status = {
        "allocation": {"devices": {"results": results}},
        "reservedFor": [{"resource": "pods", "name": pod.metadata.name, "uid": pod.metadata.uid}],
    }
    claim = {"metadata": {"name": f"{pod.metadata.name}-gpu"}, "status": status}
    await cluster.create(RESOURCE_CLAIMS, claim, namespace="default")


async def test_the_first_observation_of_a_node_includes_its_devices():
    target = Target()
    await target.node("n1")
    await publish_devices(target.cluster, "a", "b")
    async with target.running():
        pass

    (node,) = target.published("capacity", NodeObserved)
    assert node.allocatable == {"cpu": 940, GPU: 2, "pods": 110}


async def test_devices_allocated_to_a_pod_are_not_free():
    target = Target()
    await target.node("n1")
    await publish_devices(target.cluster, "a", "b")
    first = await target.pod("first", nodeName="n1")
    await allocate(target.cluster, first, "a")
    async with target.running():
        second = await target.pod("second", nodeName="n1")
        await target.settled()
        await allocate(target.cluster, second, "b")
        await target.clock.advance(RECOUNT_INTERVAL_S)
        await target.settled()

        assert target.observer.summarize_capacity().free[GPU] == 0

    (listed,) = target.published("capacity", PodsObserved)
    assert listed.requests == ({"cpu": 200, GPU: 1},)
    seen = [event.requests for event in target.published("capacity", PodObserved)]
    assert seen == [{"cpu": 200}, {"cpu": 200, GPU: 1}]


async def test_a_device_removed_by_its_driver_counts_as_neither_capacity_nor_usage():
    target = Target()
    await target.node("n1")
    await publish_devices(target.cluster, "a", "b")
    await allocate(target.cluster, await target.pod("first", nodeName="n1"), "a")
    async with target.running():
        change = {"spec": {"devices": [{"name": "b"}]}}
        await target.cluster.patch(RESOURCE_SLICES, "n1-d", change)
        await target.clock.advance(RECOUNT_INTERVAL_S)
        await target.settled()

        assert target.observer.summarize_capacity().free[GPU] == 1


async def test_a_delegates_device_usage_equals_its_request_until_its_resource_claim_is_read():
    target = Target()
    await target.node("n1")
    await publish_devices(target.cluster, "a", "b")
    placed(target.log, "u1", requests={"cpu": 200, GPU: 1})
    async with target.running():
        pod = await target.delegate("delegate", "u1", nodeName="n1")
        await target.settled()
        await allocate(target.cluster, pod, "a", "b")
        await target.clock.advance(RECOUNT_INTERVAL_S)
        await target.settled()

    seen = [event.requests[GPU] for event in target.published(TO_C1, DelegateObserved)]
    assert seen == [1, 2]


async def test_a_dra_driver_installed_after_the_agent_started_is_detected():
    target = Target()
    await target.node("n1")
    async with target.running():
        await publish_devices(target.cluster, "a")
        await target.clock.advance(RECOUNT_INTERVAL_S)
        await target.settled()
        await target.cluster.delete(RESOURCE_SLICES, "n1-d")
        await target.clock.advance(RECOUNT_INTERVAL_S)
        await target.settled()

    seen = [event.allocatable.get(GPU) for event in target.published("capacity", NodeObserved)]
    assert seen == [None, 1, None]


@pytest.mark.parametrize("refusal", [NotFound("no such kind"), Forbidden("no right")])
async def test_the_observer_runs_without_the_dra_api_or_permission_to_read_it(refusal):
    target, refused = Target(), True

    async def answer(request):
        if refused and request.kind.group == "resource.k8s.io":
            raise refusal

    await target.node("n1")
    await publish_devices(target.cluster, "a")
    target.cluster.before = answer
    async with target.running():
        assert target.pods.devices is None
        refused = False
        await target.clock.advance(API_PROBE_INTERVAL_S + RECOUNT_INTERVAL_S)
        await target.settled()

    before, after = target.published("capacity", NodeObserved)
    assert GPU not in before.allocatable
    assert after.allocatable[GPU] == 1


@pytest.mark.parametrize(("from_plugin", "expected"), [("0", ("a.io/gpu",)), ("1", ())])
async def test_a_node_names_the_extended_resources_that_dra_provides(from_plugin, expected):
    target = Target()
    await target.node("n1")
    status = {"status": {"allocatable": {"a.io/gpu": from_plugin}}}
    await target.cluster.patch(NODES, "n1", status, subresource="status")
    await publish_devices(target.cluster, "a")
    await target.cluster.patch(
        DEVICE_CLASSES, "gpu", {"spec": {"extendedResourceName": "a.io/gpu"}}
    )
    async with target.running():
        pass

    (node,) = target.published("capacity", NodeObserved)
    assert (node.allocatable["a.io/gpu"], node.dra_resources) == (1, expected)
