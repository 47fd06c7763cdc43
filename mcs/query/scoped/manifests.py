"""Packs the manifest that `mcs ask` sends to the query server, and validates it on arrival."""

from __future__ import annotations

import zlib
from collections.abc import Container, Iterator, Sequence
from typing import Final

import msgspec

from mcs.errors import BadManifest
from mcs.kubernetes.json_data import Json
from mcs.planning.workloads.discovery import ManifestContents
from mcs.planning.workloads.documents import parse_objects
from mcs.planning.workloads.manifest_objects import ManifestObject
from mcs.query.scoped.messages import MAX_MANIFEST_BYTES, decode_compressed_json
from mcs.runtime.control.queries import MAX_BODY_BYTES

# Leave 100 KiB of the query's body for the arguments other than the manifest.
_MAX_COMPRESSED_BYTES: Final = MAX_BODY_BYTES - 100 * 1024
_ARGO_GROUP: Final = "argoproj.io"


def pack_manifest(documents: Sequence[object], default_namespace: str) -> bytes:
    """Compress the objects of a manifest for the query server, without the data of Secrets.

    The query passes through the API server, whose audit log and admission webhooks can see it.
    The data of ConfigMaps is therefore removed too, except for the keys that the dry run needs.

    Raises:
        BadManifest: A document is not a Kubernetes object, or the manifest is too large.
    """
    objects = parse_objects(documents, default_namespace)
    # Only Argo Workflows can read values that affect scheduling from a ConfigMap, so keep only the
    # ConfigMap keys that a workflow refers to.
    workflows = [each.data for each in objects if each.group == _ARGO_GROUP]
    used_keys = set(_find_config_map_keys(workflows))
    encoded = msgspec.json.encode([_remove_private_data(each, used_keys) for each in objects])
    if len(encoded) <= MAX_MANIFEST_BYTES:
        compressed = zlib.compress(encoded)
        if len(compressed) <= _MAX_COMPRESSED_BYTES:
            return compressed
    raise BadManifest(
        f"the manifest is too large to send through the API server, because the limit is "
        f"{MAX_MANIFEST_BYTES >> 20} MiB, or {_MAX_COMPRESSED_BYTES >> 10} KiB after compression: "
        "pass fewer objects"
    )


def unpack_manifest(data: bytes) -> list[object]:
    """Return the objects that `pack_manifest` compressed.

    Raises:
        BadManifest: The data is damaged or too large.
    """
    try:
        return decode_compressed_json(data, list[object], MAX_MANIFEST_BYTES)
    except ValueError as error:
        raise BadManifest(f"the query server cannot read the manifest: {error}") from error


def refuse_pods_in_other_namespaces(contents: ManifestContents, namespace: str) -> None:
    """Raise `BadManifest` if a manifest creates pods outside a namespace."""
    for template in contents.templates:
        if template.namespace != namespace:
            raise BadManifest(
                f"{template.name} is in namespace {template.namespace}, but the query is limited "
                f"to namespace {namespace}: check each namespace separately"
            )


def _find_config_map_keys(value: object) -> Iterator[tuple[str, str]]:
    """Yield the name and the key of each `configMapKeyRef` in a part of a workflow."""
    if isinstance(value, dict):
        if isinstance(reference := value.get("configMapKeyRef"), dict):
            yield str(reference.get("name")), str(reference.get("key"))
        value = list(value.values())
    for child in value if isinstance(value, list) else ():
        yield from _find_config_map_keys(child)


def _remove_private_data(item: ManifestObject, used_keys: Container[tuple[str, str]]) -> Json:
    if item.kind not in {"Secret", "ConfigMap"}:
        return item.data
    # Drop the annotations as well as the data, because `kubectl apply` copies the whole object into
    # the annotation `last-applied-configuration`.
    names = ("name", "generateName", "namespace")
    metadata = {key: item.metadata.get_text(key) for key in names if item.metadata.has(key)}
    reduced: Json = {"apiVersion": item.api_version, "kind": item.kind, "metadata": metadata}
    if item.kind == "ConfigMap":
        data = item.get_object("data").data
        reduced["data"] = {key: data[key] for key in data if (item.name, key) in used_keys}
    return reduced
