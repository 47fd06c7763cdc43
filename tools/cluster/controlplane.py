"""Starts a real Kubernetes control plane, in seconds.

etcd, kube-apiserver (with RBAC and service-account tokens), the controller manager, the scheduler,
and KWOK in the place of kubelets: only the containers are simulated. Each process can be killed,
paused and restarted on its port with its data, to test outages.

    async with ControlPlane("c1") as plane:
        await plane.add_nodes(3)
        await plane.apply(POD)
        await plane.api.wait_pod("a", "Running")
        plane.processes["apiserver"].kill()

With `node=NodeOptions()` the cluster has a machine of its own, with a real kubelet and containers.
"""

import asyncio
import ipaddress
import shutil
import tempfile
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path

from tools.cluster import commands, kubelet
from tools.cluster.api import Api, Object
from tools.cluster.certificates import Authority, signing_key
from tools.cluster.commands import Layout, Options
from tools.cluster.kubeconfig import write_kubeconfig
from tools.cluster.kubelet import NodeOptions
from tools.cluster.machine import Machine
from tools.cluster.nodes import MANAGED, node
from tools.installation import parts
from tools.process.free_ports import PortLease, reserve_port
from tools.process.processes import Process
from tools.process.started import Started

__all__ = ["ControlPlane", "KubectlFailed", "NodeOptions", "Options"]

_USERS = {
    "admin": ("admin", ("system:masters",)),
    "kwok": ("kwok", ("system:masters",)),
    "controller-manager": ("system:kube-controller-manager", ("system:masters",)),
    "scheduler": ("system:kube-scheduler", ()),
}
_CONCURRENT_CREATES = 16
_SILENCED = "silenced"
_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"


class KubectlFailed(RuntimeError):
    """kubectl failed; the message is its stderr."""


