"""DRA devices and RuntimeClasses that differ between three clusters."""

import asyncio

import pytest

from tests.control_planes.placement_waits import runs, wait_for_real_node
from tests.control_planes.pod_messages import event_messages
from tests.control_planes.pods import path, plain, pod
from tests.control_planes.replayed_log import nodes, replayed_log
from tests.support.manifests import made
from tools.cluster.api import ApiError
from tools.cluster.commands import Options
from tools.federation import Federation
from tools.installation.parts import get_kubernetes_minor
from tools.polling import eventually

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.skipif(get_kubernetes_minor() < (1, 34), reason="DRA needs Kubernetes 1.34"),
]

API = "resource.k8s.io/v1"
GATES = {"feature-gates": "DRAConsumableCapacity=true,DRAPartitionableDevices=true"}


@pytest.fixture(scope="module")
def federation():
    """Start three clusters, each with an ordinary node and a tainted node for sandboxes."""
    flags = dict.fromkeys(("apiserver", "controller-manager", "scheduler"), GATES)
    policy = {"stuck-after": 3, "backoff": 2}
    federation = Federation("c1", "c2", "c3", options=Options(flags=flags), policy=policy)

    async def add_nodes(name, plane):
        await plane.add_nodes(1, cpu="16")
        taints = [{"key": f"sandbox-{name}", "effect": "NoSchedule"}]
        labels = {"pool": f"sandbox-{name}", "disk": "ssd"}
        await plane.add_nodes(1, cpu="2", prefix="sandbox", taints=taints, labels=labels)

    async def start():
        await federation.start()
        await asyncio.gather(*(add_nodes(*each) for each in federation.planes.items()))

    try:
        asyncio.run(start())
        yield federation
    finally:
        federation.close()


async def install_driver(plane, namespace, *slices):
    """Create a DeviceClass, and a ResourceSlice on the ordinary node for each given spec."""
    driver = f"{namespace}.example.com"
    selector = {"cel": {"expression": f'device.driver == "{driver}"'}}
    pool = {"name": "node-0", "generation": 1, "resourceSliceCount": len(slices)}
    common = {"driver": driver, "nodeName": "node-0", "pool": pool}
    await plane.apply(
        [
            made("DeviceClass", driver, api=API, spec={"selectors": [selector]}),
            *(
                made("ResourceSlice", f"{number}.{driver}", api=API, spec=common | spec)
                for number, spec in enumerate(slices)
            ),
        ]
    )


async def create_claiming_pods(federation, namespace, names, **request):
    """Create pods in c1 that each claim one device of the class from `install_driver`."""
    exactly = {"deviceClassName": f"{namespace}.example.com", **request}
    template = {"spec": {"devices": {"requests": [{"name": "gpu", "exactly": exactly}]}}}
    claims = [{"name": "gpu", "resourceClaimTemplateName": names[0]}]
    await federation.planes["c1"].apply(
        [
            made("ResourceClaimTemplate", names[0], namespace, API, spec=template),
            *(pod(name, namespace=namespace, resourceClaims=claims) for name in names),
        ]
    )


async def wait_until_c2_lacks_devices(federation, namespace, name):
    await federation.planes["c1"].api.wait(
        path(namespace, name), lambda item: "c2: not enough deviceclass" in str(item["status"])
    )


def gpus(count, **attributes):
    typed = {key: {"string": value} for key, value in attributes.items()}
    return {"devices": [{"name": f"gpu-{n}", "attributes": typed} for n in range(count)]}


def select(namespace, comparison):
    return [{"cel": {"expression": f'device.attributes["{namespace}.example.com"].{comparison}'}}]


async def test_a_claim_with_a_selector_reaches_the_cluster_that_ranks_last(federation, namespace):
    """The devices in c2 lack the attribute, so kube-scheduler reports a SchedulerError there."""
    # The default policy packs accelerators, so it prefers the nodes with fewer free devices.
    devices = {"c1": gpus(2, model="t4"), "c2": gpus(6), "c3": gpus(8, model="h100")}
    for name, spec in devices.items():
        await install_driver(federation.planes[name], namespace, spec)

    def has_all_devices(state):
        found = [nodes(state, name).get("node-0") for name in devices]
        return all(node and any(namespace in key for key in node.allocatable) for node in found)

    # If only c3 had reported its devices, the pod would not try the other clusters first.
    async with replayed_log(federation) as log:
        await log.read_to("the devices of all clusters", has_all_devices)

    selectors = select(namespace, 'model == "h100"')
    await create_claiming_pods(federation, namespace, ["p"], selectors=selectors)

    await runs(federation, namespace, "c3")
    left = await event_messages(federation.planes["c1"], namespace, "p", "Withdrawn")
    assert any("cluster c2" in message and "no such key" in message for message in left), left


