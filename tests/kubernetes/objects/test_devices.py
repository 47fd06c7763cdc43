"""Devices count as extended resources of nodes and pods."""

import msgspec
import pytest

from mcs.kubernetes.objects.device_sharing import MAX_SHARES
from mcs.kubernetes.objects.devices import (
    DeviceClass,
    ResourceClaim,
    ResourceSlice,
    count_devices_by_node,
    count_devices_by_pod,
    match_devices_to_classes,
    parse_device_class,
    parse_resource_claim,
    parse_resource_slice,
    select_current_devices,
)

PREFIX = "deviceclass.resource.kubernetes.io/"
NVIDIA = "device.driver == 'gpu.nvidia.com' && device.attributes['gpu.nvidia.com'].type == '{}'"


def device_class(name, *expressions, **spec):
    selectors = [{"cel": {"expression": each}} for each in expressions]
    item = {"metadata": {"name": name}, "spec": {"selectors": selectors, **spec}}
    return parse_device_class(msgspec.convert(item, DeviceClass))


def device(name, **attributes):
    kinds = {str: "string", int: "int", bool: "bool"}
    typed = {key: {kinds[type(value)]: value} for key, value in attributes.items()}
    return {"name": name, "attributes": typed}


def published(*found, driver="gpu.nvidia.com", node="n1", generation=1, **spec):
    where = {"nodeName": node} if node else {}
    pool = {"name": node, "generation": generation}
    spec = {"driver": driver, "pool": pool, "devices": found, **where, **spec}
    return parse_resource_slice(msgspec.convert({"spec": spec}, ResourceSlice))


def resource_slice(*found, **spec):
    return [*select_current_devices([published(*found, **spec)])]


def claim(*found, pods=("p1",), driver="gpu.nvidia.com", pool="n1", **result):
    results = [{"driver": driver, "pool": pool, "device": name, **result} for name in found]
    status = {
        "allocation": {"devices": {"results": results}},
        "reservedFor": [{"resource": "pods", "uid": uid} for uid in pods],
    }
    return parse_resource_claim(msgspec.convert({"status": status}, ResourceClaim))


def counted(found, *classes):
    """Return the device counts of each node, by class name."""
    return {
        node: {name.removeprefix(PREFIX): count for name, count in amounts.items()}
        for node, amounts in count_devices_by_node(match_devices_to_classes(found, classes)).items()
    }


GPUS = resource_slice(
    device("gpu-0", type="gpu", memory=80), device("gpu-1", type="gpu"), device("mig-0", type="mig")
)


def test_each_device_class_counts_only_the_devices_that_it_selects():
    classes = [device_class(f"{kind}.nvidia.com", NVIDIA.format(kind)) for kind in ("gpu", "mig")]

    assert counted(GPUS, *classes) == {"n1": {"gpu.nvidia.com": 2, "mig.nvidia.com": 1}}


@pytest.mark.parametrize(
    ("expression", "count"),
    [
        ('device.driver == "gpu.nvidia.com"', 3),
        ('device.driver=="other"', 0),
        ('device.attributes["gpu.nvidia.com"].memory == 80', 1),
        ('device.attributes["other"].type == "gpu"', 0),
        ('device.driver == "gpu.nvidia.com" && device.attributes["x"].y.startsWith("A")', 3),
        ('device.driver == "other" && device.attributes["x"].y.startsWith("A")', 0),
        ('device.driver == "other" || device.driver == "gpu.nvidia.com"', 3),
        ('!(device.driver == "a" && device.driver == "other" && device.driver == "b")', 3),
        ('device.driver == "gpu.nvidia.com" // && device.driver == "other"', 3),
        ('"a && b" != device.driver', 3),
    ],
)
def test_unsupported_parts_of_a_cel_device_selector_are_treated_as_true(expression, count):
    assert counted(GPUS, device_class("c", expression)) == ({"n1": {"c": count}} if count else {})


