"""Runs mcs on real programs: NATS, control planes, a scheduler, and an agent for each cluster.

Each is a process of its own, started by the commands that users type, so a test can kill, pause and
restart it. Agents use the ServiceAccount of `mcs manifests agent`, with exactly those rights.

    async with Federation("c1", "c2") as federation:
        await federation.planes["c2"].add_nodes(3)
        await federation.planes["c1"].apply(ELECTED_POD)
        federation.agents["c1"].kill()

With `node=NodeOptions()` each cluster has a machine of its own with a real kubelet and containers.
Its agent runs in the machine's network: `planes["c1"].machine.cut()` separates both from NATS.
"""

import asyncio
import contextlib
import json
import os
import shutil
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import yaml

from mcs.adapters.nats.event_log import JetStream, connect
from mcs.names import OPEN_NAMESPACE
from tools.cluster.api import Api
from tools.cluster.controlplane import ControlPlane, Options
from tools.cluster.kubelet import NodeOptions
from tools.cluster.machine import Machine
from tools.polling import eventually
from tools.process.free_ports import PortLease, reserve_port
from tools.process.processes import Process
from tools.process.started import Started
from tools.servers.members import Members
from tools.servers.nats import NatsServer
from tools.servers.nats_cluster import NatsCluster
from tools.servers.silent_link import SilentLink

_ELECTION_S = 90.0  # for three new servers to elect a leader
_AGENT = "mcs-system/mcs-agent"
_CERT_CONTROLLER = "mcs-system/mcs-cert-controller"
_NOT_APPLIED = {"Deployment", "Service", "ServiceMonitor"}
_NAMESPACE = {
    "apiVersion": "v1",
    "kind": "Namespace",
    "metadata": {"name": "default", "labels": OPEN_NAMESPACE},
}


