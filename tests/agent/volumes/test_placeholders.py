"""A remote claim is bound, expanded and recovered like a local claim."""

import asyncio

import pytest

from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, VOLUMES
from tests.agent.volumes.stored_claim import (
    claim_stored_in_c2,
    get_claim,
    list_disks,
    read_events,
    run_pod,
)
from tests.support.members import KEYS

pytestmark = pytest.mark.virtual_time


LARGER = {"spec": {"resources": {"requests": {"storage": "3Gi"}}}}


async def test_a_used_claim_is_bound_in_its_source_and_later_pods_follow_it():
    async with claim_stored_in_c2() as world:
        assert await run_pod(world, "second") == "mcs-c2"

        claim = get_claim(world)
        assert claim["status"]["capacity"] == {"storage": "1Gi"}
        assert claim["metadata"]["labels"] == {KEYS.volume_cluster_label: "c2"}
        assert KEYS.claim_hold not in claim["metadata"]["finalizers"]
        assert "ProvisioningSucceeded: In cluster c2: " in read_events(world.c1)
        assert list_disks(world) == [("c2", 2)]


async def test_an_expansion_reaches_the_volume_and_the_new_capacity_comes_back():
    async with claim_stored_in_c2() as world:
        await world.c1.patch_claim(LARGER)
        await asyncio.sleep(30)

        (real,), (placeholder,) = world.c2.objects(VOLUMES), world.c1.objects(VOLUMES)
        sizes = [
            each["capacity"]
            for each in (real["spec"], placeholder["spec"], get_claim(world)["status"])
        ]
        assert sizes == [{"storage": "3Gi"}] * 3


@pytest.mark.parametrize(
    ("label", "storage", "cause"),
    [
        (None, {}, "lacks the label volumes.multicluster-scheduler/c2=enabled"),
        ("enabled", None, "offers no StorageClass standard to c1"),
        ("enabled", {"limit": "2Gi"}, "would request 3Gi, but the TenancyPolicy of c2 allows 2Gi"),
    ],
)
async def test_without_consent_a_volume_stays_usable_but_does_not_grow(label, storage, cause):
    async with claim_stored_in_c2() as world:
        await world.set_source_consent(label)
        await world.set_target_consent("c2", storage)
        await asyncio.sleep(1)
        await world.c1.patch_claim(LARGER)

        assert await run_pod(world, "second") == "mcs-c2"
        assert cause in read_events(world.c1)
        assert get_claim(world)["status"]["capacity"] == {"storage": "1Gi"}

        await world.set_source_consent("enabled")
        await world.set_target_consent("c2", {"classes": ["*"], "limit": "3Gi"})
        await asyncio.sleep(60)
        assert get_claim(world)["status"]["capacity"] == {"storage": "3Gi"}


async def test_a_new_log_finds_the_volume_again():
    async with claim_stored_in_c2() as world:
        await world.lose_log()
        await run_pod(world, "second")

        assert list_disks(world) == [("c2", 2)]


async def test_a_deleted_guest_claim_gets_no_replacement():
    async with claim_stored_in_c2() as world:
        (guest,) = world.c2.objects(VOLUME_CLAIMS)
        await world.c2.remove(VOLUME_CLAIMS, guest["metadata"]["name"])
        await world.c1.create_pod("second", to="")
        await asyncio.sleep(620)

        assert list_disks(world) == []
        assert "VolumeLost: " in read_events(world.c1)


async def test_a_new_pod_waits_while_its_claim_is_being_deleted():
    async with claim_stored_in_c2() as world:
        await world.c1.create_pod("second", to="")
        await asyncio.sleep(5)
        await world.c1.delete(VOLUME_CLAIMS, "data", namespace="default")
        await world.c1.create_pod("third", to="")
        await asyncio.sleep(20)

        assert list_disks(world) == [("c2", 2)]
        assert "is being deleted" in read_events(world.c1, "third")
