"""A real federation for tests: NATS, control planes, a scheduler, and an agent for each cluster.

Each component is a separate process, started with the same command that a user would run, so a test
can kill, pause and restart it. Agents use the ServiceAccount from `mcs manifests agent`, so they
have exactly its RBAC permissions.

    async with Federation("c1", "c2") as federation:
        await federation.planes["c2"].add_nodes(3)
        await federation.planes["c1"].apply(ELECTED_POD)
        federation.agents["c1"].kill()

With `node=NodeOptions()`, each cluster runs in its own Linux namespaces (a `Machine`) with a real
kubelet and real containers. The agent shares the network of that machine, so
`planes["c1"].machine.cut()` partitions both the cluster and its agent from NATS.

With `relays=True`, each cluster also runs kube-proxy, CoreDNS and a relay. With `volumes=True`,
each cluster runs local-path-provisioner, and new claims in `default` follow their first pod.
"""

import asyncio
import contextlib
import dataclasses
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
from mcs.names import OPEN_NAMESPACE, STORAGE_LABELS, Keys
from tools.cluster import stand_in_image
from tools.cluster.api import Api
from tools.cluster.controlplane import ControlPlane, Options
from tools.cluster.kubelet import NodeOptions
from tools.cluster.local_path import start_local_path_provisioner
from tools.cluster.machine import Machine
from tools.cluster.relay_placeholder import route_services_to_machine
from tools.cluster.service_network import start_service_network
from tools.polling import eventually
from tools.process.free_ports import PortLease, reserve_port
from tools.process.managed_resource import ManagedResource
from tools.process.output import read_output
from tools.process.processes import Process
from tools.servers.nats import NatsServer
from tools.servers.nats_cluster import NatsCluster
from tools.servers.nats_credentials import FederationCredentials
from tools.servers.partitionable_link import PartitionableLink

# Three new NATS servers may need this long to elect a leader.
_ELECTION_TIMEOUT_S = 90.0
_AGENT_ACCOUNT = "mcs-system/mcs-agent"
_CERT_CONTROLLER_ACCOUNT = "mcs-system/mcs-cert-controller"
_RELAY_ACCOUNT = "mcs-system/mcs-relay"
_STAND_IN_IMAGE = "mcs-stand-in"
_SKIPPED_KINDS = {"Deployment", "Service", "ServiceMonitor"}
_NAMESPACE = {
    "apiVersion": "v1",
    "kind": "Namespace",
    "metadata": {"name": "default", "labels": OPEN_NAMESPACE},
}