def test_a_device_class_without_selectors_selects_every_device():
    assert counted(GPUS, device_class("all")) == {"n1": {"all": 3}}


def test_a_device_class_is_also_counted_under_its_extended_resource_name():
    gpus = device_class("gpu", NVIDIA.format("gpu"), extendedResourceName="nvidia.com/gpu")

    assert counted(GPUS, gpus) == {"n1": {"gpu": 2, "nvidia.com/gpu": 2}}


def test_a_device_that_is_published_twice_counts_once():
    assert counted([*GPUS, *GPUS], device_class("all")) == {"n1": {"all": 3}}


def test_only_the_latest_generation_of_each_pool_counts():
    broken = {"name": "gpu-2", "taints": [{"key": "unhealthy", "effect": "NoSchedule"}]}
    slices = [
        published(device("gpu-0"), device("gpu-1"), generation=2),
        published(broken, generation=3),
        published(device("gpu-0"), node="n2", generation=1),
        published(device("gpu-1"), node="n2", generation=1),
    ]

    assert counted(select_current_devices(slices), device_class("all")) == {"n2": {"all": 2}}


def test_a_device_that_several_nodes_share_is_not_counted_for_any_one_node():
    found = resource_slice(device("camera"), node="", allNodes=True)

    assert counted(found, device_class("all")) == {"": {"all": 1}}


def test_devices_in_one_resource_slice_can_belong_to_different_nodes():
    parts = [{"name": name, "nodeName": name} for name in ("a", "b")]
    found = resource_slice(*parts, node="", perDeviceNodeSelection=True)

    assert counted(found, device_class("all")) == {"a": {"all": 1}, "b": {"all": 1}}


def test_a_tainted_device_is_not_counted():
    broken = {"name": "gpu-0", "taints": [{"key": "unhealthy", "effect": "NoSchedule"}]}
    noted = {"name": "gpu-1", "taints": [{"key": "old", "effect": "None"}]}

    assert counted(resource_slice(broken, noted), device_class("all")) == {"n1": {"all": 1}}


def test_a_device_taint_with_an_unknown_effect_is_ignored():
    noted = {"name": "gpu-0", "taints": [{"key": "slow", "effect": "PreferNoSchedule"}]}
    drained = {"name": "gpu-1", "taints": [{"key": "drain", "effect": "NoExecute"}]}

    assert counted(resource_slice(noted, drained), device_class("all")) == {"n1": {"all": 1}}


def used(*claims, devices=GPUS):
    classes = [device_class("gpu", NVIDIA.format("gpu")), device_class("all")]
    found = count_devices_by_pod(
        match_devices_to_classes(devices, classes), [each for each in claims if each]
    )
    return {
        uid: {name.removeprefix(PREFIX): count for name, count in amounts.items()}
        for uid, amounts in found.items()
    }


def test_an_allocated_device_counts_for_every_class_that_selects_it():
    assert used(claim("gpu-0"), claim("gpu-1", "mig-0")) == {"p1": {"all": 3, "gpu": 2}}


def test_a_resource_claim_that_several_pods_share_is_counted_once():
    assert used(claim("mig-0", pods=("p2", "p1"))) == {"p2": {"all": 1}}


def test_a_device_with_admin_access_does_not_count_as_used():
    assert used(claim("gpu-0", adminAccess=True)) == {}


def test_a_resource_claim_without_allocated_devices_uses_no_capacity():
    assert parse_resource_claim(ResourceClaim()) is None
    assert used(claim("gpu-0", pods=()), claim("gone")) == {}


def shared(**memory):
    """Return a device with 80Gi of memory that several claims can share."""
    capacity = {"memory": {"value": "80Gi", **memory}}
    return resource_slice({"name": "d", "allowMultipleAllocations": True, "capacity": capacity})


def share(pod, memory):
    return claim("d", pods=(pod,), shareID=pod, consumedCapacity={"memory": memory})


