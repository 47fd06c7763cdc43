"""A simulated machine for a cluster, made of Linux network, PID and mount namespaces. Needs root.

    async with Machine("c1") as machine:
        Process("etcd", [*machine.enter_network, "etcd", …])  # Runs in the machine's network.
        machine.cut()  # The cluster keeps working, but it cannot reach the federation.
        machine.heal()

Two veth links connect a machine to the host. The *uplink* carries its traffic to NATS and to
everything else, and tests can cut it. The *control link* stays up, so that tests can always reach
the cluster. Addresses come from 100.64.0.0/10 and fd6d:6373::/64 and are unique on this host, so
several test runs can work side by side.

The packets of a machine reach only the host, which cannot forward them to another machine or to an
outside address.

When the process that created a machine exits or is killed, all processes in the machine are killed,
and the kernel removes its mounts and links. A guard shell waits for that exit, and then removes the
machine's files and cgroups.
"""

import asyncio
import ipaddress
import os
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from tools.process.free_ports import FIRST_PORT, PortLease, reserve_port
from tools.process.managed_resource import ManagedResource

_RANGES = {4: ipaddress.ip_network("100.64.0.0/10"), 6: ipaddress.ip_network("fd6d:6373::/64")}
# Each machine gets this many addresses. Each link uses four, and pods use the upper half.
_ADDRESSES_PER_MACHINE = 256
_PROGRAMS = ("ip", "iptables", "mount", "nsenter", "setpriv", "unshare")

# This script is PID 1 of the machine. $0 is the machine's folder, and $1 is the Service IP.
# The paths of the kubelet's device plugin socket and of the CNI cache cannot be configured. Each
# machine mounts its own folders there, because a kubelet exits if another one has bound the socket.
_INIT_SCRIPT = """
set -e
mount --make-rshared /
for path in /run /var/lib/kubelet /var/lib/cni; do
  mkdir -p "$path"
  mount -t tmpfs tmpfs "$path"
done
mount --bind "$0/log" /var/log
ip link set lo up
ip address add "$1" dev lo
echo 1 > /proc/sys/net/ipv4/ip_forward
echo ready
sleep infinity
"""
# This script creates the machine, blocks until its stdin closes, and then cleans up. The pipe also
# closes if the parent is killed. The arguments are the folder ($0), the cgroup ($1), the Service IP
# ($2) and the init script ($3).
# Without `NodeOptions.pod_cgroups`, containerd creates each container's cgroup below `k8s.io`,
# which all machines share. The script removes this machine's cgroups from `k8s.io`, because every
# kubelet scans all cgroups of the host when it starts.
_GUARD_SCRIPT = """
unshare --net --mount --pid --fork --kill-child --mount-proc sh -c "$3" "$0" "$2" </dev/null &
echo $!
cat >/dev/null
kill -9 $!
wait
for _ in 1 2 3 4 5 6 7 8 9 10; do
  find /sys/fs/cgroup -depth -type d -path "*/$1*" -exec rmdir {} + 2>/dev/null && break
  sleep 0.2
done
for path in "$0"/containerd/io.containerd.grpc.v1.cri/*/*; do
  rmdir /sys/fs/cgroup/k8s.io/"${path##*/}" /sys/fs/cgroup/*/k8s.io/"${path##*/}" 2>/dev/null
done
rm -rf "$0"
"""
# No router forwards a packet whose hop limit is 1. REJECT alone would not suffice, because
# kube-proxy and kube-router accept some packets first, but it makes most connections fail at once.
_FIREWALL = """
*mangle
{hop_limit}
COMMIT
*filter
-A OUTPUT -o eth+ -p tcp ! -d {range} -j REJECT
-A FORWARD -o eth+ ! -d {range} -j REJECT
COMMIT
"""
_HOP_LIMIT = {
    4: "-A POSTROUTING -o eth+ -j TTL --ttl-set 1",
    # Neighbor discovery is valid only with its original hop limit.
    6: """
-A POSTROUTING -p icmpv6 --icmpv6-type neighbour-solicitation -j RETURN
-A POSTROUTING -p icmpv6 --icmpv6-type neighbour-advertisement -j RETURN
-A POSTROUTING -o eth+ -j HL --hl-set 1
""",
}
# Duplicate address detection would delay the first packets on each new link.
_IPV6_SCRIPT = "cd /proc/sys/net/ipv6/conf; echo 1 > all/forwarding; echo 0 > default/accept_dad"


