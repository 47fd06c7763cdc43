"""Every released version can be upgraded under load, and the latest release can be restored.

One test also covers what schema 1 left behind, which created separate delegates for local pods.
"""

import asyncio
import contextlib
import json
from functools import partial

import pytest

from mcs.app.cluster_queries import open_query_sender
from mcs.errors import NotReady, Unavailable
from mcs.query.listings.pods import PodFilter
from mcs.query.scoped.client import ScopedQueryClient
from tests.control_planes.conftest import opt_in
from tests.control_planes.invariants import check_log, check_pods
from tests.control_planes.pod_recorder import PodRecorder
from tests.control_planes.pods import path, pod
from tests.promises import RELEASES
from tests.support.releases import RELEASE_BY_SCHEMA, extract_release
from tools.aging.federation import AgedFederation
from tools.aging.history import LogAge
from tools.cluster.api import ApiError
from tools.cluster.commands import BARE
from tools.federation import Federation
from tools.polling import eventually

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak, pytest.mark.needs("git")]

SCHEMA_1 = "5ecdc32"
WITHOUT_QUERIES = "459e564"
NAMESPACE = "upgraded"
INTERVAL_S = 0.2
LASTING = ("home", "away")


@pytest.fixture(scope="module")
def previous(tmp_path_factory):
    return extract_release(RELEASES[-1], tmp_path_factory)


@pytest.fixture(scope="module")
def schema_1(tmp_path_factory):
    return extract_release(SCHEMA_1, tmp_path_factory)


THIS = {"PYTHONPATH": "", "PYTHONSAFEPATH": ""}


async def change(process, version):
    """Stop a process gracefully, and start it in this version, or in a previous one."""
    await asyncio.to_thread(process.stop)
    process.environment |= version
    await process.start()


async def change_agent(federation, cluster, version):
    """Apply a version's manifests and then start its agent, as an administrator would."""
    federation.environment |= version
    await federation.apply_manifests(cluster)
    federation.environment |= THIS
    await change(federation.cert_controllers[cluster], version)
    await change(federation.agents[cluster], version)


@contextlib.asynccontextmanager
async def run(version, *clusters, age=None):
    """Run a federation whose processes have this version. Commands use the current version.

    With `age`, the log is old, and the clusters are far from NATS.
    """
    create = partial(AgedFederation, age=age) if age else Federation
    # The earlier releases do not work with the rules of the imitated platforms.
    async with create(*clusters, options=BARE, environment=version) as federation:
        federation.environment |= THIS
        for name, plane in federation.planes.items():
            await plane.add_nodes(1, cpu="4" if name == "c1" else "64")
        await opt_in(federation, NAMESPACE)
        yield federation


@contextlib.asynccontextmanager
async def lasting(federation, recorder):
    """Start one local and one remote pod that run throughout the test."""
    home = federation.planes["c1"]
    await home.apply([pod("home", namespace=NAMESPACE, cluster="c1")])
    await home.apply([pod("away", namespace=NAMESPACE, cpu="8")])
    for name in LASTING:
        await home.api.wait_pod(name, "Running", namespace=NAMESPACE)
    begun = [each for each in recorder.records.values() if each.node.startswith("node-")]
    assert {each.cluster for each in begun} == {"c1", "c2"}
    yield
    uids = {each.proxy_uid for each in begun}
    assert [each for each in recorder.delegates() if each.proxy_uid in uids] == begun, "no other"
    assert not [each for each in begun if each.deleting or each.ended or each.gone]
    await home.kubectl("delete", "pod", *LASTING, "-n", NAMESPACE, "--grace-period=1")
    await federation.wait("their end", lambda: all(each.gone for each in begun))


@contextlib.asynccontextmanager
async def load(federation):
    """Create short pods inside the block, for both clusters in turn; yields their names."""
    names = []

    async def create():
        while True:
            name, cluster = f"pod-{len(names)}", ("c1", "c2")[len(names) % 2]
            body = pod(name, namespace=NAMESPACE, cluster=cluster, run_for="1s")
            # Creating a pod fails while the only agent restarts.
            with contextlib.suppress(ApiError):
                await federation.planes["c1"].api.create(path(NAMESPACE), body)
                names.append(name)
            await asyncio.sleep(INTERVAL_S)

    creating = asyncio.create_task(create())
    try:
        yield names
    finally:
        creating.cancel()


@pytest.mark.parametrize("release", RELEASES)
async def test_agents_and_schedulers_work_with_peers_of_a_released_version(
    release, tmp_path_factory
):
    """New agents work with an old scheduler, and old ones with a new scheduler."""
    async with run(extract_release(release, tmp_path_factory), "c1", "c2") as federation:
        recorder = PodRecorder(federation.planes)
        recorder.begin()
        async with lasting(federation, recorder), load(federation) as names:
            await works(federation, names)
            await change_agent(federation, "c1", THIS)
            await works(federation, names)
            await change(federation.scheduler, THIS)
            await works(federation, names)
            await change_agent(federation, "c2", THIS)
            await works(federation, names)
        recorder.end()
        audit = await check_log(federation)
        deleted = {each.uid for each in recorder.proxies(NAMESPACE) if each.name in LASTING}
        check_pods(recorder, audit, namespace=NAMESPACE, deleted=deleted)
        assert "recomputed" in await federation.mcs("verify")


async def works(federation, names):
    """Wait until a pod for each cluster that is created now has succeeded."""
    begun = len(names) + 1
    await federation.wait("new pods", lambda: len(names) >= begun + 2)
    for name in names[begun : begun + 2]:
        api = federation.planes["c1"].api
        await api.wait_pod(name, "Succeeded", namespace=NAMESPACE, timeout_s=120)


