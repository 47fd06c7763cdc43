"""A claim never loses its data or gets a second volume, on real kubelets and real disks."""

import asyncio

import pytest

from mcs.kubernetes.volumes.locations import format_guest_name
from tests.containers.agent_crashes import kill_at_each_step
from tests.containers.volumes import (
    CLAIMS,
    LIMIT_S,
    READ,
    VOLUMES,
    WRITE,
    build_claim,
    build_pod,
    check_data_and_delete,
    collect_output,
    fill_remote_claim,
    list_disks,
    read_checksums,
    restart_mcs,
    run_pod,
    start_clusters,
    stop_mcs_and_erase_log,
    wait_for_cleanup,
    wait_for_hold,
    wait_for_phase,
)
from tests.control_planes.pods import path
from tools.cluster.local_path import build_storage_class
from tools.federation import keep_stopped

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("containerd", "local-path-provisioner"),
]


@pytest.fixture(scope="module")
def federation():
    with start_clusters() as started:
        yield started


async def test_a_retained_volume_outlives_its_claim_and_binds_to_a_new_claim(federation):
    source, target = federation.planes.values()
    await source.apply(build_storage_class("kept", reclaimPolicy="Retain"))
    await target.apply(build_storage_class("kept"))
    (old, checksum), (other, _) = await asyncio.gather(
        fill_remote_claim(source, "old", storageClassName="kept"),
        fill_remote_claim(source, "other"),
    )
    name = old["spec"]["volumeName"]

    await source.api.delete(f"{CLAIMS}/old")
    await wait_for_phase(source, f"{VOLUMES}/{name}", "Released")
    # The removal of the other volume shows that mcs had the time to delete both.
    await source.api.delete(f"{CLAIMS}/other")
    await wait_for_cleanup(federation, other)
    await source.api.merge(f"{VOLUMES}/{name}", {"spec": {"claimRef": None}})
    await source.apply(build_claim("new", storageClassName="kept", volumeName=name))

    assert await run_pod(source, build_pod("new-reader", "new", READ)) == checksum
    await source.api.merge(
        f"{VOLUMES}/{name}", {"spec": {"persistentVolumeReclaimPolicy": "Delete"}}
    )
    await source.api.delete(f"{CLAIMS}/new")
    await wait_for_cleanup(federation, old)


@pytest.mark.parametrize("broken", ["local-path-provisioner", "registry"])
async def test_a_pod_that_cannot_start_in_the_target_gets_its_volume_at_home(federation, broken):
    source, target = federation.planes.values()
    name = f"no-{broken}"
    await source.kubectl("cordon", "source-node")
    # This also pulls the images that the target's provisioner needs.
    await fill_remote_claim(source, f"before-{name}")

    async with keep_stopped(target.processes[broken]):
        try:
            claim, _ = await source.apply(
                [build_claim(name), build_pod(name, name, WRITE, image=name)]
            )
            await wait_for_hold(source, name)
        finally:
            await source.kubectl("uncordon", "source-node")
        if broken == "registry":
            await federation.wait("a remote disk", lambda: list_disks(federation, claim), LIMIT_S)
        checksum = await collect_output(source, name, "source-node", 2 * LIMIT_S)

    await wait_for_cleanup(federation, claim)
    assert read_checksums(federation, claim) == [("source", checksum)]
    metadata = (await source.api.get(f"{CLAIMS}/{name}"))["metadata"]
    assert metadata["finalizers"] == ["kubernetes.io/pvc-protection"]
    assert not metadata.get("labels")


