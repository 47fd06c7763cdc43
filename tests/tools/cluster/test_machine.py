"""Tests of simulated machines: real containers, network partitions and cleanup."""

import asyncio
import contextlib
import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from tools.cluster.controlplane import ControlPlane, NodeOptions
from tools.cluster.machine import Machine
from tools.polling import eventually
from tools.process.free_ports import reserve_port

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak, pytest.mark.needs("containerd")]

POD = """
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  containers:
  - name: web
    image: example.com/some/server:1.29
    readinessProbe: {httpGet: {port: 80}, periodSeconds: 1}
"""
KILLED = """
import asyncio, os, signal, sys
from tools.cluster.controlplane import ControlPlane, NodeOptions
async def main():
    async with ControlPlane("killed", node=NodeOptions()) as plane:
        await plane.apply(sys.argv[1])
        await plane.api.wait_pod("web", "Running")
        tasks = plane.machine.root / "run/containerd/io.containerd.runtime.v2.task/k8s.io"
        print(plane.folder, plane.machine.cgroup, *os.listdir(tasks), flush=True)
        os.kill(os.getpid(), signal.SIGKILL)
asyncio.run(main())
"""
# The module `socket` lacks this constant of Linux.
IP_RECVTTL = 12
CLEANUP_TIMEOUT_S = 30.0


def can_reach(machine, address):
    """Return whether the machine gets a TCP reset from a closed port at this address."""
    command = [*machine.enter_network, "busybox", "nc", "-w", "1", address, "9"]
    result = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
    )
    return "refused" in result.stderr


async def test_any_image_starts_in_a_real_container():
    async with ControlPlane("machine", node=NodeOptions()) as plane:
        await plane.apply(POD)
        pod = await plane.api.wait_pod("web", "Running")
        assert pod["spec"]["nodeName"] == "machine-node"
        assert "it works" in await plane.kubectl("exec", "web", "--", "cat", "/index.html")


@pytest.mark.parametrize("folder", ["/var/lib/kubelet", "/var/lib/cni", "/run"])
async def test_each_machine_has_its_own_folders_for_node_state(folder):
    async with Machine("first") as first, Machine("second") as second:
        path = Path(folder, first.cgroup)
        await asyncio.to_thread(subprocess.run, [*first.enter, "mkdir", "-p", path], check=True)

        roots = [first.root, second.root, Path("/")]
        assert [root for root in roots if (root / path.relative_to("/")).exists()] == [first.root]


async def test_a_machine_avoids_the_links_that_a_closed_machine_still_has(monkeypatch):
    leases = [reserve_port(), reserve_port()]
    # Link names contain the reserved port. Make the second machine draw the first machine's port.
    offers = [leases[0], *leases]
    monkeypatch.setattr("tools.cluster.machine.reserve_port", lambda: offers.pop(0))
    with contextlib.ExitStack() as stack:
        async with Machine("closed") as closed:
            # The kernel keeps a namespace and its links for as long as anything refers to it.
            stack.enter_context((closed.root.parent / "ns/net").open())

        async with Machine("next") as machine:
            assert machine.address != closed.address
            assert can_reach(machine, machine.host)


def test_a_partitioned_machine_stays_reachable_from_the_test_process():
    machine = Machine("cut")
    asyncio.run(machine.start())
    try:
        assert can_reach(machine, machine.host)
        machine.cut()
        assert not can_reach(machine, machine.host)
        command = ["busybox", "nc", "-w", "1", machine.address, "9"]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        assert "refused" in result.stderr
        machine.heal()
        assert can_reach(machine, machine.host)
    finally:
        machine.close()


@pytest.mark.parametrize(
    ("version", "family", "receive_hop_limit"),
    [
        (4, socket.AF_INET, (socket.IPPROTO_IP, IP_RECVTTL)),
        (6, socket.AF_INET6, (socket.IPPROTO_IPV6, socket.IPV6_RECVHOPLIMIT)),
    ],
)
async def test_the_host_cannot_forward_the_packets_of_a_machine(version, family, receive_hop_limit):
    async with Machine("fenced", ip_versions=[version]) as machine:
        for host in machine.networks[0].host, machine.networks[0].control_host:
            with socket.socket(family, socket.SOCK_DGRAM) as server:
                server.settimeout(30)
                server.setsockopt(*receive_hop_limit, 1)
                server.bind((host, 0))
                script = f"echo > /dev/udp/{host}/{server.getsockname()[1]}"
                command = [*machine.enter_network, "bash", "-c", script]
                await asyncio.to_thread(subprocess.check_call, command)

                [(_, _, hop_limit)] = server.recvmsg(1, socket.CMSG_SPACE(4))[1]

                assert int.from_bytes(hop_limit, sys.byteorder) == 1


def test_killing_a_test_cleans_up_its_clusters_processes_network_links_cgroups_and_files():
    output = subprocess.run(
        [sys.executable, "-c", KILLED, POD], capture_output=True, text=True, check=False
    )
    assert output.returncode == -signal.SIGKILL, output.stderr
    folder, name, *containers = output.stdout.split()
    assert len(containers) == 2, "expected the sandbox and the container of the pod"
    asyncio.run(
        eventually(
            lambda: list_leftovers(folder, name, containers),
            accept=lambda left: not left,
            timeout_s=CLEANUP_TIMEOUT_S,
        )
    )


def list_leftovers(folder, name, containers):
    """Return the processes, links, cgroups and files of a machine that remain on this host."""
    processes = [
        path.parent.name
        for path in Path("/proc").glob("[0-9]*/cmdline")
        if folder.encode() in read_if_exists(path)
    ]
    links = [path.name for path in Path("/sys/class/net").iterdir() if path.name.startswith(name)]
    groups = [
        path for path, _, _ in os.walk("/sys/fs/cgroup") if Path(path).name in {name, *containers}
    ]
    return [*processes, *links, *groups, *([folder] if Path(folder).exists() else [])]


def read_if_exists(path):
    try:
        return path.read_bytes()
    except (FileNotFoundError, ProcessLookupError):
        return b""
