"""Operations on remote volumes, with a source-only cluster and two targets."""

import asyncio

import pytest

from mcs.kubernetes.volumes.locations import format_guest_name
from mcs.names import OPEN_NAMESPACE, format_virtual_node_name
from tests.containers.volumes import (
    CLAIM_SPEC,
    CLAIMS,
    KEYS,
    LIMIT_S,
    READ,
    REMOTE_NODE,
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
    wait_for_phase,
)
from tests.control_planes.pods import condition, path, template
from tools.cluster.local_path import PROGRAM, build_storage_class, use_shared_file_system
from tools.federation import keep_stopped
from tools.polling import eventually

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("containerd", "local-path-provisioner"),
]

TARGETS = ("target", "shared")


@pytest.fixture(scope="module")
def federation():
    with start_clusters("shared", roles={"source": "--source"}) as started:
        asyncio.run(use_shared_file_system(started.planes["shared"]))
        yield started


def get_guest_path(claim):
    return f"{CLAIMS}/{format_guest_name('source', claim['metadata']['uid'])}"


async def wait_for_text(text, command, *arguments, **options):
    await eventually(
        lambda: command(*arguments, **options),
        accept=lambda output: text in output,
        interval_s=2,
        timeout_s=LIMIT_S,
    )


async def test_a_plain_pod_follows_its_claim_out_of_a_source_only_cluster(federation):
    source = federation.planes["source"]
    _, checksum = await fill_remote_claim(source, "followed")

    assert await run_pod(source, build_pod("plain", "followed", READ, cluster=None)) == checksum


async def test_a_plain_pod_waits_until_the_node_of_its_volume_is_available(federation):
    source, target, _ = federation.planes.values()
    _, checksum = await fill_remote_claim(source, "awaited")

    await target.kubectl("cordon", "target-node")
    try:
        await source.apply(build_pod("patient", "awaited", READ, cluster=None))
        await wait_for_text("cordoned", federation.mcs, "why", "patient", check=False)
        # In this time, the agent lets the source's kube-scheduler try the pod too.
        await asyncio.sleep(30)
        assert "nodeName" not in (await source.api.get(path("default", "patient")))["spec"]
    finally:
        await target.kubectl("uncordon", "target-node")

    assert await collect_output(source, "patient") == checksum


