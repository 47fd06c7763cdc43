"""The command lines of the control plane components.

Settings that are not listed here keep the Kubernetes defaults. That includes the client rate limits
of the controller manager and the scheduler, because benchmarks compare mcs with a plain cluster.
"""

import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from tools.cluster.certificates import CertificateFiles
from tools.cluster.nodes import KWOK_ANNOTATION
from tools.cluster.platforms.catalog import PLATFORMS
from tools.cluster.platforms.rules import Imitation

_REPOSITORY = Path(__file__).parents[2]
_KWOK_FOLDER = Path(__file__).parent / "kwok"
PROCESSES = ("etcd", "apiserver", "controller-manager", "scheduler", "kwok", "platform")


@dataclass(frozen=True, kw_only=True)
class Options:
    """The settings of a test control plane. A value of None keeps the default.

    Attributes:
        node_monitor_grace_period_s: How long a node may be unresponsive before it is marked as
            unhealthy. The default is 50 s.
        default_not_ready_toleration_s: How long pods tolerate a node that is not ready. The default
            is 300 s.
        default_unreachable_toleration_s: How long pods tolerate an unreachable node. The default is
            300 s.
        node_lease_s: The duration of node Leases. The default is 40 s, or two thirds of the grace
            period if that is shorter.
        client_qps: The client rate limit of the controller manager and the scheduler.
        pod_cidr: The IP range of pods on KWOK nodes.
        service_cidr: The IP range of Services. By default, each cluster of a federation has its
            own range.
        ip_versions: The IP versions of a cluster with a real kubelet, the primary version first.
        network_policies: Whether a cluster that runs kube-proxy also enforces NetworkPolicies.
        platform: The platform to imitate. See `tools.cluster.platforms.catalog`.
        flags: Additional flags by process, without dashes, such as `{"apiserver": {"v": "4"}}`.
            They override the flags that this module sets.
    """

    node_monitor_grace_period_s: int | None = None
    default_not_ready_toleration_s: int | None = None
    default_unreachable_toleration_s: int | None = None
    node_lease_s: int | None = None
    client_qps: int | None = None
    pod_cidr: str = "10.244.0.0/16"
    service_cidr: str | None = None
    ip_versions: tuple[int, ...] = (4,)
    network_policies: bool = False
    platform: str = "mixed"
    flags: Mapping[str, Mapping[str, str]] = field(default_factory=dict)

    @property
    def imitation(self) -> Imitation:
        """The rules of `platform`."""
        return PLATFORMS[self.platform]

    def with_own_endpoints(self) -> "Options":
        """Return these options for an API server that maintains the `kubernetes` endpoints."""
        apiserver = {**self.flags.get("apiserver", {}), "endpoint-reconciler-type": "lease"}
        return replace(self, flags={**self.flags, "apiserver": apiserver})


BARE = Options(platform="bare")
"""The settings of a cluster that imitates no platform."""


@dataclass(frozen=True, kw_only=True)
class ControlPlaneLayout:
    """The files, addresses and ports of a control plane.

    Attributes:
        folder: The folder for all data.
        ports: The port of each process.
        address: The IP address at which the processes are reachable.
        listen: The bind address of the API server.
        node_address: The primary IP address of the real node, if the cluster has such a node.
        index: The position of the cluster in its federation.
        service_cidrs: The IP ranges of Services.
        pod_cidrs: The IP ranges of the pods on the real node.
        authority: The CA.
        server: The serving certificate of all processes.
        administrator: The administrator's client certificate. The API server also uses it to
            connect to kubelets and aggregated API servers.
        service_accounts: The key pair that signs ServiceAccount tokens.
        kubeconfigs: The kubeconfig of each process.
    """

    folder: Path
    ports: Mapping[str, int]
    address: str = "127.0.0.1"
    listen: str = "127.0.0.1"
    node_address: str | None = None
    index: int = 0
    service_cidrs: tuple[str, ...] = ()
    pod_cidrs: tuple[str, ...] = ()
    authority: CertificateFiles
    server: CertificateFiles
    administrator: CertificateFiles
    service_accounts: CertificateFiles
    kubeconfigs: Mapping[str, Path]


