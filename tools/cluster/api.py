"""A small Kubernetes client for tests, which works with URL paths and dictionaries.

It shares no code with the Kubernetes adapter of mcs, so that a bug in one cannot hide a bug in the
other. Requests run in threads over one connection pool. The client therefore works from any event
loop, which matters because a control plane may outlive the loop of the test that started it.
"""

import asyncio
import json
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

import urllib3
import yaml

from tools.cluster.certificates import CertificateFiles
from tools.polling import eventually, retry

Object = dict[str, Any]
_FIELD_MANAGER = "mcs-tools"
# After a CRD is created, the API server needs some time before it serves the new kind.
_KIND_TIMEOUT_S = 60.0
# kube-apiserver closes a connection that has been idle for 90 seconds, and a request that is sent
# at that moment fails. Connections are therefore replaced earlier.
_CONNECTION_LIFETIME_S = 60.0


class ApiError(RuntimeError):
    """An error response from the API server, with the HTTP status code in `status`."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(f"{status}: {message}")
        self.status = status


def _has_status(status: int) -> Callable[[Exception], bool]:
    return lambda error: isinstance(error, ApiError) and error.status == status


class Api:
    """A client that connects to one API server as one user."""

    def __init__(
        self,
        url: str,
        authority: Path,
        client: CertificateFiles | None = None,
        token: str | None = None,
    ) -> None:
        self.url = url
        self._headers = {} if token is None else {"Authorization": f"Bearer {token}"}
        self._plurals: dict[tuple[str, str], tuple[str, bool]] = {}
        self._pool = urllib3.PoolManager(
            maxsize=32,
            retries=False,
            timeout=30.0,
            ca_certs=str(authority),
            cert_file=None if client is None else str(client.certificate),
            key_file=None if client is None else str(client.key),
        )
        self._pool_cleared_s = time.monotonic()

    async def get(self, path: str) -> Object:
        """Return the object or list at a path, such as `/api/v1/namespaces/default/pods/a`.

        The request is retried while the API server responds with 429 Too Many Requests, as it does
        for the first list of a new custom resource.
        """
        return await retry(
            lambda: self._request_json("GET", path),
            ignoring=_has_status(429),
            timeout_s=_KIND_TIMEOUT_S,
        )

    async def items(self, path: str) -> list[Object]:
        """Return the objects in the collection at this path."""
        items: list[Object] = (await self.get(path))["items"]
        return items

    async def create(self, path: str, body: Object) -> Object:
        """Create an object in the collection at this path, and return the stored object."""
        return await self._request_json("POST", path, body)

    async def merge(self, path: str, patch: Object) -> Object:
        """Apply a JSON merge patch to the object at this path, and return the result."""
        return await self._request_json("PATCH", path, patch, "application/merge-patch+json")

    async def delete(self, path: str, options: Object | None = None) -> Object:
        """Delete the object or collection at this path."""
        return await self._request_json("DELETE", path, options)

    async def apply(self, objects: str | Object | Iterable[Object]) -> list[Object]:
        """Server-side apply YAML text or dictionaries in order, and return the stored objects."""
        if isinstance(objects, str):
            manifests = [item for item in yaml.safe_load_all(objects) if item]
        else:
            manifests = [objects] if isinstance(objects, dict) else list(objects)
        return [await self._apply(item) for item in manifests]

    async def wait(
        self, path: str, until: Callable[[Object], bool], timeout_s: float = 60.0
    ) -> Object:
        """Wait until the object at this path exists and satisfies `until`, and return it."""
        last: Object = {}

        async def fetch() -> Object:
            nonlocal last
            last = await self.get(path)
            return last

        return await eventually(
            fetch,
            accept=until,
            what=path,
            timeout_s=timeout_s,
            ignoring=_has_status(404),
            details=lambda: json.dumps(last, indent=1),
        )

    async def wait_gone(self, path: str, timeout_s: float = 60.0) -> None:
        """Wait until the object at this path has been deleted."""
        last: Object = {}

        async def is_gone() -> bool:
            nonlocal last
            try:
                last = await self.get(path)
            except ApiError as error:
                if error.status == 404:
                    return True
                raise
            return False

        await eventually(
            is_gone,
            what=f"the deletion of {path}",
            timeout_s=timeout_s,
            details=lambda: json.dumps(last, indent=1),
        )

    async def wait_pod(
        self, name: str, phase: str, *, namespace: str = "default", timeout_s: float = 60.0
    ) -> Object:
        """Wait until a pod is in the given phase, and return the pod."""
        path = f"/api/v1/namespaces/{namespace}/pods/{name}"
        return await self.wait(path, lambda pod: pod["status"].get("phase") == phase, timeout_s)

    def answers(self, path: str) -> bool:
        """Return whether a GET request for this path succeeds with status 200.

        This method is meant for readiness probes. It blocks, and it returns false on a connection
        error.
        """
        try:
            return self._request("GET", path, None, "application/json", 2.0).status == 200
        except urllib3.exceptions.HTTPError:
            return False

    def lines(self, path: str) -> Iterator[Object]:
        """Yield each line of a streamed response as JSON, such as the events of a watch.

        The iteration ends when the server closes the response (see `timeoutSeconds`). This method
        blocks, so call it in a thread. That thread may outlive an event loop.
        """
        with self._get_fresh_pool().request(
            "GET", self.url + path, headers=self._headers, preload_content=False
        ) as response:
            if response.status != 200:
                raise ApiError(response.status, response.data.decode(errors="replace"))
            partial_line = b""
            for chunk in response.stream(amt=None):
                *complete_lines, partial_line = (partial_line + chunk).split(b"\n")
                yield from map(json.loads, filter(None, complete_lines))
            if partial_line:
                yield json.loads(partial_line)

    async def _apply(self, item: Object) -> Object:
        version, kind, metadata = item["apiVersion"], item["kind"], item["metadata"]
        plural, namespaced = await self._discover_resource(version, kind)
        root = f"/api/{version}" if "/" not in version else f"/apis/{version}"
        scope = f"/namespaces/{metadata.get('namespace', 'default')}" if namespaced else ""
        path = f"{root}{scope}/{plural}/{metadata['name']}"
        query = f"?fieldManager={_FIELD_MANAGER}&force=true"
        return await self._request_json("PATCH", path + query, item, "application/apply-patch+yaml")

    async def _discover_resource(self, version: str, kind: str) -> tuple[str, bool]:
        """Return the plural resource name of a kind, and whether the kind is namespaced."""

        async def discover() -> bool:
            root = f"/api/{version}" if "/" not in version else f"/apis/{version}"
            for resource in (await self.get(root))["resources"]:
                # Skip subresources such as `pods/status`, which can have the same kind.
                if "/" not in resource["name"]:
                    entry = (resource["name"], resource["namespaced"])
                    self._plurals[version, resource["kind"]] = entry
            return (version, kind) in self._plurals

        if (version, kind) not in self._plurals:
            await eventually(
                discover,
                what=f"the API server to serve {kind} in {version}",
                timeout_s=_KIND_TIMEOUT_S,
                ignoring=_has_status(404),
            )
        return self._plurals[version, kind]

    async def _request_json(
        self,
        method: str,
        path: str,
        body: Object | None = None,
        content_type: str = "application/json",
    ) -> Object:
        response = await asyncio.to_thread(self._request, method, path, body, content_type, 30.0)
        content: Object = json.loads(response.data) if response.data else {}
        if response.status >= 400:
            raise ApiError(response.status, str(content.get("message", content)))
        return content

    def _request(
        self, method: str, path: str, body: Object | None, content_type: str, timeout_s: float
    ) -> urllib3.BaseHTTPResponse:
        return self._get_fresh_pool().request(
            method,
            self.url + path,
            body=None if body is None else json.dumps(body),
            headers={**self._headers, "Content-Type": content_type},
            timeout=timeout_s,
        )

    def _get_fresh_pool(self) -> urllib3.PoolManager:
        """Return the pool without its old connections. Requests in progress are not affected."""
        if time.monotonic() - self._pool_cleared_s > _CONNECTION_LIFETIME_S:
            self._pool.clear()
            self._pool_cleared_s = time.monotonic()
        return self._pool
