"""The rules that an API server applies to every object before storing it.

They cover server-managed metadata, names, preconditions, finalizers and the isolation of the status
subresource. They follow the generic registry of Kubernetes (`registry/rest` in apiserver) and
`ValidateObjectMeta` in apimachinery, for the cases that mcs can encounter.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import Any, Final

from mcs.errors import Conflict, Invalid
from mcs.kubernetes.kinds import Kind
from mcs.testing.api_server import Json

MAX_ANNOTATIONS: Final = 262_144
MAX_NAME: Final = 253
SUFFIX: Final = 5
# The characters of `generateName` suffixes. Vowels are left out so that no words are formed.
ALPHABET: Final = "bcdfghjklmnpqrstvwxz2456789"
WITH_CONTENT: Final = frozenset({"ConfigMap", "Secret", "ResourceClaimTemplate"})
WITH_STATUS: Final = frozenset(
    {"Pod", "Node", "Namespace", "PersistentVolume", "PersistentVolumeClaim"}
)
_SYSTEM_FIELDS: Final = (
    "uid",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "resourceVersion",
)
_SUBDOMAIN = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*\Z")
_QUALIFIED = re.compile(r"([a-z0-9.-]+/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?\Z")


def timestamp(unix_s: float) -> str:
    """Format a Unix time as RFC 3339 in whole seconds, as in object metadata."""
    return datetime.fromtimestamp(int(unix_s), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def parse_timestamp_to_unix_s(text: str) -> int:
    """Parse an RFC 3339 timestamp into Unix seconds."""
    return int(datetime.fromisoformat(text).timestamp())


def build_invalid_error(kind: Kind[Any], name: str, text: str) -> Invalid:
    """Create an `Invalid` error (HTTP 422) with the wording of a real API server."""
    return Invalid(f'{kind.name} "{name}" is invalid: {text}', code=422, reason="Invalid")


def format_resource_name(kind: Kind[Any]) -> str:
    """Return a kind's resource name for messages, such as `leases.coordination.k8s.io`."""
    return f"{kind.plural}.{kind.group}" if kind.group else kind.plural


def build_conflict_error(word: str, name: str, text: str) -> Conflict:
    """Create a `Conflict` error (HTTP 409) with the wording of a real API server.

    `word` is the resource name, optionally with a subresource, such as `pods/binding`.
    """
    return Conflict(
        f'Operation cannot be fulfilled on {word} "{name}": {text}',
        code=409,
        reason="Conflict",
    )


def check_preconditions(kind: Kind[Any], metadata: Json, uid: str, resource_version: str) -> None:
    """Raise `Conflict` if the stored object does not match the given uid or resourceVersion."""
    name = metadata["name"]
    for field, wanted, actual in (
        ("UID", uid, metadata["uid"]),
        ("ResourceVersion", resource_version, metadata["resourceVersion"]),
    ):
        if wanted and wanted != actual:
            raise build_conflict_error(
                kind.name,
                name,
                f"the {field} in the precondition ({wanted}) does not match the {field} in record "
                f"({actual})",
            )


def remove_server_set_metadata(metadata: Json) -> None:
    """Remove the metadata fields that only the API server may set, in place."""
    for field in _SYSTEM_FIELDS:
        metadata.pop(field, None)


def check_metadata(kind: Kind[Any], metadata: Json) -> None:
    """Raise `Invalid` if the name, annotations or finalizers are not valid."""
    name = metadata.get("name") or ""
    if not name:
        raise build_invalid_error(
            kind, "", "metadata.name: Required value: name or generateName is required"
        )
    if len(name) > MAX_NAME or not _SUBDOMAIN.match(name):
        raise build_invalid_error(
            kind, name, f'metadata.name: Invalid value: "{name}": a lowercase RFC 1123 subdomain'
        )
    annotations = metadata.get("annotations") or {}
    size = sum(len(key.encode()) + len(value.encode()) for key, value in annotations.items())
    if size > MAX_ANNOTATIONS:
        raise build_invalid_error(
            kind,
            name,
            f"metadata.annotations: Too long: may not be more than {MAX_ANNOTATIONS} bytes",
        )
    for finalizer in metadata.get("finalizers") or ():
        if not _QUALIFIED.match(finalizer):
            text = f'metadata.finalizers: Invalid value: "{finalizer}": name part must consist of'
            raise build_invalid_error(
                kind, name, f"{text} alphanumeric characters, '-', '_' or '.'"
            )