async def test_five_pods_share_one_device_and_a_sixth_waits_for_its_capacity(federation, namespace):
    target = federation.planes["c2"]
    device = {
        "name": "d",
        "allowMultipleAllocations": True,
        "capacity": {"memory": {"value": "80Gi"}},
    }
    await install_driver(target, namespace, {"devices": [device]})
    names, share = [f"p{n}" for n in range(5)], {"requests": {"memory": "16Gi"}}

    await create_claiming_pods(federation, namespace, names, capacity=share)

    for name in names:
        await runs(federation, namespace, "c2", name)
    claims = await target.api.items(f"/apis/{API}/namespaces/{namespace}/resourceclaims")
    results = [claim["status"]["allocation"]["devices"]["results"][0] for claim in claims]
    assert [result["device"] for result in results] == ["d"] * 5

    await create_claiming_pods(federation, namespace, ["sixth"], capacity=share)
    await wait_until_c2_lacks_devices(federation, namespace, "sixth")
    await federation.planes["c1"].kubectl("delete", "pod", "p0", "-n", namespace, "--wait=false")
    await runs(federation, namespace, "c2", "sixth")


async def test_the_partitions_of_an_allocated_gpu_are_not_free(federation, namespace):
    def partition(name, memory):
        consumes = [{"counterSet": "gpu", "counters": {"memory": {"value": memory}}}]
        return {
            "name": name,
            "attributes": {"part": {"string": name}},
            "consumesCounters": consumes,
        }

    counters = {"sharedCounters": [{"name": "gpu", "counters": {"memory": {"value": "80Gi"}}}]}
    devices = {"devices": [partition("whole", "80Gi"), *(partition(n, "40Gi") for n in "ab")]}
    # Kubernetes 1.35 moved the counters into a slice of their own.
    slices = [counters, devices] if get_kubernetes_minor() >= (1, 35) else [counters | devices]
    await install_driver(federation.planes["c2"], namespace, *slices)
    whole = select(namespace, 'part == "whole"')
    await create_claiming_pods(federation, namespace, ["whole"], selectors=whole)
    await runs(federation, namespace, "c2", "whole")

    await create_claiming_pods(federation, namespace, ["half"])

    await wait_until_c2_lacks_devices(federation, namespace, "half")


@pytest.mark.parametrize(("target", "cpu"), [("c1", "500m"), ("c2", "1800m")])
async def test_a_pod_runs_in_the_sandbox_pool_that_the_class_of_its_target_selects(
    federation, namespace, target, cpu
):
    """The larger pod fits only in c2, whose class has less overhead than the class in c1."""
    for name, overhead in {"c1": "1", "c2": "100m"}.items():
        plane, pool = federation.planes[name], f"sandbox-{name}"
        scheduling = {
            "nodeSelector": {"pool": pool},
            "tolerations": [{"key": pool, "operator": "Exists"}],
        }
        fields = {"scheduling": scheduling, "overhead": {"podFixed": {"cpu": overhead}}}
        await plane.apply(
            [made("RuntimeClass", "sandbox", api="node.k8s.io/v1", handler="runsc", **fields)]
        )

        async def is_admitted(api=plane.api):
            manifest = plain("dry", namespace, runtimeClassName="sandbox")
            return await api.create(f"{path(namespace)}?dryRun=All", manifest)

        await eventually(is_admitted, ignoring=(ApiError,))
    own = {"cpu": cpu, "runtimeClassName": "sandbox", "nodeSelector": {"disk": "ssd"}}
    pinned = {"cluster": "c1"} if target == "c1" else {}

    await federation.planes["c1"].apply([pod("p", namespace=namespace, **own, **pinned)])

    assert await wait_for_real_node(federation, namespace, "p", "c1", target) == "sandbox-0"
    await federation.planes["c1"].kubectl("delete", "pod", "p", "-n", namespace)
