"""A real kubelet with containerd, which runs in a `Machine` and starts real containers.

Images come from `tools.cluster.registry`, which serves an image for any name. Container logs are in
`log/pods/<namespace>_<pod>_<uid>/<container>/<restart>.log` in the machine's folder.
"""

import json
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tools.cluster import registry
from tools.cluster.api import Api, Object
from tools.cluster.machine import Machine, find_missing_prerequisite
from tools.installation import debian_packages
from tools.installation.debian_packages import NotInstalled
from tools.process.processes import Process

_REPOSITORY = Path(__file__).parents[2]
_CGROUPS = Path("/sys/fs/cgroup")
# containerd creates containers below this cgroup if their pods have no cgroups.
_DEFAULT_CGROUP = "k8s.io"
_CNI = Path("/usr/lib/cni")
_PACKAGES = {
    "containerd": "containerd",
    "runc": "runc",
    "busybox": "busybox-static",
    "ip": "iproute2",
    "ipset": "ipset",
    "iptables": "iptables",
    str(_CNI / "ptp"): "containernetworking-plugins",
}
# Fixed ports are safe, because each machine has its own network namespace.
_REGISTRY_PORT, _HEALTH_PORT = 5000, 10248
_DEFAULT_ROUTES = {4: "0.0.0.0/0", 6: "::/0"}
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
    snapshotter = "{snapshotter}"
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
      runtime_type = "io.containerd.runc.v2"
    # Kubernetes' tests of RuntimeClasses expect this handler on every node.
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.test-handler]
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
    """The settings of a node with a real kubelet.

    Attributes:
        programs: Executables or layers to add to images, by image name. See
            `tools.cluster.registry`.
        reserved: Resources that are not allocatable (`systemReserved`), such as `{"cpu": "1"}`.
        pod_cgroups: Whether each pod gets a cgroup below that of the machine. Without such a
            cgroup, an in-place resize crashes the kubelet.
        snapshotter: containerd's snapshotter, or "" for the fastest one that works on this host.
        registry_module: The Python module that serves the images.
        kubelet_settings: Fields of the KubeletConfiguration that override those of this module.
    """

    programs: Mapping[str, Path] = field(default_factory=dict)
    reserved: Mapping[str, str] = field(default_factory=dict)
    pod_cgroups: bool = False
    snapshotter: str = ""
    registry_module: str = registry.__name__
    kubelet_settings: Mapping[str, object] = field(default_factory=dict)


class KubeletUnavailable(RuntimeError):
    """A kubelet cannot run on this host. The message gives the reason."""


def install() -> None:
    """Install any missing Debian packages that a real node needs.

    Raises:
        KubeletUnavailable: A package cannot be installed, or this process cannot create namespaces.
    """
    try:
        debian_packages.install(_PACKAGES)
    except NotInstalled as error:
        raise KubeletUnavailable(str(error)) from error
    if reason := find_missing_prerequisite():
        raise KubeletUnavailable(reason)


def define_node_processes(
    machine: Machine,
    options: NodeOptions,
    *,
    name: str,
    binary: Path,
    kubeconfig: Path,
    authority: Path,
) -> dict[str, Process]:
    """Return the registry, containerd and kubelet processes of a node, in their startup order.

    This function writes their configuration files, but does not start them.
    """
    folder = machine.folder
    mirror = f"http://{machine.address}:{_REGISTRY_PORT}"
    containerd_config = folder / "containerd.toml"
    snapshotter = options.snapshotter or _choose_snapshotter(folder)
    containerd_config.write_text(
        _CONTAINERD.format(folder=folder, cni=_CNI, socket=_SOCKET, snapshotter=snapshotter)
    )
    if options.pod_cgroups:
        _create_root_cgroup(machine)
    _raise_cpu_weight(machine.cgroup if options.pod_cgroups else _DEFAULT_CGROUP)
    _write(folder / "registries/_default/hosts.toml", _MIRROR.format(url=mirror))
    _write(folder / "cni/pods.conflist", json.dumps(_build_cni_config(machine)))
    _write(folder / "resolv.conf", f"nameserver {machine.networks[0].host}\n")
    kubelet_config = folder / "kubelet.json"
    _write(kubelet_config, json.dumps(_build_kubelet_config(machine, options, authority)))
    programs = [f"{program}={path.absolute()}" for program, path in options.programs.items()]
    registry_command = [
        *("env", f"--chdir={_REPOSITORY}", sys.executable, "-m", options.registry_module),
        *(machine.address, _REGISTRY_PORT, *programs),
    ]
    kubelet_command = [
        *(binary, f"--config={kubelet_config}", f"--kubeconfig={kubeconfig}"),
        *(f"--root-dir={folder}/kubelet", f"--hostname-override={name}"),
        f"--node-ip={','.join(network.address for network in machine.networks)}",
    ]
    health = f"http://{machine.address}:{_HEALTH_PORT}"
    commands: dict[str, tuple[list[Any], Callable[[], bool]]] = {
        "registry": (
            [*machine.enter_network, *registry_command],
            _make_probe(mirror, "/v2/", authority),
        ),
        "containerd": (
            [*machine.enter, "containerd", f"--config={containerd_config}"],
            (machine.root / _SOCKET).exists,
        ),
        "kubelet": ([*machine.enter, *kubelet_command], _make_probe(health, "/healthz", authority)),
    }
    return {
        process: Process(
            process, [str(part) for part in command], log=folder / f"{process}.log", ready=ready
        )
        for process, (command, ready) in commands.items()
    }


