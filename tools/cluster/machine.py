"""A simulated machine for a cluster, made of Linux network, PID and mount namespaces. Needs root.

    async with Machine("c1") as machine:
        Process("etcd", [*machine.enter_network, "etcd", …])  # Runs in the machine's network.
        machine.cut()  # The cluster keeps working, but it cannot reach the federation.
        machine.heal()

Two veth links connect a machine to the host. The *uplink* carries its traffic to NATS and to
everything else, and tests can cut it. The *control link* stays up, so that tests can always reach
the cluster. Addresses come from 100.64.0.0/10 and are unique on this host, so several test runs can
work side by side.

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
from pathlib import Path

from tools.process.free_ports import FIRST_PORT, reserve_port
from tools.process.managed_resource import ManagedResource

_NETWORK = ipaddress.IPv4Address("100.64.0.0")
# Each machine gets this many addresses. Each link uses four, and pods use the upper half.
_ADDRESSES_PER_MACHINE = 256
_PROGRAMS = ("ip", "mount", "nsenter", "setpriv", "unshare")

# This script is PID 1 of the machine. $0 is the machine's folder, and $1 is the Service IP.
_INIT_SCRIPT = """
set -e
mount --make-rshared /
mount -t tmpfs tmpfs /run
mount --bind "$0/log" /var/log
ip link set lo up
ip address add "$1/32" dev lo
echo 1 > /proc/sys/net/ipv4/ip_forward
echo ready
sleep infinity
"""
# This script creates the machine, blocks until its stdin closes, and then cleans up. The pipe also
# closes if the parent is killed. The arguments are the folder ($0), the cgroup ($1), the Service IP
# ($2) and the init script ($3).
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
rm -rf "$0"
"""


class MachineUnavailable(RuntimeError):
    """A machine cannot be created on this host. The message gives the reason."""


class Machine(ManagedResource):
    """A set of Linux namespaces that simulates a separate host, used as an async context manager.

    Attributes:
        folder: A temporary folder, which is removed with the machine.
        cgroup: The name of the machine's root cgroup.
        host: The address of the host on the uplink, at which the machine reaches the host.
        address: The address of the machine on the control link, at which tests reach the machine.
        pods: The CIDR of the pod network.
    """

    def __init__(self, name: str, service_ip: str = "10.96.0.1") -> None:
        """Allocate the addresses of the machine without creating it.

        Args:
            name: A name to include in the name of the temporary folder.
            service_ip: The cluster IP of the `kubernetes` Service. It is added to the machine's
                loopback interface.
        """
        self.folder = Path(tempfile.mkdtemp(prefix=f"mcs-machine-{name}-"))
        # The port is never bound. Its number is unique on this host, so the names of the links
        # and the IP addresses are derived from it.
        self._lease = reserve_port()
        number = self._lease.port
        self.cgroup = f"mcs-{number}"
        self._uplink, self._control = f"mcs-{number}u", f"mcs-{number}c"
        block = _NETWORK + (number - FIRST_PORT) * _ADDRESSES_PER_MACHINE
        self.host, self._uplink_address = str(block + 1), str(block + 2)
        self._control_host, self.address = str(block + 5), str(block + 6)
        self.pods = f"{block + 128}/25"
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

    def refuse_forwarding(self) -> None:
        """Refuse all packets that leave by the uplink, except those for the host itself.

        The machine can then reach NATS and its DNS server, but no other machine.
        """
        for chain in ("OUTPUT", "FORWARD"):
            rule = ("-o", "eth0", "!", "-d", f"{self.host}/29", "-j", "REJECT")
            _run(*self.enter_network, "iptables", "-A", chain, *rule)

    def cut(self) -> None:
        """Start a network partition by taking the uplink down. The control link stays up."""
        _run("ip", "link", "set", self._uplink, "down")

    def heal(self) -> None:
        """End the network partition by bringing the uplink up."""
        _run("ip", "link", "set", self._uplink, "up")
        # The kernel drops the routes of a link that goes down, so add the pod route again.
        _run("ip", "route", "replace", self.pods, "via", self._uplink_address)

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
        for host_link, host_address, machine_link, machine_address in (
            (self._uplink, self.host, "eth0", self._uplink_address),
            (self._control, self._control_host, "eth1", self.address),
        ):
            peer = ("peer", "name", machine_link, "netns", str(self._pid))
            _run("ip", "link", "add", host_link, "type", "veth", *peer)
            _run("ip", "address", "add", f"{host_address}/30", "dev", host_link)
            _run("ip", "link", "set", host_link, "up")
            _run(
                *self.enter_network,
                "ip",
                "address",
                "add",
                f"{machine_address}/30",
                "dev",
                machine_link,
            )
            _run(*self.enter_network, "ip", "link", "set", machine_link, "up")
        _run(*self.enter_network, "ip", "route", "add", "default", "via", self.host)
        self.heal()


def find_missing_prerequisite() -> str | None:
    """Return the reason why this process cannot create a `Machine`, or None if it can."""
    if os.geteuid() != 0:
        return "only root can create network namespaces and run a kubelet"
    missing = [program for program in _PROGRAMS if shutil.which(program) is None]
    if missing:
        return f"{', '.join(missing)} not found: install the packages iproute2, mount, util-linux"
    return None


def _run(*command: str) -> None:
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise MachineUnavailable(f"{' '.join(command)} failed: {result.stderr.strip()}")