async def test_a_claim_grows_once_the_class_of_the_target_allows_expansion(federation):
    source, target, _ = federation.planes.values()
    expandable = build_storage_class("growing", allowVolumeExpansion=True)
    await source.apply(expandable)
    await target.apply(build_storage_class("growing"))
    claim, checksum = await fill_remote_claim(source, "grows", storageClassName="growing")
    own, guest, size = f"{CLAIMS}/grows", get_guest_path(claim), {"storage": "2Gi"}

    await source.api.merge(own, {"spec": {"resources": {"requests": size}}})
    await wait_for_text("must support resize", source.kubectl, "describe", "pvc/grows")
    await target.apply(expandable)
    await target.api.wait(guest, lambda item: item["spec"]["resources"]["requests"] == size)

    # local-path-provisioner cannot expand a volume, so the test acts as the resizer.
    resizing = {"type": "Resizing", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"}
    await target.api.merge(f"{guest}/status", {"status": {"conditions": [resizing]}})
    growing = await source.api.wait(own, lambda item: condition(item, "Resizing"))
    assert growing["status"]["capacity"] == {"storage": "1Gi"}
    await target.api.merge(f"{guest}/status", {"status": {"conditions": None, "capacity": size}})

    grown = await source.api.wait(own, lambda item: item["status"]["capacity"] == size)
    assert not condition(grown, "Resizing")
    placeholder = await source.api.get(f"{VOLUMES}/{claim['spec']['volumeName']}")
    assert placeholder["spec"]["capacity"] == size
    await check_data_and_delete(federation, claim, checksum)


async def test_concurrent_pods_share_one_read_write_many_volume(federation):
    source, names = federation.planes["source"], ["many-a", "many-b", "many-c"]
    # Each pod ends only after it has seen the files of the other two.
    script = "touch /data/$HOSTNAME; until [ $(ls /data | wc -l) = 3 ]; do sleep 1; done; ls /data"
    # The pods first try the cluster whose provisioner rejects this access mode.
    await source.kubectl("cordon", format_virtual_node_name("shared"))
    try:
        [claim] = await source.apply(build_claim("many", accessModes=["ReadWriteMany"]))
        await source.apply([build_pod(name, "many", script) for name in names])
        await wait_for_text("only supports ReadWriteOnce", source.kubectl, "describe", "pvc/many")
    finally:
        await source.kubectl("uncordon", format_virtual_node_name("shared"))

    for name in names:
        output = await collect_output(source, name, format_virtual_node_name("shared"))
        assert output.split() == names
    bound = await wait_for_phase(source, f"{CLAIMS}/many", "Bound")
    assert bound["status"]["accessModes"] == ["ReadWriteMany"]
    assert [cluster for cluster, _ in list_disks(federation, claim)] == ["shared"]


async def run_race(federation, name, clusters):
    source = federation.planes["source"]
    [claim] = await source.apply(build_claim(name))
    pods = [build_pod(f"{name}-{each}", name, WRITE, each) for each in clusters]
    await asyncio.gather(*map(source.apply, pods))

    bound = await wait_for_phase(source, f"{CLAIMS}/{name}", "Bound")
    winner = bound["metadata"]["labels"][KEYS.volume_cluster_label]
    [loser] = {*clusters} - {winner}
    checksum = await collect_output(source, f"{name}-{winner}", format_virtual_node_name(winner))
    assert f"claim {name} is in {winner}" in await federation.mcs("why", f"{name}-{loser}")
    assert read_checksums(federation, claim) == [(winner, checksum)]
    await source.kubectl("delete", f"pod/{name}-{loser}", f"pvc/{name}")
    await wait_for_cleanup(federation, claim)


async def test_first_pods_that_race_in_two_targets_get_one_volume(federation):
    orders = enumerate([TARGETS, TARGETS[::-1]] * 2)
    await asyncio.gather(*(run_race(federation, f"race-{n}", order) for n, order in orders))


def back_up(item):
    """Return an object as a backup tool restores it, without its UID and its status."""
    kept = ("name", "namespace", "labels", "annotations", "finalizers")
    metadata = {key: value for key, value in item["metadata"].items() if key in kept}
    return {**item, "metadata": metadata, "status": {}}


async def test_a_restored_guest_claim_is_used_only_after_the_steps_of_the_guide(federation):
    source, target, _ = federation.planes.values()
    claim, checksum = await fill_remote_claim(source, "restored")
    retain = {"spec": {"persistentVolumeReclaimPolicy": "Retain"}}
    guest = await target.api.get(get_guest_path(claim))
    disk = f"{VOLUMES}/{guest['spec']['volumeName']}"
    await target.api.merge(disk, retain)
    await target.kubectl("delete", "pvc", guest["metadata"]["name"], "--timeout=60s")
    await target.api.merge(disk, {"spec": {"claimRef": {"uid": None}}})
    # With this annotation, Kubernetes would mark the new claim as Lost instead of binding it.
    del guest["metadata"]["annotations"]["pv.kubernetes.io/bind-completed"]
    restored = await target.api.create(CLAIMS, back_up(guest))
    await source.apply(build_pod("too-early", "restored", READ))
    await wait_for_text(
        "cannot mount claim restored", federation.mcs, "why", "too-early", check=False
    )
    await source.kubectl("delete", "pod/too-early")

    name = claim["spec"]["volumeName"]
    placeholder = back_up(await source.api.merge(f"{VOLUMES}/{name}", retain))
    await source.kubectl("delete", "pvc/restored", f"pv/{name}", "--timeout=60s")
    csi = placeholder["spec"]["csi"]
    csi["volumeHandle"] = f"{csi['volumeHandle'].rpartition('/')[0]}/{restored['metadata']['uid']}"
    del placeholder["spec"]["claimRef"]["uid"]
    await source.api.create(VOLUMES, placeholder)
    await source.apply(build_claim("restored"))

    assert await run_pod(source, build_pod("restored-reader", "restored", READ)) == checksum
    assert read_checksums(federation, claim) == [("target", checksum)]


def build_stateful_set(version):
    """Return a StatefulSet whose pod appends its version to a file whenever it starts."""
    container = {
        "command": ["sh", "-c", f"echo {version} >>/data/file; exec sleep 3600"],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    pod = template(container=container, cpu="10m", terminationGracePeriodSeconds=1)
    spec = {
        "selector": {"matchLabels": pod["metadata"]["labels"]},
        "template": pod,
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": CLAIM_SPEC}],
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": "db"},
        "spec": spec,
    }


async def test_a_stateful_set_keeps_its_volume_through_an_update_and_drains(federation):
    source, target, _ = federation.planes.values()
    await source.kubectl("cordon", format_virtual_node_name("shared"))
    try:
        await source.apply(build_stateful_set("old"))
        claim = await wait_for_phase(source, f"{CLAIMS}/data-db-0", "Bound")
    finally:
        await source.kubectl("uncordon", format_virtual_node_name("shared"))
    [(_, disk)], starts = list_disks(federation, claim), ["old"]

    async def wait_for_next_start():
        starts.append("new")
        await federation.wait(
            f"the starts {starts}", lambda: (disk / "file").read_text().split() == starts, LIMIT_S
        )
        await wait_for_phase(source, path("default", "db-0"), "Running")

    await source.apply(build_stateful_set("new"))
    await wait_for_next_start()
    for plane, node in ((target, "target-node"), (source, REMOTE_NODE)):
        try:
            await plane.kubectl("drain", node, "--timeout=120s")
            # The other target has room, but the replacement must wait for its volume.
            await wait_for_text("cordoned", federation.mcs, "why", "db-0", check=False)
            assert (await source.api.get(path("default", "db-0")))["status"]["phase"] == "Pending"
        finally:
            await plane.kubectl("uncordon", node)
        await wait_for_next_start()

    assert list_disks(federation, claim) == [("target", disk)]
    await source.kubectl("delete", "statefulset/db")


async def test_deleting_the_namespace_deletes_its_volumes_unless_they_are_retained(federation):
    source = federation.planes["source"]
    for plane in federation.planes.values():
        await plane.api.create(
            "/api/v1/namespaces", {"metadata": {"name": "team", "labels": OPEN_NAMESPACE}}
        )
        await plane.api.wait("/api/v1/namespaces/team/serviceaccounts/default", bool)
    await federation.allow_volumes("team")

    async def start_writer(name):
        claims = CLAIMS.replace("default", "team")
        await source.api.create(claims, build_claim(name))
        pod = build_pod(name, name, f"echo {name} >/data/file; sleep 3600", "target")
        pod["metadata"]["namespace"], pod["spec"]["terminationGracePeriodSeconds"] = "team", 1
        await source.apply(pod)
        return await wait_for_phase(source, f"{claims}/{name}", "Bound")

    deleted, kept = await asyncio.gather(start_writer("deleted"), start_writer("kept"))
    placeholder = f"{VOLUMES}/{kept['spec']['volumeName']}"
    await source.api.merge(placeholder, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})

    await source.kubectl("delete", "namespace/team", f"--timeout={LIMIT_S}s")

    await wait_for_cleanup(federation, deleted)
    await wait_for_text("Retained", federation.mcs, "get", "claims", "--namespace=team")
    [(_, disk)] = list_disks(federation, kept)
    assert (disk / "file").read_text() == "kept\n"


@pytest.mark.parametrize("name", ["empty", "written"])
async def test_a_held_claim_keeps_one_volume_if_the_log_is_lost(federation, name):
    source, target, _ = federation.planes.values()
    delegate = path("default", f"source-default-{name}")
    async with keep_stopped(target.processes[PROGRAM]):
        claim, _ = await source.apply([build_claim(name), build_pod(name, name, WRITE, "target")])
        await wait_for_phase(target, delegate, "Pending")
        await stop_mcs_and_erase_log(federation)
        assert KEYS.claim_hold in (await source.api.get(f"{CLAIMS}/{name}"))["metadata"]["labels"]
        if name == "empty":
            await restart_mcs(federation)
    if name == "written":
        # The pod runs while no agent can record that the volume is in use.
        await wait_for_phase(target, delegate, "Succeeded")
        [(_, disk)] = list_disks(federation, claim)
        data = (disk / "file").read_bytes()
        await restart_mcs(federation)

    checksum = await collect_output(source, name)
    await wait_for_phase(source, f"{CLAIMS}/{name}", "Bound")
    if name == "written":
        assert (disk / "file").read_bytes().startswith(data)
    await check_data_and_delete(federation, claim, checksum)
