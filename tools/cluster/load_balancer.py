"""Gives the Services of a cluster load balancers, as a cloud provider's controller does.

A Service of type LoadBalancer gets an address of this host, at which each of its ports leads to a
ready pod. Other clusters with a machine of their own reach that address, too.
"""

import asyncio
import contextlib
import threading
from types import TracebackType
from typing import Self

from tools.cluster.api import Api, ApiError, Object

_POLL_S = 0.2
_READ_BYTES = 64 * 1024


class LoadBalancers:
    """A context manager; ``address`` belongs to this host. It has a thread and an event loop of its
    own, since clusters may outlive the loop of the test that started them.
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
                        await self._balance(service)
                await asyncio.sleep(_POLL_S)
        finally:
            for server in self._servers.values():
                server.close()

    async def _balance(self, service: Object) -> None:
        """Listen on the ports of a Service, and publish the address."""
        metadata = service["metadata"]
        place = f"/api/v1/namespaces/{metadata['namespace']}/services/{metadata['name']}"

        for each in service["spec"]["ports"]:
            port: int = each["port"]

            async def forward(
                reader: asyncio.StreamReader, writer: asyncio.StreamWriter, port: int = port
            ) -> None:
                with contextlib.suppress(OSError, ApiError):
                    await _forward(reader, writer, await self._endpoint(metadata), port)
                writer.close()

            if port not in self._servers:
                self._servers[port] = await asyncio.start_server(forward, self._address, port)
        status = {"loadBalancer": {"ingress": [{"ip": self._address}]}}
        await self._api.merge(f"{place}/status", {"status": status})

    async def _endpoint(self, metadata: Object) -> str:
        """The address of a ready pod behind the Service. Raises OSError."""
        slices = await self._api.items(
            f"/apis/discovery.k8s.io/v1/namespaces/{metadata['namespace']}/endpointslices"
        )
        for found in slices:
            if found["metadata"]["labels"]["kubernetes.io/service-name"] != metadata["name"]:
                continue
            for endpoint in found["endpoints"] or []:
                if endpoint["conditions"]["ready"]:
                    address: str = endpoint["addresses"][0]
                    return address
        raise ConnectionRefusedError(f"no pod behind {metadata['name']} is ready")


async def _forward(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, host: str, port: int
) -> None:
    """Copy in both directions until one side closes."""
    there, back = await asyncio.open_connection(host, port)
    try:
        pairs = ((reader, back), (there, writer))
        copies = [asyncio.create_task(_copy(*pair)) for pair in pairs]
        await asyncio.wait(copies, return_when=asyncio.FIRST_COMPLETED)
        for copy in copies:
            copy.cancel()
        await asyncio.gather(*copies, return_exceptions=True)
    finally:
        back.close()


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    while data := await reader.read(_READ_BYTES):
        writer.write(data)
        await writer.drain()
