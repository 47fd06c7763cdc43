"""local-path-provisioner for a cluster with real containers, as in kind and k3s.

Each volume is a folder named `VOLUME_NAMESPACE_CLAIM` in `get_disks_folder(plane)`.
"""

import json
from pathlib import Path

from tools.cluster.api import Api, Object
from tools.cluster.controlplane import ControlPlane
from tools.installation import parts
from tools.process.processes import Process

PROGRAM = "local-path-provisioner"
_NAMESPACE = "kube-system"
# A fixed port is safe, because each machine has its own network namespace.
_HEALTH_PORT = 10290


async def start_local_path_provisioner(plane: ControlPlane) -> None:
    """Start the provisioner, which stops with the cluster, and create a default StorageClass.

    The class is named `disk-CLUSTER`, because the default classes of real clusters often differ.
    """
    assert plane.machine is not None, f"{PROGRAM} needs a real kubelet (`node=…`)"
    default = build_storage_class(f"disk-{plane.name}")
    default["metadata"]["annotations"] = {"storageclass.kubernetes.io/is-default-class": "true"}
    await plane.apply([_build_config_map(plane), default])
    health = Api(f"http://{plane.address}:{_HEALTH_PORT}", plane.folder)
    process = plane.processes[PROGRAM] = Process(
        PROGRAM,
        [
            *plane.machine.enter_network,
            parts.locate(PROGRAM)[PROGRAM],
            "start",
            f"--kubeconfig={plane.kubeconfig}",
            f"--namespace={_NAMESPACE}",
            "--service-account-name=default",
            f"--health-port={_HEALTH_PORT}",
        ],
        log=plane.folder / f"{PROGRAM}.log",
        ready=lambda: health.answers("/ready"),
    )
    await process.start()


async def use_shared_file_system(plane: ControlPlane) -> None:
    """Restart the provisioner so that new volumes allow ReadWriteMany and have no node affinity."""
    config_map = _build_config_map(plane)
    config = {"sharedFileSystemPath": str(get_disks_folder(plane))}
    config_map["data"]["config.json"] = json.dumps(config)
    await plane.apply(config_map)
    plane.processes[PROGRAM].kill()
    await plane.processes[PROGRAM].start()


def get_disks_folder(plane: ControlPlane) -> Path:
    """Return the folder that contains the volumes of a cluster."""
    return plane.folder / "disks"


def build_storage_class(name: str, **fields: object) -> Object:
    """Return a StorageClass of the provisioner, with these fields added or replaced."""
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": name},
        "provisioner": "rancher.io/local-path",
        "volumeBindingMode": "WaitForFirstConsumer",
        **fields,
    }


def _build_config_map(plane: ControlPlane) -> Object:
    paths = {"node": "DEFAULT_PATH_FOR_NON_LISTED_NODES", "paths": [str(get_disks_folder(plane))]}
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "helper-pod"},
        "spec": {"containers": [{"name": "main", "image": "busybox:1.37"}]},
    }
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "local-path-config", "namespace": _NAMESPACE},
        "data": {
            "config.json": json.dumps({"nodePathMap": [paths]}),
            "helperPod.yaml": json.dumps(pod),
            "setup": 'mkdir -m 0777 -p "$VOL_DIR"',
            "teardown": 'rm -rf "$VOL_DIR"',
        },
    }
