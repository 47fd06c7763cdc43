"""Services keep using only the healthy remote pods while agents and schedulers are down."""

import asyncio
from datetime import datetime

import pytest

from mcs.kubernetes.nodes.virtual_nodes import LEASE_NAMESPACE
from mcs.names import RELAY_APP, TARGET_LABELS
from mcs.networking.agentless_status import STAND_IN_NOT_READY_REASON
from tests.containers.served_pods import (
    PODS,
    SLICES,
    SOURCE,
    STAND_INS,
    TARGET,
    build_pod,
    build_server,
    build_service,
    get_ready_condition,
    list_stand_ins,
    run_clusters,
    wait_for,
    wait_until_ready,
)
from tests.containers.steady_load import SteadyLoad
from tools.cluster.api import ApiError
from tools.federation import keep_stopped

pytestmark = [pytest.mark.kubernetes, pytest.mark.needs("containerd", "coredns")]

NODE = f"/api/v1/nodes/mcs-{TARGET}"
LEASES = f"/apis/coordination.k8s.io/v1/namespaces/{LEASE_NAMESPACE}/leases"
LEASE = f"{LEASES}/mcs-{TARGET}"
# Kubernetes checks every 5 seconds whether a node's Lease is older than 50 seconds.
EXPIRY_S = 55


@pytest.fixture(scope="module")
def federation():
    with run_clusters(roles={SOURCE: "--source", TARGET: "--target"}) as started:
        label = f"{TARGET_LABELS}{TARGET}=all"
        asyncio.run(started.planes[SOURCE].kubectl("label", "namespace/default", label))
        asyncio.run(SteadyLoad(*started.planes.values()).start())
        yield started


@pytest.fixture
def load(federation):
    return SteadyLoad(*federation.planes.values())


async def wait_for_object(federation, path, accept):
    api = federation.planes[SOURCE].api
    return await wait_for(federation, path, lambda: api.get(path), accept=accept, interval_s=1)


async def wait_for_readiness(federation, path, status, reason=None):
    def matches(item):
        condition = get_ready_condition(item)
        return (condition.get("status"), condition.get("reason")) == (status, reason)

    return await wait_for_object(federation, path, matches)


def parse_renewal_s(lease):
    return datetime.fromisoformat(lease["spec"]["renewTime"]).timestamp()


async def test_no_request_fails_during_an_eviction_and_an_outage_of_all_agents(federation, load):
    source, [before] = federation.planes[SOURCE], await wait_until_ready(federation, "remote")
    [stand_in] = await list_stand_ins(federation, before)
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": stand_in["metadata"]}

    async with load.expect_no_failures():
        async with keep_stopped(federation.agents[TARGET]):
            await source.api.create(
                f"{STAND_INS}/{stand_in['metadata']['name']}/eviction", eviction
            )
            await wait_for_object(
                federation,
                f"{PODS}/remote",
                lambda pod: pod["status"].get("podIP") != before["status"]["podIP"],
            )
            await wait_for_readiness(federation, NODE, "True", "ClusterLost")
            async with keep_stopped(federation.scheduler), keep_stopped(federation.agents[SOURCE]):
                expiry_s = parse_renewal_s(await source.api.get(LEASE)) + EXPIRY_S
                await wait_for_object(federation, LEASE, lambda it: parse_renewal_s(it) > expiry_s)
        await wait_for_readiness(federation, NODE, "True", "ClusterReady")

    [after] = await wait_until_ready(federation, "remote")
    assert get_ready_condition(after) == get_ready_condition(before)


async def test_the_relay_can_only_withdraw_proxies_and_renew_virtual_nodes(federation):
    source = federation.planes[SOURCE]
    relay = await source.api_for(f"mcs-system/{RELAY_APP}")
    [proxy] = await wait_until_ready(federation, "remote")

    def change_condition(pod, type):
        conditions = pod["status"]["conditions"]
        changed = [
            each | {"status": "False"} if each["type"] == type else each for each in conditions
        ]
        return {"status": {"conditions": changed}}

    no_address = {"status": {"podIP": None, "podIPs": None}}
    renewal = {"spec": {"holderIdentity": RELAY_APP, "renewTime": "2030-01-01T00:00:00.000000Z"}}
    status = f"{PODS}/remote/status"
    for path, patch in (
        (status, no_address),
        (status, change_condition(proxy, "Ready")),
        (LEASE, renewal),
    ):
        await relay.merge(f"{path}?dryRun=All", patch)
    for path, patch in (
        (f"{PODS}/local/status", no_address),
        (status, {"status": {"podIP": "10.0.0.1", "podIPs": [{"ip": "10.0.0.1"}]}}),
        (status, {"status": {"phase": "Failed"}}),
        (status, {"status": {"conditions": []}}),
        (status, change_condition(proxy, "ContainersReady")),
        (status, {"metadata": {"labels": {"app": "local"}}}),
        (status, {"metadata": {"finalizers": None}}),
        (f"{LEASES}/{SOURCE}-node", renewal),
        (LEASE, {"metadata": {"ownerReferences": None}}),
    ):
        with pytest.raises(ApiError, match=r"mcs-relay-(pods|leases)"):
            await relay.merge(f"{path}?dryRun=All", patch)


