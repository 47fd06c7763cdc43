"""No HTTP request fails while mcs is upgraded, is drained or has no agents.

The tests build on each other. `test_install_rollout.py` and
`tests/containers/test_agent_outages.py` are the short forms for CI.
"""

import asyncio
import contextlib

import pytest

from tests.containers.served_pods import ECHO_PORT, build_pod, build_server, build_service
from tests.containers.steady_load import SteadyLoad
from tests.install.installed_relays import (
    INSTALL,
    RELAYS,
    change_relays,
    echo,
    list_relay_uids,
    wait_until_old_relays_are_gone,
)
from tests.install.recorded_settings import succeed
from tests.install.released_version import NATS_POD, run_released_version

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("containerd", "coredns", "git"),
    pytest.mark.in_order,
]

# A target counts as lost after 40 seconds, and Kubernetes evicts its pods five minutes later.
OUTAGE_S = 360


@pytest.fixture(scope="module")
def clusters(tmp_path_factory):
    with run_released_version(tmp_path_factory.mktemp("released")) as made:
        yield made


@pytest.fixture
def load(clusters):
    return SteadyLoad(*clusters.planes.values())


async def upgrade(clusters, image):
    before = await list_relay_uids(clusters)
    await succeed(clusters, f"{INSTALL} --share-namespace greedy --image {image}")
    await wait_until_old_relays_are_gone(clusters)
    assert before.isdisjoint(await list_relay_uids(clusters))


async def test_an_upgrade_from_the_released_version(clusters, load):
    async with load.expect_no_failures():
        await upgrade(clusters, "mcs:2")

    # The released relays survive a restart of NATS only if it happens to be fast.
    nats = await clusters.planes["c1"].api.get(NATS_POD)
    for plane in clusters.planes.values():
        for relay in await plane.api.items(RELAYS):
            assert relay["metadata"]["creationTimestamp"] < nats["metadata"]["creationTimestamp"]


async def test_an_upgrade_with_pods_that_use_the_relays_dns_server(clusters, load):
    await clusters.planes["c1"].kubectl("delete", "pod", "remote", "remote-load")
    await load.start()

    async with load.expect_no_failures():
        await upgrade(clusters, "mcs:3")


async def test_a_drain_of_the_node_with_nats_and_all_of_the_sources_mcs(clusters, load):
    source, others = clusters.planes["c1"], "app notin (local, local-load)"
    async with load.expect_no_failures():
        drain = asyncio.create_task(
            source.kubectl("drain", "c1-node", f"--pod-selector={others}", "--delete-emptydir-data")
        )
        # The cluster has no other node, so the same node must take the replacements.
        await source.api.wait("/api/v1/nodes/c1-node", lambda it: it["spec"].get("unschedulable"))
        await source.kubectl("uncordon", "c1-node")
        output = await drain

    for pod in "nats-0", "mcs-relay-", "mcs-agent-", "mcs-scheduler-", "remote-":
        assert f"pod/{pod}" in output


async def test_another_namespace_at_the_connection_limit(clusters, load):
    source = clusters.planes["c1"]
    await change_relays(clusters, "set", "env", "--env=MCS_PEER_CONNECTIONS=50")
    objects = build_service("pool", ECHO_PORT), build_pod("pool", build_server("pool"))
    for each in objects:
        each["metadata"]["namespace"] = "greedy"
    await source.apply(objects)
    await source.kubectl("wait", "pod/pool", "-n=greedy", "--for=condition=Ready", "--timeout=3m")
    await wait_until_old_relays_are_gone(clusters)
    pod = await source.api.get("/api/v1/namespaces/greedy/pods/pool")
    address, accepted = pod["status"]["podIP"], 0

    with contextlib.ExitStack() as stack:
        async with load.expect_no_failures():
            for _ in range(200):
                # The reset of a refused connection can arrive before `open_connection` returns.
                with contextlib.suppress(ConnectionResetError):
                    reader, writer = await asyncio.open_connection(address, ECHO_PORT)
                    stack.callback(writer.close)
                    accepted += await echo(reader, writer)

    # Each of the two relay replicas gives one namespace up to 40 of its 50 connections.
    assert 50 < accepted <= 80


async def test_six_minutes_without_agents(clusters, load):
    async def change_agents(*command):
        for plane in clusters.planes.values():
            await plane.kubectl("--namespace=mcs-system", *command, "deployment/mcs-agent")

    async with load.expect_no_failures():
        await change_agents("scale", "--replicas=0")
        await asyncio.sleep(OUTAGE_S)
        await change_agents("scale", "--replicas=2")
        await change_agents("rollout", "status")
        await clusters.planes["c1"].apply(build_pod("later", build_server("later")))
        await clusters.planes["c1"].kubectl("wait", "pod/later", "--for=condition=Ready")
