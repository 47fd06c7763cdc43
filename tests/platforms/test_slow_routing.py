"""No request fails although kube-proxy updates its rules only every ten seconds, as on GKE.

The tests build on each other.
"""

import asyncio

import pytest

from tests.containers.served_pods import build_pod, build_server, build_service
from tests.containers.steady_load import SteadyLoad
from tests.install.installed_relays import INSTALL, change_relays, wait_until_old_relays_are_gone
from tests.install.recorded_settings import succeed
from tools.cluster.commands import Options
from tools.cluster.fresh_clusters import FreshClusters
from tools.polling import eventually

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("containerd", "coredns"),
    pytest.mark.in_order,
]


@pytest.fixture(scope="module")
def clusters():
    options = dict.fromkeys(("c1", "c2"), Options(platform="GKE"))
    made = FreshClusters(*options, services=True, options=options)
    asyncio.run(made.__aenter__())
    try:
        asyncio.run(succeed(made, INSTALL))
        yield made
    finally:
        asyncio.run(made.__aexit__(None, None, None))


async def test_the_first_request_of_the_first_remote_pod_succeeds(clusters):
    source = clusters.planes["c1"]
    await source.apply([build_service("local"), build_pod("local", build_server("local", {}))])
    await source.kubectl("wait", "pod/local", "--for=condition=Ready", "--timeout=2m")
    # Wait for the source's kube-proxy, because this test is about the delay in the target.
    await asyncio.sleep(15)
    client = build_server("first")
    script = "echo $(timeout 30 wget -qO- http://$LOCAL_SERVICE_HOST 2>&1); sleep 3600"
    client["spec"]["containers"][0]["args"] = ["sh", "-c", script]

    await source.apply(build_pod("first", client))
    await source.kubectl("wait", "pod/first", "--for=condition=Ready", "--timeout=2m")

    output = await eventually(lambda: source.kubectl("logs", "first"), timeout_s=60, interval_s=1)
    assert output == "local\n"


async def test_no_request_fails_while_the_relays_are_replaced(clusters):
    load = SteadyLoad(*clusters.planes.values())
    await load.start()

    async with load.expect_no_failures():
        await change_relays(clusters, "rollout", "restart")
        await wait_until_old_relays_are_gone(clusters)


async def test_no_request_fails_while_the_stand_ins_are_replaced(clusters):
    source = clusters.planes["c1"]

    async with SteadyLoad(*clusters.planes.values()).expect_no_failures():
        output = await source.kubectl("delete", "pods", "--all", "-n=mcs-system-stand-ins")

    assert "deleted" in output
