"""Patches that apply the changes of a proxy to its delegate.

Kubernetes allows few changes to an existing pod (`ValidatePodUpdate` in
k8s.io/kubernetes/pkg/apis/core/validation): metadata, images, additional tolerations,
`activeDeadlineSeconds` and the status. The delegate has a `CopiedValueDigests` of the values that
it has received. Each value is therefore copied only once, and later changes by clients in the
target are preserved.

The spec and the status are patched first, and the metadata in a separate request. An admission
policy that refuses a new image then does not block a new annotation. Each patch has the delegate's
resourceVersion as a precondition, because the record is replaced as a whole.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import cast

import msgspec

from mcs.kubernetes.json_data import Json, get_list
from mcs.kubernetes.kinds import Condition, Pod, TolerationSpec
from mcs.kubernetes.pods.mirror_record import (
    DEADLINE_KEY,
    IMAGE_PREFIX,
    LABEL_PREFIX,
    CopiedValueDigests,
    list_images,
    make_condition_key,
    serialize_condition,
)
from mcs.names import Keys


def build_delegate_spec_patch(pod: Pod, desired_manifest: Json, keys: Keys) -> Json | None:
    """Return a strategic merge patch that gives a delegate the spec of `desired_manifest`.

    Return None if the spec is up to date.
    """
    copied, spec = (
        CopiedValueDigests(pod.metadata.annotations, keys),
        cast(Json, desired_manifest["spec"]),
    )
    patch: dict[str, object] = {}
    for kind, name, image in list_images(spec):
        if not copied.was_copied(IMAGE_PREFIX + name, image):
            cast(list[Json], patch.setdefault(kind, [])).append({"name": name, "image": image})
    deadline_s = spec.get("activeDeadlineSeconds")
    if deadline_s is not None and not copied.was_copied(DEADLINE_KEY, str(deadline_s)):
        patch["activeDeadlineSeconds"] = deadline_s
    present = pod.spec.tolerations or ()
    declared = msgspec.convert(get_list(spec, "tolerations"), tuple[TolerationSpec, ...])
    if not {*declared} <= {*present}:
        # A toleration of the proxy can differ from a toleration of the delegate only in
        # `tolerationSeconds`. If the delegate had both, Kubernetes would apply the shorter time.
        # Replace the delegate's old toleration instead of adding a second one.
        without_limits = {_remove_time_limit(toleration) for toleration in declared}
        others = [
            toleration
            for toleration in present
            if _remove_time_limit(toleration) not in without_limits
        ]
        patch["tolerations"] = msgspec.to_builtins([*others, *declared])
    return {**_build_base_patch(pod, {}), "spec": patch} if patch else None


def build_delegate_conditions_patch(
    pod: Pod, gate_conditions: Sequence[Condition], keys: Keys, *, at: str
) -> Json | None:
    """Return a `pods/status` patch that copies readiness gate conditions to a delegate.

    Args:
        pod: The delegate.
        gate_conditions: The readiness gate conditions that were set on the proxy.
        keys: The annotation and label keys of mcs.
        at: The current time in RFC 3339 format.

    Returns:
        The patch, or None if the conditions are up to date.
    """
    copied = CopiedValueDigests(pod.metadata.annotations, keys)
    conditions: list[Json] = []
    for item in gate_conditions:
        key, value = make_condition_key(item.type), serialize_condition(item)
        if not copied.was_copied(key, value):
            copied.set(key, value)
            fields = cast(Json, msgspec.to_builtins(item))
            conditions.append({"reason": None, "message": None, **fields, "lastTransitionTime": at})
    types = {item.type for item in gate_conditions}
    for item in pod.status.conditions or ():
        key = make_condition_key(item.type)
        if item.type not in types and copied.was_copied(key, serialize_condition(item)):
            copied.set(key, None)
            conditions.append({"type": item.type, "$patch": "delete"})
    if not conditions:
        return None
    return {
        **_build_base_patch(pod, {keys.mirrored_digests_annotation: copied.annotation_value}),
        "status": {"conditions": conditions},
    }


def build_delegate_metadata_patch(
    pod: Pod, desired_manifest: Json, keys: Keys, *, digest: str
) -> Json:
    """Return a strategic merge patch that gives a delegate the desired labels and annotations.

    The patch also stores `digest`, the digest of the user's pod. It does not remove values that a
    client in the target has overwritten.
    """
    metadata, copied = (
        _get_metadata(desired_manifest),
        CopiedValueDigests(pod.metadata.annotations, keys),
    )
    annotations = _diff_values(pod.metadata.annotations or {}, metadata["annotations"], copied, "")
    current_labels = pod.metadata.labels or {}
    labels = _diff_values(current_labels, metadata["labels"], copied, LABEL_PREFIX)
    record = CopiedValueDigests(metadata["annotations"], keys)
    for item in pod.status.conditions or ():
        if copied.was_copied(make_condition_key(item.type), serialize_condition(item)):
            record.set(make_condition_key(item.type), serialize_condition(item))
    return _build_base_patch(
        pod,
        annotations
        | {
            keys.manifest_digest_annotation: digest,
            keys.mirrored_digests_annotation: record.annotation_value,
        },
        labels,
    )


def _diff_values(
    current: Mapping[str, str],
    wanted: Mapping[str, str],
    copied: CopiedValueDigests,
    key_prefix: str,
) -> dict[str, str | None]:
    """Return the labels or annotations to patch on a delegate, with None for each key to remove.

    `key_prefix` is the prefix that these keys have in `copied`.
    """
    new = {
        key: value
        for key, value in wanted.items()
        if not copied.was_copied(key_prefix + key, value)
    }
    gone = [
        key
        for key in current
        if key not in wanted and copied.was_copied(key_prefix + key, current[key])
    ]
    return {**new, **dict.fromkeys(gone)}


def _build_base_patch(
    pod: Pod, annotations: dict[str, str | None], labels: dict[str, str | None] | None = None
) -> Json:
    metadata: Json = {
        "uid": pod.metadata.uid,
        "resourceVersion": pod.metadata.resource_version,
    }
    if annotations:
        metadata["annotations"] = annotations
    if labels:
        metadata["labels"] = labels
    return {"metadata": metadata}


def _get_metadata(delegate: Json) -> dict[str, dict[str, str]]:
    return cast(dict[str, dict[str, str]], delegate["metadata"])


def _remove_time_limit(toleration: TolerationSpec) -> TolerationSpec:
    return msgspec.structs.replace(toleration, toleration_seconds=None)
