"""Agents that start while NATS is down pass their probes and admit elected pods."""

import asyncio

import pytest

from tests.control_planes.pods import path, pod
from tools.cluster.api import Api
from tools.federation import Federation

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]


@pytest.fixture(scope="module")
def federation():
    federation = Federation("c1", "c2", roles={"c2": "--target"})

    async def start():
        await federation.start()
        await federation.planes["c2"].add_nodes(1)

    try:
        asyncio.run(start())
        yield federation
    finally:
        federation.close()


async def test_agents_that_start_before_nats_are_alive_and_admit_elected_pods(federation):
    source, target = federation.agents["c1"], federation.agents["c2"]
    source.kill()
    target.kill()
    federation.nats.kill()
    try:
        target.spawn()
        # This returns once the agent is ready, which is when its Service routes to the webhook.
        await source.start()
        await federation.planes["c1"].apply([pod("p", namespace="default", cluster="c2")])
        admitted = await federation.planes["c1"].api.get(path("default", "p"))
        assert admitted["spec"]["schedulerName"] == "mcs"

        port = target.command[target.command.index("--metrics-port") + 1]
        probes = Api(f"http://127.0.0.1:{port}", federation.folder)
        await federation.wait("the target's agent is alive", lambda: probes.answers("/healthz"))
        assert not probes.answers("/readyz")
    finally:
        await federation.nats.start()

    await target.wait_ready()
    await federation.planes["c1"].api.wait_pod("p", "Running")
