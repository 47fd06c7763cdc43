"""Splits a pod patch, so that the rest applies if admission refuses a label or annotation.

mcs keeps digests of the values that it has copied between a proxy and its delegate in an annotation
(see `mirror_record`). Each partial patch updates only the digests of the values that it writes.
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
        """The key under which `CopiedValueDigests` tracks this label or annotation."""
        return self.name if self.field == ANNOTATIONS else LABEL_PREFIX + self.name


def list_optional_keys(patch: Json, keys: Keys) -> list[MetadataKey]:
    """Return the labels and annotations in a pod patch that mcs can skip if they are refused.

    These are the keys that mcs only copies between a proxy and its delegate, such as a user's label
    `app`. The keys of mcs itself are required, except for the annotation with the delegate's IPs.
    """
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
    """Return a copy of a pod patch without its changes to the `omitted` labels and annotations.

    The new patch does not mark the omitted values as copied, so mcs can try them again later. Any
    `uid` or `resourceVersion` precondition is updated to match `pod`.
    """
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
    """Return the digests that the pod's `mirrored` annotation would contain after a patch.

    mcs uses these digests to track which values it has copied between a proxy and its delegate.
    """
    key = keys.mirrored_digests_annotation
    stored = (pod.metadata.annotations or {}).get(key)
    text = get_dict(get_dict(patch, "metadata"), ANNOTATIONS).get(key, stored)
    return CopiedValueDigests({key: str(text or "")}, keys)


def _build_record_change(pod: Pod, record: CopiedValueDigests, keys: Keys) -> Json:
    key, text = keys.mirrored_digests_annotation, record.annotation_value
    return {} if (pod.metadata.annotations or {}).get(key, "") == text else {key: text or None}


def _build_preconditions(pod: Pod, metadata: Json) -> Json:
    """Return the pod's current `uid` and `resourceVersion`, for use as patch preconditions.

    Each field is included only if `metadata`, from the original patch, contains it.
    """
    current = {"uid": pod.metadata.uid, "resourceVersion": pod.metadata.resource_version}
    return {name: value for name, value in current.items() if name in metadata}
