"""A real Kubernetes control plane that starts in seconds.

It consists of etcd, kube-apiserver (with RBAC and ServiceAccount tokens), the controller manager,
the scheduler, and KWOK in place of kubelets. Only the containers are simulated. To test outages,
you can kill or pause each process, and restart it with the same port and data.

    async with ControlPlane("c1") as plane:
        await plane.add_nodes(3)
        await plane.apply(POD)
        await plane.api.wait_pod("a", "Running")
        plane.processes["apiserver"].kill()

With `node=NodeOptions()`, the cluster runs in its own Linux namespaces (a `Machine`), with a real
kubelet and real containers. `Options.platform` selects the platform that the cluster imitates.
"""

import asyncio
import ipaddress
import shutil
import tempfile
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path

from mcs.runtime.timestamps import format_metav1_micro_time
from tools.cluster import commands, kubelet
from tools.cluster.api import Api, Object
from tools.cluster.certificates import Authority, create_signing_key
from tools.cluster.commands import ControlPlaneLayout, Options
from tools.cluster.kubeconfig import write_kubeconfig
from tools.cluster.kubelet import NodeOptions
from tools.cluster.machine import Machine
from tools.cluster.nodes import KWOK_ANNOTATION, build_node
from tools.installation import parts
from tools.polling import WaitTimeout
from tools.process.free_ports import PortLease, reserve_port
from tools.process.managed_resource import ManagedResource
from tools.process.output import read_output
from tools.process.processes import Process

__all__ = ["ControlPlane", "KubectlFailed", "NodeOptions", "Options"]

_USERS = {
    "admin": ("admin", ("system:masters",)),
    "kwok": ("kwok", ("system:masters",)),
    "controller-manager": ("system:kube-controller-manager", ("system:masters",)),
    "scheduler": ("system:kube-scheduler", ()),
}
_STARTUP_ORDER = (("etcd", "apiserver"), ("controller-manager", "scheduler", "kwok", "platform"))
_CONCURRENT_CREATES = 16
_SILENCED_HOLDER = "silenced"
_LEASES_PATH = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"


class KubectlFailed(RuntimeError):
    """A kubectl command failed. The message is its standard error."""