@dataclass(frozen=True, kw_only=True)
class MachineNetwork:
    """The addresses of a machine in one IP family.

    Attributes:
        version: The IP version, 4 or 6.
        host: The address of the host on the uplink.
        uplink_address: The address of the machine on the uplink.
        control_host: The address of the host on the control link.
        address: The address of the machine on the control link.
        pods: The CIDR of the pod network.
    """

    version: int
    host: str
    uplink_address: str
    control_host: str
    address: str
    pods: str


class MachineUnavailable(RuntimeError):
    """A machine cannot be created on this host. The message gives the reason."""


class Machine(ManagedResource):
    """A set of Linux namespaces that simulates a separate host, used as an async context manager.

    Attributes:
        folder: A temporary folder, which is removed with the machine.
        cgroup: The name of the machine's root cgroup.
        host: The IPv4 address at which the machine reaches the host.
        address: The IPv4 address at which tests reach the machine.
        networks: The addresses that the node and its pods use, with the primary IP family first.
    """

    def __init__(
        self, name: str, service_ip: str = "10.96.0.1", ip_versions: Sequence[int] = (4,)
    ) -> None:
        """Allocate the addresses of the machine without creating it.

        Args:
            name: A name to include in the name of the temporary folder.
            service_ip: The cluster IP of the `kubernetes` Service. It is added to the machine's
                loopback interface.
            ip_versions: The IP versions of `networks`.
        """
        self.folder = Path(tempfile.mkdtemp(prefix=f"mcs-machine-{name}-"))
        self._lease = _reserve_number()
        number = self._lease.port
        self.cgroup = f"mcs-{number}"
        self._uplink, self._control = _name_links(number)
        # The tools use IPv4 even if the cluster does not.
        self._networks = {
            version: _allocate_network(version, number - FIRST_PORT)
            for version in (4, *ip_versions)
        }
        self.networks = [self._networks[version] for version in ip_versions]
        self.host, self.address = self._networks[4].host, self._networks[4].address
        self._service_ip = service_ip
        self._guard: subprocess.Popen[str] | None = None
        self._pid = 0

    @property
    def enter_network(self) -> list[str]:
        """A command prefix that runs a program in the machine's network, with the host's files."""
        return ["nsenter", f"--net=/proc/{self._pid}/ns/net"]

    @property
    def enter(self) -> list[str]:
        """A command prefix that runs a program in all namespaces of the machine.

        The program is killed when its parent exits.
        """
        namespaces = [f"--{kind}=/proc/{self._pid}/ns/{kind}" for kind in ("net", "mnt")]
        namespaces[1] = namespaces[1].replace("--mnt", "--mount")
        pid_namespace = f"--pid=/proc/{self._pid}/ns/pid_for_children"
        return ["nsenter", *namespaces, pid_namespace, "setpriv", "--pdeathsig=KILL", "--"]

    @property
    def root(self) -> Path:
        """The path at which the host sees the machine's root file system."""
        return Path(f"/proc/{self._pid}/root")

    async def start(self) -> None:
        """Create the namespaces and network links.

        Raises:
            MachineUnavailable: This host or user cannot create them.
        """
        if reason := find_missing_prerequisite():
            raise MachineUnavailable(reason)
        await asyncio.to_thread(self._start)

    def close(self) -> None:
        """Kill all processes in the machine and remove its files."""
        if self._guard is None:
            shutil.rmtree(self.folder, ignore_errors=True)
        else:
            # Closing its stdin makes the guard shell kill the machine and clean up.
            self._guard.communicate()
        self._lease.release()

    def cut(self) -> None:
        """Start a network partition by taking the uplink down. The control link stays up."""
        _run("ip", "link", "set", self._uplink, "down")

    def heal(self) -> None:
        """End the network partition by bringing the uplink up."""
        _run("ip", "link", "set", self._uplink, "up")
        # The kernel drops the routes and IPv6 addresses of a link that goes down.
        for network in self._networks.values():
            _set_address(self._uplink, network.host)
            _run("ip", "route", "replace", network.pods, "via", network.uplink_address)
        # Discard ARP requests that got no answer during the partition. Otherwise, new packets wait
        # up to a second for the kernel's next attempt.
        _run(*self.enter_network, "ip", "neighbor", "flush", "dev", "eth0")

    def _start(self) -> None:
        (self.folder / "log").mkdir()
        self._guard = subprocess.Popen(
            [
                "sh",
                "-c",
                _GUARD_SCRIPT,
                str(self.folder),
                self.cgroup,
                self._service_ip,
                _INIT_SCRIPT,
            ],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            # Ctrl-C must not kill the guard shell before it has cleaned up.
            start_new_session=True,
            text=True,
        )
        assert self._guard.stdout
        self._pid = int(self._guard.stdout.readline())
        if self._guard.stdout.readline().strip() != "ready":
            raise MachineUnavailable(
                "cannot create namespaces or mounts: see the errors printed above"
            )
        self._connect()

    def _connect(self) -> None:
        """Create the links to the host, and the firewall that keeps packets from going further."""
        enter = self.enter_network
        if 6 in self._networks:
            _run(*enter, "sh", "-ec", _IPV6_SCRIPT)
        for host_link, machine_link in (self._uplink, "eth0"), (self._control, "eth1"):
            peer = ("peer", "name", machine_link, "netns", str(self._pid))
            _run("ip", "link", "add", host_link, "type", "veth", *peer)
            _run("ip", "link", "set", host_link, "up")
            _run(*enter, "ip", "link", "set", machine_link, "up")
        for version, network in self._networks.items():
            rules = _FIREWALL.format(hop_limit=_HOP_LIMIT[version], range=_RANGES[version])
            _run(*enter, "iptables-restore" if version == 4 else "ip6tables-restore", stdin=rules)
            _set_address(self._control, network.control_host)
            _set_address("eth0", network.uplink_address, enter)
            _set_address("eth1", network.address, enter)
            _run(*enter, "ip", f"-{version}", "route", "add", "default", "via", network.host)
        self.heal()


