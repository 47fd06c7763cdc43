"""A fast Kubernetes client for benchmarks, and watches that record when pods reach each state.

It shares no client with mcs and uses little CPU, so that it hardly affects what is measured on a
small machine. Times are Unix seconds, comparable with those of the log.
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
Kind = Literal["plain", "at home", "elsewhere"]
CLUSTERS: Mapping[Kind, str] = {"plain": "", "at home": "c1", "elsewhere": "c2"}
"""The cluster that each kind of pod names; all are created in c1."""
ENABLED = {"multicluster-scheduler": "enabled", "from.multicluster-scheduler/ALL": "enabled"}


class Client:
    """A client of one API server, as the administrator."""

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
        """Send a request; returns the body. An error contains the API server's message."""
        data = None if body is None else json.dumps(body)
        headers = {"Content-Type": content}
        async with self._session.request(
            method, self.url + path, data=data, headers=headers
        ) as response:
            answer = await response.read()
            if response.status >= 400 and response.status != 404:
                raise RuntimeError(f"{method} {path}: {response.status} {answer.decode()}")
            return answer

    async def open(self, path: str) -> aiohttp.ClientResponse:
        """Open a watch."""
        return await self._session.get(self.url + path)


async def together(work: Iterable[Callable[[], Awaitable[object]]]) -> None:
    """Run all of these, at most ``CONCURRENT`` at a time."""
    waiting = iter(list(work))

    async def worker() -> None:
        for each in waiting:
            await each()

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


class Seen(msgspec.Struct):
    """When a pod was first seen in each state; None: never."""

    created: float | None = None
    bound: float | None = None
    running: float | None = None
    ended: float | None = None
    gone: float | None = None


class Watch:
    """Watches the pods of one namespace; an async context manager. ``pods``: by name."""

    def __init__(self, client: Client, namespace: str) -> None:
        self.pods: dict[str, Seen] = {}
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
        """Return once ``condition`` holds."""
        async with asyncio.timeout(timeout_s):
            while not condition():
                self._changed.clear()
                waiting = asyncio.create_task(self._changed.wait())
                await asyncio.wait({waiting, self._task}, return_when=asyncio.FIRST_COMPLETED)
                waiting.cancel()
                if self._task.done():
                    self._task.result()

    def runs(self, name: str) -> bool:
        """Whether a pod was seen running."""
        return name in self.pods and bool(self.pods[name].running)

    def emptied(self) -> bool:
        """Whether all pods that were seen are gone."""
        return self.count("gone") == len(self.pods)

    def count(self, state: str) -> int:
        """The number of pods that were seen in a state."""
        return sum(getattr(pod, state) is not None for pod in self.pods.values())

    async def _run(self) -> None:
        """Read the watch; reopen it when the API server drops it for being slow."""
        while True:
            query = f"?watch=1&resourceVersion={self._position}"
            response = await self._client.open(self._path + query)
            try:
                await self._read(response.content)
            finally:
                response.close()

    async def _read(self, content: aiohttp.StreamReader) -> None:
        decode = msgspec.json.Decoder(_Change).decode
        rest = b""
        while chunk := await content.readany():
            *lines, rest = (rest + chunk).split(b"\n")
            now = time.time()
            for line in filter(None, lines):
                change = decode(line)
                self._note(change, now)
                self._position = change.object.metadata.resource_version
            self._changed.set()

    def _note(self, change: _Change, now: float) -> None:
        pod = change.object
        seen = self.pods.setdefault(pod.metadata.name, Seen())
        seen.created = seen.created or now
        if pod.spec.node_name:
            seen.bound = seen.bound or now
        if pod.status.phase == "Running":
            seen.running = seen.running or now
        if pod.status.phase in {"Succeeded", "Failed"}:
            seen.ended = seen.ended or now
        if change.type == "DELETED":
            seen.gone = seen.gone or now


def pod(name: str, kind: Kind, **annotations: str) -> Object:
    """A pod manifest; elected and plain pods differ in annotations only."""
    keys, cluster = Keys(), CLUSTERS[kind]
    notes: dict[str, Any] = {keys.elect: "", keys.clustername: cluster} if cluster else {}
    requests = {"cpu": "10m", "memory": "16Mi"}  # 40 of them fit on this machine
    runs = ["sh", "-c", "trap exit TERM; sleep 600 & wait"]
    container: Object = {"name": "main", "image": "busybox", "command": runs}
    container["resources"] = {"requests": requests}
    return {
        "metadata": {"name": name, "annotations": {**notes, **annotations}},
        "spec": {"containers": [container]},
    }
