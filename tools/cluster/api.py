"""A small Kubernetes client for tests, with paths and dictionaries.

It shares no code with the adapter of mcs, so neither hides a bug of the other. It works from any
event loop (requests run in threads over one connection pool), since a control plane may outlive the
loop of the test that started it.
"""

import asyncio
import json
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

import urllib3
import yaml

from tools.cluster.certificates import Pair
from tools.polling import eventually, retry

Object = dict[str, Any]
_FIELD_MANAGER = "mcs-tools"
_KIND_TIMEOUT_S = 60.0  # the API server serves a new kind a moment after its definition


class ApiError(RuntimeError):
    """The API server returned an error; `status` is the HTTP code."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(f"{status}: {message}")
        self.status = status


def _has_status(status: int) -> Callable[[Exception], bool]:
    return lambda error: isinstance(error, ApiError) and error.status == status


class Api:
    """A client of one API server, as one user."""

    def __init__(
        self, url: str, authority: Path, client: Pair | None = None, token: str | None = None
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

    async def get(self, path: str) -> Object:
        """GET a path such as `/api/v1/namespaces/default/pods/a`; again while the API server is
        busy, as it is for the first list of a new kind.
        """
        return await retry(
            lambda: self._ask("GET", path), ignoring=_has_status(429), timeout_s=_KIND_TIMEOUT_S
        )

    async def items(self, path: str) -> list[Object]:
        """The items of a list."""
        items: list[Object] = (await self.get(path))["items"]
        return items

    async def create(self, path: str, body: Object) -> Object:
        """POST an object to a collection."""
        return await self._ask("POST", path, body)

    async def merge(self, path: str, patch: Object) -> Object:
        """PATCH an object (JSON merge patch)."""
        return await self._ask("PATCH", path, patch, "application/merge-patch+json")

    async def delete(self, path: str, options: Object | None = None) -> Object:
        """DELETE an object, or a collection."""
        return await self._ask("DELETE", path, options)

    async def apply(self, objects: str | Object | Iterable[Object]) -> list[Object]:
        """Server-side apply of YAML text or dictionaries, in order; returns the stored objects."""
        if isinstance(objects, str):
            wanted = [item for item in yaml.safe_load_all(objects) if item]
        else:
            wanted = [objects] if isinstance(objects, dict) else list(objects)
        return [await self._apply(item) for item in wanted]

    async def wait(
        self, path: str, until: Callable[[Object], bool], timeout_s: float = 60.0
    ) -> Object:
        """Return the object once the condition holds; it may not exist yet."""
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
        """Return once the object no longer exists."""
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
        """Return the pod once it is in this phase."""
        path = f"/api/v1/namespaces/{namespace}/pods/{name}"
        return await self.wait(path, lambda pod: pod["status"].get("phase") == phase, timeout_s)

    def answers(self, path: str) -> bool:
        """Whether a GET succeeds now. Synchronous, for readiness probes; raises nothing."""
        try:
            return self._request("GET", path, None, "application/json", 2.0).status == 200
        except urllib3.exceptions.HTTPError:
            return False

    def lines(self, path: str) -> Iterator[Object]:
        """The changes of a watch, until the server ends it (`timeoutSeconds`).

        Synchronous: call it in a thread, which may outlive an event loop.
        """
        with self._pool.request(
            "GET", self.url + path, headers=self._headers, preload_content=False
        ) as answer:
            if answer.status != 200:
                raise ApiError(answer.status, answer.data.decode(errors="replace"))
            rest = b""
            for chunk in answer.stream(amt=None):
                *whole, rest = (rest + chunk).split(b"\n")
                yield from map(json.loads, filter(None, whole))
            if rest:
                yield json.loads(rest)

    async def _apply(self, item: Object) -> Object:
        version, kind, metadata = item["apiVersion"], item["kind"], item["metadata"]
        plural, namespaced = await self._plural(version, kind)
        root = f"/api/{version}" if "/" not in version else f"/apis/{version}"
        scope = f"/namespaces/{metadata.get('namespace', 'default')}" if namespaced else ""
        path = f"{root}{scope}/{plural}/{metadata['name']}"
        query = f"?fieldManager={_FIELD_MANAGER}&force=true"
        return await self._ask("PATCH", path + query, item, "application/apply-patch+yaml")

    async def _plural(self, version: str, kind: str) -> tuple[str, bool]:
        async def discover() -> bool:
            root = f"/api/{version}" if "/" not in version else f"/apis/{version}"
            for resource in (await self.get(root))["resources"]:
                if "/" not in resource["name"]:
                    found = (resource["name"], resource["namespaced"])
                    self._plurals[version, resource["kind"]] = found
            return (version, kind) in self._plurals

        if (version, kind) not in self._plurals:
            await eventually(
                discover,
                what=f"the API server to serve {kind} in {version}",
                timeout_s=_KIND_TIMEOUT_S,
                ignoring=_has_status(404),
            )
        return self._plurals[version, kind]

    async def _ask(
        self,
        method: str,
        path: str,
        body: Object | None = None,
        content_type: str = "application/json",
    ) -> Object:
        answer = await asyncio.to_thread(self._request, method, path, body, content_type, 30.0)
        content: Object = json.loads(answer.data) if answer.data else {}
        if answer.status >= 400:
            raise ApiError(answer.status, str(content.get("message", content)))
        return content

    def _request(
        self, method: str, path: str, body: Object | None, content_type: str, timeout_s: float
    ) -> urllib3.BaseHTTPResponse:
        return self._pool.request(
            method,
            self.url + path,
            body=None if body is None else json.dumps(body),
            headers={**self._headers, "Content-Type": content_type},
            timeout=timeout_s,
        )
