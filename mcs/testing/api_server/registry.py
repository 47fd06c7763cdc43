"""The write operations of the in-memory API server: create, bind, update and delete."""

from __future__ import annotations

import base64
from collections.abc import Callable
from random import Random
from typing import Any, NamedTuple
from uuid import UUID

import msgspec

from mcs.errors import AlreadyExists, Forbidden, Invalid, NotFound
from mcs.kubernetes.kinds import NAMESPACES, PODS, SERVICE_ACCOUNTS, Kind
from mcs.ports import Clock
from mcs.testing.api_server import Json, object_rules, pod_rules
from mcs.testing.api_server.store import Key, Store, StoredObject


class Request(NamedTuple):
    """A request to the in-memory API server, with the object to store, if any, in `body`."""

    verb: str
    kind: Kind[Any]
    namespace: str
    name: str
    subresource: str = ""
    body: Json | None = None


Validator = Callable[[Request], None]
"""A hook that runs before a write is stored, and may raise `Forbidden` like a quota or policy."""


class ApiWriteHandler:
    """The part of the in-memory API server that validates writes and applies them to a `Store`."""

    def __init__(self, store: Store, clock: Clock, random: Random) -> None:
        self.validators: list[Validator] = []
        self.defaulters: list[Callable[[Json], None]] = []
        self.read_cached: Callable[[Json], Json] = lambda stored: stored
        self._store = store
        self._clock = clock
        self._random = random
        self._kinds: dict[str, Kind[Any]] = {}

    def entry(self, kind: Kind[Any], namespace: str, name: str) -> StoredObject:
        """Return a stored object, or raise `NotFound`."""
        entry = self._store.get(key_of(kind, namespace, name))
        if entry is None:
            resource = object_rules.format_resource_name(kind)
            raise NotFound(f'{resource} "{name}" not found', code=404, reason="NotFound")
        return entry

    def validate(self, request: Request) -> None:
        """Run the validating admission hooks on a request. Any hook may raise an error."""
        for validator in self.validators:
            validator(request)

    def check_namespace(self, kind: Kind[Any], namespace: str) -> None:
        """Raise `NotFound` if the namespace is missing, or `Forbidden` if it is terminating."""
        if not kind.namespaced:
            return
        entry = self.entry(NAMESPACES, "", namespace)
        if "deletionTimestamp" in entry.manifest["metadata"]:
            raise Forbidden(
                f"{kind.plural} is forbidden: unable to create new content in namespace "
                f"{namespace} because it is being terminated",
                code=403,
                reason="Forbidden",
            )

    def admissible(self, kind: Kind[Any], namespace: str, body: Json) -> Json:
        """Return a new object with its defaults, in the form that admission webhooks receive."""
        metadata = dict(body.get("metadata") or {})
        object_rules.remove_server_set_metadata(metadata)
        if kind.namespaced:
            if not namespace:
                raise Invalid("the server does not allow this method on the resource", code=405)
            if metadata.setdefault("namespace", namespace) != namespace:
                raise Invalid(
                    "the namespace of the provided object does not match the namespace sent on "
                    "the request",
                    code=400,
                    reason="BadRequest",
                )
            self.check_namespace(kind, namespace)
        body = {**body, "apiVersion": kind.api, "kind": kind.name, "metadata": metadata}
        if kind.name == "Secret":
            body = {"type": "Opaque", **body}
        for set_defaults in self.defaulters:
            set_defaults(body)
        return pod_rules.with_defaults(body) if kind is PODS else body

    def add(self, kind: Kind[Any], body: Json, *, dry_run: bool = False) -> StoredObject:
        """Validate a new object that has passed admission, and store it unless `dry_run` is set.

        Raises:
            AlreadyExists: An object with this name exists.
            Invalid: The object is invalid.
        """
        metadata = body["metadata"]
        if not metadata.get("name") and metadata.get("generateName"):
            suffix = self._random.choices(object_rules.ALPHABET, k=object_rules.SUFFIX)
            metadata["name"] = metadata["generateName"] + "".join(suffix)
        object_rules.check_metadata(kind, metadata)
        name, namespace = metadata["name"], metadata.get("namespace", "")
        if kind is PODS:
            pod_rules.validate_new_pod(body)
            body = {**body, "status": pod_rules.new_status(body)}
        if kind is NAMESPACES:
            metadata.setdefault("labels", {})["kubernetes.io/metadata.name"] = name
            body["status"] = {"phase": "Active"}
        self.validate(Request("create", kind, namespace, name, "", body))
        self._kinds[kind.path()] = kind
        key = key_of(kind, namespace, name)
        if self._store.get(key) is not None:
            resource = object_rules.format_resource_name(kind)
            raise AlreadyExists(
                f'{resource} "{name}" already exists', code=409, reason="AlreadyExists"
            )
        metadata["uid"] = str(UUID(int=self._random.getrandbits(128), version=4))
        metadata["creationTimestamp"] = object_rules.timestamp(self._clock.now())
        return (
            StoredObject(body, msgspec.json.encode(body)) if dry_run else self._store.put(key, body)
        )

    def issue_token(self, request: Request, body: Json) -> Json:
        """Return the response to a TokenRequest, with an unsigned token that has the usual claims.

        Raises:
            NotFound: The ServiceAccount does not exist.
        """
        self.entry(SERVICE_ACCOUNTS, request.namespace, request.name)
        self.validate(request)
        spec, now_s = body["spec"], int(self._clock.now())
        claims = {
            "sub": f"system:serviceaccount:{request.namespace}:{request.name}",
            "aud": spec.get("audiences"),
            "iat": now_s,
            "exp": now_s + spec["expirationSeconds"],
            "jti": str(UUID(int=self._random.getrandbits(128), version=4)),
            "kubernetes.io": {"pod": spec.get("boundObjectRef")},
        }
        payload = base64.urlsafe_b64encode(msgspec.json.encode(claims)).decode().rstrip("=")
        return {**body, "status": {"token": f"header.{payload}.unsigned"}}

    def bind(
        self, kind: Kind[Any], request: Request, binding: Json, *, dry_run: bool = False
    ) -> None:
        """Bind a pod to a node.

        Raises:
            NotFound: The pod does not exist, or the request is not for `pods/binding`.
            Conflict: A precondition failed, or the pod cannot be bound.
            Invalid: The binding is malformed.
            Forbidden: The pod is held.
        """
        if kind is not PODS or request.subresource != "binding":
            raise NotFound("the server could not find the requested resource", code=404)
        metadata = binding.get("metadata") or {}
        if metadata.get("name") != request.name:
            raise Invalid(
                "name in URL does not match name in Binding object", code=400, reason="BadRequest"
            )
        entry = self.entry(kind, request.namespace, request.name)
        object_rules.check_preconditions(
            kind,
            entry.manifest["metadata"],
            metadata.get("uid", ""),
            metadata.get("resourceVersion", ""),
        )
        self.validate(request)
        namespace = self.read_cached(self.entry(NAMESPACES, "", request.namespace).manifest)
        pod_rules.check_hold(self.read_cached(entry.manifest), binding, namespace)
        now = object_rules.timestamp(self._clock.now())
        new = pod_rules.apply_pod_binding(entry.manifest, binding, now)
        if not dry_run:
            self._store.put(key_of(kind, request.namespace, request.name), new)

    def update(self, kind: Kind[Any], old: StoredObject, new: Json) -> StoredObject:
        """Store a modified object, or remove it if the update completes a pending deletion."""
        key = key_of(kind, new["metadata"].get("namespace", ""), new["metadata"]["name"])
        if new == old.manifest:
            # Like a real API server, do not write an update that changes nothing.
            return old
        if object_rules.update_completes_deletion(old.manifest, new):
            self._remove(key)
            return StoredObject(new, msgspec.json.encode(new))
        return self._store.put(key, new)

    def evict(self, request: Request, eviction: Json) -> None:
        """Delete a pod as the Eviction API does if no PodDisruptionBudget selects the pod.

        Raises:
            NotFound: The pod does not exist.
            Conflict: The pod has another UID than the precondition.
        """
        entry, options = (
            self.entry(PODS, request.namespace, request.name),
            eviction["deleteOptions"],
        )
        uid = options["preconditions"]["uid"]
        object_rules.check_preconditions(PODS, entry.manifest["metadata"], uid, "")
        self.validate(request)
        if not options.get("dryRun"):
            self.delete(PODS, entry, None)

    def delete(self, kind: Kind[Any], entry: StoredObject, asked_s: int | None) -> None:
        """Delete an object, or mark it as being deleted."""
        metadata = entry.manifest["metadata"]
        key = key_of(kind, metadata.get("namespace", ""), metadata["name"])
        now, current_grace = int(self._clock.now()), metadata.get("deletionGracePeriodSeconds")
        grace = 0
        if kind is PODS and current_grace:
            # The pod is already terminating. Its grace period can only be shortened, and still
            # counts from the first delete request.
            if asked_s is None or asked_s >= current_grace:
                return
            grace = asked_s if asked_s >= 0 else 1
            self._mark_deleted(
                key,
                entry,
                object_rules.parse_timestamp_to_unix_s(metadata["deletionTimestamp"])
                - current_grace,
                grace,
            )
        elif kind is PODS and current_grace is None:
            grace = pod_rules.grace_s(entry.manifest, asked_s)
            self._mark_deleted(key, entry, now, grace)
        elif current_grace is None and (metadata.get("finalizers") or kind is NAMESPACES):
            self._mark_deleted(key, entry, now, 0)
        if kind is NAMESPACES:
            self._drain_namespace(metadata["name"])
        elif not grace and not metadata.get("finalizers"):
            self._remove(key)

    def _mark_deleted(self, key: Key, entry: StoredObject, start: int, grace: int) -> None:
        marks = {
            "deletionTimestamp": object_rules.timestamp(start + grace),
            "deletionGracePeriodSeconds": grace,
        }
        manifest = {**entry.manifest, "metadata": {**entry.manifest["metadata"], **marks}}
        if key[0] == NAMESPACES.path():
            manifest["status"] = {"phase": "Terminating"}
        self._store.put(key, manifest)

    def _remove(self, key: Key) -> None:
        self._store.remove(key)
        namespace = self._store.get(key_of(NAMESPACES, "", key[1]))
        if namespace is not None and "deletionTimestamp" in namespace.manifest["metadata"]:
            self._drain_namespace(key[1])

    def _drain_namespace(self, namespace: str) -> None:
        """Delete a namespace's objects and then the namespace, as the namespace controller does."""
        for key in self._store.within(namespace):
            entry = self._store.get(key)
            if entry is not None and "deletionTimestamp" not in entry.manifest["metadata"]:
                self.delete(self._kinds[key[0]], entry, None)
        namespace_key = key_of(NAMESPACES, "", namespace)
        if not self._store.within(namespace) and self._store.get(namespace_key) is not None:
            self._store.remove(namespace_key)


def key_of(kind: Kind[Any], namespace: str, name: str) -> Key:
    """Return the key under which an object is stored."""
    return (kind.path(), namespace if kind.namespaced else "", name)


# Earlier releases used this name, which must stay importable.
Registry = ApiWriteHandler
