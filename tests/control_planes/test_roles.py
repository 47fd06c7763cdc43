"""Clusters that are only a source or only a target, in a federation of three."""

import asyncio

import pytest

from mcs.events.decisions import Insufficient
from tests.control_planes.conftest import opt_in
from tests.control_planes.pods import ELECT, path, pod
from tests.control_planes.replayed_log import proxy, replayed_log
from tests.log_builder import excluded
from tools.federation import Federation

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

NAMESPACE = "team"


@pytest.fixture(scope="module")
def federation():
    """Two sources, one of which is also a target, and a cluster that is only a target."""
    made = Federation("left", "right", "work", roles={"left": "--source", "work": "--target"})

    async def start():
        await made.start()
        await asyncio.gather(*(plane.add_nodes(1) for plane in made.planes.values()))
        await opt_in(made, NAMESPACE)

    asyncio.run(start())
    yield made
    made.close()


async def test_pods_with_the_same_name_from_two_sources_can_run_in_the_same_target(federation):
    sources = [federation.planes[name] for name in ("left", "right")]
    asked = pod("same", namespace=NAMESPACE, cluster="work", cpu="1500m", run_for="2s")
    await asyncio.gather(*(source.apply(asked) for source in sources))

    shown = [await each.api.wait_pod("same", "Succeeded", namespace=NAMESPACE) for each in sources]

    for name, item in zip(("left", "right"), shown, strict=True):
        delegate = f"{name}-{NAMESPACE}-same"
        found = await federation.planes["work"].api.get(path(NAMESPACE, delegate))
        assert item["spec"]["nodeName"] == "mcs-work"
        uid = found["metadata"]["labels"]["multicluster.admiralty.io/proxy-uid"]
        assert uid == item["metadata"]["uid"]


async def test_two_sources_share_the_capacity_of_a_target(federation):
    left, right = federation.planes["left"], federation.planes["right"]
    await left.apply(pod("large", namespace=NAMESPACE, cluster="work", cpu="3"))
    await left.api.wait_pod("large", "Running", namespace=NAMESPACE)
    await right.apply(pod("late", namespace=NAMESPACE, cluster="work", cpu="2"))

    async with replayed_log(federation) as log:
        expected = {
            "right": excluded("pinned-elsewhere", "work"),
            "work": Insufficient(resource="cpu"),
        }

        def waits(state):
            late = proxy(state, "right", NAMESPACE, "late")
            return late is not None and late.deferred == expected

        await log.read_to("it waits, and nobody names the source that runs nothing", waits)
    await left.kubectl("delete", "pod", "large", "-n", NAMESPACE)
    await right.api.wait_pod("late", "Running", namespace=NAMESPACE)
    await right.kubectl("delete", "pod", "late", "-n", NAMESPACE)


async def test_each_source_has_exactly_one_virtual_node_per_target(federation):
    targets = {"mcs-right", "mcs-work"}
    for name in ("left", "right"):
        plane = federation.planes[name]
        for target in targets:
            await plane.api.wait(f"/api/v1/nodes/{target}", lambda _: True)
        found = {item["metadata"]["name"] for item in await plane.api.items("/api/v1/nodes")}
        assert {each for each in found if each.startswith("mcs-")} == targets
    work = await federation.planes["work"].api.items("/api/v1/nodes")
    assert [item["metadata"]["name"] for item in work] == ["node-0"]


async def test_an_annotated_pod_in_a_target_only_cluster_is_not_elected(federation):
    plane = federation.planes["work"]
    await plane.apply(pod("plain", namespace=NAMESPACE, run_for="1s"))

    ran = await plane.api.wait_pod("plain", "Succeeded", namespace=NAMESPACE)

    assert ran["spec"]["nodeName"] == "node-0"
    assert ELECT in ran["metadata"]["annotations"]
    assert "finalizers" not in ran["metadata"]


async def test_a_source_only_cluster_runs_no_delegates(federation):
    left = federation.planes["left"]
    await left.apply([pod(f"p-{n}", namespace=NAMESPACE, run_for="1s") for n in range(6)])

    for number in range(6):
        shown = await left.api.wait_pod(f"p-{number}", "Succeeded", namespace=NAMESPACE)
        assert shown["spec"]["nodeName"] in {"mcs-right", "mcs-work"}


def test_no_agent_gets_a_forbidden_error_with_the_rbac_permissions_of_its_role(federation):
    for agent in federation.agents.values():
        assert "forbidden" not in agent.log.read_text().lower()
