"""Implementation of the `Cluster` port for a real Kubernetes API server.

All pages of a list come from one snapshot in etcd. If that snapshot is compacted before the last
page is read, the list restarts from the first page.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import Final, TypeVar
from urllib.parse import urlencode

import msgspec

from mcs.adapters.kubernetes.configuration import JSON, open_api_server_client
from mcs.adapters.kubernetes.decoding import get_decoder
from mcs.adapters.kubernetes.login import Headers
from mcs.adapters.kubernetes.transport import CONNECTIONS, ApiServerTransport
from mcs.adapters.kubernetes.watch import WATCH_TIMEOUT_S, get_idle_timeout_s, read_watch_events
from mcs.errors import Expired, Invalid
from mcs.kubernetes.kinds import Kind, MetadataOnlyObject, Object
from mcs.kubernetes.pods.tokens import TOKEN_SUBRESOURCE
from mcs.ports import Manifest, ObjectListResult, Patch, WatchEvent

T = TypeVar("T", bound=Object)

PAGE_SIZE: Final = 500
METADATA_LIST: Final = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
# A paginated list request is restarted up to this many times if its continue token expires between
# two pages.
MAX_RESTARTS: Final = 3
# Server-side apply is forced, so that mcs takes over fields that other field managers changed.
_APPLY_QUERY: Final = "?fieldManager=mcs&force=true"
_VALID_NAME = re.compile(r"[A-Za-z0-9:_-][A-Za-z0-9:._-]*\Z")
_encode: Final = msgspec.json.Encoder().encode


class KubernetesCluster(ApiServerTransport):
    """An implementation of `mcs.ports.Cluster` for a real API server. Create it with `connect`."""

    async def fetch(self, path: str, *, accept: str = JSON) -> bytes:
        """Send a GET request for an arbitrary path, such as `/version`, and return the body."""
        where = f"get {path.partition('?')[0]} at {self.url}"
        return await self.send("GET", path, where, accept=accept)

    async def version(self) -> str:
        """Return the `gitVersion` of the API server."""
        return str(msgspec.json.decode(await self.fetch("/version"))["gitVersion"])

    async def list(
        self, kind: Kind[T], *, namespace: str = "", labels: str = "", fields: str = ""
    ) -> ObjectListResult[T]:
        """List all objects of a kind that match the selectors, following pagination."""
        for _ in range(MAX_RESTARTS):
            try:
                return await self._list_pages(kind, namespace, labels, fields)
            except Expired:
                continue
        return await self._list_pages(kind, namespace, labels, fields)

    @asynccontextmanager
    async def watch(
        self,
        kind: Kind[T],
        *,
        since: str,
        namespace: str = "",
        labels: str = "",
        fields: str = "",
    ) -> AsyncIterator[AsyncIterator[WatchEvent[T]]]:
        """Watch for changes after resourceVersion `since`.

        The server ends the watch after about five minutes.
        """
        where = self._describe_request("watch", kind, namespace)
        query = {
            "watch": "1",
            "allowWatchBookmarks": "true",
            "resourceVersion": since,
            "timeoutSeconds": str(WATCH_TIMEOUT_S),
        }
        path = _build_path(kind, namespace) + _build_query(query, labels, fields)
        async with self.stream(path, where, get_idle_timeout_s(kind)) as content:
            yield read_watch_events(content, get_decoder(kind), where)

    async def get(self, kind: Kind[T], name: str, *, namespace: str = "") -> T:
        """Return one object, decoded into the struct of its kind."""
        path, where = (
            _build_path(kind, namespace, name),
            self._describe_request("get", kind, namespace, name),
        )
        return get_decoder(kind).decode_object(await self.send("GET", path, where))

    async def read(self, kind: Kind[T], name: str, *, namespace: str = "") -> dict[str, object]:
        """Return one object with all of its fields, as JSON-like data."""
        path, where = (
            _build_path(kind, namespace, name),
            self._describe_request("get", kind, namespace, name),
        )
        return msgspec.json.decode(await self.send("GET", path, where), type=dict[str, object])

    async def create(
        self,
        kind: Kind[T],
        manifest: Manifest,
        *,
        namespace: str = "",
        name: str = "",
        subresource: str = "",
        dry_run: bool = False,
    ) -> T:
        """Create an object, or post to a subresource of an existing object.

        For a subresource other than `token`, the result is an empty object, because the response
        has only a status.
        """
        path = _build_path(kind, namespace, name, subresource) + ("?dryRun=All" if dry_run else "")
        where = self._describe_request(
            "create", kind, namespace, name or _get_manifest_name(manifest), subresource
        )
        data = await self.send("POST", path, where, _encode(manifest))
        has_object = subresource in {"", TOKEN_SUBRESOURCE}
        return get_decoder(kind).decode_object(data) if has_object else kind.type()

    async def patch(
        self,
        kind: Kind[T],
        name: str,
        patch: Manifest | Sequence[object],
        *,
        namespace: str = "",
        subresource: str = "",
        type: Patch = Patch.MERGE,
        dry_run: bool = False,
    ) -> T:
        """Patch an object or one of its subresources, and return the result."""
        path = _build_path(kind, namespace, name, subresource) + (
            _APPLY_QUERY if type is Patch.APPLY else ""
        )
        if dry_run:
            path += "&dryRun=All" if type is Patch.APPLY else "?dryRun=All"
        where = self._describe_request("patch", kind, namespace, name, subresource)
        data = await self.send(
            "PATCH", path, where, _encode(patch), type.value, repeatable=_is_conditional(patch)
        )
        return get_decoder(kind).decode_object(data)

    async def delete(
        self,
        kind: Kind[T],
        name: str,
        *,
        namespace: str = "",
        uid: str = "",
        resource_version: str = "",
        grace_s: int | None = None,
    ) -> None:
        """Delete an object, optionally only if its UID or resourceVersion matches."""
        options: dict[str, object] = {"apiVersion": "v1", "kind": "DeleteOptions"}
        candidates = {"uid": uid, "resourceVersion": resource_version}
        if preconditions := {key: value for key, value in candidates.items() if value}:
            options["preconditions"] = preconditions
        if grace_s is not None:
            options["gracePeriodSeconds"] = grace_s
        path, where = (
            _build_path(kind, namespace, name),
            self._describe_request("delete", kind, namespace, name),
        )
        await self.send("DELETE", path, where, _encode(options))

    async def _list_pages(
        self, kind: Kind[T], namespace: str, labels: str, fields: str
    ) -> ObjectListResult[T]:
        items: list[T] = []
        query = {"limit": str(PAGE_SIZE)}
        where = self._describe_request("list", kind, namespace)
        accept = METADATA_LIST if kind.type is MetadataOnlyObject else JSON
        while True:
            path = _build_path(kind, namespace) + _build_query(query, labels, fields)
            page = get_decoder(kind).decode_page(await self.send("GET", path, where, accept=accept))
            items += kind.kept(page.items or ())
            if not page.metadata.continue_:
                return ObjectListResult(items, page.metadata.resource_version)
            query["continue"] = page.metadata.continue_

    def _describe_request(
        self, verb: str, kind: Kind[T], namespace: str, name: str = "", subresource: str = ""
    ) -> str:
        """Describe an API request by verb, resource, name and server, for error messages.

        `ApiServerTransport` also counts requests by this text.
        """
        resource = f"{kind.plural}/{subresource}" if subresource else kind.plural
        return f"{verb} {resource} {namespace}/{name} at {self.url}"


async def connect(
    kubeconfig: str | None = None,
    context: str | None = None,
    *,
    connections: int = CONNECTIONS,
    impersonation: Headers = (),
) -> KubernetesCluster:
    """Create a client for the API server of a kubeconfig context.

    Omitted arguments default to the kubeconfig and the context that kubectl would use. No request
    is sent yet. The caller must close the client. `impersonation` is explained in
    `open_api_server_client`.

    Raises:
        BadSettings: The kubeconfig or the context is missing or invalid.
    """
    reopen_client = partial(open_api_server_client, kubeconfig, context, impersonation)
    return KubernetesCluster(await reopen_client(), reopen_client, connections)


def _build_path(kind: Kind[T], namespace: str, name: str = "", subresource: str = "") -> str:
    # Names can come from other clusters. Reject any name that could change the path or the query.
    for part in (namespace, name):
        if part and not _VALID_NAME.match(part):
            raise Invalid(f"{part!r} is not a valid name for a Kubernetes object", code=400)
    return kind.path(namespace, name, subresource)


def _build_query(query: Mapping[str, str], labels: str, fields: str) -> str:
    selectors = {"labelSelector": labels, "fieldSelector": fields}
    given = {key: value for key, value in selectors.items() if value}
    return "?" + urlencode({**query, **given})


def _is_conditional(patch: Manifest | Sequence[object]) -> bool:
    """Return whether a patch has a resourceVersion precondition, which makes it safe to resend.

    If the first attempt succeeded, the second attempt fails with a conflict.
    """
    metadata = patch.get("metadata") if isinstance(patch, Mapping) else None
    return isinstance(metadata, Mapping) and bool(metadata.get("resourceVersion"))


def _get_manifest_name(manifest: Manifest) -> str:
    metadata = manifest.get("metadata")
    if not isinstance(metadata, Mapping):
        return ""
    return str(metadata.get("name") or metadata.get("generateName") or "")
