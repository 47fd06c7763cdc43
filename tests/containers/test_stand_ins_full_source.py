"""Remote pods serve clients while their source is full or drained, with real kubelets."""

import asyncio
import os
from pathlib import Path

import pytest

from mcs.quantities import parse
from mcs.stand_in import DRAIN_S, IDLE_EXIT_S
from tests.containers.served_pods import (
    KEYS,
    PODS,
    SOURCE,
    STAND_INS,
    build_deployment,
    build_pod,
    build_server,
    build_service,
    fetch,
    get_ready_condition,
    list_pods,
    list_stand_ins,
    run_clusters,
    wait_for,
    wait_until_ready,
)
from tools.cluster.api import ApiError
from tools.cluster.kubelet import NodeOptions
from tools.installation.parts import get_kubernetes_minor

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("containerd", "coredns"),
    pytest.mark.in_order,
]

NODE = f"{SOURCE}-node"


@pytest.fixture(scope="module")
def federation():
    with run_clusters(node=NodeOptions(pod_cgroups=True)) as started:
        yield started


async def serve(federation, app, template):
    """Start two replicas, wait until both respond through their Service, and return them."""
    await federation.planes[SOURCE].apply([build_deployment(app, template, 2), build_service(app)])
    pods, responses = await wait_until_ready(federation, app, 2), set()

    async def have_both_responded():
        responses.update(line for line in await fetch(federation, app) if line.startswith(app))
        return len(responses) == 2

    await wait_for(federation, f"responses from both pods of {app}", have_both_responded)
    return pods


async def start_batch_pod(source, name, extra_millicores=0, **spec):
    """Create a local pod that requests all free CPU of the source, plus `extra_millicores`."""
    node = await source.api.get(f"/api/v1/nodes/{NODE}")
    free = parse("cpu", node["status"]["allocatable"]["cpu"]) - sum(
        parse("cpu", container["resources"].get("requests", {}).get("cpu", "0"))
        for pod in await source.api.items(f"/api/v1/pods?fieldSelector=spec.nodeName%3D{NODE}")
        for container in pod["spec"]["containers"]
    )
    pod = build_pod(name, build_server(name, {}))
    pod["spec"] |= spec
    pod["spec"]["containers"][0]["resources"]["requests"]["cpu"] = f"{free + extra_millicores}m"
    await source.api.create(PODS, pod)


def imitate_cgroup_v2(pod):
    """Give a pod the advantage over pods without requests that it has with cgroup v2.

    The minimum is a weight of 1 with cgroup v2, and 2 shares with cgroup v1, which is 13 times
    less. The manual states that a stand-in can starve with cgroup v1.
    """
    for file in Path("/sys/fs/cgroup/cpu").glob(f"**/pod{pod['metadata']['uid']}/cpu.shares"):
        # The kubelet converts shares to a weight with this formula.
        weight = 1 + (int(file.read_text()) - 2) * 9999 // 262142
        file.write_text(str(2 * weight))


async def test_a_pod_with_a_high_priority_does_not_preempt_stand_ins(federation):
    source = federation.planes[SOURCE]
    pods = await serve(federation, "early", build_server("early"))
    await source.kubectl("create", "priorityclass", "urgent", "--value=1000000000")

    await start_batch_pod(source, "urgent", 90, priorityClassName="urgent")

    await source.kubectl("wait", "pod/urgent", "--for=condition=PodScheduled=false")
    for pod in pods:
        [stand_in] = await list_stand_ins(federation, pod)
        assert "deletionTimestamp" not in stand_in["metadata"]
    assert "nominatedNodeName" not in (await source.api.get(f"{PODS}/urgent"))["status"]
    await source.kubectl("delete", "pod/urgent")


async def test_other_pods_cannot_use_the_priority_of_stand_ins(federation):
    with pytest.raises(ApiError, match="reserved for the stand-in pods"):
        await start_batch_pod(federation.planes[SOURCE], "a", priorityClassName="mcs-stand-in")


async def test_a_deployment_overflows_from_a_full_source_and_preempts_nothing(federation):
    await start_batch_pod(federation.planes[SOURCE], "batch")
    [batch] = await wait_until_ready(federation, "batch")

    pods = await serve(federation, "web", build_server("web", {KEYS.elect_annotation: ""}))

    assert NODE not in {pod["spec"]["nodeName"] for pod in pods}
    assert await list_pods(federation, "batch") == [batch]


async def test_stand_ins_start_and_serve_while_other_pods_use_every_core(federation):
    source, [batch] = federation.planes[SOURCE], await list_pods(federation, "batch")
    imitate_cgroup_v2(batch)
    loop = "timeout 300 sh -c 'until [ -e /dev/shm/stop ]; do :; done' >/dev/null 2>&1 &"
    await source.kubectl("exec", "batch", "--", "sh", "-c", loop * os.cpu_count())
    try:
        await serve(federation, "late", build_server("late"))
        responses = await fetch(federation, "late", 20)
        assert "until" in await source.kubectl("exec", "batch", "--", "ps")
    finally:
        await source.kubectl("exec", "batch", "--", "touch", "/dev/shm/stop")

    assert [response[:4] for response in responses] == ["late"] * 20
    await source.kubectl("delete", "deployment", "late", "--cascade=foreground")


async def test_a_drain_waits_for_the_replacements_and_no_replica_becomes_unready(federation):
    source, before = federation.planes[SOURCE], await list_pods(federation, "web")
    drain = asyncio.create_task(
        source.kubectl("drain", NODE, f"--pod-selector={KEYS.stand_in_label}")
    )

    async def keep_fetching():
        while not drain.done():
            [response] = await fetch(federation, "web")
            assert response.startswith("web")

    load = asyncio.create_task(keep_fetching())
    # The only node is cordoned, so no replacement can start.
    done, _ = await asyncio.wait([drain, load], timeout=DRAIN_S + 2 * IDLE_EXIT_S)
    assert not done
    await source.kubectl("uncordon", NODE)
    await asyncio.gather(drain, load)

    for old, new in zip(before, await list_pods(federation, "web"), strict=True):
        assert old["status"]["podIP"] != new["status"]["podIP"]
        assert get_ready_condition(old) == get_ready_condition(new)


@pytest.mark.skipif(
    get_kubernetes_minor() < (1, 33), reason="pods can be resized since Kubernetes 1.33"
)
async def test_stand_ins_get_freed_cpu_before_a_waiting_pod_and_without_a_restart(federation):
    source, [batch] = federation.planes[SOURCE], await list_pods(federation, "batch")
    waiting = build_pod("waiting", build_server("waiting", {}))
    waiting["spec"]["containers"][0]["resources"] = batch["spec"]["containers"][0]["resources"]
    await source.api.create(PODS, waiting)

    async def read_cpu_by_container():
        statuses = [
            pod["status"]["containerStatuses"][0] for pod in await source.api.items(STAND_INS)
        ]
        return {each["containerID"]: each["allocatedResources"]["cpu"] for each in statuses}

    before = await read_cpu_by_container()
    assert "0" in before.values()

    await source.kubectl("delete", "pod", "batch")

    await wait_for(
        federation,
        "CPU for all stand-ins",
        read_cpu_by_container,
        accept=lambda after: after == dict.fromkeys(before, "50m"),
    )
    assert "nodeName" not in (await source.api.get(f"{PODS}/waiting"))["spec"]
