"""Data is deleted only after a user has deleted a claim whose policy is `Delete`."""

import asyncio

import pytest

from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, VOLUMES
from mcs.testing.kubelet import PodStartFailure
from tests.agent.volumes.stored_claim import (
    claim_stored_in_c2,
    get_claim,
    list_disks,
    run_pod,
)
from tests.support.members import KEYS

pytestmark = pytest.mark.virtual_time


async def test_deleting_a_claim_deletes_its_data_once_the_target_responds():
    async with claim_stored_in_c2() as world:
        await world.kill("c2")
        await world.c1.remove(VOLUME_CLAIMS, "data")
        await asyncio.sleep(60)
        assert [each["status"]["phase"] for each in world.c1.objects(VOLUMES)] == ["Released"]

        world.start("c2")
        await asyncio.sleep(60)
        assert list_disks(world) == world.c1.objects(VOLUMES) == []


async def test_a_retained_volume_can_be_bound_to_another_claim():
    async with claim_stored_in_c2() as world:
        name = get_claim(world)["spec"]["volumeName"]
        await world.c1.patch(VOLUMES, name, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})
        await world.c1.remove(VOLUME_CLAIMS, "data")
        await asyncio.sleep(60)
        await world.c1.patch(VOLUMES, name, {"spec": {"claimRef": None}})
        await world.c1.create_claim("again", volumeName=name)
        await run_pod(world, "second", claims=("again",))

        assert list_disks(world) == [("c2", 2)]


async def test_a_claim_cannot_use_or_delete_the_placeholder_of_another_claim():
    async with claim_stored_in_c2() as world:
        await world.c1.create_claim("other", volumeName=get_claim(world)["spec"]["volumeName"])
        await world.c1.create_pod("second", ("other",), to="c2")
        await asyncio.sleep(60)
        await world.c1.remove(VOLUME_CLAIMS, "other")
        await asyncio.sleep(60)

        assert list_disks(world) == [("c2", 1)]


async def test_a_missing_placeholder_deletes_no_data():
    async with claim_stored_in_c2() as world:
        name = get_claim(world)["spec"]["volumeName"]
        await world.c1.patch(VOLUMES, name, {"metadata": {"finalizers": None}})
        await world.c1.remove(VOLUMES, name)
        await world.c1.remove(VOLUME_CLAIMS, "data")
        await asyncio.sleep(60)

        assert list_disks(world) == [("c2", 1)]


async def test_a_recreated_claim_gets_its_own_volume():
    async with claim_stored_in_c2() as world:
        await world.c1.remove(VOLUME_CLAIMS, "data")
        await world.c1.create_claim()
        await run_pod(world, "second", "c3")
        await asyncio.sleep(20)

        assert list_disks(world) == [("c3", 1)]


@pytest.mark.parametrize(("run_s", "left"), [(2, []), (1000, [("c2", 2)])])
async def test_only_an_active_pod_keeps_the_data_of_a_claim_whose_protection_was_removed(
    run_s, left
):
    async with claim_stored_in_c2() as world:
        await world.c1.create_pod("second", to="", run_s=run_s)
        await asyncio.sleep(20)
        # Argo Workflows does this when a workflow ends, and keeps the workflow's pods.
        await world.c1.delete(VOLUME_CLAIMS, "data", namespace="default")
        await world.c1.patch_claim({"metadata": {"finalizers": None}})
        await asyncio.sleep(60)

        assert list_disks(world) == left


@pytest.mark.parametrize("has_rival", [False, True])
async def test_a_stuck_pod_starts_with_the_claim_that_has_replaced_its_own(has_rival):
    async with claim_stored_in_c2() as world:
        world.c2.kubelet.choose_failure = lambda pod: (
            pod.metadata.labels[KEYS.attempt_label] == "1"
            and pod.metadata.name.endswith("second")
            and PodStartFailure.MOUNT
        )
        await world.c1.create_pod("second", to="c2")
        await asyncio.sleep(5)
        await world.c1.remove(VOLUME_CLAIMS, "data")
        await world.c1.create_claim()
        if has_rival:
            await world.c1.create_pod("third", to="c2")
        await asyncio.sleep(200)

        assert world.c1.find(PODS, "second", "default")["status"]["phase"] == "Running"
        assert list_disks(world) == [("c2", 1 + has_rival)]
