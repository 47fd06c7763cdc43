"""Load balancers for the Services of a test cluster, in place of a cloud controller.

Each Service of type LoadBalancer gets an address of this host, and connections to its ports are
forwarded to a ready pod. Clusters that run in other machines can reach that address too.
"""

import asyncio
import contextlib
import threading
from types import TracebackType
from typing import Self

from tools.cluster.api import Api, ApiError, Object

_POLL_S = 1.0
_READ_BYTES = 64 * 1024


class LoadBalancerController:
    """A context manager that serves a cluster's LoadBalancer Services at an address of this host.

    It runs in its own thread and event loop, because a cluster may outlive the event loop of the
    test that started it.
    """

    def __init__(self, api: Api, address: str) -> None:
        self._api = api
        self._address = address
        self._servers: dict[int, asyncio.Server] = {}
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=lambda: asyncio.run(self._run()))

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._stopping.set()
        self._thread.join()

    async def _run(self) -> None:
        try:
            while not self._stopping.is_set():
                for service in await self._api.items("/api/v1/services"):
                    if service["spec"]["type"] == "LoadBalancer" and not service["status"].get(
                        "loadBalancer"
                    ):
                        await self._expose(service)
                await asyncio.sleep(_POLL_S)
        finally:
            for server in self._servers.values():
                server.close()

    async def _expose(self, service: Object) -> None:
        """Listen on the ports of a Service, and publish the address in its status."""
        metadata = service["metadata"]
        path = f"/api/v1/namespaces/{metadata['namespace']}/services/{metadata['name']}"

        for service_port in service["spec"]["ports"]:
            port: int = service_port["port"]
            name: str = service_port.get("name", "")

            async def forward(
                reader: asyncio.StreamReader, writer: asyncio.StreamWriter, name: str = name
            ) -> None:
                # The end of the event loop cancels open connections, which must be closed too.
                with contextlib.suppress(OSError, ApiError, asyncio.CancelledError):
                    await forward_connection(
                        reader, writer, *await self._find_endpoint(metadata, name)
                    )
                writer.close()

            if port not in self._servers:
                self._servers[port] = await asyncio.start_server(forward, self._address, port)
        status = {"loadBalancer": {"ingress": [{"ip": self._address}]}}
        await self._api.merge(f"{path}/status", {"status": status})

    async def _find_endpoint(self, metadata: Object, port_name: str) -> tuple[str, int]:
        """Return the IP address and the target port of a ready pod of the Service.

        Raises:
            ConnectionRefusedError: The Service has no ready pod.
        """
        slices = await self._api.items(
            f"/apis/discovery.k8s.io/v1/namespaces/{metadata['namespace']}/endpointslices"
        )
        for endpoint_slice in slices:
            if (
                endpoint_slice["metadata"]["labels"]["kubernetes.io/service-name"]
                != metadata["name"]
            ):
                continue
            for endpoint in endpoint_slice["endpoints"] or []:
                if endpoint["conditions"]["ready"]:
                    ports = {each["name"]: each["port"] for each in endpoint_slice["ports"]}
                    return endpoint["addresses"][0], ports[port_name]
        raise ConnectionRefusedError(f"Service {metadata['name']} has no ready pod")


async def forward_connection(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, host: str, port: int
) -> None:
    """Connect to a pod, and copy data in both directions until one side closes."""
    pod_reader, pod_writer = await asyncio.open_connection(host, port)
    try:
        pairs = ((reader, pod_writer), (pod_reader, writer))
        copies = [asyncio.create_task(_copy(*pair)) for pair in pairs]
        await asyncio.wait(copies, return_when=asyncio.FIRST_COMPLETED)
        for copy in copies:
            copy.cancel()
        await asyncio.gather(*copies, return_exceptions=True)
    finally:
        pod_writer.close()


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    while data := await reader.read(_READ_BYTES):
        writer.write(data)
        await writer.drain()
