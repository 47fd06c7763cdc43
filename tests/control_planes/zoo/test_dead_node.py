"""The pods of a dead node are evicted even if the agent died with that node.

All virtual nodes are then not ready either, and Kubernetes stops evicting in a zone where most
nodes are not ready. Nodes outside of clouds usually have no zone.
"""

import asyncio

import pytest

from tests.control_planes.pods import condition, path, plain
from tests.control_planes.zoo.announced_targets import announce
from tools.cluster.commands import Options
from tools.federation import Federation

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

TARGETS = [f"t{number}" for number in range(5)]
QUICK = Options(
    node_monitor_grace_period_s=18,
    default_not_ready_toleration_s=2,
    default_unreachable_toleration_s=2,
)


@pytest.fixture(scope="module")
def federation():
    federation = Federation("c1", options=QUICK, policy={"lost-after": 3600})

    async def start():
        await federation.start()
        await federation.planes["c1"].add_nodes(3)
        await announce(federation, TARGETS)

    try:
        asyncio.run(start())
        yield federation
    finally:
        federation.close()


async def test_pods_of_a_dead_node_are_evicted_though_the_agent_is_dead_too(federation):
    plane = federation.planes["c1"]
    nodes = [f"/api/v1/nodes/mcs-{name}" for name in TARGETS]
    for node in nodes:
        await plane.api.wait(node, lambda item: condition(item, "Ready").get("status") == "True")
    await plane.apply([plain("p", "default", nodeName="node-0", terminationGracePeriodSeconds=0)])
    await plane.api.wait_pod("p", "Running")

    federation.agents["c1"].kill()
    for node in nodes:
        await plane.api.wait(node, lambda item: condition(item, "Ready").get("status") == "Unknown")
    await plane.silence("node-0")

    await plane.api.wait_gone(path("default", "p"), 90)
