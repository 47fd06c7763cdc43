"""Patches that apply the changes of a proxy to its delegate.

Kubernetes allows few changes to an existing pod (`ValidatePodUpdate` and `ValidatePodResize` in
k8s.io/kubernetes/pkg/apis/core/validation): metadata, images, additional tolerations,
`activeDeadlineSeconds`, resources, the status and ephemeral containers (see `debug_containers`).
The delegate has a `CopiedValueDigests` of the values that it has received. Each value is therefore
copied only once, and later changes by clients in the target are preserved.

Each kind of change has its own request, and the metadata is patched last. An admission policy that
refuses a new image then does not block a new deadline or annotation. Each patch has the delegate's
resourceVersion as a precondition, because the record is replaced as a whole.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple, cast

import msgspec

from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import Condition, Pod, ResourceRequirements, TolerationSpec
from mcs.kubernetes.pods.mirror_record import (
    DEADLINE_KEY,
    IMAGE_PREFIX,
    LABEL_PREFIX,
    RESOURCES_PREFIX,
    CopiedValueDigests,
    list_images,
    list_resources,
    make_condition_key,
    serialize_condition,
    serialize_resources,
)
from mcs.kubernetes.pods.platform_keys import is_platform_key
from mcs.kubernetes.pods.refused_changes import RefusedChanges, encode_refused_changes
from mcs.names import Keys

RESIZE_SUBRESOURCE: Final = "resize"


class SpecChange(NamedTuple):
    """A change to a delegate's spec that the API server accepts or refuses as a whole.

    Attributes:
        spec: The `spec` of a strategic merge patch.
        record_keys: The keys of the changed values in the delegate's `CopiedValueDigests`.
    """

    spec: Json
    record_keys: tuple[str, ...] = ()


def list_spec_changes(pod: Pod, desired_manifest: Json, keys: Keys) -> list[SpecChange]:
    """Return the changes to the images, the deadline and the tolerations that a delegate lacks."""
    copied = CopiedValueDigests(pod.metadata.annotations, keys)
    spec = get_dict(desired_manifest, "spec")
    changes = []
    images: dict[str, list[Json]] = {}
    for kind, name, image in list_images(spec):
        if not copied.was_copied(IMAGE_PREFIX + name, image):
            images.setdefault(kind, []).append({"name": name, "image": image})
    if images:
        changed = (f"{IMAGE_PREFIX}{item['name']}" for items in images.values() for item in items)
        changes.append(SpecChange({**images}, tuple(changed)))
    deadline_s = spec.get("activeDeadlineSeconds")
    if deadline_s is not None and not copied.was_copied(DEADLINE_KEY, str(deadline_s)):
        changes.append(SpecChange({"activeDeadlineSeconds": deadline_s}, (DEADLINE_KEY,)))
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
        changes.append(SpecChange({"tolerations": msgspec.to_builtins([*others, *declared])}))
    return changes


def find_resize(pod: Pod, desired_manifest: Json, keys: Keys) -> SpecChange | None:
    """Return the change for `pods/resize` that a delegate needs, or None if it needs no resize."""
    copied = CopiedValueDigests(pod.metadata.annotations, keys)
    spec = get_dict(desired_manifest, "spec")
    containers = (*pod.spec.containers, *(pod.spec.init_containers or ()))
    current = {"": pod.spec.resources} | {item.name: item.resources for item in containers}
    patch: Json = {}
    record_keys = []
    for kind, name, resources in list_resources(spec):
        if copied.was_copied(RESOURCES_PREFIX + name, serialize_resources(resources)):
            continue
        # The record of a delegate that an older version created has no entry for resources.
        if _has_amounts(current.get(name) or ResourceRequirements(), resources):
            continue
        record_keys.append(RESOURCES_PREFIX + name)
        if not kind:
            patch["resources"] = resources
            continue
        container = next(item for item in get_list(spec, kind) if item.get("name") == name)
        fields = ("name", "resources", "resizePolicy")
        resized = {field: container[field] for field in fields if field in container}
        patch[kind] = [*get_list(patch, kind), resized]
    return SpecChange(patch, tuple(record_keys)) if patch else None


def _has_amounts(current: ResourceRequirements, wanted: Json) -> bool:
    """Return whether `current` contains all requests and limits in `wanted`."""
    return (
        get_dict(wanted, "requests").items() <= (current.requests or {}).items()
        and get_dict(wanted, "limits").items() <= (current.limits or {}).items()
    )


def build_delegate_spec_patch(pod: Pod, change: SpecChange) -> Json:
    """Return the strategic merge patch that applies a change to a delegate."""
    return {**_build_base_patch(pod, {}), "spec": change.spec}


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
    pod: Pod,
    desired_manifest: Json,
    keys: Keys,
    *,
    digest: str,
    unapplied: Iterable[SpecChange] = (),
    refused: RefusedChanges | None = None,
) -> Json:
    """Return a strategic merge patch that gives a delegate the desired labels and annotations.

    The patch does not remove values that a client in the target has overwritten.

    Args:
        pod: The delegate.
        desired_manifest: The delegate as it would be created from the user's current pod.
        keys: The annotation and label keys of mcs.
        digest: The digest of the user's pod, which marks the delegate as up to date.
        unapplied: The changes that the target refused. The next update tries them again.
        refused: The refusals that the proxy's status should show.
    """
    metadata, copied = (
        _get_metadata(desired_manifest),
        CopiedValueDigests(pod.metadata.annotations, keys),
    )
    annotations = _diff_values(pod.metadata.annotations or {}, metadata["annotations"], copied, "")
    # A delegate of an older version reads its file of labels from this annotation.
    annotations.pop(keys.proxy_labels_annotation, None)
    refusals = encode_refused_changes(refused or RefusedChanges())
    if refusals != (pod.metadata.annotations or {}).get(keys.refused_changes_annotation, ""):
        annotations[keys.refused_changes_annotation] = refusals or None
    current_labels = pod.metadata.labels or {}
    labels = _diff_values(current_labels, metadata["labels"], copied, LABEL_PREFIX)
    record = CopiedValueDigests(metadata["annotations"], keys)
    for item in pod.status.conditions or ():
        if copied.was_copied(make_condition_key(item.type), serialize_condition(item)):
            record.set(make_condition_key(item.type), serialize_condition(item))
    for change in unapplied:
        for key in change.record_keys:
            record.restore(key, copied)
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
    # Never remove a platform's keys. Older sources copied these keys to the delegate, which may
    # still depend on them.
    gone = [
        key
        for key in current
        if key not in wanted
        and not is_platform_key(key)
        and copied.was_copied(key_prefix + key, current[key])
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