def build_etcd_command(binary: Path, layout: ControlPlaneLayout, options: Options) -> list[str]:
    """Return the command line of etcd.

    fsync is disabled for speed. A killed process still loses no data, because the kernel has it.
    """
    client = f"http://{layout.address}:{layout.ports['etcd']}"
    peer = f"http://{layout.address}:{layout.ports['etcd-peer']}"
    flags = {
        "name": "default",
        "data-dir": str(layout.folder / "etcd"),
        "unsafe-no-fsync": "true",
        "listen-client-urls": client,
        "advertise-client-urls": client,
        "listen-peer-urls": peer,
        "initial-advertise-peer-urls": peer,
        "initial-cluster": f"default={peer}",
        "log-level": "warn",
    }
    return _build_command(binary, flags, options.flags.get("etcd", {}))


def build_apiserver_command(
    binary: Path, layout: ControlPlaneLayout, options: Options
) -> list[str]:
    """Return the command line of kube-apiserver, with RBAC enabled."""
    flags = {
        "etcd-servers": f"http://{layout.address}:{layout.ports['etcd']}",
        "bind-address": layout.listen,
        "advertise-address": layout.node_address or layout.address,
        "secure-port": str(layout.ports["apiserver"]),
        # Kubernetes rejects a loopback address as an endpoint of the `kubernetes` Service.
        "endpoint-reconciler-type": "none",
        "authorization-mode": "RBAC",
        "client-ca-file": str(layout.authority.certificate),
        "tls-cert-file": str(layout.server.certificate),
        "tls-private-key-file": str(layout.server.key),
        "service-account-issuer": "https://kubernetes.default.svc.cluster.local",
        "service-account-key-file": str(layout.service_accounts.certificate),
        "service-account-signing-key-file": str(layout.service_accounts.key),
        "kubelet-client-certificate": str(layout.administrator.certificate),
        "kubelet-client-key": str(layout.administrator.key),
        # These flags enable aggregated API servers, such as metrics-server.
        "requestheader-client-ca-file": str(layout.authority.certificate),
        "requestheader-allowed-names": "admin",
        "requestheader-username-headers": "X-Remote-User",
        "requestheader-group-headers": "X-Remote-Group",
        "requestheader-extra-headers-prefix": "X-Remote-Extra-",
        "proxy-client-cert-file": str(layout.administrator.certificate),
        "proxy-client-key-file": str(layout.administrator.key),
        "enable-aggregator-routing": "true",
        "service-cluster-ip-range": ",".join(layout.service_cidrs),
        "allow-privileged": "true",
        **_prepare_platform_flags(binary, layout, options.imitation),
    }
    for name, seconds in (
        ("default-not-ready-toleration-seconds", options.default_not_ready_toleration_s),
        ("default-unreachable-toleration-seconds", options.default_unreachable_toleration_s),
    ):
        if seconds is not None:
            flags[name] = str(seconds)
    return _build_command(binary, flags, options.flags.get("apiserver", {}))


def build_controller_manager_command(
    binary: Path, layout: ControlPlaneLayout, options: Options
) -> list[str]:
    """Return the command line of kube-controller-manager.

    All controllers share one identity, because a ServiceAccount for each would add 4 s to the
    startup.
    """
    flags = {
        **_build_component_flags(layout, "controller-manager"),
        "service-account-private-key-file": str(layout.service_accounts.key),
        "root-ca-file": str(layout.authority.certificate),
        "cluster-signing-cert-file": str(layout.authority.certificate),
        "cluster-signing-key-file": str(layout.authority.key),
        **_build_rate_limit_flags(options),
        **options.imitation.flags.get("controller-manager", {}),
    }
    grace = options.node_monitor_grace_period_s
    if grace is not None:
        flags["node-monitor-grace-period"] = f"{grace}s"
        flags["node-monitor-period"] = "1s" if grace < 20 else "5s"
    return _build_command(binary, flags, options.flags.get("controller-manager", {}))


