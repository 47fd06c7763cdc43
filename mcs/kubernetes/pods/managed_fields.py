"""Reads `managedFields` to find which of a pod's values users or controllers set.

The API server records the fields of a request before its admission plugins and webhooks run. Fields
that admission added are therefore absent from `managedFields`.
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
    """The fields of a pod that users and controllers set, without those that admission added.

    Attributes:
        spec: The `managedFields` trees of all field managers for the pod's spec, merged into one,
            such as `{"f:containers": …}`. It is empty if the pod has no such trees.
        author_keys: The label and annotation keys, such as `f:app`, that the pod's author set, or
            None if `spec` is empty. Any field manager of `spec.containers` counts as an author.
    """

    spec: Json
    author_keys: set[str] | None


def decode_written_fields(managed_fields: bytes | Raw) -> WrittenFields:
    """Decode a pod's `managedFields`, and return the fields that users and controllers set.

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
    """Return the part of the `managedFields` tree `written` that describes one container.

    The result is empty for a container that a webhook injected.
    """
    return get_dict(get_dict(written, f"f:{kind}"), format_item_key(container.get("name")))


def format_item_key(name: object) -> str:
    """Return the `managedFields` key of a named list item, such as `k:{"name":"main"}`."""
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