def find_missing_prerequisite() -> str | None:
    """Return the reason why this process cannot create a `Machine`, or None if it can."""
    if os.geteuid() != 0:
        return "only root can create network namespaces and run a kubelet"
    missing = [program for program in _PROGRAMS if shutil.which(program) is None]
    if missing:
        return f"{', '.join(missing)} not found: install iproute2, iptables, mount, util-linux"
    return None


def _reserve_number() -> PortLease:
    """Reserve the number from which a machine derives its addresses and the names of its links.

    The number is reserved as a TCP port, so that no other test process on this host can take it.
    Nothing listens on that port.

    The kernel may remove a machine's network links only after the machine has released its number.
    This function therefore skips a number whose links still exist.
    """
    while True:
        lease = reserve_port()
        if not any(Path("/sys/class/net", link).exists() for link in _name_links(lease.port)):
            return lease
        lease.release()


def _name_links(number: int) -> tuple[str, str]:
    """Return the host's names for the uplink and the control link of a machine."""
    return f"mcs-{number}u", f"mcs-{number}c"


def _allocate_network(version: int, number: int) -> MachineNetwork:
    block = _RANGES[version][number * _ADDRESSES_PER_MACHINE]
    return MachineNetwork(
        version=version,
        host=str(block + 1),
        uplink_address=str(block + 2),
        control_host=str(block + 5),
        address=str(block + 6),
        pods=f"{block + 128}/{block.max_prefixlen - 7}",
    )


def _set_address(link: str, address: str, enter: Sequence[str] = ()) -> None:
    arguments = (f"{address}/126", "nodad") if ":" in address else (f"{address}/30",)
    _run(*enter, "ip", "address", "replace", *arguments, "dev", link)


def _run(*command: str, stdin: str = "") -> None:
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise MachineUnavailable(f"{' '.join(command)} failed: {result.stderr.strip()}")
