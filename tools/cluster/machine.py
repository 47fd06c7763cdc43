"""Gives a cluster a machine of its own: namespaces for network, processes and mounts, as root.

    async with Machine("c1") as machine:
        Process("etcd", [*machine.enter_network, "etcd", …])  # sees the machine's network only
        machine.cut()   # nothing reaches the federation from here; the cluster works on
        machine.heal()

Two links lead out. The *uplink*, which tests cut, is the machine's way to NATS and to everything
else; over the other one tests always reach the cluster. Addresses are from 100.64.0.0/10 and
unique on this host, so several test runs work side by side.

The kernel ends all processes of the machine, and with them its mounts and links, when the process
that made it ends, even if that is killed. A shell that waits for this then removes the files and
cgroups.
"""

import asyncio
import ipaddress
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from tools.process.free_ports import FIRST, reserve_port
from tools.process.started import Started

_NETWORK = ipaddress.IPv4Address("100.64.0.0")
_BLOCK = 256  # addresses of each machine: 4 for each link, and the upper half for pods
_PROGRAMS = ("ip", "mount", "nsenter", "setpriv", "unshare")

_INIT = """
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
_GUARD = """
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


class NoMachine(RuntimeError):
    """A machine cannot be made here; the message gives the reason."""


class Machine(Started):
    """Namespaces with two links to this host; an async context manager."""

    def __init__(self, name: str, service_ip: str = "10.96.0.1") -> None:
        """`service_ip`: an address that the machine has, besides those of its links."""
        self.folder = Path(tempfile.mkdtemp(prefix=f"mcs-machine-{name}-"))
        self._lease = reserve_port()  # also makes names and addresses unique
        number = self._lease.port
        self.cgroup = f"mcs-{number}"
        self._uplink, self._control = f"mcs-{number}u", f"mcs-{number}c"
        block = _NETWORK + (number - FIRST) * _BLOCK
        self.host, self._uplink_address = str(block + 1), str(block + 2)
        self._control_host, self.address = str(block + 5), str(block + 6)
        self.pods = f"{block + 128}/25"
        self._service_ip = service_ip
        self._guard: subprocess.Popen[str] | None = None
        self._pid = 0

    @property
    def enter_network(self) -> list[str]:
        """The beginning of a command that sees this host's files and the machine's network."""
        return ["nsenter", f"--net=/proc/{self._pid}/ns/net"]

    @property
    def enter(self) -> list[str]:
        """The beginning of a command that runs wholly in the machine, and ends with its parent."""
        spaces = [f"--{kind}=/proc/{self._pid}/ns/{kind}" for kind in ("net", "mnt")]
        spaces[1] = spaces[1].replace("--mnt", "--mount")
        processes = f"--pid=/proc/{self._pid}/ns/pid_for_children"
        return ["nsenter", *spaces, processes, "setpriv", "--pdeathsig=KILL", "--"]

    @property
    def root(self) -> Path:
        """The machine's file system, as seen from here."""
        return Path(f"/proc/{self._pid}/root")

    async def start(self) -> None:
        """Make the namespaces and links. Raises NoMachine."""
        if reason := obstacle():
            raise NoMachine(reason)
        await asyncio.to_thread(self._start)

    def close(self) -> None:
        """End all processes of the machine and remove its files."""
        if self._guard is None:
            shutil.rmtree(self.folder, ignore_errors=True)
        else:
            self._guard.communicate()  # closes its stdin
        self._lease.release()

    def cut(self) -> None:
        """Partition the machine: packets to and from the rest of the world are lost."""
        _run("ip", "link", "set", self._uplink, "down")

    def heal(self) -> None:
        """End the partition."""
        _run("ip", "link", "set", self._uplink, "up")
        _run("ip", "route", "replace", self.pods, "via", self._uplink_address)

    def _start(self) -> None:
        (self.folder / "log").mkdir()
        self._guard = subprocess.Popen(
            ["sh", "-c", _GUARD, str(self.folder), self.cgroup, self._service_ip, _INIT],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,  # Ctrl-C must not end it before it has cleaned up
            text=True,
        )
        assert self._guard.stdout
        self._pid = int(self._guard.stdout.readline())
        if self._guard.stdout.readline().strip() != "ready":
            raise NoMachine("the kernel refuses new namespaces or mounts; see the lines above")
        for outside, here, inside, there in (
            (self._uplink, self.host, "eth0", self._uplink_address),
            (self._control, self._control_host, "eth1", self.address),
        ):
            peer = ("peer", "name", inside, "netns", str(self._pid))
            _run("ip", "link", "add", outside, "type", "veth", *peer)
            _run("ip", "address", "add", f"{here}/30", "dev", outside)
            _run("ip", "link", "set", outside, "up")
            _run(*self.enter_network, "ip", "address", "add", f"{there}/30", "dev", inside)
            _run(*self.enter_network, "ip", "link", "set", inside, "up")
        _run(*self.enter_network, "ip", "route", "add", "default", "via", self.host)
        self.heal()


def obstacle() -> str | None:
    """Why this process cannot make machines, or None."""
    if os.geteuid() != 0:
        return "only root can make network namespaces and run a kubelet"
    missing = [program for program in _PROGRAMS if shutil.which(program) is None]
    if missing:
        return f"install Debian's iproute2, mount and util-linux: no {', '.join(missing)} here"
    return None


def _run(*command: str) -> None:
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise NoMachine(f"{' '.join(command)}: {result.stderr.strip()}")