class Federation(Started):
    """Clusters with one scheduler; an async context manager that cleans up at the end."""

    def __init__(
        self,
        *clusters: str,
        options: Options | None = None,
        policy: Mapping[str, object] | None = None,
        roles: Mapping[str, str] | None = None,
        environment: Mapping[str, str] | None = None,
        nats: Mapping[str, Any] | None = None,
        servers: int = 1,
        node: NodeOptions | None = None,
        linked: bool = False,
    ) -> None:
        """`policy`: options of the scheduler, such as `lost-after`; `roles`: `--source` or
        `--target` for a cluster with one role only; `environment`: for each process of mcs; `nats`:
        configuration of the server, or of each of the `servers`. `linked`: each process of mcs
        reaches each server and its API server by one of `links` only, which can go silent.
        """
        self.folder = Path(tempfile.mkdtemp(prefix="mcs-federation-"))
        self.planes = {name: ControlPlane(name, options, node) for name in clusters}
        machines = [plane.machine.host for plane in self.planes.values() if plane.machine]
        self.members = Members(self.folder / "members", clusters, ["127.0.0.1", *machines])
        nats = {**self.members.configuration(), **(nats or {})}
        if machines:
            nats["host"] = "0.0.0.0"  # they cannot reach loopback
        store = self.folder / "nats"
        self.nats: NatsServer | NatsCluster = (
            NatsServer(store, configuration=nats)
            if servers == 1
            else NatsCluster(store, size=servers, configuration=nats, linked=linked)
        )
        self._linked = linked
        self.links: dict[str, SilentLink] = dict(getattr(self.nats, "links", {}))
        self._replicas = servers
        self.scheduler: Process
        self.agents: dict[str, Process] = {}
        self.webhooks: dict[str, int] = {}
        self.cert_controllers: dict[str, Process] = {}
        self.extra: dict[str, Process] = {}  # additional schedulers and agents, by name
        self._policy, self._roles = dict(policy or {}), dict(roles or {})
        self.environment = {
            "MCS_NATS_DIR": str(self.members.folder.path),
            **(environment or {}),
        }
        self._agent_flags: dict[str, list[str]] = {}
        self._leases: list[PortLease] = []

    async def start(self) -> None:
        """Start everything; return when the agents have joined and pods can be elected."""
        await asyncio.gather(self.nats.start(), *(p.start() for p in self.planes.values()))
        await self._apply_streams()
        self.scheduler = self._process("scheduler", ["scheduler"], self._policy_flags())
        await self.scheduler.start()
        await asyncio.gather(*(self._add_agent(name) for name in self.planes))

    @property
    def schedulers(self) -> list[Process]:
        """All schedulers, the first one first."""
        added = [each for name, each in self.extra.items() if name.startswith("scheduler")]
        return [self.scheduler, *added]

    def close(self) -> None:
        """Kill all processes and remove all files."""
        controllers = self.cert_controllers.values()
        for process in (*self.agents.values(), *controllers, *self.extra.values()):
            process.kill()
        if hasattr(self, "scheduler"):
            self.scheduler.kill()
        for plane in self.planes.values():
            plane.close()
        self.nats.close()
        for link in self.links.values():
            link.close()
        for lease in self._leases:
            lease.release()
        shutil.rmtree(self.folder, ignore_errors=True)

    async def add_scheduler(self) -> Process:
        """Start one more scheduler, a standby while another one is active."""
        number = sum(name.startswith("scheduler") for name in self.extra) + 2
        extra = self._process(f"scheduler-{number}", ["scheduler"], self._policy_flags())
        self.extra[extra.name] = extra
        await extra.start()
        return extra

    async def add_agent(self, cluster: str) -> Process:
        """Start one more agent of a cluster, a standby while another one leads.

        The API server knows one webhook URL, that of the cluster's first agent.
        """
        flags, port = list(self._agent_flags[cluster]), str(self._port())
        flags[flags.index("--webhook-port") + 1] = port
        number = sum(name.startswith(f"agent-{cluster}-") for name in self.extra) + 2
        machine = self.planes[cluster].machine
        extra = self._process(f"agent-{cluster}-{number}", ["agent"], flags, machine)
        self.extra[extra.name] = extra
        await extra.start()
        return extra

    async def mcs(self, *arguments: str, check: bool = True) -> str:
        """Run an `mcs` command, against this log unless it names another; returns its output."""
        child = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "mcs", *arguments),
            env={**os.environ, **self.environment, "MCS_NATS": self.nats.url},
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
        )
        output, errors = await child.communicate()
        if check and child.returncode != 0:
            raise RuntimeError(f"mcs {' '.join(arguments)}: {errors.decode()}{output.decode()}")
        return output.decode() + ("" if check else errors.decode())

    async def connect(self, name: str = "a test") -> JetStream:
        """Connect to NATS as a user that may do everything."""
        return await connect(self.nats.url, credentials=self.members.credentials, name=name)

    async def events(self, *arguments: str) -> list[dict[str, Any]]:
        """All events of the log so far, from `mcs log --json`."""
        text = await self.mcs("log", "--json", *arguments)
        return [json.loads(line) for line in text.splitlines() if line.startswith("{")]

    async def wait(self, what: str, condition: Callable[[], Any], timeout_s: float = 60.0) -> Any:
        """Poll until `condition()` (awaited if needed) is true; returns its result."""

        async def check() -> Any:
            began_s = time.monotonic()
            found = condition()
            if asyncio.iscoroutine(found):
                found = await found
            if not found:
                # Many conditions run an mcs command. Without this pause, they would occupy a
                # whole core and slow down the processes that they wait for.
                await asyncio.sleep(time.monotonic() - began_s)
            return found

        return await eventually(check, what=what, timeout_s=timeout_s, details=self.tails)

    def tails(self, parts: Iterable[str] = ()) -> str:
        """The last log lines of the processes of mcs."""
        processes = {**self.agents, **self.extra}
        if hasattr(self, "scheduler"):
            processes["scheduler"] = self.scheduler
        chosen = parts or processes
        return "\n".join(f"--- {name}\n{processes[name].tail()}" for name in chosen)

    async def _apply_streams(self) -> None:
        async def applied() -> str:
            try:
                return await self.mcs("streams", "apply", "--replicas", str(self._replicas))
            except RuntimeError:
                if self._replicas == 1:
                    raise
                return ""  # several servers first elect a leader

        await self.wait("streams", applied, _ELECTION_S)

    async def apply_manifests(self, cluster: str) -> None:
        """Apply what `mcs manifests agent` prints for a cluster, without what runs in pods. Once
        there are webhooks, the cert-controller keeps their URL, which no manifest has.
        """
        role = [self._roles[cluster]] if cluster in self._roles else []
        manifests = await self.mcs("manifests", "agent", "--cluster", cluster, *role)
        kept = {"MutatingWebhookConfiguration"} if cluster in self.cert_controllers else set()
        wanted = [item for item in yaml.safe_load_all(manifests) if item]
        left_out = _NOT_APPLIED | kept
        await self.planes[cluster].apply([each for each in wanted if each["kind"] not in left_out])

    async def _add_agent(self, name: str) -> None:
        plane = self.planes[name]
        role = [self._roles[name]] if name in self._roles else []
        await self.apply_manifests(name)
        await plane.apply([_NAMESPACE])
        webhook = self._port()
        self.webhooks[name] = webhook
        served = ["--webhook-url", f"https://127.0.0.1:{webhook}/", *role]
        keeper = ["--kubeconfig", str(await plane.kubeconfig_for(_CERT_CONTROLLER)), *served]
        self.cert_controllers[name] = self._process(
            f"cert-controller-{name}", ["cert-controller"], keeper, plane.machine
        )
        self.cert_controllers[name].environment["MCS_CLUSTER"] = name  # schema 1 has no option
        await self.cert_controllers[name].start()
        kubeconfig = await plane.kubeconfig_for(_AGENT)
        if self._linked:
            url = self._link(f"agent-{name}-api", plane.url)
            kubeconfig.write_text(kubeconfig.read_text().replace(plane.url, url))
        flags = [
            *("--cluster", name, "--foreign-certificate"),
            *("--kubeconfig", str(kubeconfig)),
            *("--webhook-port", str(webhook)),
            *served,
        ]
        if plane.machine is not None:
            flags += ["--node-address", plane.machine.address]
        self._agent_flags[name] = flags
        self.agents[name] = self._process(f"agent-{name}", ["agent"], flags, plane.machine)
        await self.agents[name].start()

    def _policy_flags(self) -> list[str]:
        return [
            part for option, value in self._policy.items() for part in (f"--{option}", str(value))
        ]

    def _process(
        self, name: str, command: list[str], flags: list[str], machine: Machine | None = None
    ) -> Process:
        """A process of mcs, in the network of this machine if there is one."""
        port = self._port()
        address, enter, nats = "127.0.0.1", list[str](), self.nats.url
        if self._linked and command != ["cert-controller"]:
            urls = enumerate(nats.split(","))
            nats = ",".join(self._link(f"{name}-nats-{number}", url) for number, url in urls)
        if machine is not None:
            address, enter = machine.address, machine.enter_network
            nats = nats.replace("127.0.0.1", machine.host)
        health = Api(f"http://{address}:{port}", self.folder)
        return Process(
            name,
            [
                *(*enter, sys.executable, "-m", "mcs", *command),
                *("--metrics-port", str(port), *flags),
            ],
            log=self.folder / f"{name}.log",
            ready=lambda: health.answers("/readyz"),
            environment={"MCS_NATS": nats, **self.environment},
        )

    def _link(self, name: str, url: str) -> str:
        """The URL of a new link to this one."""
        port = urlsplit(url).port
        assert port is not None
        link = self.links[name] = SilentLink(port)
        link.start()
        return url.replace(str(port), str(link.port))

    def _port(self) -> int:
        lease = reserve_port()
        self._leases.append(lease)
        return lease.port


@contextlib.asynccontextmanager
async def stopped(process: Process) -> Any:
    """Stop a process inside the block, and start it again at its end."""
    process.kill()
    try:
        yield process
    finally:
        await process.start()
