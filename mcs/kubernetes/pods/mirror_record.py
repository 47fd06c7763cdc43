"""The annotation that records which values mcs has copied between a proxy and its delegate.

A proxy and its delegate mirror each other's annotations and readiness gate conditions. The record
distinguishes a copied value from a value that another client set. As a result, no value is copied
back, and no value is copied a second time over a later change.

The record is an annotation with a short digest of each key and value. It serves the same purpose as
kubectl's `last-applied-configuration`.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator, Mapping
from typing import Final, cast

import msgspec
from msgspec.structs import replace

from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import Condition, Pod
from mcs.names import Keys

# These prefixes and keys identify copied values that are not annotations. Each contains a space, so
# it cannot collide with an annotation key. Their digests are stored on existing pods, so their
# spelling must not change.
LABEL_PREFIX: Final = "label "
IMAGE_PREFIX: Final = "image "
RESOURCES_PREFIX: Final = "resources "
DEADLINE_KEY: Final = "spec deadline"
_CONDITION_PREFIX: Final = "condition "
_DIGEST_BYTES: Final = 4
_DIGEST_WIDTH: Final = 2 * _DIGEST_BYTES
RECORD_ENTRY_BYTES: Final = 2 * _DIGEST_WIDTH + 1
"""The number of bytes that each copied value adds to the record's annotation."""
NODE_TOPOLOGY_LABELS: Final = ("topology.kubernetes.io/region", "topology.kubernetes.io/zone")
"""The labels that the admission plugin PodTopologyLabels copies from a node to its pods."""
_SPEC_DIGEST_BYTES: Final = 6
_encode: Final = msgspec.json.Encoder(order="deterministic").encode


class CopiedValueDigests:
    """Digests of the values that mcs copied between a proxy and its delegate, kept on the receiver.

    Changes affect only this object. The caller stores `text` in the pod's annotation.
    """

    def __init__(self, annotations: Mapping[str, str] | None, keys: Keys) -> None:
        text = (annotations or {}).get(keys.mirrored_digests_annotation, "")
        self._values = {word[:_DIGEST_WIDTH]: word[_DIGEST_WIDTH:] for word in text.split()}

    @property
    def annotation_value(self) -> str:
        """The digests of all copied values, encoded as the value of a pod annotation."""
        return " ".join(key + value for key, value in sorted(self._values.items()))

    def was_copied(self, key: str, value: str) -> bool:
        """Return whether `value` is the last value that was copied for `key`."""
        return bool(self._values) and self._values.get(_compute_digest(key)) == _compute_digest(
            value
        )

    def set(self, key: str, value: str | None) -> None:
        """Record that `value` was copied for `key`, or forget the key if `value` is None."""
        if value is None:
            self._values.pop(_compute_digest(key), None)
        else:
            self._values[_compute_digest(key)] = _compute_digest(value)

    def restore(self, key: str, earlier: CopiedValueDigests) -> None:
        """Give `key` the value that it has in the `earlier` record, or forget it if it has none."""
        digest = _compute_digest(key)
        self._values.pop(digest, None)
        if digest in earlier._values:
            self._values[digest] = earlier._values[digest]

    def retain(self, keys: Iterable[str]) -> None:
        """Forget the copied values of all keys except the given `keys`."""
        kept = {_compute_digest(key) for key in keys} if self._values else set()
        self._values = {key: self._values[key] for key in self._values if key in kept}


def encode_initial_value_digests(delegate: Json, keys: Keys) -> str:
    """Return the annotation value that marks all mutable fields of a new delegate as copied."""
    record, spec = CopiedValueDigests({}, keys), cast(Json, delegate["spec"])
    metadata = cast(dict[str, dict[str, str]], delegate["metadata"])
    for key, value in metadata["annotations"].items():
        record.set(key, value)
    for key, value in metadata["labels"].items():
        record.set(LABEL_PREFIX + key, value)
    for _, name, image in list_images(spec):
        record.set(IMAGE_PREFIX + name, image)
    for _, name, resources in list_resources(spec):
        record.set(RESOURCES_PREFIX + name, serialize_resources(resources))
    record.set(DEADLINE_KEY, str(spec.get("activeDeadlineSeconds")))
    return record.annotation_value


def list_images(spec: Json) -> Iterator[tuple[str, str, str]]:
    """Yield the spec field, the name and the image of each container and init container."""
    for kind in ("containers", "initContainers"):
        for container in get_list(spec, kind):
            yield kind, str(container.get("name")), str(container.get("image") or "")


def list_resources(spec: Json) -> Iterator[tuple[str, str, Json]]:
    """Yield the spec field, the name and the resources of each container that declares resources.

    For pod-level resources, the field and the name are empty.
    """
    if resources := get_dict(spec, "resources"):
        yield "", "", resources
    for kind in ("containers", "initContainers"):
        for container in get_list(spec, kind):
            if resources := get_dict(container, "resources"):
                yield kind, str(container.get("name")), resources


def serialize_resources(resources: Json) -> str:
    """Convert requests and limits into one string, to detect changes to them."""
    return _encode(resources).decode()


def compute_spec_digest(user_spec: Json) -> str:
    """Return the digest that identifies one generation of the user's pod in both clusters.

    The generation numbers themselves differ, because mcs and the target's controllers make changes
    to only one of the two pods.
    """
    return hashlib.blake2b(_encode(user_spec), digest_size=_SPEC_DIGEST_BYTES).hexdigest()


def make_condition_key(type: str) -> str:
    """Return the key that identifies a pod condition among the values that mcs copied to a pod."""
    return _CONDITION_PREFIX + type


def serialize_condition(condition: Condition) -> str:
    """Join a condition's status, reason and message into one string, to detect changes to them."""
    return "\n".join((condition.status, condition.reason or "", condition.message or ""))


def remove_mirrored_conditions(pod: Pod, keys: Keys) -> Pod:
    """Return a proxy or delegate without the conditions that mcs copied from its counterpart."""
    if keys.mirrored_digests_annotation not in (pod.metadata.annotations or {}):
        return pod
    record = CopiedValueDigests(pod.metadata.annotations, keys)
    own = tuple(
        item
        for item in pod.status.conditions or ()
        if not record.was_copied(make_condition_key(item.type), serialize_condition(item))
    )
    return replace(pod, status=replace(pod.status, conditions=own))


def get_unmirrored_annotations(pod: Pod, keys: Keys) -> dict[str, str]:
    """Return a pod's annotations, sorted, except those that mcs owns or has copied to the pod."""
    annotations = pod.metadata.annotations or {}
    record = CopiedValueDigests(annotations, keys)
    return {
        key: annotations[key]
        for key in sorted(annotations)
        if not keys.is_mcs_key(key) and not record.was_copied(key, annotations[key])
    }


def get_unmirrored_labels(proxy: Pod, keys: Keys) -> dict[str, str]:
    """Return a proxy's labels, except those that mcs has copied from the delegate's node."""
    labels = dict(proxy.metadata.labels or {})
    for key in labels.keys() & NODE_TOPOLOGY_LABELS:
        record = CopiedValueDigests(proxy.metadata.annotations, keys)
        if record.was_copied(LABEL_PREFIX + key, labels[key]):
            del labels[key]
    return labels


def _compute_digest(text: str) -> str:
    return hashlib.blake2b(
        text.encode(errors="surrogatepass"), digest_size=_DIGEST_BYTES
    ).hexdigest()
