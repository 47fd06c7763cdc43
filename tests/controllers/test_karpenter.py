"""A real Karpenter scales a cluster up from zero, and provisions no node twice."""

import asyncio

import pytest

from mcs.agent.reporters.karpenter import POLL_WHEN_ABSENT_S
from tests.control_planes.pods import path, plain, pod, template
from tools.federation import Federation
from tools.third_party.karpenter import NODE_CLAIMS_PATH, Karpenter, build_node_pool

pytestmark = [pytest.mark.kubernetes, pytest.mark.needs("karpenter")]
GPU = "nvidia.com/gpu"
WITH_GPU = {"resources": {"requests": {"cpu": "1"}, "limits": {GPU: "1"}}}


@pytest.fixture(scope="module")
def growing():
    """Start c1 with one node and a CPU node pool, and c2 with no node and a GPU node pool."""
    made = Federation("c1", "c2")
    karpenters = []

    async def start():
        await made.start()
        await made.planes["c1"].add_nodes(1, cpu="1", prefix="c1")
        karpenters.extend(Karpenter(plane) for plane in made.planes.values())
        await asyncio.gather(*(each.__aenter__() for each in karpenters))
        await made.planes["c1"].apply(build_node_pool(cpu="4"))
        await made.planes["c2"].apply(build_node_pool(cpu="64", **{GPU: "4"}))
        await made.wait(
            "Karpenter's pools in the log", lambda: _are_known(made), 2 * POLL_WHEN_ABSENT_S
        )

    try:
        asyncio.run(start())
        yield made
    finally:
        for each in karpenters:
            each.close()
        made.close()


async def _are_known(federation):
    events = [line["event"] for line in await federation.events()]
    sizes = [each["allocatable"]["cpu"] for each in events if each.get("name") == "burst"]
    return len(set(sizes)) == 2


async def machines(federation, cluster):
    return await federation.planes[cluster].api.items(NODE_CLAIMS_PATH)


async def test_a_gpu_job_makes_karpenter_provision_exactly_one_node_in_the_target(growing):
    job = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "train", "namespace": "default"},
        "spec": {"template": template(run_for="1s", restartPolicy="Never", container=WITH_GPU)},
    }
    home = growing.planes["c1"]
    await home.apply([job])

    await home.api.wait(path("default", "train", "jobs"), lambda it: it["status"].get("succeeded"))

    assert len(await machines(growing, "c2")) == 1
    assert await machines(growing, "c1") == [], "its own Karpenter buys nothing for a proxy"


async def test_karpenter_provisions_exactly_three_gpu_nodes_for_three_pods_from_two_clusters(
    growing,
):
    """Three pods need three GPUs, in whichever cluster they were created."""
    options = {"namespace": "default", "container": WITH_GPU}
    there = growing.planes["c2"]
    await there.apply([plain(name, **options) for name in ("theirs-1", "theirs-2")])
    await growing.planes["c1"].apply([pod("ours", **options)])
    for name in ("theirs-1", "theirs-2"):
        await there.api.wait_pod(name, "Running")
    await growing.planes["c1"].api.wait_pod("ours", "Running")

    assert len(await machines(growing, "c2")) == 3
