"""A fast Kubernetes client for benchmarks, and a watch that records when pods reach each state.

The client shares no code with mcs and uses little CPU, so it barely affects measurements on a small
machine. Times are Unix seconds, which can be compared with the timestamps in the log.
"""

from __future__ import annotations

import asyncio
import json
import ssl
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from types import TracebackType
from typing import Any, Literal, Self

import aiohttp
import msgspec

from mcs.names import Keys
from tools.cluster.api import Object
from tools.cluster.controlplane import ControlPlane

CONCURRENT = 32
# These values are part of the case names in the saved results, so they keep their spelling.
# "at home" is a local elected pod, and "elsewhere" is a remote one.
PodKind = Literal["plain", "at home", "elsewhere"]
TARGET_BY_KIND: Mapping[PodKind, str] = {"plain": "", "at home": "c1", "elsewhere": "c2"}
"""The target cluster that each kind of pod requests. All pods are created in c1."""
OPEN_NAMESPACE_LABELS = {
    "multicluster-scheduler": "enabled",
    "from.multicluster-scheduler/ALL": "enabled",
}


class AdminClient:
    """An HTTP client that connects to one API server as the administrator."""

    def __init__(self, plane: ControlPlane) -> None:
        tls = ssl.create_default_context(cafile=str(plane.folder / "ca.crt"))
        tls.load_cert_chain(plane.folder / "admin.crt", plane.folder / "admin.key")
        self.url = plane.url
        self._session = aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(ssl=tls, limit=2 * CONCURRENT),
            timeout=aiohttp.ClientTimeout(total=None, sock_connect=5),
        )

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self._session.close()

    async def ask(
        self, method: str, path: str, body: object = None, content: str = "application/json"
    ) -> bytes:
        """Send a request and return the response body.

        Raises:
            RuntimeError: The API server returned an error other than 404 Not Found.
        """
        data = None if body is None else json.dumps(body)
        headers = {"Content-Type": content}
        async with self._session.request(
            method, self.url + path, data=data, headers=headers
        ) as response:
            payload = await response.read()
            if response.status >= 400 and response.status != 404:
                raise RuntimeError(f"{method} {path}: {response.status} {payload.decode()}")
            return payload

    async def open(self, path: str) -> aiohttp.ClientResponse:
        """Start a streaming GET request, such as a watch, and return the open response."""
        return await self._session.get(self.url + path)


async def run_concurrently(work: Iterable[Callable[[], Awaitable[object]]]) -> None:
    """Call and await all of these functions, at most `CONCURRENT` at a time."""
    waiting = iter(list(work))

    async def worker() -> None:
        for call in waiting:
            await call()

    await asyncio.gather(*(worker() for _ in range(CONCURRENT)))


class _Metadata(msgspec.Struct, frozen=True, rename="camel"):
    name: str = ""
    resource_version: str = ""
    annotations: dict[str, str] = {}


class _Spec(msgspec.Struct, frozen=True, rename="camel"):
    node_name: str = ""


class _Status(msgspec.Struct, frozen=True):
    phase: str = ""


class _Pod(msgspec.Struct, frozen=True):
    metadata: _Metadata
    spec: _Spec = _Spec()
    status: _Status = _Status()


class _Change(msgspec.Struct, frozen=True):
    type: str
    object: _Pod


class _List(msgspec.Struct, frozen=True):
    metadata: _Metadata


class PodTimestamps(msgspec.Struct):
    """The Unix times at which a pod was first seen in each state, or None if it never was."""

    created: float | None = None
    bound: float | None = None
    running: float | None = None
    ended: float | None = None
    gone: float | None = None


class PodWatch:
    """An async context manager that watches one namespace and records the state changes of pods.

    Attributes:
        pods: The recorded times, by pod name.
    """

    def __init__(self, client: AdminClient, namespace: str) -> None:
        self.pods: dict[str, PodTimestamps] = {}
        self._client = client
        self._path = f"/api/v1/namespaces/{namespace}/pods"
        self._changed = asyncio.Event()

    async def __aenter__(self) -> Self:
        listed = msgspec.json.decode(await self._client.ask("GET", self._path), type=_List)
        self._position = listed.metadata.resource_version
        self._task = asyncio.create_task(self._run())
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)

    async def until(self, condition: Callable[[], bool], *, timeout_s: float = 600) -> None:
        """Wait until `condition` returns true. It is checked after each batch of watch events."""
        async with asyncio.timeout(timeout_s):
            while not condition():
                self._changed.clear()
                waiting = asyncio.create_task(self._changed.wait())
                await asyncio.wait({waiting, self._task}, return_when=asyncio.FIRST_COMPLETED)
                waiting.cancel()
                if self._task.done():
                    self._task.result()

    def runs(self, name: str) -> bool:
        """Return whether the pod has been seen in the Running phase."""
        return name in self.pods and bool(self.pods[name].running)

    def are_all_pods_deleted(self) -> bool:
        """Return whether all pods that this watch has seen are deleted."""
        return self.count("gone") == len(self.pods)

    def count(self, state: str) -> int:
        """Return the number of pods that have been seen in a state, such as `"gone"`."""
        return sum(getattr(pod, state) is not None for pod in self.pods.values())

    async def _run(self) -> None:
        """Read the watch, and reopen it whenever the API server closes it for being too slow."""
        while True:
            query = f"?watch=1&resourceVersion={self._position}"
            response = await self._client.open(self._path + query)
            try:
                await self._read(response.content)
            finally:
                response.close()

    async def _read(self, content: aiohttp.StreamReader) -> None:
        decode = msgspec.json.Decoder(_Change).decode
        partial_line = b""
        while chunk := await content.readany():
            *lines, partial_line = (partial_line + chunk).split(b"\n")
            now = time.time()
            for line in filter(None, lines):
                change = decode(line)
                self._record(change, now)
                self._position = change.object.metadata.resource_version
            self._changed.set()

    def _record(self, change: _Change, now: float) -> None:
        pod = change.object
        seen = self.pods.setdefault(pod.metadata.name, PodTimestamps())
        seen.created = seen.created or now
        if pod.spec.node_name:
            seen.bound = seen.bound or now
        if pod.status.phase == "Running":
            seen.running = seen.running or now
        if pod.status.phase in {"Succeeded", "Failed"}:
            seen.ended = seen.ended or now
        if change.type == "DELETED":
            seen.gone = seen.gone or now


def build_pod(name: str, kind: PodKind, **annotations: str) -> Object:
    """Return a pod manifest. Elected and plain pods differ only in their annotations."""
    keys, cluster = Keys(), TARGET_BY_KIND[kind]
    election: dict[str, Any] = (
        {keys.elect_annotation: "", keys.clustername_annotation: cluster} if cluster else {}
    )
    # The requests are small enough that 40 real containers fit on a small machine.
    requests = {"cpu": "10m", "memory": "16Mi"}
    command = ["sh", "-c", "trap exit TERM; sleep 600 & wait"]
    container: Object = {"name": "main", "image": "busybox", "command": command}
    container["resources"] = {"requests": requests}
    return {
        "metadata": {"name": name, "annotations": {**election, **annotations}},
        "spec": {"containers": [container]},
    }
