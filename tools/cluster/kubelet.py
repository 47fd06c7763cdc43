"""Runs a real kubelet with containerd in a machine: the node of a cluster that starts containers.

Images come from `tools.cluster.registry`, which has every image. Containers write their logs to the
machine's `folder/log/pods/<namespace>_<pod>_<uid>/<container>/<restart>.log`.
"""

import json
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tools.cluster import registry
from tools.cluster.api import Api, Object
from tools.cluster.machine import Machine, obstacle
from tools.installation import debian_packages
from tools.installation.debian_packages import NotInstalled
from tools.process.processes import Process

_CNI = Path("/usr/lib/cni")
_PACKAGES = {
    "containerd": "containerd",
    "runc": "runc",
    "busybox": "busybox-static",
    "ip": "iproute2",
    "iptables": "iptables",
    str(_CNI / "ptp"): "containernetworking-plugins",
}
_REGISTRY_PORT, _HEALTH_PORT = 5000, 10248  # free in the machine's own network
_SOCKET = "run/containerd/containerd.sock"

_CONTAINERD = """
version = 2
root = "{folder}/containerd"
state = "/run/containerd"
disabled_plugins = ["io.containerd.snapshotter.v1.btrfs", "io.containerd.snapshotter.v1.zfs",
  "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.devmapper",
  "io.containerd.internal.v1.opt"]
[grpc]
  address = "/{socket}"
[plugins."io.containerd.grpc.v1.cri"]
  restrict_oom_score_adj = true
  sandbox_image = "registry.k8s.io/pause:3"
  [plugins."io.containerd.grpc.v1.cri".containerd]
    snapshotter = "native"
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
      runtime_type = "io.containerd.runc.v2"
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "{cni}"
    conf_dir = "{folder}/cni"
  [plugins."io.containerd.grpc.v1.cri".registry]
    config_path = "{folder}/registries"
"""
_MIRROR = """
server = "{url}"
[host."{url}"]
  capabilities = ["pull", "resolve"]
"""


@dataclass(frozen=True, kw_only=True)
class NodeOptions:
    """What differs between real nodes."""

    programs: Mapping[str, Path] = field(default_factory=dict)  # see tools.cluster.registry
    reserved: Mapping[str, str] = field(default_factory=dict)  # {"cpu": "1"} is not allocatable


class NoKubelet(RuntimeError):
    """Containers cannot run here; the message gives the reason."""


def install() -> None:
    """Install Debian's packages for a node if they are missing. Raises NoKubelet."""
    try:
        debian_packages.install(_PACKAGES)
    except NotInstalled as error:
        raise NoKubelet(str(error)) from error
    if reason := obstacle():
        raise NoKubelet(reason)


def processes(
    machine: Machine,
    options: NodeOptions,
    *,
    name: str,
    binary: Path,
    kubeconfig: Path,
    authority: Path,
) -> dict[str, Process]:
    """The processes of a node, in the order of their start."""
    folder = machine.folder
    mirror = f"http://{machine.address}:{_REGISTRY_PORT}"
    runtime = folder / "containerd.toml"
    runtime.write_text(_CONTAINERD.format(folder=folder, cni=_CNI, socket=_SOCKET))
    _write(folder / "registries/_default/hosts.toml", _MIRROR.format(url=mirror))
    _write(folder / "cni/pods.conflist", json.dumps(_network(machine)))
    _write(folder / "resolv.conf", f"nameserver {machine.host}\n")
    settings = folder / "kubelet.json"
    _write(settings, json.dumps(_settings(machine, options, authority)))
    programs = [f"{program}={path}" for program, path in options.programs.items()]
    images = [sys.executable, registry.__file__, machine.address, _REGISTRY_PORT, *programs]
    kubelet = [
        *(binary, f"--config={settings}", f"--kubeconfig={kubeconfig}"),
        *(f"--root-dir={folder}/kubelet", f"--hostname-override={name}"),
        f"--node-ip={machine.address}",
    ]
    health = f"http://{machine.address}:{_HEALTH_PORT}"
    commands: dict[str, tuple[list[Any], Callable[[], bool]]] = {
        "registry": ([*machine.enter_network, *images], _answers(mirror, "/v2/", authority)),
        "containerd": (
            [*machine.enter, "containerd", f"--config={runtime}"],
            (machine.root / _SOCKET).exists,
        ),
        "kubelet": ([*machine.enter, *kubelet], _answers(health, "/healthz", authority)),
    }
    return {
        process: Process(
            process, [str(part) for part in command], log=folder / f"{process}.log", ready=ready
        )
        for process, (command, ready) in commands.items()
    }


def _answers(url: str, path: str, authority: Path) -> Callable[[], bool]:
    api = Api(url, authority)
    return lambda: api.answers(path)


def _write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def _network(machine: Machine) -> Object:
    """The CNI configuration: a link between each pod and the machine."""
    addresses = {
        "type": "host-local",
        "dataDir": str(machine.folder / "addresses"),
        "ranges": [[{"subnet": machine.pods}]],
        "routes": [{"dst": "0.0.0.0/0"}],
    }
    plugins = [{"type": "ptp", "ipam": addresses}]
    return {"cniVersion": "0.4.0", "name": "pods", "plugins": plugins}


def _settings(machine: Machine, options: NodeOptions, authority: Path) -> Object:
    """The kubelet's configuration; all else is Kubernetes' default."""
    return {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "address": machine.address,
        "healthzBindAddress": machine.address,
        "authentication": {"x509": {"clientCAFile": str(authority)}, "webhook": {"enabled": False}},
        "authorization": {"mode": "AlwaysAllow"},
        "containerRuntimeEndpoint": f"unix:///{_SOCKET}",
        "cgroupDriver": "cgroupfs",
        "cgroupRoot": f"/{machine.cgroup}",
        "cgroupsPerQOS": False,  # the host's cgroups may belong to others
        "enforceNodeAllocatable": [],
        "failCgroupV1": False,
        "failSwapOn": False,
        "singleProcessOOMKill": True,  # alike with both versions of cgroups
        "clusterDomain": "cluster.local",
        "clusterDNS": [machine.host],  # nothing answers there
        "resolvConf": str(machine.folder / "resolv.conf"),
        "systemReserved": dict(options.reserved),
        "containerLogMaxSize": "2Gi",  # kubectl logs shows one file
        "serializeImagePulls": False,
        "registryPullQPS": 0,
        "eventRecordQPS": 0,
        "evictionHard": {"nodefs.available": "0%", "imagefs.available": "0%"},
        "imageGCHighThresholdPercent": 100,
    }