async def start_probed_pod(federation, name):
    """Start a served remote pod, and return a function that makes its probe pass or fail."""
    pod = build_pod(name, build_server(name))
    probe = {"exec": {"command": ["sh", "-c", "test ! -e /tmp/sick"]}, "periodSeconds": 1}
    pod["spec"]["containers"][0]["readinessProbe"] = probe | {"timeoutSeconds": 10}
    await federation.planes[SOURCE].apply([build_service(name), pod])
    await wait_until_ready(federation, name)

    async def set_health(*, is_healthy):
        command = "rm" if is_healthy else "touch"
        delegate = f"{SOURCE}-default-{name}"
        await federation.planes[TARGET].kubectl("exec", delegate, "--", command, "/tmp/sick")

    return set_health


@pytest.mark.soak
@pytest.mark.parametrize(
    ("cluster", "reason"), [(SOURCE, STAND_IN_NOT_READY_REASON), (TARGET, "ClusterLost")]
)
async def test_a_pod_follows_its_readiness_probe_without_an_agent(
    federation, load, cluster, reason
):
    set_health = await start_probed_pod(federation, name := f"probed-{cluster}")

    async with load.expect_no_failures(), keep_stopped(federation.agents[cluster]):
        await set_health(is_healthy=False)
        await wait_for_readiness(federation, f"{PODS}/{name}", "False", reason)
        await set_health(is_healthy=True)
        await wait_for_readiness(federation, f"{PODS}/{name}", "True")

    await federation.planes[SOURCE].kubectl("delete", "pod", name)


@pytest.mark.soak
async def test_without_an_agent_a_pod_loses_the_address_of_its_deleted_stand_in(federation, load):
    source, path = federation.planes[SOURCE], f"{PODS}/orphan"
    await start_probed_pod(federation, "orphan")
    [stand_in] = await list_stand_ins(federation, await source.api.get(path))
    meta = stand_in["metadata"]

    async with load.expect_no_failures():
        async with keep_stopped(federation.agents[SOURCE]):
            await source.kubectl("delete", "pod", meta["name"], "-n", meta["namespace"], "--force")
            pod = await wait_for_readiness(federation, path, "False", STAND_IN_NOT_READY_REASON)
            assert "podIP" not in pod["status"]
            await wait_for_object(
                federation,
                f"{SLICES}?labelSelector=kubernetes.io/service-name%3Dorphan",
                lambda slices: not any(each["endpoints"] for each in slices["items"]),
            )
        await wait_for_readiness(federation, path, "True")

    await source.kubectl("delete", "pod", "orphan")


@pytest.mark.soak
@pytest.mark.parametrize(
    ("cluster", "pod_reason", "node_condition"),
    [
        (SOURCE, STAND_IN_NOT_READY_REASON, ("Unknown", "NodeStatusUnknown")),
        (TARGET, "ClusterLost", ("False", "ClusterLost")),
    ],
)
async def test_without_an_agent_the_pods_of_a_dead_target_are_unready_until_it_returns(
    federation, load, cluster, pod_reason, node_condition
):
    async with keep_stopped(federation.agents[cluster]):
        async with keep_stopped(federation.relays[TARGET]):
            await wait_for_readiness(federation, f"{PODS}/remote", "False", pod_reason)
            await wait_for_readiness(federation, NODE, *node_condition)
        await wait_for_readiness(federation, f"{PODS}/remote", "True")
        await load.wait_until_requests_succeed()
    await wait_for_readiness(federation, NODE, "True", "ClusterReady")


@pytest.mark.soak
async def test_a_lease_expires_if_the_relay_takes_it_over_without_a_ready_stand_in(federation):
    async with keep_stopped(federation.relays[TARGET]):
        await wait_for_object(
            federation,
            STAND_INS,
            lambda pods: all(
                get_ready_condition(pod)["status"] == "False" for pod in pods["items"]
            ),
        )
        async with keep_stopped(federation.agents[SOURCE]):
            await wait_for_object(
                federation, LEASE, lambda lease: lease["spec"]["holderIdentity"] == RELAY_APP
            )
            await wait_for_readiness(federation, NODE, "Unknown", "NodeStatusUnknown")
    await wait_for_readiness(federation, f"{PODS}/remote", "True")