def _make_probe(url: str, path: str, authority: Path) -> Callable[[], bool]:
    api = Api(url, authority)
    return lambda: api.answers(path)


def _write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def _build_cni_config(machine: Machine) -> Object:
    """Return the CNI configuration, which gives each pod a point-to-point link to the machine."""
    addresses = {
        "type": "host-local",
        "dataDir": str(machine.folder / "addresses"),
        "ranges": [[{"subnet": network.pods}] for network in machine.networks],
        "routes": [{"dst": _DEFAULT_ROUTES[network.version]} for network in machine.networks],
    }
    plugins = [{"type": "ptp", "ipam": addresses}]
    return {"cniVersion": "0.4.0", "name": "pods", "plugins": plugins}


def _choose_snapshotter(folder: Path) -> str:
    """Return `overlayfs` if the folder supports it, because `native` copies the whole image."""
    with tempfile.TemporaryDirectory(dir=folder) as trial:
        script = "mkdir a b c; mount -t overlay overlay -o lowerdir=a,upperdir=b,workdir=c a"
        command = ["unshare", "--mount", "sh", "-c", script]
        result = subprocess.run(command, cwd=trial, capture_output=True, check=False)
    return "native" if result.returncode else "overlayfs"


def _create_root_cgroup(machine: Machine) -> None:
    """Create the cgroup below which the kubelet creates those of pods. The machine removes it."""
    is_version_2 = (_CGROUPS / "cgroup.controllers").exists()
    for hierarchy in [_CGROUPS] if is_version_2 else _CGROUPS.iterdir():
        cgroup = hierarchy / machine.cgroup
        cgroup.mkdir(exist_ok=True)
        if hierarchy.name == "cpuset":
            # A new cpuset is empty, so no process could join it.
            for name in ("cpuset.cpus", "cpuset.mems"):
                (cgroup / name).write_text((hierarchy / name).read_text())


def _raise_cpu_weight(cgroup: str) -> None:
    """Give the containers in a cgroup about as much CPU time as they would get outside of it.

    With cgroup v1, all of them together would get the share of a single host process.
    """
    hierarchy = _CGROUPS / "cpu"
    if hierarchy.exists():
        (hierarchy / cgroup).mkdir(exist_ok=True)
        (hierarchy / cgroup / "cpu.shares").write_text("16384")


def _build_kubelet_config(machine: Machine, options: NodeOptions, authority: Path) -> Object:
    """Return the kubelet configuration. Omitted settings keep the Kubernetes defaults."""
    return {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "address": machine.networks[0].address,
        "tlsCertFile": str(authority.with_name("server.crt")),
        "tlsPrivateKeyFile": str(authority.with_name("server.key")),
        "healthzBindAddress": machine.address,
        "authentication": {"x509": {"clientCAFile": str(authority)}, "webhook": {"enabled": False}},
        "authorization": {"mode": "AlwaysAllow"},
        "containerRuntimeEndpoint": f"unix:///{_SOCKET}",
        "cgroupDriver": "cgroupfs",
        "cgroupRoot": f"/{machine.cgroup}",
        # This is off by default, because other software may manage the host's cgroups.
        "cgroupsPerQOS": options.pod_cgroups,
        "enforceNodeAllocatable": [],
        "failCgroupV1": False,
        "failSwapOn": False,
        # This makes the OOM killer behave the same with cgroup v1 and v2.
        "singleProcessOOMKill": True,
        "clusterDomain": "cluster.local",
        # No DNS server listens on this address unless a test starts `cluster_dns`.
        "clusterDNS": [machine.networks[0].host],
        "resolvConf": str(machine.folder / "resolv.conf"),
        "volumePluginDir": str(machine.folder / "volume-plugins"),
        "systemReserved": dict(options.reserved),
        # Avoid log rotation, because `kubectl logs` shows only the newest file.
        "containerLogMaxSize": "2Gi",
        "serializeImagePulls": False,
        "registryPullQPS": 0,
        "eventRecordQPS": 0,
        "evictionHard": {"nodefs.available": "0%", "imagefs.available": "0%"},
        "imageGCHighThresholdPercent": 100,
        **options.kubelet_settings,
    }
