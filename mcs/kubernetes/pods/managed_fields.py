"""Reads a pod's `managedFields` to determine whether a client or admission set a value.

The API server records the fields of a request before its admission plugins and webhooks run.
"""

from __future__ import annotations

from typing import Final, NamedTuple, cast

import msgspec

from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import NOTHING, Raw
from mcs.names import PROXY_UID


class _MetadataFields(msgspec.Struct):
    labels: Json = msgspec.field(name="f:labels", default_factory=dict)
    annotations: Json = msgspec.field(name="f:annotations", default_factory=dict)


class _Fields(msgspec.Struct):
    metadata: _MetadataFields = msgspec.field(name="f:metadata", default_factory=_MetadataFields)
    spec: Raw = msgspec.field(name="f:spec", default=NOTHING)


class _Managed(msgspec.Struct):
    subresource: str = ""
    fields: _Fields = msgspec.field(name="fieldsV1", default_factory=_Fields)


_managed: Final = msgspec.json.Decoder(list[_Managed] | None)
_trees: Final = msgspec.json.Decoder(Json | None)


class WrittenFields(NamedTuple):
    """The fields of a pod that clients wrote, in the format of `managedFields`.

    Attributes:
        spec: The fields of the spec that any client wrote. It is empty if they are unknown.
        author_keys: The labels and annotations of the clients that wrote the containers, or None if
            they are unknown.
    """

    spec: Json
    author_keys: set[str] | None


def decode_written_fields(managed_fields: bytes | Raw) -> WrittenFields:
    """Return the fields of a pod that clients wrote.

    Raises:
        msgspec.DecodeError: The JSON is not a valid list of `managedFields`.
    """
    spec: Json = {}
    author_keys: set[str] = set()
    for entry in _managed.decode(managed_fields) or ():
        fields = _trees.decode(entry.fields.spec) or {}
        if "f:containers" in fields:
            author_keys.update(entry.fields.metadata.labels, entry.fields.metadata.annotations)
        _merge_fields(spec, fields)
    return WrittenFields(spec, author_keys if spec else None)


def list_client_annotations(managed_fields: bytes | Raw) -> tuple[str, ...] | None:
    """Return the annotations that users and controllers set on a delegate, or None if unknown.

    The result omits the annotations that admission added or changed while mcs wrote the delegate.
    It also omits those that were written through `pods/status`, as network plugins on nodes do.
    """
    entries = _managed.decode(managed_fields)
    if not entries:
        return None
    return tuple(
        key.removeprefix("f:")
        for entry in entries
        if not entry.subresource
        and not any(label.endswith(f"/{PROXY_UID}") for label in entry.fields.metadata.labels)
        for key in entry.fields.metadata.annotations
    )


def get_container_fields(written: Json, kind: str, container: Json) -> Json:
    """Return the fields of a container that clients wrote. An injected container has none."""
    return get_dict(get_dict(written, f"f:{kind}"), format_item_key(container.get("name")))


def format_item_key(name: object) -> str:
    """Return the key under which `managedFields` lists the item of a list with this name."""
    return f"k:{msgspec.json.encode({'name': name}).decode()}"


def _merge_fields(written: Json, other: Json) -> None:
    """Merge one client's `managedFields` tree, `other`, into the combined tree `written`.

    Hundreds of clients can apply the same pod, so one merged set keeps later lookups cheap.
    """
    if not written:
        written.update(other)
        return
    for key, children in other.items():
        _merge_fields(cast(Json, written.setdefault(key, {})), cast(Json, children))
