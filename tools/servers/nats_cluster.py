"""Several real nats-servers that form one JetStream cluster, as in production.

    async with NatsCluster(tmp_path) as cluster:
        client = await nats.connect(cluster.url.split(","))
        cluster.servers[0].kill()  # The other servers keep running.
        await cluster.servers[0].start()  # Uses the same ports and store.

The cluster also has the methods of a single server, such as `kill` and `pause`. They apply to all
servers.
"""

from collections.abc import Mapping
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from tools.process.free_ports import reserve_port
from tools.servers.nats import NatsServer
from tools.servers.partitionable_link import PartitionableLink

_UNREACHABLE_ADDRESS = "127.0.0.1:1"


class NatsCluster:
    """A cluster of nats-server processes, used as an async context manager.

    Attributes:
        url: The comma-separated client URLs of all servers.
        servers: The server processes.
        store: The folder with the data of all servers.
        links: The proxies between the servers, by name. Empty unless `linked` is set.
    """

    def __init__(
        self,
        folder: Path,
        *,
        size: int = 3,
        configuration: Mapping[str, Any] | None = None,
        linked: bool = False,
    ) -> None:
        """Configure the servers without starting them.

        Args:
            folder: The folder for the data of all servers.
            size: The number of servers.
            configuration: Settings to merge into the configuration of each server, as for
                `NatsServer`.
            linked: Whether to connect each pair of servers through a proxy in `links`, so that
                tests can partition them.
        """
        self.store = folder
        self.links: dict[str, PartitionableLink] = {}
        self._routes = [reserve_port() for _ in range(size)]
        self.servers = []
        for number, route in enumerate(self._routes):
            name, listen = f"nats-{number}", f"127.0.0.1:{route.port}"
            ports = [lease.port for lease in self._routes]
            overrides = (configuration or {}).get("cluster", {})
            cluster: dict[str, Any] = {**overrides, "name": "nats", "listen": listen}
            if linked:
                # Each server dials only the servers before it, so each pair has exactly one link.
                links = [PartitionableLink(port) for port in ports[:number]]
                self.links |= {f"{name}-nats-{other}": link for other, link in enumerate(links)}
                ports = [*(link.port for link in links), route.port]
                # Clients and servers must not discover addresses that bypass the links.
                cluster |= {"no_advertise": True, "advertise": _UNREACHABLE_ADDRESS}
            cluster["routes"] = [f"nats://127.0.0.1:{port}" for port in ports]
            self.servers.append(
                NatsServer(
                    folder / name,
                    name=name,
                    configuration={**(configuration or {}), "cluster": cluster},
                )
            )
        self.url = ",".join(server.url for server in self.servers)

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()

    async def start(self) -> None:
        """Start all servers that are not running, and wait until they are ready.

        A server becomes ready only when a majority is running, so all are spawned before the first
        wait.
        """
        for link in self.links.values():
            link.start()
        for server in self.servers:
            if not server.running:
                server.spawn()
        for server in self.servers:
            await server.wait_ready()

    def kill(self) -> None:
        """Kill all servers with SIGKILL."""
        for server in self.servers:
            server.kill()

    def stop(self) -> None:
        """Stop all servers with SIGTERM."""
        for server in self.servers:
            server.stop()

    def pause(self) -> None:
        """Pause all servers with SIGSTOP."""
        for server in self.servers:
            server.pause()

    def resume(self) -> None:
        """Resume all paused servers."""
        for server in self.servers:
            server.resume()

    def close(self) -> None:
        """Kill all servers and release their ports, but keep the stores."""
        for server in self.servers:
            server.close()
        for link in self.links.values():
            link.close()
        for route in self._routes:
            route.release()
