"""A small in-memory Kubernetes API server for tests, which implements `ports.Cluster`.

It matches a real API server in everything that mcs can observe, including errors, graceful
deletion, finalizers, the status subresource and expiring watches. It contains no controllers,
kubelets or schedulers.

Given the same `Random`, `Clock` and calls, it always returns the same responses. Every request
yields to other tasks once, so that tests can expose races.

Tests can extend the server in these ways:

- `mutators` act as mutating webhooks, and `validators` as quotas and admission policies.
- `defaulters` change each new object in place, as built-in admission plugins do.
- `before` and `after` are called around each request, and may delay it or raise. An exception from
  `after` simulates a request that took effect but whose response was lost.
- `break_watches`, `end_watches`, `compact`, `stop` and `start` inject faults.
- `observers` are called for every write, and `objects` reads the store without a request.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from random import Random
from typing import Any, Final, TypeVar

import msgspec

from mcs.adapters.kubernetes.decoding import get_decoder
from mcs.errors import NotFound, Unreachable
from mcs.kubernetes.kinds import NAMESPACES, PODS, Kind, Namespace, Object
from mcs.kubernetes.pods.tokens import TOKEN_SUBRESOURCE
from mcs.ports import (
    Clock,
    HttpExchange,
    HttpRequest,
    Manifest,
    ObjectListResult,
    Patch,
    WatchEvent,
)
from mcs.testing.api_server import Json, object_rules, pod_rules
from mcs.testing.api_server.patches import apply_json_patch_in_place, patched
from mcs.testing.api_server.registry import ApiWriteHandler, Request, key_of
from mcs.testing.api_server.selectors import selector
from mcs.testing.api_server.store import Store, Watcher

T = TypeVar("T", bound=Object)


Mutator = Callable[[Json, Namespace], Awaitable[Sequence[Mapping[str, Any]]]]
"""A mutating webhook for new pods.

