"""Starts several real nats-servers as one JetStream cluster, as in production.

    async with NatsCluster(tmp_path) as cluster:
        client = await nats.connect(cluster.url.split(","))
        cluster.servers[0].kill()  # the others continue
        await cluster.servers[0].start()  # same ports, same store

It has the methods of one server too (``kill``, ``pause``, …), which apply to all of them.
"""

from collections.abc import Mapping
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from tools.process.free_ports import reserve_port
from tools.servers.nats import NatsServer
from tools.servers.silent_link import SilentLink

_NOBODY = "127.0.0.1:1"


class NatsCluster:
    """`url` lists all servers; `servers` are the processes, `store` has their data."""

    def __init__(
        self,
        folder: Path,
        *,
        size: int = 3,
        configuration: Mapping[str, Any] | None = None,
        linked: bool = False,
    ) -> None:
        """`configuration` is merged into that of each server, as for `NatsServer`. `linked`: two
        servers reach each other by one of `links` only.
        """
        self.store = folder
        self.links: dict[str, SilentLink] = {}
        self._routes = [reserve_port() for _ in range(size)]
        self.servers = []
        for number, route in enumerate(self._routes):
            name, listen = f"nats-{number}", f"127.0.0.1:{route.port}"
            ports = [each.port for each in self._routes]
            given = (configuration or {}).get("cluster", {})
            cluster: dict[str, Any] = {**given, "name": "nats", "listen": listen}
            if linked:
                links = [SilentLink(port) for port in ports[:number]]  # the others connect to it
                self.links |= {f"{name}-nats-{other}": link for other, link in enumerate(links)}
                ports = [*(link.port for link in links), route.port]
                # Clients and servers shall not learn of addresses that go round the links.
                cluster |= {"no_advertise": True, "advertise": _NOBODY}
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
        """Start all that do not run; they become ready once a majority runs."""
        for link in self.links.values():
            link.start()
        for server in self.servers:
            if not server.running:
                server.spawn()
        for server in self.servers:
            await server.wait_ready()

    def kill(self) -> None:
        """Kill all of them."""
        for server in self.servers:
            server.kill()

    def stop(self) -> None:
        """Stop all of them with SIGTERM."""
        for server in self.servers:
            server.stop()

    def pause(self) -> None:
        """Pause all of them."""
        for server in self.servers:
            server.pause()

    def resume(self) -> None:
        """Resume all of them."""
        for server in self.servers:
            server.resume()

    def close(self) -> None:
        """Kill them and release the ports; the stores are kept."""
        for server in self.servers:
            server.close()
        for link in self.links.values():
            link.close()
        for route in self._routes:
            route.release()