def build_scheduler_command(
    binary: Path, layout: ControlPlaneLayout, options: Options
) -> list[str]:
    """Return the command line of kube-scheduler."""
    flags = {**_build_component_flags(layout, "scheduler"), **_build_rate_limit_flags(options)}
    return _build_command(binary, flags, options.flags.get("scheduler", {}))


def build_kwok_command(binary: Path, layout: ControlPlaneLayout, options: Options) -> list[str]:
    """Return the command line of KWOK, which simulates the kubelets of annotated nodes."""
    grace = options.node_monitor_grace_period_s
    lease_s = options.node_lease_s or (40 if grace is None else max(1, min(40, grace * 2 // 3)))
    flags = {
        "kubeconfig": str(layout.kubeconfigs["kwok"]),
        "manage-all-nodes": "false",
        "manage-nodes-with-annotation-selector": ",".join(
            f"{k}={v}" for k, v in KWOK_ANNOTATION.items()
        ),
        "node-lease-duration-seconds": str(lease_s),
        "cidr": options.pod_cidr,
        "node-ip": layout.address,
        "server-address": f"{layout.address}:{layout.ports['kwok']}",
    }
    command = _build_command(binary, flags, options.flags.get("kwok", {}))
    return [*command, *(f"--config={path}" for path in sorted(_KWOK_FOLDER.glob("*.yaml")))]


def build_platform_command(layout: ControlPlaneLayout, options: Options) -> list[str]:
    """Return the command line of the process that runs the rules of the imitated platform."""
    return [
        *("env", f"--chdir={_REPOSITORY}", sys.executable, "-m", "tools.cluster.platforms"),
        *(f"--platform={options.platform}", f"--folder={layout.folder}", f"--index={layout.index}"),
        *(f"--address={layout.address}", f"--port={layout.ports['platform']}"),
        f"--api-server=https://{layout.address}:{layout.ports['apiserver']}",
        f"--cidrs={','.join((options.pod_cidr, *layout.pod_cidrs, *layout.service_cidrs))}",
    ]


def _prepare_platform_flags(
    binary: Path, layout: ControlPlaneLayout, imitation: Imitation
) -> dict[str, str]:
    """Write a platform's configuration files, and return its flags for the API server."""
    flags = {"kubelet-preferred-address-types": imitation.address_types}
    if imitation.verifies_kubelets:
        flags["kubelet-certificate-authority"] = str(layout.authority.certificate)
    if imitation.version_suffix:
        # The API server accepts only a version that has its own version number.
        version = subprocess.check_output([binary, "--version"], text=True).split()[-1]
        flags["version"] = version.partition("-")[0] + imitation.version_suffix
    for flag, text in imitation.configurations.items():
        file = layout.folder / f"{flag}.yaml"
        file.write_text(text.replace("FOLDER", str(layout.folder)))
        flags[flag] = str(file)
    return {**flags, **imitation.flags.get("apiserver", {})}


def _build_component_flags(layout: ControlPlaneLayout, process: str) -> dict[str, str]:
    """Return the flags that the controller manager and the scheduler have in common."""
    kubeconfig = str(layout.kubeconfigs[process])
    return {
        "kubeconfig": kubeconfig,
        "authentication-kubeconfig": kubeconfig,
        "authentication-skip-lookup": "true",
        "client-ca-file": str(layout.authority.certificate),
        "authorization-kubeconfig": kubeconfig,
        "bind-address": layout.address,
        "secure-port": str(layout.ports[process]),
        "tls-cert-file": str(layout.server.certificate),
        "tls-private-key-file": str(layout.server.key),
        # There is only one instance, and waiting for the old Lease would delay a restart.
        "leader-elect": "false",
    }


def _build_rate_limit_flags(options: Options) -> dict[str, str]:
    if options.client_qps is None:
        return {}
    return {
        "kube-api-qps": str(options.client_qps),
        "kube-api-burst": str(options.client_qps * 2),
    }


def _build_command(
    binary: Path, defaults: Mapping[str, str], overrides: Mapping[str, str]
) -> list[str]:
    return [
        str(binary),
        *(f"--{name}={value}" for name, value in {**defaults, **overrides}.items()),
    ]
