"""The webhook stays available in a rollout, although kube-proxy is slow to remove old agents."""

import asyncio

import pytest

from mcs.kubernetes.pods.proxy import is_spec_routed_to_mcs
from tests.containers.served_pods import build_pod, build_server
from tests.install.installed_relays import INSTALL
from tests.install.recorded_settings import succeed
from tools.cluster.commands import Options
from tools.cluster.fresh_clusters import FreshClusters
from tools.polling import eventually

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak, pytest.mark.needs("containerd", "coredns")]

AGENTS = "/api/v1/namespaces/mcs-system/pods?labelSelector=app.kubernetes.io/name%3Dmcs-agent"
# By default, an API server calls a webhook at its Service's IP, and so depends on kube-proxy.
THROUGH_KUBE_PROXY = Options(flags={"apiserver": {"enable-aggregator-routing": "false"}})


@pytest.fixture(scope="module")
def clusters():
    made = FreshClusters("c1", "c2", services=True, options={"c1": THROUGH_KUBE_PROXY})
    asyncio.run(made.__aenter__())
    yield made
    asyncio.run(made.__aexit__(None, None, None))


async def test_elected_pods_are_admitted_while_the_agents_are_replaced(clusters):
    await succeed(clusters, INSTALL)
    source = clusters.planes["c1"]
    pod = build_pod("admitted", build_server("admitted"))

    async def admit_and_list_agents():
        admitted = await source.api.create("/api/v1/namespaces/default/pods?dryRun=All", pod)
        assert is_spec_routed_to_mcs(admitted["spec"])
        return {agent["metadata"]["uid"] for agent in await source.api.items(AGENTS)}

    # The API server reuses its connection to one agent, so a single rollout can pass by chance.
    for _ in range(4):
        old_agents = await admit_and_list_agents()
        await source.kubectl("-n=mcs-system", "rollout", "restart", "deployment/mcs-agent")
        await eventually(
            admit_and_list_agents, accept=old_agents.isdisjoint, timeout_s=180, interval_s=0.05
        )