class ControlPlane(Started):
    """One cluster; an async context manager that cleans up at the end."""

    def __init__(
        self, name: str, options: Options | None = None, node: NodeOptions | None = None
    ) -> None:
        self.name = name
        self.options = options or Options()
        self._node = node
        self.machine = None if node is None else Machine(name, _service_ip(self.options))
        self.folder = (
            Path(tempfile.mkdtemp(prefix=f"mcs-{name}-"))
            if self.machine is None
            else self.machine.folder  # removed even if this process is killed
        )
        self.processes: dict[str, Process] = {}
        self._leases: list[PortLease] = []

    async def start(self) -> None:
        """Start all processes; return when pods can be created."""
        binaries = await asyncio.to_thread(_locate)
        if self.machine is not None:
            await asyncio.to_thread(kubelet.install)
            await self.machine.start()
        ports = {}
        for owner in (*commands.PROCESSES, "etcd-peer"):
            lease = reserve_port()
            self._leases.append(lease)
            ports[owner] = lease.port
        if self.machine is not None:
            ports["apiserver"] = 443  # where containers look for it
        self.url = f"https://{self.address}:{ports['apiserver']}"
        self.etcd_url = f"http://{self.address}:{ports['etcd']}"
        self._prepare(ports)
        self._plan(binaries, ports)
        for together in (("etcd", "apiserver"), ("controller-manager", "scheduler", "kwok")):
            for name in together:
                self.processes[name].spawn()
            for name in together:
                await self.processes[name].wait_ready()
        await self.api.wait("/api/v1/namespaces/default/serviceaccounts/default", lambda _: True)
        self.version: str = (await self.api.get("/version"))["gitVersion"]
        if self.machine is not None and self._node is not None:
            await self._start_node(self.machine, self._node, binaries["kubelet"])

    def close(self) -> None:
        """Kill all processes and remove all files."""
        for process in reversed(self.processes.values()):
            process.kill()
        if self.machine is not None:
            self.machine.close()
        for lease in self._leases:
            lease.release()
        shutil.rmtree(self.folder, ignore_errors=True)

    async def kubeconfig_for(self, service_account: str) -> Path:
        """A kubeconfig with a token of the existing ServiceAccount `namespace/name`."""
        file = self.folder / f"{service_account.replace('/', '-')}.kubeconfig"
        token = await self._token(service_account)
        return write_kubeconfig(file, url=self.url, authority=self._authority, token=token)

    async def api_for(self, service_account: str) -> Api:
        """A client that logs in with a token of the existing ServiceAccount `namespace/name`."""
        return Api(self.url, self._authority, token=await self._token(service_account))

    async def _token(self, service_account: str) -> str:
        namespace, _, account = service_account.partition("/")
        path = f"/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token"
        answer = await self.api.create(path, {"spec": {"expirationSeconds": 86_400}})
        token: str = answer["status"]["token"]
        return token

    async def kubectl(self, *arguments: str, stdin: str | None = None) -> str:
        """Run kubectl as the administrator; returns its stdout."""
        binary = parts.locate("kubernetes")["kubectl"]
        child = await asyncio.create_subprocess_exec(
            *(str(binary), f"--kubeconfig={self.kubeconfig}", *arguments),
            stdin=asyncio.subprocess.DEVNULL if stdin is None else asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
        )
        output, errors = await child.communicate(None if stdin is None else stdin.encode())
        if child.returncode != 0:
            raise KubectlFailed(errors.decode().strip())
        return output.decode()

    async def apply(self, objects: str | Object | Iterable[Object]) -> list[Object]:
        """Server-side apply of YAML text, one object or many."""
        return await self.api.apply(objects)

    async def add_nodes(
        self,
        count: int,
        *,
        cpu: str = "4",
        memory: str = "16Gi",
        pods: int = 110,
        labels: Mapping[str, str] | None = None,
        taints: Sequence[Mapping[str, str]] = (),
        extended: Mapping[str, str] | None = None,
        prefix: str = "node",
    ) -> list[str]:
        """Create nodes `<prefix>-0` … managed by KWOK; returns their names once all are Ready."""
        names = [f"{prefix}-{number}" for number in range(count)]
        gate = asyncio.Semaphore(_CONCURRENT_CREATES)

        async def add(name: str) -> None:
            body = node(
                name,
                cpu=cpu,
                memory=memory,
                pods=pods,
                labels=labels or {},
                taints=taints,
                extended=extended or {},
                version=self.version,
            )
            async with gate:
                await self.api.create("/api/v1/nodes", body)
                await self.api.wait(f"/api/v1/nodes/{name}", _usable)

        await asyncio.gather(*map(add, names))
        return names

    async def silence(self, node_name: str) -> None:
        """Make this node look dead: its Lease expires, and its pods neither start nor end.

        KWOK ignores nodes whose Lease has another holder, so this takes the Lease and does not
        renew it. Kubernetes evicts the pods of a silent node only while another node is healthy.
        """
        lease = {"holderIdentity": _SILENCED, "leaseDurationSeconds": 10**6}
        await self.api.merge(f"{_LEASES}/{node_name}", {"spec": lease})

    async def revive(self, node_name: str) -> None:
        """Return the node to KWOK, which checks every quarter of a Lease's duration."""
        await self.api.delete(f"{_LEASES}/{node_name}")

    async def _start_node(self, machine: Machine, options: NodeOptions, binary: Path) -> None:
        """Start a real kubelet; return when its node takes pods."""
        name = f"{self.name}-node"
        started = kubelet.processes(
            machine,
            options,
            name=name,
            binary=binary,
            kubeconfig=self.kubeconfig,
            authority=self._authority,
        )
        for process in started.values():
            await process.start()
        self.processes |= started
        await self.api.wait(f"/api/v1/nodes/{name}", _usable)

    @property
    def address(self) -> str:
        """Where its processes listen."""
        return "127.0.0.1" if self.machine is None else self.machine.address

    async def _release_nodes(self) -> None:
        """Take the Leases from a killed KWOK: a new one would wait until they expire."""
        for item in await self.api.items("/api/v1/nodes"):
            if not MANAGED.items() <= item["metadata"].get("annotations", {}).items():
                continue
            name = item["metadata"]["name"]
            lease = await self.api.get(f"{_LEASES}/{name}")
            if lease["spec"].get("holderIdentity") != _SILENCED:
                await self.revive(name)

    def _prepare(self, ports: Mapping[str, int]) -> None:
        """Write the keys, certificates and kubeconfigs."""
        authority = Authority(self.folder)
        self._authority = authority.pair.certificate
        names = ["localhost", "kubernetes", "kubernetes.default.svc"]
        addresses = {"127.0.0.1", self.address, _service_ip(self.options)}
        clients = {file: authority.client(file, *user) for file, user in _USERS.items()}
        kubeconfigs = {
            file: write_kubeconfig(
                self.folder / f"{file}.kubeconfig",
                url=self.url,
                authority=self._authority,
                client=client,
            )
            for file, client in clients.items()
        }
        self.kubeconfig = kubeconfigs["admin"]
        self.api = Api(self.url, self._authority, clients["admin"])
        self._layout = Layout(
            folder=self.folder,
            ports=ports,
            address=self.address,
            listen="127.0.0.1" if self.machine is None else "0.0.0.0",
            authority=authority.pair,
            server=authority.server("server", names, sorted(addresses)),
            administrator=clients["admin"],
            service_accounts=signing_key(self.folder),
            kubeconfigs=kubeconfigs,
        )

    def _plan(self, binaries: Mapping[str, Path], ports: Mapping[str, int]) -> None:
        """Define the processes, in the order of their start."""
        layout, options = self._layout, self.options
        planned = {
            "etcd": commands.etcd(binaries["etcd"], layout, options),
            "apiserver": commands.apiserver(binaries["kube-apiserver"], layout, options),
            "controller-manager": commands.controller_manager(
                binaries["kube-controller-manager"], layout, options
            ),
            "scheduler": commands.scheduler(binaries["kube-scheduler"], layout, options),
            "kwok": commands.kwok(binaries["kwok"], layout, options),
        }
        enter = [] if self.machine is None else self.machine.enter_network
        for name, command in planned.items():
            self.processes[name] = Process(
                name,
                [*enter, *command],
                log=self.folder / f"{name}.log",
                ready=self._probe(name, ports[name]),
                before_start=self._release_nodes if name == "kwok" else None,
            )

    def _probe(self, name: str, port: int) -> Callable[[], bool]:
        scheme = "http" if name in ("etcd", "kwok") else "https"
        path = {"etcd": "/health", "apiserver": "/readyz"}.get(name, "/healthz")
        api = Api(f"{scheme}://{self.address}:{port}", self._authority)
        return lambda: api.answers(path)


def _service_ip(options: Options) -> str:
    """The address of the Service `kubernetes`."""
    return str(ipaddress.ip_network(options.service_cidr)[1])


def _locate() -> dict[str, Path]:
    return {
        program: path
        for part in ("etcd", "kubernetes", "kwok")
        for program, path in parts.locate(part).items()
    }


def _usable(item: Object) -> bool:
    ready = any(
        condition["type"] == "Ready" and condition["status"] == "True"
        for condition in item["status"].get("conditions", [])
    )
    return ready and not any(
        taint["key"].startswith("node.kubernetes.io/") for taint in item["spec"].get("taints", [])
    )