async def run_race(federation, name, rival_cluster, moment):
    """Start a remote pod and its rival on a new claim, and return the cluster of the volume."""
    source, target = federation.planes.values()
    [claim] = await source.apply(build_claim(name))
    remote = build_pod(f"{name}-remote", name, "touch /data/remote", "target")
    rival = build_pod(f"{name}-rival", name, "touch /data/rival", rival_cluster)
    first, second = (rival, remote) if moment == "before" else (remote, rival)
    await source.apply(first)
    if moment == "guest":
        guest = format_guest_name("source", claim["metadata"]["uid"])
        await target.api.wait(f"{CLAIMS}/{guest}", bool, LIMIT_S)
    elif moment == "hold":
        await wait_for_hold(source, name)
    await source.apply(second)

    bound = await wait_for_phase(source, f"{CLAIMS}/{name}", "Bound")
    if bound["spec"]["volumeName"].startswith("pvc-"):
        winners = {"rival"}
        await wait_for_cleanup(federation, claim)
    else:
        # A plain pod follows the volume, but a pod that is pinned to the source cannot.
        winners = {"remote"} if rival_cluster else {"remote", "rival"}
    for winner in winners:
        await wait_for_phase(source, path("default", f"{name}-{winner}"), "Succeeded")
    for loser in {"remote", "rival"} - winners:
        pod = await source.api.get(path("default", f"{name}-{loser}"))
        assert pod["status"]["phase"] == "Pending"
    await source.kubectl("delete", "pod", f"{name}-remote", f"{name}-rival")
    [(cluster, disk)] = list_disks(federation, claim)
    assert {file.name for file in disk.iterdir()} == winners
    return cluster


@pytest.mark.parametrize("rival_cluster", ["source", None], ids=["elected", "plain"])
async def test_first_pods_that_race_in_two_clusters_get_one_volume(federation, rival_cluster):
    races = [
        run_race(federation, f"{rival_cluster or 'plain'}-{moment}-{number}", rival_cluster, moment)
        for moment in ("before", "after", "guest", "hold")
        for number in range(2)
    ]
    assert set(await asyncio.gather(*races)) == {"source", "target"}


@pytest.mark.parametrize("cluster", ["source", "target"])
async def test_data_survives_if_an_agent_is_killed_at_each_step(federation, cluster, tmp_path):
    source, name = federation.planes["source"], f"killed-{cluster}"
    async with kill_at_each_step(federation, federation.agents[cluster], tmp_path) as steps:
        claim, _ = await source.apply([build_claim(name), build_pod(name, name, WRITE, "target")])
        checksum = await collect_output(source, name, timeout_s=2 * LIMIT_S)
        await wait_for_phase(source, f"{CLAIMS}/{name}", "Bound")
        await check_data_and_delete(federation, claim, checksum)

    assert set(steps) >= {
        *("create created guest", "hold claim", "update open guest", "create delegate"),
        *("update used guest", "create placeholder", "bind claim"),
        *("delete used guest", "delete placeholder"),
    }


async def test_data_survives_the_loss_of_the_event_log(federation):
    claim, checksum = await fill_remote_claim(federation.planes["source"], "lost-log")

    await stop_mcs_and_erase_log(federation)
    await restart_mcs(federation)

    await check_data_and_delete(federation, claim, checksum)


async def test_a_new_installation_finds_the_data_again(federation, monkeypatch, tmp_path):
    # `mcs uninstall` lists only the first ten claims in alphabetical order.
    claim, checksum = await fill_remote_claim(federation.planes["source"], "archive")

    await stop_mcs_and_erase_log(federation)
    for name, plane in federation.planes.items():
        federation.cert_controllers.pop(name).kill()
        monkeypatch.setenv("KUBECONFIG", str(plane.kubeconfig))
        # With an empty credentials folder, the command does not connect to NATS.
        uninstall = ("uninstall", f"{name}=plane", f"--nats-dir={tmp_path}")
        with pytest.raises(RuntimeError, match="default/archive"):
            await federation.mcs(*uninstall)
        await federation.mcs(*uninstall, "--delete-pods")
        await plane.api.wait_gone("/api/v1/namespaces/mcs-system", LIMIT_S)
    assert read_checksums(federation, claim) == [("target", checksum)]
    await federation.install_mcs()
    await federation.allow_volumes("default")

    await check_data_and_delete(federation, claim, checksum)
