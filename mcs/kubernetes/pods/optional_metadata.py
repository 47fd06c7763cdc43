"""Splitting of a pod patch, so that a refused label or annotation blocks nothing else.

Each resulting patch keeps the pod's record of copied values correct (see `mirror_record`).
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final, NamedTuple, cast

from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.mirror_record import LABEL_PREFIX, CopiedValueDigests
from mcs.names import Keys

ANNOTATIONS: Final = "annotations"
_FIELDS: Final = (ANNOTATIONS, "labels")


class MetadataKey(NamedTuple):
    """The key of a label or an annotation. `field` is `labels` or `annotations`."""

    field: str
    name: str

    @property
    def record_key(self) -> str:
        """The key of this label or annotation in a `CopiedValueDigests`."""
        return self.name if self.field == ANNOTATIONS else LABEL_PREFIX + self.name


def list_optional_keys(patch: Json, keys: Keys) -> list[MetadataKey]:
    """Return the keys of the values that a patch copies between a proxy and its delegate."""
    return [
        MetadataKey(field, name)
        for field in _FIELDS
        for name in get_dict(get_dict(patch, "metadata"), field)
        if not keys.is_mcs_key(name) or name == keys.delegate_ips_annotation
    ]


def build_single_key_patch(pod: Pod, patch: Json, key: MetadataKey, keys: Keys) -> Json:
    """Return a patch that changes only one of the labels or annotations that `patch` changes."""
    metadata = get_dict(patch, "metadata")
    record = CopiedValueDigests(pod.metadata.annotations, keys)
    record.restore(key.record_key, _read_patched_record(pod, patch, keys))
    fields: dict[str, Json] = {ANNOTATIONS: _build_record_change(pod, record, keys)}
    fields.setdefault(key.field, {})[key.name] = get_dict(metadata, key.field)[key.name]
    return {"metadata": {**_build_preconditions(pod, metadata), **fields}}


def omit_keys(pod: Pod, patch: Json, omitted: Collection[MetadataKey], keys: Keys) -> Json:
    """Return a patch for the current version of `pod` that leaves the `omitted` keys unchanged."""
    metadata = dict(get_dict(patch, "metadata"))
    stored = CopiedValueDigests(pod.metadata.annotations, keys)
    record = _read_patched_record(pod, patch, keys)
    for key in omitted:
        record.restore(key.record_key, stored)
    annotations = dict(get_dict(metadata, ANNOTATIONS))
    annotations.pop(keys.mirrored_digests_annotation, None)
    metadata[ANNOTATIONS] = annotations | _build_record_change(pod, record, keys)
    for field in _FIELDS:
        values = cast(Json, metadata.pop(field, {}))
        if kept := {name: values[name] for name in values if (field, name) not in omitted}:
            metadata[field] = kept
    return {**patch, "metadata": metadata | _build_preconditions(pod, metadata)}


def _read_patched_record(pod: Pod, patch: Json, keys: Keys) -> CopiedValueDigests:
    """Return the record that a pod would have after a patch."""
    key = keys.mirrored_digests_annotation
    stored = (pod.metadata.annotations or {}).get(key)
    text = get_dict(get_dict(patch, "metadata"), ANNOTATIONS).get(key, stored)
    return CopiedValueDigests({key: str(text or "")}, keys)


def _build_record_change(pod: Pod, record: CopiedValueDigests, keys: Keys) -> Json:
    key, text = keys.mirrored_digests_annotation, record.annotation_value
    return {} if (pod.metadata.annotations or {}).get(key, "") == text else {key: text or None}


def _build_preconditions(pod: Pod, metadata: Json) -> Json:
    """Return the preconditions in a patch's metadata, with the current values of the pod."""
    current = {"uid": pod.metadata.uid, "resourceVersion": pod.metadata.resource_version}
    return {name: value for name, value in current.items() if name in metadata}
