"""Pod decoding that keeps the raw JSON of the pods for which a delegate may be created.

These are proxies, and local pods that are still waiting for a node and may move to another cluster.
The local members of pod groups keep their JSON too, because their replacements may run elsewhere.
For the thousands of other pods, only the few fields of `Pod` are kept in memory. Of the
`managedFields` of a delegate, only the keys of the annotations that users and controllers set are
kept.
"""

from __future__ import annotations

from typing import Final, TypeVar

import msgspec

from mcs.kubernetes.kinds import NOTHING, CamelCaseStruct, Pod, Raw, RawProxyFields
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pod_state import find_keys_of_placement, may_need_delegate
from mcs.kubernetes.pods.inferred_groups import infer_pod_group
from mcs.kubernetes.pods.managed_fields import list_client_annotations
from mcs.kubernetes.pods.pod_groups import parse_pod_group_leniently
from mcs.names import PROXY_UID


class _Metadata(CamelCaseStruct, frozen=True, kw_only=True):
    managed_fields: Raw = NOTHING


class _RawPod(CamelCaseStruct, frozen=True, kw_only=True):
    metadata: _Metadata = _Metadata()
    spec: Raw = NOTHING


P = TypeVar("P", bound=Pod)

_DELEGATE_LABEL_SUFFIX: Final = f"/{PROXY_UID}"
_pods: Final = msgspec.json.Decoder(Pod)
_raw_pods: Final = msgspec.json.Decoder(_RawPod)


def decode_pod(data: bytes | Raw) -> Pod:
    """Decode a pod, and keep its raw JSON spec if mcs may need to build a delegate from it.

    Raises:
        msgspec.DecodeError: The data is not a valid pod.
    """
    return attach_raw_fields(_pods.decode(data), data)


def needs_raw_fields(pod: Pod) -> bool:
    """Return whether mcs needs parts of a pod's JSON that the struct `Pod` does not decode."""
    return may_need_delegate(pod) or _is_delegate(pod) or find_keys_of_placement(pod) is not None


def _is_delegate(pod: Pod) -> bool:
    return any(key.endswith(_DELEGATE_LABEL_SUFFIX) for key in pod.metadata.labels or ())


def _is_unfinished_member(pod: Pod, spec: Raw) -> bool:
    """Return whether a local pod belongs to a pod group and has not ended."""
    keys = find_keys_of_placement(pod)
    if keys is None or get_phase(pod).ended:
        return False
    declared = parse_pod_group_leniently(pod, keys)
    return (declared or infer_pod_group(pod, msgspec.json.decode(spec) or {}, keys)) is not None


def attach_raw_fields(pod: P, data: bytes | Raw) -> P:
    """Return the pod with the extra data that mcs needs from its JSON, `data`.

    A pod that may get a delegate keeps its raw spec and `managedFields` in `origin`, and so does a
    local member of a group. A delegate gets `client_annotations`. Other pods are not changed.
    """
    if not needs_raw_fields(pod):
        return pod
    raw = _raw_pods.decode(data)
    if not may_need_delegate(pod):
        if _is_delegate(pod):
            written = list_client_annotations(raw.metadata.managed_fields)
            return msgspec.structs.replace(pod, client_annotations=written)
        if not _is_unfinished_member(pod, raw.spec):
            return pod
    origin = RawProxyFields(spec=raw.spec.copy(), managed_fields=raw.metadata.managed_fields.copy())
    return msgspec.structs.replace(pod, origin=origin)
