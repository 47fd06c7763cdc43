"""Copies of ConfigMaps, Secrets and claim templates for delegates in another cluster.

A copy has a different name than its original. It therefore never replaces an object of the target,
a delegate never reads such an object by mistake, and copies from two sources never collide. The
name is derived from the source and the original name, so a delegate's manifest can refer to copies
that do not exist yet.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping
from copy import deepcopy
from functools import lru_cache
from typing import Final, cast

import msgspec

from mcs.events.constraints import Dependency
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import LAST_APPLIED, Kind, ManagedMetadata, Metadata, MetadataOnlyObject
from mcs.kubernetes.objects.dependencies import (
    CLAIM_TEMPLATE,
    CONFIG_MAP,
    COPIED_KINDS,
    SECRET,
    find_object_references,
    list_pod_dependencies,
)
from mcs.kubernetes.objects.devices import DEVICE_API
from mcs.kubernetes.objects.takeover import find_other_field_managers, is_adopted_by_other_owner
from mcs.names import EXCLUDE_FROM_BACKUP, MAX_POD_NAME, Keys

COPY_KINDS_BY_NAME: Final[Mapping[str, Kind[MetadataOnlyObject]]] = {
    CONFIG_MAP: Kind(MetadataOnlyObject, CONFIG_MAP, "configmaps"),
    SECRET: Kind(MetadataOnlyObject, SECRET, "secrets"),
    CLAIM_TEMPLATE: Kind(
        MetadataOnlyObject, CLAIM_TEMPLATE, "resourceclaimtemplates", api=DEVICE_API
    ),
}
TOKEN_SECRET_TYPE: Final = "kubernetes.io/service-account-token"  # noqa: S105 # the type of a Secret
_CONTENT_FIELDS: Final = ("type", "immutable", "data", "binaryData", "spec")
_DIGEST_LENGTH: Final = 16
_INVALID_NAME_CHARACTER: Final = re.compile(r"[^a-z0-9.-]")


def redirect_spec_to_copied_objects(spec: Json, source: str) -> tuple[Json, tuple[Dependency, ...]]:
    """Rename the objects in a pod spec to their copies, and return the spec and objects to copy."""
    copied = tuple(
        dict.fromkeys(item for item in list_pod_dependencies(spec) if item.kind in COPIED_KINDS)
    )
    if copied:
        spec = deepcopy(spec)
        for parent, field, dependency in [*find_object_references(spec)]:
            if dependency.kind in COPIED_KINDS:
                parent[field] = make_copy_name(source, dependency.name)
    return spec, copied


# Thousands of pods refer to the same few objects.
@lru_cache(maxsize=4096)
def make_copy_name(source: str, name: str) -> str:
    """Return the name of an object's copy: `<source>-<name>-<digest>`, at most 253 characters."""
    digest = hashlib.sha256(f"{source}/{name}".encode()).hexdigest()[:_DIGEST_LENGTH]
    plain = _INVALID_NAME_CHARACTER.sub("-", f"{source}-{name}")
    return f"{plain[: MAX_POD_NAME - _DIGEST_LENGTH - 1].rstrip('-.')}-{digest}"


def encode_copies_annotation(dependencies: tuple[Dependency, ...]) -> str:
    """Encode a list of copied objects, such as Secrets, as the value of a delegate's annotation."""
    return msgspec.json.encode(dependencies).decode()


@lru_cache(maxsize=1024)
def decode_copies_annotation(annotation: str) -> tuple[Dependency, ...] | None:
    """Decode the list of copied objects in a delegate's annotation, or return None if invalid."""
    if not annotation:
        return ()
    try:
        return msgspec.json.decode(annotation, type=tuple[Dependency, ...])
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return None


def restore_names_of_copied_objects(
    text: str, annotations: Mapping[str, str], labels: Mapping[str, str], keys: Keys
) -> str:
    """Replace the names of copied objects with their original names in a delegate's JSON status.

    `annotations` and `labels` are those of the delegate.
    """
    source = labels.get(keys.source_label, "")
    used = decode_copies_annotation(annotations.get(keys.copies_annotation, "")) or ()
    names = {make_copy_name(source, item.name): item for item in used}

    def restore(match: re.Match[str]) -> str:
        dependency = names.get(match[0])
        return msgspec.json.encode(dependency.name).decode()[1:-1] if dependency else match[0]

    return re.sub(rf"{re.escape(source)}-[-a-z0-9.]*[a-z0-9]", restore, text)


def extract_copy_content(object: Json) -> Json:
    """Return the fields of a source object, such as a Secret's `data`, that are copied to targets.

    Labels and annotations are not copied, because one annotation contains the manifest that kubectl
    last applied.
    """
    return {key: object[key] for key in _CONTENT_FIELDS if object.get(key) is not None}


def build_copy_manifest(content: Json, keys: Keys, *, source: str, name: str) -> Json:
    """Build the manifest for the copy of the object `name` from the cluster `source`."""
    metadata = {
        "name": make_copy_name(source, name),
        "labels": {keys.source_label: source, **EXCLUDE_FROM_BACKUP},
        "annotations": {keys.copy_of_annotation: name},
    }
    return {**content, "metadata": metadata}


def build_copy_patch(manifest: Json, existing: Metadata) -> Json:
    """Return a strategic merge patch that gives a copy the content of `manifest`.

    The patch fails with a conflict if the copy has changed since `existing` was read.
    """
    preconditions = {"uid": existing.uid, "resourceVersion": existing.resource_version}
    metadata = cast(Json, manifest["metadata"])
    maps: Json = {
        key: {**cast(Json, manifest.get(key) or {}), "$patch": "replace"}
        for key in ("data", "binaryData")
        if key in manifest
    }
    gone = {key: None for key in ("data", "binaryData", "immutable") if key not in manifest}
    return {**manifest, **maps, **gone, "metadata": {**metadata, **preconditions}}


def is_copy(metadata: ManagedMetadata, keys: Keys, *, source: str, name: str) -> bool:
    """Return whether an object is the copy of object `name` of cluster `source`.

    A copy belongs to the target once another client has applied a manifest over it or adopted it.
    A plain edit does not count and is reverted: unlike a Service, this copy has a name that the
    target has no reason to use for itself.
    """
    annotations = metadata.annotations or {}
    return (
        (metadata.labels or {}).get(keys.source_label) == source
        and annotations.get(keys.copy_of_annotation) == name
        and LAST_APPLIED not in annotations
        and not is_adopted_by_other_owner(metadata)
        and not any(writer.operation == "Apply" for writer in find_other_field_managers(metadata))
    )