async def test_pods_keep_running_while_a_process_is_rolled_back(previous):
    """An agent of the previous version does not know pods that could have run locally."""
    async with run(THIS, "c1", "c2") as federation:
        recorder = PodRecorder(federation.planes)
        recorder.begin()
        async with lasting(federation, recorder), load(federation) as names:
            for version in (previous, THIS):
                await change_agent(federation, "c1", version)
                await works(federation, names)
            # Also check the pods that ended while that agent was the leader.
            await check_log(federation, skipped=None)
            for version in (previous, THIS):
                await change(federation.scheduler, version)
                await works(federation, names)
        recorder.end()
        # The result is only partial if the versions have different rules or events.
        assert ": no gap up to" in await federation.mcs("verify", check=False)


@pytest.mark.parametrize("schema", RELEASE_BY_SCHEMA)
async def test_a_held_schema_keeps_the_way_back_open_after_a_trim(schema, tmp_path_factory):
    """An old federation upgrades one agent first, and later returns to its release under load."""
    release = extract_release(RELEASE_BY_SCHEMA[schema], tmp_path_factory)
    held = THIS | {"MCS_HOLD_SCHEMA": str(schema)}
    # The agents of the releases read the whole log at 64 messages for each round trip.
    age = LogAge(heartbeat_s=60, pods_per_hour=10, schema=schema)
    async with run(release, "c1", "c2", age=age) as federation:
        recorder = PodRecorder(federation.planes)
        recorder.begin()
        async with lasting(federation, recorder), load(federation) as names:
            await change_agent(federation, "c1", THIS)
            await change(federation.scheduler, held)
            await change_agent(federation, "c2", THIS)
            await works(federation, names)
            versions = json.loads(await federation.mcs("version", "-o", "json"))
            for each in (versions["scheduler"], *versions["agents"]):
                assert (each["schema"], each["commit"]) == (schema, versions["client"]["commit"])

            await federation.mcs("erase", "--confirm")
            await works(federation, names)
            for cluster in federation.planes:
                await change_agent(federation, cluster, release)
            await change(federation.scheduler, release)
            await works(federation, names)
        recorder.end()
        for version in (release, THIS):
            federation.environment |= version
            assert "recomputed" in await federation.mcs("verify")


async def test_queries_work_after_an_upgrade_without_any_change_to_nats(tmp_path_factory):
    async with run(extract_release(WITHOUT_QUERIES, tmp_path_factory), "c1") as federation:
        plane = federation.planes["c1"]
        await plane.apply([pod("old", namespace=NAMESPACE)])
        await plane.api.wait_pod("old", "Running", namespace=NAMESPACE)

        async def list_names():
            async with open_query_sender(str(plane.kubeconfig), "") as sender:
                listed = await ScopedQueryClient(sender.send).pods(PodFilter(namespace=NAMESPACE))
            return [each.name for each in listed.pods]

        with pytest.raises(NotReady, match="too old"):
            await list_names()
        await federation.add_query_server()
        await change_agent(federation, "c1", THIS)

        assert await eventually(list_names, ignoring=(NotReady, Unavailable)) == ["old"]


async def test_local_pods_keep_running_after_an_upgrade(schema_1):
    """Their delegates and the companion NetworkPolicies stay until the pods end."""
    async with run(schema_1, "c1") as federation:
        api = federation.planes["c1"].api
        await api.apply([policy("first"), pod("old", namespace=NAMESPACE)])
        await api.wait_pod("old", "Running", namespace=NAMESPACE)
        twin = await api.get(path(NAMESPACE, f"c1-{NAMESPACE}-old"))
        companions = await api.items(POLICIES)

        await change(federation.scheduler, THIS)
        await federation.apply_manifests("c1")
        await await_refusal_of_network_policies(federation)
        # The old agent must not create companion NetworkPolicies for this one.
        await api.apply([policy("second")])
        await change_agent(federation, "c1", THIS)
        await api.apply([pod("new", namespace=NAMESPACE)])
        new = await api.wait_pod("new", "Running", namespace=NAMESPACE)

        assert new["spec"]["nodeName"].startswith("node-")
        assert len(companions) > 1
        names = {each["metadata"]["name"] for each in companions} | {"second"}
        assert {each["metadata"]["name"] for each in await api.items(POLICIES)} == names
        now = await api.get(path(NAMESPACE, twin["metadata"]["name"]))
        assert now["metadata"]["uid"] == twin["metadata"]["uid"]
        assert "deletionTimestamp" not in now["metadata"]
        ended = {"status": {"phase": "Succeeded"}}
        await api.merge(f"{path(NAMESPACE, twin['metadata']['name'])}/status", ended)
        await api.wait_pod("old", "Succeeded", namespace=NAMESPACE)
        await check_log(federation)


POLICIES = f"/apis/networking.k8s.io/v1/namespaces/{NAMESPACE}/networkpolicies"


async def await_refusal_of_network_policies(federation):
    """Wait until the API server enforces the new admission policies for the agent."""
    agent = await federation.planes["c1"].api_for("mcs-system/mcs-agent")

    async def is_refused():
        try:
            await agent.create(f"{POLICIES}?dryRun=All", policy("probe"))
        except ApiError as error:
            return "mcs-agent-namespaces" in str(error) or "mcs-agent-templates" in str(error)
        return False

    await federation.wait("the refusal of the agent's NetworkPolicies", is_refused)


def policy(name):
    """Return a NetworkPolicy that needs companions in schema 1: it selects pods by their labels."""
    selector = {"podSelector": {"matchLabels": {"app": name}}}
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": name, "namespace": NAMESPACE},
        "spec": {**selector, "ingress": [{"from": [selector]}]},
    }
