"""Claims and pods for tests in which the clusters `source` and `target` provision real volumes."""

import asyncio
import hashlib
import shutil
from contextlib import contextmanager

from mcs.names import Keys, format_virtual_node_name
from tests.control_planes.pods import path, plain, pod
from tools.cluster.local_path import get_disks_folder
from tools.federation import Federation
from tools.polling import eventually

KEYS = Keys()
CLAIMS = "/api/v1/namespaces/default/persistentvolumeclaims"
VOLUMES = "/api/v1/persistentvolumes"
REMOTE_NODE = format_virtual_node_name("target")
LIMIT_S = 240
CLAIM_SPEC = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
READ = "sha256sum </data/file | cut -c-64"
WRITE = f"head -c 1000000 /dev/urandom >>/data/file && {READ}"


@contextmanager
def start_clusters(*more, **options):
    """Run `source`, `target` and any additional clusters until the `with` block ends."""
    federation = Federation("source", "target", *more, volumes=True, **options)
    try:
        asyncio.run(federation.start())
        yield federation
    finally:
        federation.close()


def build_claim(name, **spec):
    kind = {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}
    return {**kind, "metadata": {"name": name}, "spec": CLAIM_SPEC | spec}


def build_pod(name, claim, script, cluster="", image="busybox:1.37"):
    """Return a pod that mounts a claim at /data. With `cluster=None`, the pod is not elected."""
    container = {
        "image": image,
        "command": ["sh", "-c", f"({script}) >/dev/termination-log 2>&1"],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    return (plain if cluster is None else pod)(
        name,
        namespace="default",
        cluster=cluster,
        cpu="10m",
        container=container,
        restartPolicy="Never",
        volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": claim}}],
    )


async def wait_for_phase(plane, path, *phases, timeout_s=LIMIT_S):
    return await plane.api.wait(path, lambda item: item["status"].get("phase") in phases, timeout_s)


async def collect_output(source, name, node=REMOTE_NODE, timeout_s=LIMIT_S):
    """Wait until a pod of `build_pod` has succeeded on a node, delete it, and return its output."""
    address = path("default", name)
    ended = await wait_for_phase(source, address, "Succeeded", "Failed", timeout_s=timeout_s)
    assert (ended["status"]["phase"], ended["spec"]["nodeName"]) == ("Succeeded", node), ended
    await source.api.delete(address)
    await source.api.wait_gone(address, LIMIT_S)
    return ended["status"]["containerStatuses"][0]["state"]["terminated"].get("message", "").strip()


async def run_pod(source, manifest, node=REMOTE_NODE):
    await source.apply(manifest)
    return await collect_output(source, manifest["metadata"]["name"], node)


async def fill_remote_claim(source, name, **spec):
    """Write random data to a new claim in the target, and return the claim and the checksum."""
    await source.apply(build_claim(name, **spec))
    checksum = await run_pod(source, build_pod(f"{name}-writer", name, WRITE, "target"))
    return await wait_for_phase(source, f"{CLAIMS}/{name}", "Bound"), checksum


def list_disks(federation, claim):
    """Return the cluster and the folder of each volume that was provisioned for a claim."""
    # The UID is part of the name of a local volume, and of the name of a guest claim.
    return [
        (name, folder)
        for name, plane in federation.planes.items()
        for folder in get_disks_folder(plane).glob(f"*{claim['metadata']['uid']}*")
    ]


def read_checksums(federation, claim):
    """Return the cluster and the checksum of each volume of a claim, directly from the disks."""
    return [
        (cluster, hashlib.sha256((folder / "file").read_bytes()).hexdigest())
        for cluster, folder in list_disks(federation, claim)
    ]


async def list_remote_objects(federation, claim):
    """Return the names of the placeholder, guest claim, remote volume and disk of a claim."""
    source, *targets = federation.planes.values()
    names = [
        folder.name for cluster, folder in list_disks(federation, claim) if cluster != "source"
    ]
    for target in targets:
        guests = await target.api.items("/api/v1/persistentvolumeclaims")
        names += [item["metadata"]["name"] for item in guests]
        names += [item["spec"]["claimRef"]["name"] for item in await target.api.items(VOLUMES)]
    volumes = await source.api.items(VOLUMES)
    names += [item["metadata"]["name"] for item in volumes if "csi" in item["spec"]]
    return [name for name in names if claim["metadata"]["uid"] in name]


async def wait_for_cleanup(federation, claim):
    """Wait until the targets have nothing left of a claim, and the source has no placeholder."""
    await eventually(
        lambda: list_remote_objects(federation, claim),
        accept=lambda names: not names,
        what=f"the removal of the remote volume of {claim['metadata']['name']}",
        timeout_s=LIMIT_S,
    )


async def wait_for_hold(source, name):
    def names_target(claim):
        return KEYS.volume_cluster_label in claim["metadata"].get("labels", {})

    await source.api.wait(f"{CLAIMS}/{name}", names_target, LIMIT_S)


async def check_data_and_delete(federation, claim, checksum):
    """Check that a new pod reads the only volume of a claim, and that a deletion still works."""
    source, name = federation.planes["source"], claim["metadata"]["name"]
    assert await run_pod(source, build_pod(f"{name}-reader", name, READ)) == checksum
    assert read_checksums(federation, claim) == [("target", checksum)]
    await source.api.delete(f"{CLAIMS}/{name}")
    await wait_for_cleanup(federation, claim)


async def stop_mcs_and_erase_log(federation):
    for process in (federation.scheduler, *federation.agents.values(), federation.nats):
        process.kill()
    shutil.rmtree(federation.nats.store / "jetstream")
    await federation.nats.start()


async def restart_mcs(federation):
    await federation.mcs("streams", "apply")
    await federation.scheduler.start()
    for name, plane in federation.planes.items():
        await plane.kubectl("delete", "--namespace=mcs-system", "lease/mcs-agent")
        await federation.agents[name].start()
