"""A new claim gets one volume, in the cluster in which its first pod starts."""

import asyncio

import pytest

from mcs.errors import Unreachable
from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, VOLUMES
from mcs.settings import SOURCE
from mcs.testing.kubelet import PodStartFailure
from tests.agent.volumes.stored_claim import (
    get_claim,
    list_disks,
    read_events,
    run_pod,
)
from tests.support.members import KEYS
from tests.support.volumes import VolumeFederation

pytestmark = pytest.mark.virtual_time


@pytest.mark.parametrize("rival", [None, "", "c1", "c3"])
@pytest.mark.parametrize("delay_s", [0, 0.1])
async def test_racing_first_pods_get_one_volume(rival, delay_s):
    async with VolumeFederation().running() as world:
        await world.c1.create_claim()
        await world.c1.create_pod("a", to="c2")
        await asyncio.sleep(delay_s)
        await world.c1.create_pod("b", to=rival)
        await asyncio.sleep(60)

        ((_, started),) = list_disks(world)
        assert started > 0
        assert get_claim(world)["status"]["phase"] == "Bound"


@pytest.mark.parametrize("pods", [1, 2])
@pytest.mark.parametrize("fault", ["provisioner", "image"])
@pytest.mark.parametrize("restart", [False, True])
async def test_pods_that_start_in_no_target_get_their_volume_in_the_source(fault, pods, restart):
    async with VolumeFederation().running() as world:
        for target in (world.c2, world.c3):
            if fault == "provisioner":
                target.provisioner.failure = "out of disks"
            else:
                target.kubelet.trouble = PodStartFailure.IMAGE
        for node in world.c1.nodes:
            await world.c1.create_pod(node, (), cpu="4", run_s=15, nodeName=node)
        await asyncio.sleep(2)
        await world.c1.create_claim()
        for number in range(pods):
            await world.c1.create_pod(f"a{number}", to="")
        await asyncio.sleep(10)
        holder = get_claim(world)["metadata"]["labels"][KEYS.volume_cluster_label]
        for name in ("c1", holder) if restart else ():
            await world.kill(name)
            world.start(name)
        await asyncio.sleep(200)

        assert list_disks(world) == [("c1", pods)]
        assert world.c2.objects(VOLUME_CLAIMS) == world.c3.objects(VOLUME_CLAIMS) == []


@pytest.mark.parametrize("restart", [False, True])
async def test_a_volume_is_kept_if_an_unanswered_request_may_have_created_a_delegate(restart):
    errors = [Unreachable("timeout")]

    async def drop_first_pod(request):
        if (request.verb, request.kind) == ("create", PODS) and errors:
            raise errors.pop()

    async with VolumeFederation().running() as world:
        await world.set_target_consent("c3", None)
        world.c2.kubelet.trouble, world.c2.before = PodStartFailure.IMAGE, drop_first_pod
        for node in world.c1.nodes:
            await world.c1.create_pod(node, (), cpu="4", run_s=15, nodeName=node)
        await asyncio.sleep(2)
        await world.c1.create_claim()
        await world.c1.create_pod("a", to="")
        await asyncio.sleep(10)
        if restart:
            await world.kill("c2")
            world.start("c2")
        await asyncio.sleep(200)

        assert list_disks(world) == [("c2", 0)]
        assert get_claim(world)["status"]["phase"] == "Bound"


async def test_a_claim_does_not_follow_without_the_policy_that_enforces_its_hold():
    async with VolumeFederation().running() as world:
        world.c1.storage.admission.enforces_holds = False
        await world.c1.create_claim()
        await world.c1.create_pod("a", to="c2")
        await asyncio.sleep(20)

        assert world.disks == []
        assert "mcs-claim-hold is missing in c1" in read_events(world.c1, "a")


async def test_a_guest_claim_does_not_take_an_available_volume_of_the_target():
    async with VolumeFederation().running() as world:
        spec = {
            "accessModes": ["ReadWriteOnce"],
            "capacity": {"storage": "5Gi"},
            "storageClassName": "standard",
        }
        await world.c2.create(VOLUMES, {"metadata": {"name": "private"}, "spec": spec})
        await world.c1.create_claim()
        await world.c1.create_pod("a", to="c2")
        await asyncio.sleep(20)

        assert "claimRef" not in world.c2.find(VOLUMES, "private")["spec"]
        assert "it would get an existing volume of c2" in read_events(world.c1, "a")


async def test_a_burst_of_claims_stays_within_the_limit_of_the_target():
    async with VolumeFederation().running() as world:
        await world.set_target_consent("c2", {"classes": ["*"], "limit": "3Gi"})
        for name in "abcdef":
            await world.c1.create_claim(name)
            await world.c1.create_pod(name, (name,), to="c2")
        await asyncio.sleep(60)

        assert list_disks(world) == [("c2", 1)] * 3


async def test_a_source_that_is_not_a_target_stores_two_claims_of_a_pod_together():
    async with VolumeFederation(source_roles=(SOURCE,)).running() as world:
        await world.c1.create_claim("a")
        await world.c1.create_claim("b")
        node = await run_pod(world, "first", claims=("a", "b"))

        assert list_disks(world) == [(node.removeprefix("mcs-"), 1)] * 2
