"""Warnings about mcs annotations that are misspelled, on the wrong object, or set as labels.

The same webhook adds the warnings of `topology_warnings`, since it sees every elected workload.
The webhook sees only objects with a key that resembles an mcs key, and never refuses an object.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Collection, Iterator, Mapping
from functools import lru_cache
from itertools import chain, islice
from typing import Final

import msgspec

from mcs.admission.policies import quote_cel
from mcs.admission.review_response import decode_review_request, encode_review_response
from mcs.admission.topology_warnings import find_topology_warnings
from mcs.kubernetes.json_data import Json
from mcs.names import Keys

WORKLOAD_API_GROUPS: Final = (
    "apps",
    "argoproj.io",
    "batch",
    "jobset.x-k8s.io",
    "kubeflow.org",
    "leaderworkerset.x-k8s.io",
    "ray.io",
    "sparkoperator.k8s.io",
    "trainer.kubeflow.org",
)
"""API groups whose kinds create pods from a template without passing on their own annotations."""

_TEMPLATE_PATHS: Final = {
    **dict.fromkeys(
        ("Deployment", "StatefulSet", "ReplicaSet", "ReplicationController", "Job"),
        "spec.template.metadata",
    ),
    "CronJob": "spec.jobTemplate.spec.template.metadata",
    "Workflow": "spec.podMetadata",
    "WorkflowTemplate": "spec.podMetadata",
    "CronWorkflow": "spec.workflowSpec.podMetadata",
}
MAX_HINTS: Final = 5
_MAX_KEYS: Final = 100
"""The maximum number of annotations or labels of an object that are compared with mcs keys."""
_MIN_SIMILARITY: Final = 0.75
"""The `difflib` ratio from which a key counts as a misspelled mcs key."""
_NEEDS_ELECT: Final = "does nothing without"
_OK: Final = 200
_BAD_REQUEST: Final = 400


def review_annotation_mistakes(
    body: bytes, keys: Keys, cluster_labels: Collection[str] = (), *, namespace_elects: bool = False
) -> tuple[int, bytes]:
    """Return the HTTP status and body that allow an AdmissionReview (v1), with any warnings.

    `namespace_elects` says whether the object's namespace elects pods without an annotation.
    """
    try:
        request = decode_review_request(body)
        warnings = list_hints(request.kind.kind, request.object or {}, keys, cluster_labels)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        message = f"the body is not a valid AdmissionReview: {error}"
        return _BAD_REQUEST, msgspec.json.encode({"message": message})
    if namespace_elects:
        warnings = [text for text in warnings if _NEEDS_ELECT not in text]
    return _OK, encode_review_response(request.uid, warnings=warnings)


def list_hints(
    kind: str, manifest: Mapping[str, object], keys: Keys, cluster_labels: Collection[str] = ()
) -> list[str]:
    """Return a limited number of warnings about the annotations and rules of a pod or workload."""
    messages = chain(
        find_annotation_warnings(kind, manifest, keys),
        find_topology_warnings(manifest, keys, cluster_labels) if kind != "DaemonSet" else (),
    )
    return [*dict.fromkeys(islice(messages, MAX_HINTS))]


def find_annotation_warnings(
    kind: str, manifest: Mapping[str, object], keys: Keys
) -> Iterator[str]:
    """Yield warnings about misspelled or misplaced mcs annotations in a pod or a workload."""
    metadata = _get_mapping(manifest, "metadata")
    pod_metadata = [metadata] if kind == "Pod" else [*_find_nested_metadata(manifest.get("spec"))]
    if kind == "DaemonSet":
        if any(
            keys.elect_annotation in _get_mapping(candidate, "annotations")
            for candidate in (metadata, *pod_metadata)
        ):
            yield (
                "pods of a DaemonSet belong to nodes and are not elected: remove "
                f"{keys.elect_annotation}"
            )
        return
    for candidate in pod_metadata:
        yield from _check_pod_metadata(candidate, keys)
    if kind == "Pod" or any(
        keys.elect_annotation in _get_mapping(candidate, "annotations")
        for candidate in pod_metadata
    ):
        return
    location = locate_pod_annotations(kind)
    for field in ("annotations", "labels"):
        for _, meant in _find_similar_keys(metadata, field, keys):
            yield f"{meant} does nothing on a {kind}: annotate its pods, in {location}"


def locate_pod_annotations(kind: str) -> str:
    """Return the place in a workload of this kind that holds the annotations of its pods."""
    return f"{_TEMPLATE_PATHS[kind]}.annotations" if kind in _TEMPLATE_PATHS else "the pod template"


def build_cel_has_mcs_like_key(keys: Keys) -> str:
    """Return CEL that matches user-created objects with an mcs-like label or annotation key.

    Elected pods do not match, because the pod webhook checks them.
    """
    paths = (
        "metadata",
        "?spec.?template.?metadata",
        "?spec.?jobTemplate.?spec.?template.?metadata",
    )
    maps = ", ".join(
        f"object.{path}.?{field}.orValue({{}})"
        for path in paths
        for field in ("annotations", "labels")
    )
    return (
        f"!has(object.metadata.ownerReferences) && "
        f"[{maps}].exists(m, m.exists(k, k.matches({quote_cel(_build_key_pattern(keys))}))) && "
        f"!(request.resource.resource == 'pods' && "
        f"{quote_cel(keys.elect_annotation)} in object.metadata.?annotations.orValue({{}}))"
    )


def _check_pod_metadata(metadata: Json, keys: Keys) -> Iterator[str]:
    """Yield warnings about misspelled or misplaced mcs keys in the metadata of a pod."""
    annotations = _get_mapping(metadata, "annotations")
    for key, meant in _find_similar_keys(metadata, "annotations", keys):
        if key != meant:
            yield f"annotation {key!r} does nothing: did you mean {meant}?"
        elif keys.elect_annotation not in annotations:
            yield f"annotation {key} {_NEEDS_ELECT} {keys.elect_annotation}"
    for key, meant in _find_similar_keys(metadata, "labels", keys):
        yield f"label {key!r} does nothing: make it an annotation, {meant}"


def _find_similar_keys(metadata: Json, field: str, keys: Keys) -> Iterator[tuple[str, str]]:
    """Yield (actual key, intended key) for each metadata key that resembles an mcs annotation."""
    by_name = {user_key.rpartition("/")[2]: user_key for user_key in _list_user_annotations(keys)}
    # Other tools often use the label `clustername` without a domain, so warn about that bare key
    # only if it is an annotation.
    pattern = _build_key_pattern(keys) + ("|^clustername$" if field == "annotations" else "")
    resembling = (key for key in _get_mapping(metadata, field) if re.search(pattern, key))
    for key in islice(resembling, _MAX_KEYS):
        name = key.rpartition("/")[2].lower()
        for match in difflib.get_close_matches(name, by_name, n=1, cutoff=_MIN_SIMILARITY):
            yield key, by_name[match]


@lru_cache(maxsize=1)
def _list_user_annotations(keys: Keys) -> tuple[str, ...]:
    """Return the mcs annotations that users set."""
    return (
        keys.elect_annotation,
        keys.clustername_annotation,
        keys.group_annotation,
        keys.group_size_annotation,
        keys.group_placement_annotation,
        keys.identity_annotation,
        keys.stand_in_annotation,
        keys.allow_remote_annotation,
    )


def _build_key_pattern(keys: Keys) -> str:
    """Return a regular expression for Python and CEL that matches keys similar to mcs keys."""
    return f"(?i)(^|/)elect$|^{keys.domain}/|admir"


def _find_nested_metadata(value: object) -> Iterator[Json]:
    """Yield every mapping inside a value that has annotations or labels."""
    if isinstance(value, list):
        for item in value:
            yield from _find_nested_metadata(item)
    elif isinstance(value, dict):
        if _get_mapping(value, "annotations") or _get_mapping(value, "labels"):
            yield value
        for item in value.values():
            yield from _find_nested_metadata(item)


def _get_mapping(parent: Mapping[str, object], field: str) -> Json:
    value = parent.get(field)
    return value if isinstance(value, dict) else {}
