"""Copies of ConfigMaps, Secrets and claim templates, which a delegate in another cluster uses.

A copy has a name of its own, so that it neither replaces nor reads an object of the target, and
copies of two sources never meet. The name follows from the source, so a delegate's manifest can
name copies that do not exist yet.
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
from mcs.kubernetes.kinds import LAST_APPLIED, Kind, ManagedMetadata, Metadata, Unread
from mcs.kubernetes.objects.dependencies import (
    CLAIM_TEMPLATE,
    CONFIG_MAP,
    COPIED,
    SECRET,
    dependencies,
    references,
)
from mcs.kubernetes.objects.devices import DEVICE_API
from mcs.kubernetes.objects.takeover import find_other_writers, is_adopted
from mcs.names import MAX_POD_NAME, Keys

KINDS: Final[Mapping[str, Kind[Unread]]] = {
    CONFIG_MAP: Kind(Unread, CONFIG_MAP, "configmaps"),
    SECRET: Kind(Unread, SECRET, "secrets"),
    CLAIM_TEMPLATE: Kind(Unread, CLAIM_TEMPLATE, "resourceclaimtemplates", api=DEVICE_API),
}
TOKEN_TYPE: Final = "kubernetes.io/service-account-token"  # noqa: S105 # the type of a Secret
_CONTENT: Final = ("type", "immutable", "data", "binaryData", "spec")
_HASH: Final = 16
_NO_NAME: Final = re.compile(r"[^a-z0-9.-]")


def with_copies(spec: Json, source: str) -> tuple[Json, tuple[Dependency, ...]]:
    """A pod spec that names copies of the objects of ``source``, and these objects."""
    copied = tuple(dict.fromkeys(each for each in dependencies(spec) if each.kind in COPIED))
    if copied:
        spec = deepcopy(spec)
        for place, field, named in [*references(spec)]:
            if named.kind in COPIED:
                place[field] = copy_name(source, named.name)
    return spec, copied


@lru_cache(maxsize=4096)  # thousands of pods name the same few objects
def copy_name(source: str, name: str) -> str:
    """The name of the copy of an object: ``<source>-<name>-<digest>``, cut to 253 characters."""
    digest = hashlib.sha256(f"{source}/{name}".encode()).hexdigest()[:_HASH]
    plain = _NO_NAME.sub("-", f"{source}-{name}")
    return f"{plain[: MAX_POD_NAME - _HASH - 1].rstrip('-.')}-{digest}"


def encoded(copied: tuple[Dependency, ...]) -> str:
    """The value of a delegate's annotation that lists the objects whose copies it uses."""
    return msgspec.json.encode(copied).decode()


@lru_cache(maxsize=1024)
def decoded(annotation: str) -> tuple[Dependency, ...] | None:
    """The opposite of ``encoded``; nothing for an empty text, None for what cannot be read."""
    if not annotation:
        return ()
    try:
        return msgspec.json.decode(annotation, type=tuple[Dependency, ...])
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return None


def name_originals(
    text: str, annotations: Mapping[str, str], labels: Mapping[str, str], keys: Keys
) -> str:
    """JSON text about a delegate, with the names of the objects in the place of their copies'."""
    source = labels.get(keys.source, "")
    used = decoded(annotations.get(keys.copies, "")) or ()
    names = {copy_name(source, each.name): each for each in used}

    def original(found: re.Match[str]) -> str:
        named = names.get(found[0])
        return msgspec.json.encode(named.name).decode()[1:-1] if named else found[0]

    return re.sub(rf"{re.escape(source)}-[-a-z0-9.]*[a-z0-9]", original, text)


def content(object: Json) -> Json:
    """What a copy has of an object. Labels and annotations stay at home: one of them holds what
    kubectl last applied.
    """
    return {key: object[key] for key in _CONTENT if object.get(key) is not None}


def copy_manifest(content: Json, keys: Keys, *, source: str, name: str) -> Json:
    """The copy of object ``name`` of cluster ``source``."""
    metadata = {
        "name": copy_name(source, name),
        "labels": {keys.source: source},
        "annotations": {keys.copy_of: name},
    }
    return {**content, "metadata": metadata}


def copy_patch(manifest: Json, present: Metadata) -> Json:
    """Return a strategic merge patch that gives a copy the content of ``manifest``.

    The patch fails with a conflict if the copy has changed since ``present`` was read.
    """
    preconditions = {"uid": present.uid, "resourceVersion": present.resource_version}
    metadata = cast(Json, manifest["metadata"])
    maps: Json = {
        key: {**cast(Json, manifest.get(key) or {}), "$patch": "replace"}
        for key in ("data", "binaryData")
        if key in manifest
    }
    gone = {key: None for key in ("data", "binaryData", "immutable") if key not in manifest}
    return {**manifest, **maps, **gone, "metadata": {**metadata, **preconditions}}


def is_copy(metadata: ManagedMetadata, keys: Keys, *, source: str, name: str) -> bool:
    """Return whether an object is the copy of object ``name`` of cluster ``source``.

    A copy belongs to the target once another client has applied a manifest over it or adopted it.
    A plain edit does not count and is reverted: unlike a Service, this copy has a name that the
    target has no reason to use for itself.
    """
    annotations = metadata.annotations or {}
    return (
        (metadata.labels or {}).get(keys.source) == source
        and annotations.get(keys.copy_of) == name
        and LAST_APPLIED not in annotations
        and not is_adopted(metadata)
        and not any(writer.operation == "Apply" for writer in find_other_writers(metadata))
    )
