"""A pod that is not elected runs in the cluster of its remote claim, or gets a warning."""

import asyncio

import pytest

from mcs.agent.pod_state_writer import PodStateWriter
from mcs.errors import Forbidden
from mcs.kubernetes.kinds import EVENTS, NAMESPACES, PODS
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS
from mcs.names import NAMESPACE_LABEL
from mcs.settings import SOURCE, TARGET
from mcs.testing.storage.system import build_claim_volumes
from tests.support.members import KEYS
from tests.support.volumes import VolumeFederation

ROLES = pytest.mark.parametrize("roles", [(SOURCE, TARGET), (SOURCE,)], ids=["both", "source"])


async def store_claim_in_c2(world):
    await world.c1.create_claim()
    await world.c1.create_pod("first", to="c2")
    await world.c1.wait_for_phase(VOLUME_CLAIMS, "data", "Bound")


def owned_by(kind):
    owner = {"apiVersion": "apps/v1", "kind": kind, "name": "o", "uid": "o", "controller": True}
    return {"ownerReferences": [owner]}


async def create_plain_pod(world, metadata=None, **spec):
    containers = [{"name": "main", "image": "busybox"}]
    manifest = {
        "metadata": {"name": "plain", **(metadata or {})},
        "spec": {"containers": containers, "volumes": build_claim_volumes("data"), **spec},
    }
    await world.c1.create(PODS, manifest, namespace="default")


async def check_followed(world, timeout_s):
    pod = await world.c1.wait_for_phase(PODS, "plain", "Running", timeout_s)
    assert pod["spec"]["nodeName"] == "mcs-c2"
    assert pod["metadata"]["annotations"][KEYS.elect_annotation] == "by-claim/data"
    (disk,) = world.disks
    (delegate,) = (each for each in disk.pods if each.metadata.name.endswith("plain"))
    assert KEYS.creator_annotation not in (delegate.metadata.annotations or {})


def list_warnings(world):
    return [each["message"] for each in world.c1.objects(EVENTS) if each["reason"] == "NotElected"]


@ROLES
@pytest.mark.parametrize("owner", ["", "Job", "ReplicaSet"])
async def test_a_plain_pod_follows_its_claim_promptly(roles, owner):
    async with VolumeFederation(roles).running() as world:
        await store_claim_in_c2(world)
        await create_plain_pod(world, owner and owned_by(owner))
        await check_followed(world, 5)
        assert not list_warnings(world)


@ROLES
@pytest.mark.parametrize("is_recreated", [False, True])
async def test_a_plain_pod_that_waits_for_a_full_target_starts_where_its_claim_is(
    roles, is_recreated
):
    async with VolumeFederation(roles).running() as world:
        await store_claim_in_c2(world)
        await world.set_source_consent(None)
        await world.c1.remove(PODS, "first")
        for node in world.c2.nodes:
            await world.c2.create_pod(node, (), cpu="4", run_s=90, nodeName=node)
        await asyncio.sleep(2)
        await world.c1.create_pod("plain")
        await asyncio.sleep(30)
        if is_recreated:
            await world.c1.remove(VOLUME_CLAIMS, "data")
            await world.c1.create_claim()

        pod = await world.c1.wait_for_phase(PODS, "plain", "Running")
        assert pod["spec"]["nodeName"] in (world.c1.nodes if is_recreated else ["mcs-c2"])


@ROLES
async def test_a_pod_that_waited_for_a_held_claim_follows(roles):
    async with VolumeFederation(roles).running() as world:
        world.c2.provisioner.delay_s = 30
        await world.c1.create_claim()
        await world.c1.create_pod("first", to="c2")
        await asyncio.sleep(10)
        await create_plain_pod(world)
        await check_followed(world, 35)


async def test_a_pod_that_was_created_while_the_agent_was_down_follows():
    async with VolumeFederation().running() as world:
        await store_claim_in_c2(world)
        await world.kill("c1")
        await create_plain_pod(world)
        await asyncio.sleep(5)
        world.start("c1")
        await check_followed(world, 20)


async def test_a_pending_pod_with_a_local_claim_is_left_alone():
    async with VolumeFederation().running() as world:
        await store_claim_in_c2(world)
        await world.c1.create_claim("local")
        await world.c1.create_pod("plain", ["local"], cpu="100")
        await asyncio.sleep(20)
        assert not world.c1.find(PODS, "plain", "default")["metadata"].get("annotations")
        assert not list_warnings(world)


@pytest.mark.parametrize(
    ("metadata", "spec", "remedy"),
    [
        ({}, {"nodeName": "c1-n1"}, "without spec.nodeName"),
        (owned_by("DaemonSet"), {}, "Use a Deployment or a Job"),
        ({"annotations": {KEYS.elect_annotation: "false"}}, {}, "Remove that annotation"),
        ({"annotations": {KEYS.group_size_annotation: "2"}}, {}, "pod group"),
        ({}, {"containers": [{"name": "istio-proxy", "image": "envoy"}]}, "allow-remote"),
    ],
)
async def test_a_pod_that_cannot_follow_gets_one_warning(metadata, spec, remedy):
    async with VolumeFederation().running() as world:
        await store_claim_in_c2(world)
        await create_plain_pod(world, metadata, **spec)
        await asyncio.sleep(70)
        (warning,) = list_warnings(world)
        assert warning.startswith("the data of claim data is in cluster c2, but the pod can")
        assert remedy in warning
        assert len(world.c2.objects(PODS)) == 1


async def test_a_pod_follows_once_its_namespace_is_enabled_again():
    async with VolumeFederation().running() as world:
        await store_claim_in_c2(world)
        await world.c1.patch(
            NAMESPACES, "default", {"metadata": {"labels": {NAMESPACE_LABEL: None}}}
        )
        await asyncio.sleep(1)
        await create_plain_pod(world)
        await asyncio.sleep(5)
        assert "its namespace is not enabled" in list_warnings(world)[0]
        labels = {NAMESPACE_LABEL: "enabled"}
        await world.c1.patch(NAMESPACES, "default", {"metadata": {"labels": labels}})
        await check_followed(world, 70)


async def test_a_refused_adoption_is_reported_and_retried(monkeypatch):
    async def refuse(*_):
        raise Forbidden("denied by a policy", code=403)

    async with VolumeFederation().running() as world:
        await store_claim_in_c2(world)
        with monkeypatch.context() as patched:
            patched.setattr(PodStateWriter, "wait_locally", refuse)
            await create_plain_pod(world)
            await asyncio.sleep(5)
        assert "denied by a policy" in list_warnings(world)[0]
        await check_followed(world, 70)
