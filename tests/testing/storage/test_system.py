"""The simulated storage provisions, binds, protects, expands and deletes volumes."""

import asyncio
import contextlib

import pytest

from mcs.errors import Forbidden, Invalid
from mcs.kubernetes.kinds import EVENTS, PODS
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, VOLUMES
from mcs.kubernetes.volumes.locations import SELECTED_NODE
from mcs.testing.kubelet import PodStartFailure
from mcs.testing.virtual_time import VirtualClock
from tests.support.members import KEYS, running
from tests.support.volumes import StorageCluster

pytestmark = pytest.mark.virtual_time

HOLD = {"labels": {KEYS.claim_hold: "uid"}}
LARGER = {"spec": {"resources": {"requests": {"storage": "2Gi"}}}}


@contextlib.asynccontextmanager
async def cluster_with_claim(**class_fields):
    cluster = StorageCluster("c1", VirtualClock())
    await cluster.set_up()
    await cluster.storage.add_class("other", **class_fields)
    await cluster.create_claim(**({"storageClassName": "other"} if class_fields else {}))
    async with running(cluster):
        yield cluster


async def start_pod(cluster, name="a"):
    await cluster.create_pod(name)
    return await cluster.wait_for_phase(PODS, name, "Running")


def list_pods_by_disk(cluster):
    return [[pod.metadata.name for pod in disk.pods] for disk in cluster.provisioner.disks.values()]


async def test_only_a_class_that_the_user_chose_is_a_managed_field():
    async with cluster_with_claim() as cluster:
        for name, spec in (("a", {}), ("b", {"storageClassName": "standard"})):
            claim = await cluster.create_claim(name, **spec)
            fields = claim.metadata.managed_fields[0].fields["f:spec"]
            assert claim.spec.storage_class_name == "standard"
            assert ("f:storageClassName" in fields) == bool(spec)


async def test_the_first_pod_decides_the_node_of_the_disk_and_of_later_pods():
    async with cluster_with_claim() as cluster:
        await asyncio.sleep(10)
        assert not cluster.provisioner.disks
        pods = [await start_pod(cluster, name) for name in "ab"]
        assert [pod["spec"]["nodeName"] for pod in pods] == ["c1-n1", "c1-n1"]
        assert list_pods_by_disk(cluster) == [["a", "b"]]


async def test_a_pod_that_cannot_pull_its_image_does_not_use_its_disk():
    async with cluster_with_claim() as cluster:
        cluster.kubelet.trouble = PodStartFailure.IMAGE
        await cluster.create_pod("a")
        await asyncio.sleep(10)
        assert list_pods_by_disk(cluster) == [[]]


@pytest.mark.parametrize("policy", ["Delete", "Retain"])
async def test_a_deleted_claim_stays_until_its_pod_is_gone_and_is_then_reclaimed(policy):
    async with cluster_with_claim(reclaimPolicy=policy) as cluster:
        await start_pod(cluster)
        await cluster.delete(VOLUME_CLAIMS, "data", namespace="default")
        await asyncio.sleep(10)
        assert cluster.objects(VOLUME_CLAIMS)
        await cluster.remove(PODS, "a")
        await asyncio.sleep(10)
        (disk,) = cluster.provisioner.disks.values()
        phases = [volume["status"]["phase"] for volume in cluster.objects(VOLUMES)]
        assert (disk.is_deleted, phases) == (
            (True, []) if policy == "Delete" else (False, ["Released"])
        )


@pytest.mark.parametrize("reschedules", [False, True])
async def test_a_failing_provisioner_records_events_and_tries_again(reschedules):
    async with cluster_with_claim() as cluster:
        cluster.provisioner.failure, cluster.provisioner.reschedules = "no space", reschedules
        await cluster.create_pod("a")
        await asyncio.sleep(30)
        assert any("no space" in event["message"] for event in cluster.objects(EVENTS))
        assert ("provisioning failed" in str(cluster.objects(PODS))) == reschedules
        cluster.provisioner.failure = ""
        await cluster.wait_for_phase(PODS, "a", "Running")


async def test_an_immediate_claim_is_bound_without_a_pod_and_can_then_be_expanded():
    async with cluster_with_claim(volumeBindingMode="Immediate") as cluster:
        with pytest.raises(Invalid, match="immutable"):
            await cluster.patch_claim(LARGER)
        await cluster.wait_for_phase(VOLUME_CLAIMS, "data", "Bound")
        await cluster.patch_claim(LARGER)
        await asyncio.sleep(5)
        assert cluster.objects(VOLUME_CLAIMS)[0]["status"]["capacity"] == {"storage": "2Gi"}


async def test_a_held_claim_is_not_provisioned_and_a_provisioned_claim_cannot_be_held():
    async with cluster_with_claim() as cluster:
        await cluster.patch_claim({"metadata": HOLD})
        await cluster.create_pod("a")
        await asyncio.sleep(30)
        assert not cluster.provisioner.disks
        await cluster.patch_claim({"metadata": {"labels": None}})
        await cluster.wait_for_phase(PODS, "a", "Running")
        with pytest.raises(Forbidden, match="mcs-claim-hold"):
            await cluster.patch_claim({"metadata": HOLD})


async def test_a_dry_run_is_validated_but_not_stored():
    async with cluster_with_claim() as cluster:
        probe = {"metadata": HOLD | {"annotations": {SELECTED_NODE: "n"}}}
        with pytest.raises(Forbidden, match="mcs-claim-hold"):
            await cluster.patch_claim(probe, dry_run=True)
        cluster.storage.admission.enforces_holds, revision = False, cluster.revision
        assert (await cluster.patch_claim(probe, dry_run=True)).metadata.labels == HOLD["labels"]
        assert cluster.revision == revision


async def test_a_pre_bound_volume_of_another_driver_is_bound_but_never_mounted_or_deleted():
    async with cluster_with_claim() as cluster:
        spec = {
            "accessModes": ["ReadWriteOnce"],
            "capacity": {"storage": "1Gi"},
            "claimRef": {"namespace": "default", "name": "data"},
            "persistentVolumeReclaimPolicy": "Delete",
        }
        await cluster.create(VOLUMES, {"metadata": {"name": "v"}, "spec": spec})
        await cluster.wait_for_phase(VOLUME_CLAIMS, "data", "Bound")
        await cluster.create_pod("a")
        await asyncio.sleep(10)
        assert cluster.objects(PODS)[0]["status"]["phase"] == "Pending"
        await cluster.remove(PODS, "a")
        await cluster.remove(VOLUME_CLAIMS, "data")
        await asyncio.sleep(10)
        assert cluster.find(VOLUMES, "v")["status"]["phase"] == "Released"