It returns JSON Patch operations, or raises the `ClusterError` that the pod's creator should get.
"""
Interference = Callable[[Request], Awaitable[None]]
"""A hook that runs before or after a request, and may delay it or raise an error."""

VERSION: Final = "v1.36.3"
HISTORY: Final = 10_000
_INITIAL_NAMESPACES: Final = ("default", "kube-system", "kube-node-lease")


class MemoryCluster:
    """An in-memory API server for one Kubernetes cluster, which implements `ports.Cluster`."""

    def __init__(
        self, name: str, clock: Clock, random: Random | None = None, *, history: int = HISTORY
    ) -> None:
        self.name = name
        self.mutators: list[Mutator] = []
        self.before: Interference | None = None
        self.after: Interference | None = None
        self.requests = 0
        self._store = Store(history)
        self._registry = ApiWriteHandler(self._store, clock, random or Random(name))  # noqa: S311 (no secrets)
        self.validators = self._registry.validators
        self.defaulters = self._registry.defaulters
        self.observers = self._store.observers
        self._stopped = False
        for namespace in _INITIAL_NAMESPACES:
            self._registry.add(NAMESPACES, {"metadata": {"name": namespace}})

    # The following methods let tests inspect the server and inject faults.

    @property
    def watches(self) -> int:
        """The number of open watches."""
        return len(self._store.watchers)

    @property
    def revision(self) -> int:
        """The resourceVersion of the last write."""
        return self._store.revision

    @property
    def stopped(self) -> bool:
        """Whether the server is down."""
        return self._stopped

    def break_watches(self) -> None:
        """Break the connections of all watches, dropping the events that are in transit."""
        self._end_watches(Unreachable("connection reset by peer"))

    def end_watches(self) -> None:
        """End all watches without an error, as a server-side timeout does."""
        self._end_watches(None)

    def compact(self) -> None:
        """Drop the change history, so that a watch from an older resourceVersion gets `Expired`."""
        self._store.compact()

    def set_policy_cache(self, read: Callable[[Json], Json]) -> None:
        """Make the hold policies get pods and Namespaces from `read`, which simulates a cache."""
        self._registry.read_cached = read

    def dump(self) -> list[bytes]:
        """Return every stored object as JSON, in a deterministic order."""
        return self._store.everything()

    def bookmark(self) -> None:
        """Send a BOOKMARK event with the current resourceVersion to every open watch."""
        for watcher in self._store.watchers:
            watcher.bookmark(self._store.revision)

    def stop(self) -> None:
        """Simulate an outage that keeps the data, breaks watches and fails all requests."""
        self._stopped = True
        self.break_watches()

    def start(self) -> None:
        """Restart the server after `stop`, with an empty watch cache."""
        self._stopped = False
        self.compact()

    def objects(self, kind: Kind[Any]) -> list[Json]:
        """Return the stored manifests of a kind, which the caller must not modify."""
        return [entry.manifest for _, entry in self._store.all(kind.path())]

    def find(self, kind: Kind[Any], name: str, namespace: str = "") -> Json | None:
        """Return a stored manifest, which the caller must not modify, or None if it is missing."""
        entry = self._store.get(key_of(kind, namespace, name))
        return None if entry is None else entry.manifest

    # The following methods implement the `ports.Cluster` interface.

    async def version(self) -> str:
        """Return the simulated `gitVersion`."""
        async with self._serve(Request("version", NAMESPACES, "", "")):
            return VERSION

    async def list(
        self, kind: Kind[T], *, namespace: str = "", labels: str = "", fields: str = ""
    ) -> ObjectListResult[T]:
        """List the objects of a kind that match the selectors, sorted by namespace and name."""
        async with self._serve(Request("list", kind.whole, namespace, "")):
            matches = selector(kind.name, namespace, labels, fields)
            entries = [
                entry for _, entry in self._store.all(kind.path()) if matches(entry.manifest)
            ]
            items = kind.kept(_decode(kind, entry.data) for entry in entries)
            return ObjectListResult(items, str(self._store.revision))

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
        """Watch for changes after the resourceVersion `since`."""
        async with self._serve(Request("watch", kind.whole, namespace, "")):
            matches = selector(kind.name, namespace, labels, fields)
            watcher = self._store.watch(kind.path(), since, matches)
        try:
            yield _events(kind, watcher)
        finally:
            if watcher in self._store.watchers:
                self._store.watchers.remove(watcher)

    async def get(self, kind: Kind[T], name: str, *, namespace: str = "") -> T:
        """Return an object as a typed struct."""
        async with self._serve(Request("get", kind, namespace, name)):
            return _decode(kind, self._registry.entry(kind, namespace, name).data)

    async def read(self, kind: Kind[T], name: str, *, namespace: str = "") -> dict[str, object]:
        """Return an object with all of its fields, as JSON-like data."""
        async with self._serve(Request("get", kind, namespace, name)):
            data = self._registry.entry(kind, namespace, name).data
            return msgspec.json.decode(data, type=dict[str, object])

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
        """Create an object, bind or evict a pod, or request a token."""
        body: Json = msgspec.json.decode(msgspec.json.encode(manifest))
        request = Request("create", kind, namespace, name, subresource, body)
        async with self._serve(request):
            if kind is PODS and subresource == "eviction":
                self._registry.evict(request, body)
                return kind.type()
            if subresource == TOKEN_SUBRESOURCE:
                return _decode(kind, msgspec.json.encode(self._registry.issue_token(request, body)))
            if subresource:
                self._registry.bind(kind, request, body, dry_run=dry_run)
                return kind.type()
            body = self._registry.admissible(kind, namespace, body)
            if kind is PODS:
                body = await self._run_mutators(body, namespace)
            # Check the namespace again, because it might have been deleted while the admission
            # webhooks were running.
            self._registry.check_namespace(kind, namespace)
            return _decode(kind, self._registry.add(kind, body, dry_run=dry_run).data)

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
        """Patch an object, its status, or a pod's resources or ephemeral containers."""
        async with self._serve(Request("patch", kind, namespace, name, subresource)):
            changes_pod_spec = kind is PODS and subresource in pod_rules.SPEC_SUBRESOURCES
            if subresource not in {"", "status", "approval"} and not changes_pod_spec:
                raise NotFound("the server could not find the requested resource", code=404)
            old = self._registry.entry(kind, namespace, name)
            new = patched(old.manifest, patch, type)
            new = object_rules.prepare_update(kind, old.manifest, new, subresource)
            if changes_pod_spec:
                new = pod_rules.keep_subresource_changes(old.manifest, new, subresource)
            elif kind is PODS:
                new = pod_rules.with_tolerations(new)
                pod_rules.check_update(old.manifest, new)
                pod_rules.check_status(old.manifest, new)
            self._registry.validate(Request("patch", kind, namespace, name, subresource, new))
            if dry_run:
                return _decode(kind, msgspec.json.encode(new))
            return _decode(kind, self._registry.update(kind, old, new).data)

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
        """Request the deletion of an object, honoring grace periods and finalizers."""
        async with self._serve(Request("delete", kind, namespace, name)):
            entry = self._registry.entry(kind, namespace, name)
            metadata = entry.manifest["metadata"]
            object_rules.check_preconditions(kind, metadata, uid, resource_version)
            self._registry.validate(Request("delete", kind, namespace, name, "", entry.manifest))
            self._registry.delete(kind, entry, grace_s)

    async def exchange(self, request: HttpRequest) -> HttpExchange:
        """Raise `Unreachable`, because there are no containers to serve logs or run commands."""
        raise Unreachable(
            "the in-memory cluster runs no containers, so it cannot serve logs or exec",
            where=f"{request.target} at memory:{self.name}",
        )

    # The following helpers are shared by the methods that handle API requests.

    @asynccontextmanager
    async def _serve(self, request: Request) -> AsyncIterator[None]:
        self.requests += 1
        await asyncio.sleep(0)
        if self.before is not None:
            await self.before(request)
        self._check_running(request)
        yield
        if self.after is not None:
            await self.after(request)
        self._check_running(request)

    def _check_running(self, request: Request) -> None:
        if self._stopped:
            where = f"{request.verb} {request.kind.plural} at memory:{self.name}"
            raise Unreachable("connection refused", where=where)

    def _end_watches(self, error: Unreachable | None) -> None:
        for watcher in self._store.watchers:
            watcher.end(error, lose=error is not None)
        self._store.watchers.clear()

    async def _run_mutators(self, pod: Json, namespace: str) -> Json:
        namespace_object = _decode(NAMESPACES, self._registry.entry(NAMESPACES, "", namespace).data)
        for mutator in self.mutators:
            copy = msgspec.json.decode(msgspec.json.encode(pod))
            operations = await mutator(copy, namespace_object)
            if operations:
                changed = msgspec.json.decode(msgspec.json.encode(pod))
                pod = pod_rules.with_defaults(apply_json_patch_in_place(changed, operations))
        return pod


async def _events(kind: Kind[T], watcher: Watcher) -> AsyncIterator[WatchEvent[T]]:
    while (event := await watcher.next()) is not None:
        yield WatchEvent(event.change, _decode(kind, event.data))


def _decode(kind: Kind[T], data: bytes) -> T:
    return get_decoder(kind).decode_object(data)