class ControlPlane(ManagedResource):
    """A test cluster, used as an async context manager that cleans up on exit.

    Attributes:
        machine: The Linux namespaces in which the cluster runs, or None without a real kubelet.
        service_cidrs: The IP ranges of Services, with the primary IP family first.
        service_ip: The cluster IP of the `kubernetes` Service.
        folder: A temporary folder with the certificates, logs and data.
        processes: The processes by name, such as `etcd` and `apiserver`.
        api: A client with administrator permissions. It is set by `start`.
        kubeconfig: The administrator's kubeconfig. It is set by `start`.
    """

    def __init__(
        self,
        name: str,
        options: Options | None = None,
        node: NodeOptions | None = None,
        index: int = 0,
    ) -> None:
        """Configure the cluster. Clusters with different indexes have different Service ranges."""
        self.name = name
        self.options = options or Options()
        self._node = node
        self._index = index
        self.service_cidrs = _choose_service_cidrs(self.options, index)
        # The `kubernetes` Service gets the first address of the range.
        self.service_ip = str(ipaddress.ip_network(self.service_cidrs[0])[1])
        versions = self.options.ip_versions
        self.machine = None if node is None else Machine(name, self.service_ip, versions)
        # A machine removes its folder even if this process is killed, so prefer that folder.
        self.folder = (
            Path(tempfile.mkdtemp(prefix=f"mcs-{name}-"))
            if self.machine is None
            else self.machine.folder
        )
        self.processes: dict[str, Process] = {}
        self._leases: list[PortLease] = []

    async def start(self) -> None:
        """Start all processes, and wait until pods can be created."""
        binaries = await asyncio.to_thread(_locate_binaries)
        if self.machine is not None:
            await asyncio.to_thread(kubelet.install)
            await self.machine.start()
        ports = {}
        for owner in (*commands.PROCESSES, "etcd-peer"):
            lease = reserve_port()
            self._leases.append(lease)
            ports[owner] = lease.port
        if self.machine is not None:
            # Containers connect to port 443 of the `kubernetes` Service. The machine owns that
            # Service's IP address, so this works without kube-proxy.
            ports["apiserver"] = 443
        self.url = f"https://{self.address}:{ports['apiserver']}"
        self.etcd_url = f"http://{self.address}:{ports['etcd']}"
        self._write_credentials(ports)
        self._define_processes(binaries, ports)
        for group in _STARTUP_ORDER:
            for name in group:
                self.processes[name].spawn()
            for name in group:
                await self.processes[name].wait_ready()
        # The API server rejects pods until the default ServiceAccount exists.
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
        """Write a kubeconfig for the existing ServiceAccount `namespace/name`."""
        file = self.folder / f"{service_account.replace('/', '-')}.kubeconfig"
        token = await self._create_token(service_account)
        return write_kubeconfig(file, url=self.url, authority=self._authority, token=token)

    async def api_for(self, service_account: str) -> Api:
        """Return a client that authenticates as the existing ServiceAccount `namespace/name`."""
        return Api(self.url, self._authority, token=await self._create_token(service_account))

    def kubeconfig_for_user(self, user: str) -> Path:
        """Write a kubeconfig with a client certificate for a user who belongs to no group."""
        client = self._issuer.client(f"user-{user}", user)
        file = self.folder / f"user-{user}.kubeconfig"
        return write_kubeconfig(file, url=self.url, authority=self._authority, client=client)

    def api_for_user(self, user: str) -> Api:
        """Return a client with a client certificate for a user who belongs to no group."""
        return Api(self.url, self._authority, self._issuer.client(f"user-{user}", user))

    async def _create_token(self, service_account: str) -> str:
        namespace, _, account = service_account.partition("/")
        path = f"/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token"
        response = await self.api.create(path, {"spec": {"expirationSeconds": 86_400}})
        token: str = response["status"]["token"]
        return token

    async def kubectl(self, *arguments: str, stdin: str | None = None) -> str:
        """Run kubectl as the administrator, and return its standard output.

        Raises:
            KubectlFailed: kubectl exited with an error.
        """
        binary = parts.locate("kubernetes")["kubectl"]
        child = await asyncio.create_subprocess_exec(
            *(str(binary), f"--kubeconfig={self.kubeconfig}", *arguments),
            stdin=asyncio.subprocess.DEVNULL if stdin is None else asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
        )
        output, errors = await read_output(child, None if stdin is None else stdin.encode())
        if child.returncode != 0:
            raise KubectlFailed(errors.decode().strip())
        return output.decode()

    async def apply(self, objects: str | Object | Iterable[Object]) -> list[Object]:
        """Server-side apply YAML text or dictionaries in order, and return the stored objects."""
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
        """Create KWOK nodes named `<prefix>-<number>`, and return the names once they are Ready."""
        names = [f"{prefix}-{number}" for number in range(count)]
        semaphore = asyncio.Semaphore(_CONCURRENT_CREATES)

        async def add(name: str) -> None:
            body = build_node(
                name,
                cpu=cpu,
                memory=memory,
                pods=pods,
                labels=labels or {},
                taints=taints,
                extended=extended or {},
                version=self.version,
            )
            async with semaphore:
                await self.api.create("/api/v1/nodes", body)
                await self.api.wait(f"/api/v1/nodes/{name}", _is_schedulable)

        await asyncio.gather(*map(add, names))
        return names

    async def silence(self, node_name: str) -> None:
        """Simulate an unresponsive node, which stops sending heartbeats and updating its pods.

        KWOK ignores a node whose Lease has another holder, so this method takes over the Lease and
        never renews it. Kubernetes evicts the pods of an unresponsive node only if another node is
        healthy.
        """
        await self._wait_for_lease(node_name)
        lease = {
            "holderIdentity": _SILENCED_HOLDER,
            "leaseDurationSeconds": 10**6,
            # If a Lease changes but its renewTime does not, the node controller of Kubernetes 1.37
            # treats its cached Lease as stale and keeps the node Ready.
            "renewTime": format_metav1_micro_time(time.time()),
        }
        await self.api.merge(f"{_LEASES_PATH}/{node_name}", {"spec": lease})

    async def revive(self, node_name: str) -> None:
        """Undo `silence`, so that KWOK manages the node again.

        KWOK notices the change within a quarter of the Lease duration.
        """
        await self._wait_for_lease(node_name)
        await self.api.delete(f"{_LEASES_PATH}/{node_name}")

    async def _wait_for_lease(self, node_name: str) -> None:
        """Wait until the node has a Lease. KWOK recreates it after `revive` and after a restart."""
        await self.api.wait(f"{_LEASES_PATH}/{node_name}", lambda _: True)

    async def _start_node(self, machine: Machine, options: NodeOptions, binary: Path) -> None:
        """Start a real kubelet, and wait until pods can be scheduled on its node."""
        name = f"{self.name}-node"
        node_processes = kubelet.define_node_processes(
            machine,
            options,
            name=name,
            binary=binary,
            kubeconfig=self.kubeconfig,
            authority=self._authority,
        )
        for process in node_processes.values():
            await process.start()
        self.processes |= node_processes
        try:
            await self.api.wait(f"/api/v1/nodes/{name}", _is_schedulable)
        except WaitTimeout as error:
            error.add_note(node_processes["kubelet"].tail())
            raise

    @property
    def address(self) -> str:
        """The IP address on which the processes of this cluster listen."""
        return "127.0.0.1" if self.machine is None else self.machine.address

    async def _delete_stale_leases(self) -> None:
        """Delete the node Leases of a killed KWOK, or its successor would wait for their expiry."""
        kwok_nodes = {
            node["metadata"]["name"]
            for node in await self.api.items("/api/v1/nodes")
            if KWOK_ANNOTATION.items() <= node["metadata"].get("annotations", {}).items()
        }
        for lease in await self.api.items(_LEASES_PATH):
            name = lease["metadata"]["name"]
            if name in kwok_nodes and lease["spec"].get("holderIdentity") != _SILENCED_HOLDER:
                await self.revive(name)

    def _write_credentials(self, ports: Mapping[str, int]) -> None:
        """Write the keys, certificates and kubeconfigs."""
        authority = self._issuer = Authority(self.folder)
        self._authority = authority.pair.certificate
        names = ["localhost", "kubernetes", "kubernetes.default.svc"]
        networks = self.machine.networks if self.machine else []
        addresses = {"127.0.0.1", self.address, self.service_ip}
        addresses |= {network.address for network in networks}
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
        self._layout = ControlPlaneLayout(
            folder=self.folder,
            ports=ports,
            address=self.address,
            listen="127.0.0.1" if self.machine is None else "0.0.0.0",
            node_address=networks[0].address if networks else None,
            index=self._index,
            service_cidrs=self.service_cidrs,
            pod_cidrs=tuple(network.pods for network in networks),
            authority=authority.pair,
            server=authority.server("server", names, sorted(addresses)),
            administrator=clients["admin"],
            service_accounts=create_signing_key(self.folder),
            kubeconfigs=kubeconfigs,
        )

    def _define_processes(self, binaries: Mapping[str, Path], ports: Mapping[str, int]) -> None:
        """Define the processes in their startup order, without starting them."""
        layout, options = self._layout, self.options
        command_lines = {
            "etcd": commands.build_etcd_command(binaries["etcd"], layout, options),
            "apiserver": commands.build_apiserver_command(
                binaries["kube-apiserver"], layout, options
            ),
            "controller-manager": commands.build_controller_manager_command(
                binaries["kube-controller-manager"], layout, options
            ),
            "scheduler": commands.build_scheduler_command(
                binaries["kube-scheduler"], layout, options
            ),
            "kwok": commands.build_kwok_command(binaries["kwok"], layout, options),
            "platform": commands.build_platform_command(layout, options),
        }
        enter = [] if self.machine is None else self.machine.enter_network
        for name, command in command_lines.items():
            self.processes[name] = Process(
                name,
                [*enter, *command],
                log=self.folder / f"{name}.log",
                ready=self._make_probe(name, ports[name]),
                before_start=self._delete_stale_leases if name == "kwok" else None,
            )

    def _make_probe(self, name: str, port: int) -> Callable[[], bool]:
        scheme = "http" if name in ("etcd", "kwok") else "https"
        path = {"etcd": "/health", "apiserver": "/readyz"}.get(name, "/healthz")
        api = Api(f"{scheme}://{self.address}:{port}", self._authority)
        return lambda: api.answers(path)


def _choose_service_cidrs(options: Options, index: int) -> tuple[str, ...]:
    if options.service_cidr is not None:
        return (options.service_cidr,)
    cidrs = {4: f"10.{96 + index}.0.0/16", 6: f"fd6d:6373:{96 + index}::/112"}
    return tuple(cidrs[version] for version in options.ip_versions)


def _locate_binaries() -> dict[str, Path]:
    return {
        program: path
        for part in ("etcd", "kubernetes", "kwok")
        for program, path in parts.locate(part).items()
    }


def _is_schedulable(item: Object) -> bool:
    ready = any(
        condition["type"] == "Ready" and condition["status"] == "True"
        for condition in item["status"].get("conditions", [])
    )
    return ready and not any(
        taint["key"].startswith("node.kubernetes.io/") for taint in item["spec"].get("taints", [])
    )