class Federation(ManagedResource):
    """A set of test clusters with NATS, a scheduler and agents, used as an async context manager.

    Attributes:
        folder: A temporary folder with the process logs, the credentials and the NATS store.
        planes: The control plane of each cluster.
        members: The NATS credentials of all processes.
        nats: The NATS server or cluster.
        links: The proxies that can simulate a network partition, by name. Empty unless `linked` is
            set.
        scheduler: The first scheduler.
        agents: The first agent of each cluster.
        relays: The relay of each cluster. Empty unless `relays` is set.
        webhooks: The webhook port of each cluster.
        cert_controllers: The cert-controller of each cluster.
        extra: Additional schedulers and agents, by process name.
        environment: The environment variables that every mcs process receives.
    """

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
        relays: bool = False,
        volumes: bool = False,
    ) -> None:
        """Configure the federation without starting it.

        Args:
            *clusters: The names of the clusters.
            options: The settings of every control plane.
            policy: Options for `mcs scheduler` without the leading dashes, such as `lost-after`.
            roles: `--source` or `--target` for each cluster that has only one role.
            environment: Additional environment variables for every mcs process.
            nats: Additional configuration for every NATS server.
            servers: The number of NATS servers.
            node: If set, each cluster gets a real kubelet with these settings.
            linked: Whether to route connections through the proxies in `links`. This applies to
                connections to NATS, between NATS servers, and from agents to their API server.
            relays: Whether each cluster gets a relay. This implies a real kubelet.
            volumes: Whether each cluster gets a provisioner, and `allow_volumes` is applied to the
                namespace `default`. This implies a real kubelet.
        """
        self.folder = Path(tempfile.mkdtemp(prefix="mcs-federation-"))
        self._has_relays, self._has_volumes = relays, volumes
        if volumes:
            node = node or NodeOptions()
        if relays:
            options = (options or Options()).with_own_endpoints()
            node = self._add_stand_in_image(node or NodeOptions())
        self.planes = {
            name: ControlPlane(name, options, node, index) for index, name in enumerate(clusters)
        }
        machines = [plane.machine.host for plane in self.planes.values() if plane.machine]
        self.members = FederationCredentials(
            self.folder / "members", clusters, ["127.0.0.1", *machines]
        )
        nats = {**self.members.configuration(), **(nats or {})}
        if machines:
            # A machine has its own network namespace, so it cannot reach the host's loopback.
            nats["host"] = "0.0.0.0"
        store = self.folder / "nats"
        self.nats: NatsServer | NatsCluster = (
            NatsServer(store, configuration=nats)
            if servers == 1
            else NatsCluster(store, size=servers, configuration=nats, linked=linked)
        )
        self._linked = linked
        self.links: dict[str, PartitionableLink] = dict(getattr(self.nats, "links", {}))
        self._replicas = servers
        self.scheduler: Process
        self.agents: dict[str, Process] = {}
        self.relays: dict[str, Process] = {}
        self.webhooks: dict[str, int] = {}
        self.cert_controllers: dict[str, Process] = {}
        self.extra: dict[str, Process] = {}
        self._policy, self._roles = dict(policy or {}), dict(roles or {})
        self.environment = {
            "MCS_NATS_DIR": str(self.members.folder.path),
            **(environment or {}),
        }
        self._agent_flags: dict[str, list[str]] = {}
        self._leases: list[PortLease] = []

    async def start(self) -> None:
        """Start all processes, and wait until the agents have joined and accept elected pods."""
        await asyncio.gather(self.nats.start(), *(p.start() for p in self.planes.values()))
        await self.install_mcs()
        if self._has_relays:
            await asyncio.gather(*(self._add_relay(name) for name in self.planes))
        if self._has_volumes:
            await asyncio.gather(*map(start_local_path_provisioner, self.planes.values()))
            await self.allow_volumes("default")

    async def install_mcs(self) -> None:
        """Create the streams, apply the manifests, and start the scheduler and the agents."""
        await self._apply_streams()
        self.scheduler = self._process("scheduler", ["scheduler"], self._build_policy_flags())
        await self.scheduler.start()
        await asyncio.gather(*(self._add_agent(name) for name in self.planes))

    async def allow_volumes(self, namespace: str) -> None:
        """Let every source store the new claims of an existing namespace in every target."""
        label = {"metadata": {"labels": {f"{STORAGE_LABELS}ALL": "enabled"}}}
        sources = [name for name in self.planes if self._roles.get(name) != "--target"]
        for name, plane in self.planes.items():
            if name in sources:
                await plane.api.merge(f"/api/v1/namespaces/{namespace}", label)
            rules = {each: {"storage": {"classes": ["*"]}} for each in sources if each != name}
            if rules and self._roles.get(name) != "--source":
                kind = {"apiVersion": f"{Keys().domain}/v1", "kind": "TenancyPolicy"}
                await plane.apply(
                    {**kind, "metadata": {"name": "default"}, "spec": {"sources": rules}}
                )

    @property
    def schedulers(self) -> list[Process]:
        """All scheduler processes, in the order in which they were added."""
        added = [process for name, process in self.extra.items() if name.startswith("scheduler")]
        return [self.scheduler, *added]

    def close(self) -> None:
        """Kill all processes and remove all files."""
        controllers = *self.cert_controllers.values(), *self.relays.values()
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
        """Start another scheduler, which is a standby as long as one is active."""
        number = sum(name.startswith("scheduler") for name in self.extra) + 2
        extra = self._process(f"scheduler-{number}", ["scheduler"], self._build_policy_flags())
        self.extra[extra.name] = extra
        await extra.start()
        return extra

    async def add_query_server(self) -> Process:
        """Start the query server, which answers the users who have only a kubeconfig."""
        server = self.extra["query-server"] = self._process("query-server", ["query-server"], [])
        await server.start()
        return server

    async def add_agent(self, cluster: str) -> Process:
        """Start another agent for a cluster, which is a standby as long as one is the leader.

        The API server keeps sending webhook requests to the first agent of the cluster.
        """
        flags, port = list(self._agent_flags[cluster]), str(self._reserve_port())
        flags[flags.index("--webhook-port") + 1] = port
        number = sum(name.startswith(f"agent-{cluster}-") for name in self.extra) + 2
        machine = self.planes[cluster].machine
        extra = self._process(f"agent-{cluster}-{number}", ["agent"], flags, machine)
        self.extra[extra.name] = extra
        await extra.start()
        return extra

    async def mcs(self, *arguments: str, check: bool = True) -> str:
        """Run an `mcs` command and return its standard output.

        Args:
            *arguments: The command line. The command connects to this federation unless it has
                `--nats`.
            check: Whether to raise `RuntimeError` if the command fails. If false, the standard
                error is appended to the result.
        """
        child = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "mcs", *arguments),
            env={**os.environ, **self.environment, "MCS_NATS": self.nats.url},
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
        )
        output, errors = await read_output(child)
        if check and child.returncode != 0:
            raise RuntimeError(f"mcs {' '.join(arguments)}: {errors.decode()}{output.decode()}")
        return output.decode() + ("" if check else errors.decode())

    async def connect(self, name: str = "a test") -> JetStream:
        """Connect to NATS as a user with unrestricted permissions."""
        return await connect(self.nats.url, credentials=self.members.credentials, name=name)

    async def events(self, *arguments: str) -> list[dict[str, Any]]:
        """Return the events that `mcs log --json` prints with these additional arguments.

        The list is empty for a pod that has not reached the log yet.
        """
        try:
            text = await self.mcs("log", "--json", *arguments)
        except RuntimeError as error:
            if "there is no elected pod" not in str(error):
                raise
            return []
        return [json.loads(line) for line in text.splitlines() if line.startswith("{")]

    async def wait(self, what: str, condition: Callable[[], Any], timeout_s: float = 60.0) -> Any:
        """Poll a function or coroutine function until it returns a true value, and return it.

        Raises:
            WaitTimeout: The condition was not met in time. The message includes `what` and the last
                log lines of the mcs processes.
        """

        async def check() -> Any:
            began_s = time.monotonic()
            result = condition()
            if asyncio.iscoroutine(result):
                result = await result
            if not result:
                # Many conditions run an mcs command. Without this pause, they would occupy a
                # whole core and slow down the processes that they wait for.
                await asyncio.sleep(time.monotonic() - began_s)
            return result

        return await eventually(
            check, what=what, timeout_s=timeout_s, details=self.format_log_tails
        )

    def format_log_tails(self, names: Iterable[str] = ()) -> str:
        """Return the last log lines of the named mcs processes, or of all if none is named."""
        relays = {process.name: process for process in self.relays.values()}
        processes = {**self.agents, **relays, **self.extra}
        if hasattr(self, "scheduler"):
            processes["scheduler"] = self.scheduler
        chosen = names or processes
        return "\n".join(f"--- {name}\n{processes[name].tail()}" for name in chosen)

    async def _apply_streams(self) -> None:
        async def try_apply() -> str:
            try:
                return await self.mcs("streams", "apply", "--replicas", str(self._replicas))
            except RuntimeError:
                if self._replicas == 1:
                    raise
                # A NATS cluster rejects the request until it has elected a leader.
                return ""

        await self.wait("streams", try_apply, _ELECTION_TIMEOUT_S)

    async def apply_manifests(self, cluster: str) -> None:
        """Apply the output of `mcs manifests agent` to a cluster.

        Deployments, Services and ServiceMonitors are skipped, because the agent runs outside the
        cluster.
        Once the cert-controller runs, the webhook configuration is skipped too. The cert-controller
        has
        pointed it at a local URL, which the manifest does not contain.
        """
        flags = [self._roles[cluster]] if cluster in self._roles else []
        if self._has_relays:
            flags += ["--relay", "--image", _STAND_IN_IMAGE]
        manifests = await self.mcs("manifests", "agent", "--cluster", cluster, *flags)
        managed_kinds = (
            {"MutatingWebhookConfiguration"} if cluster in self.cert_controllers else set()
        )
        objects = [item for item in yaml.safe_load_all(manifests) if item]
        skipped_kinds = _SKIPPED_KINDS | managed_kinds
        await self.planes[cluster].apply(
            [manifest for manifest in objects if manifest["kind"] not in skipped_kinds]
        )

    # Scripts outside of this repository override `_add_agent` and `_process`.
    async def _add_agent(self, name: str) -> None:
        plane = self.planes[name]
        role = [self._roles[name]] if name in self._roles else []
        await self.apply_manifests(name)
        await plane.apply([_NAMESPACE])
        webhook = self._reserve_port()
        self.webhooks[name] = webhook
        webhook_flags = ["--webhook-url", f"https://127.0.0.1:{webhook}/", *role]
        controller_flags = [
            "--kubeconfig",
            str(await plane.kubeconfig_for(_CERT_CONTROLLER_ACCOUNT)),
            *webhook_flags,
        ]
        self.cert_controllers[name] = self._process(
            f"cert-controller-{name}", ["cert-controller"], controller_flags, plane.machine
        )
        # Upgrade tests run the release with schema 1, whose cert-controller lacks `--cluster`.
        self.cert_controllers[name].environment["MCS_CLUSTER"] = name
        await self.cert_controllers[name].start()
        kubeconfig = await plane.kubeconfig_for(_AGENT_ACCOUNT)
        if self._linked:
            url = self._add_link(f"agent-{name}-api", plane.url)
            kubeconfig.write_text(kubeconfig.read_text().replace(plane.url, url))
        flags = [
            *("--cluster", name, "--foreign-certificate"),
            *("--kubeconfig", str(kubeconfig)),
            *("--webhook-port", str(webhook)),
            *webhook_flags,
        ]
        if plane.machine is not None:
            flags += ["--node-address", plane.machine.address]
        if self._has_relays:
            flags += ["--relay", "--stand-in-image", _STAND_IN_IMAGE]
        self._agent_flags[name] = flags
        self.agents[name] = self._process(f"agent-{name}", ["agent"], flags, plane.machine)
        await self.agents[name].start()

    def _add_stand_in_image(self, node: NodeOptions) -> NodeOptions:
        layer = stand_in_image.write_layer(self.folder / "stand-in.tar")
        return dataclasses.replace(node, programs={_STAND_IN_IMAGE: layer, **node.programs})

    async def _add_relay(self, name: str) -> None:
        plane = self.planes[name]
        assert plane.machine is not None
        flags = ["--cluster", name, "--kubeconfig", str(await plane.kubeconfig_for(_RELAY_ACCOUNT))]
        flags += [self._roles[name]] if name in self._roles else []
        flags += ["--cluster-dns", plane.machine.networks[0].host]
        self.relays[name] = self._process(f"relay-{name}", ["relay"], flags, plane.machine)
        await asyncio.gather(
            start_service_network(plane),
            route_services_to_machine(plane),
            self.relays[name].start(),
        )

    def _build_policy_flags(self) -> list[str]:
        return [
            part for option, value in self._policy.items() for part in (f"--{option}", str(value))
        ]

    def _process(
        self, name: str, command: list[str], flags: list[str], machine: Machine | None = None
    ) -> Process:
        """Define an mcs process without starting it. It uses the network of `machine`, if given."""
        port = self._reserve_port()
        address, enter, nats = "127.0.0.1", list[str](), self.nats.url
        if self._linked and command != ["cert-controller"]:
            urls = enumerate(nats.split(","))
            nats = ",".join(self._add_link(f"{name}-nats-{number}", url) for number, url in urls)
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

    def _add_link(self, name: str, url: str) -> str:
        """Start a proxy to `url`, add it to `links`, and return the URL of the proxy."""
        port = urlsplit(url).port
        assert port is not None
        link = self.links[name] = PartitionableLink(port)
        link.start()
        return url.replace(str(port), str(link.port))

    def _reserve_port(self) -> int:
        lease = reserve_port()
        self._leases.append(lease)
        return lease.port


@contextlib.asynccontextmanager
async def keep_stopped(process: Process) -> Any:
    """Kill a process for the duration of a `with` block, and restart it afterwards."""
    process.kill()
    try:
        yield process
    finally:
        await process.start()