def prepare_update(kind: Kind[Any], old: Json, new: Json, subresource: str) -> Json:
    """Validate an update from `old` to `new`, and return the object to store.

    Raises:
        Conflict: The patch specified a different uid or resourceVersion.
        Invalid: The new metadata is invalid, or an immutable field was changed.
    """
    old_metadata, metadata = old["metadata"], dict(new.get("metadata") or {})
    name = old_metadata["name"]
    if (
        metadata.get("resourceVersion", old_metadata["resourceVersion"])
        != old_metadata["resourceVersion"]
    ):
        raise build_conflict_error(
            format_resource_name(kind),
            name,
            "the object has been modified; please apply your changes to the latest version and "
            "try again",
        )
    if metadata.get("uid", old_metadata["uid"]) != old_metadata["uid"]:
        # A real API server rejects a changed uid with 422 (immutable field). The Kubernetes client
        # of mcs translates that response to `Conflict`, so raise the same error.
        raise Conflict(
            str(build_invalid_error(kind, name, "metadata.uid: Invalid value: field is immutable")),
            code=422,
            reason="Invalid",
        )
    for field in ("name", "namespace"):
        if metadata.get(field) != old_metadata.get(field):
            raise Invalid(
                f"the {field} of the object ({metadata.get(field)}) does not match the {field} "
                f"on the URL ({old_metadata.get(field)})",
                code=400,
                reason="BadRequest",
            )
    remove_server_set_metadata(metadata)
    metadata |= {field: old_metadata[field] for field in _SYSTEM_FIELDS if field in old_metadata}
    result = {**new, "metadata": {key: metadata[key] for key in metadata if metadata[key] != []}}
    if kind.name in WITH_STATUS:
        _isolate_status(old, result, subresource)
    if kind.name in WITH_CONTENT:
        _check_content(kind, old, result)
    check_metadata(kind, result["metadata"])
    added = set(metadata.get("finalizers") or ()) - set(old_metadata.get("finalizers") or ())
    if added and "deletionTimestamp" in old_metadata:
        raise build_invalid_error(
            kind,
            name,
            "metadata.finalizers: Forbidden: no new finalizers can be added if the object is "
            f"being deleted, found new finalizers {sorted(added)}",
        )
    return result


def _isolate_status(old: Json, new: Json, subresource: str) -> None:
    """Ignore status changes in a normal update, and spec changes in a status update."""
    kept = ("spec",) if subresource == "status" else ("status",)
    for part in kept:
        new.pop(part, None)
        if part in old:
            new[part] = old[part]
    # Kubernetes ignores ownerReferences in pod status updates, because old kubelets corrupted them.
    if subresource == "status":
        new["metadata"].pop("ownerReferences", None)
        if "ownerReferences" in old["metadata"]:
            new["metadata"]["ownerReferences"] = old["metadata"]["ownerReferences"]


def _check_content(kind: Kind[Any], old: Json, new: Json) -> None:
    """Raise `Invalid` if an update changes an immutable field of an object.

    A Secret's type and a ResourceClaimTemplate's spec are always immutable. An object that is
    marked `immutable` must keep that flag and all of its data.
    """
    fields = ("immutable", "data", "binaryData") if old.get("immutable") else ()
    spec = ("spec",) if kind.name == "ResourceClaimTemplate" else ()
    for field in ("type", *fields, *spec):
        if (old.get(field) or None) != (new.get(field) or None):
            text = f"{field}: Forbidden: field is immutable"
            raise build_invalid_error(kind, old["metadata"]["name"], text)


def update_completes_deletion(old: Json, new: Json) -> bool:
    """Return whether an update completes a pending deletion by leaving no finalizers.

    The object must also have no grace period left.
    """
    metadata = old["metadata"]
    return (
        "deletionTimestamp" in metadata
        and not metadata.get("deletionGracePeriodSeconds")
        and not new["metadata"].get("finalizers")
    )


# Earlier releases used these names, which must stay importable.
conflict = build_conflict_error
ends_with_update = update_completes_deletion
invalid = build_invalid_error
resource = format_resource_name
unix = parse_timestamp_to_unix_s
wipe = remove_server_set_metadata