@pytest.mark.parametrize(
    ("policy", "count"),
    [
        (None, MAX_SHARES),
        ({"default": "20Gi"}, MAX_SHARES),
        ({"default": "20Gi", "validValues": ["10Gi", "20Gi"]}, 8),
        ({"default": "20Gi", "validRange": {"min": "5Gi", "step": "5Gi"}}, 16),
        ({"default": "0", "validRange": {"min": "0"}}, MAX_SHARES),
    ],
)
def test_a_shared_device_counts_as_often_as_its_smallest_share_fits(policy, count):
    assert counted(shared(requestPolicy=policy), device_class("all")) == {"n1": {"all": count}}


def test_a_shared_device_without_capacity_serves_any_number_of_claims():
    found = resource_slice({"name": "d", "allowMultipleAllocations": True})

    assert counted(found, device_class("all")) == {"n1": {"all": MAX_SHARES}}
    assert used(claim("d", shareID="a"), devices=found) == {"p1": {"all": 1}}


def test_each_claim_uses_one_share_of_a_device_that_has_capacity_left():
    claims = share("p1", "10Gi"), share("p2", "60Gi")

    assert used(*claims, devices=shared()) == {"p1": {"all": 1}, "p2": {"all": 1}}


def test_all_shares_of_a_device_are_used_once_its_capacity_is_consumed():
    claims = share("p2", "20Gi"), share("p1", "60Gi")

    assert used(*claims, devices=shared()) == {"p1": {"all": MAX_SHARES - 1}, "p2": {"all": 1}}


def test_a_large_share_leaves_only_the_shares_that_still_fit():
    found = shared(requestPolicy={"default": "10Gi", "validValues": ["10Gi", "60Gi"]})

    assert used(share("p1", "60Gi"), devices=found) == {"p1": {"all": 6}}


def partitions(*gpus):
    """Return the devices of GPUs that can each be used whole or as two halves.

    As in Kubernetes 1.35 and later, the counters are in a slice of their own.
    """

    def part(gpu, name, kind, **counters):
        amounts = {key: {"value": value} for key, value in counters.items()}
        consumes = [{"counterSet": gpu, "counters": amounts}]
        return device(f"{gpu}-{name}", type=kind) | {"consumesCounters": consumes}

    totals = {"left": {"value": "1"}, "right": {"value": "1"}, "memory": {"value": "80Gi"}}
    slices = [published(sharedCounters=[{"name": gpu, "counters": totals} for gpu in gpus])]
    slices += [
        published(
            part(gpu, "whole", "gpu", left="1", right="1", memory="80Gi"),
            part(gpu, "left", "mig", left="1", memory="40Gi"),
            part(gpu, "right", "mig", right="1", memory="40Gi"),
        )
        for gpu in gpus
    ]
    return [*select_current_devices(slices)]


def test_a_whole_gpu_also_uses_its_partitions_but_not_those_of_another_gpu():
    assert used(claim("a-whole"), devices=partitions("a", "b")) == {"p1": {"all": 3, "gpu": 1}}


def test_a_partition_also_uses_the_whole_gpu_but_not_the_other_partition():
    assert used(claim("a-left"), devices=partitions("a")) == {"p1": {"all": 2, "gpu": 1}}


def test_a_device_that_two_partitions_block_counts_once():
    claims = claim("a-left"), claim("a-right", pods=("p2",))

    assert used(*claims, devices=partitions("a")) == {"p1": {"all": 2, "gpu": 1}, "p2": {"all": 1}}


def test_a_counter_that_the_pool_does_not_define_blocks_no_device():
    consumes = [{"counterSet": "unknown", "counters": {"memory": {"value": "1"}}}]
    found = resource_slice(*({"name": name, "consumesCounters": consumes} for name in "ab"))

    assert used(claim("a"), devices=found) == {"p1": {"all": 1}}
