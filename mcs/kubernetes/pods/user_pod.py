"""Reconstruction of the *user's pod*, which is the pod as its user wrote it, from the proxy.

The source sends this pod to a target that creates a delegate. The log contains only its digest. Its
status contains only the readiness gate conditions that were set in the source.

Values that the source's built-in admission plugins filled in are removed, because the target's
plugins fill in their own. These values are the default PriorityClass, the service account's pull
secrets, the node selector of a RuntimeClass, and default tolerations and requests.

`managedFields` identifies those values, because the API server records the fields that clients
wrote before its plugins run. It records a node selector or a toleration list as a whole. If the
user declared one, entries that plugins added therefore count as the user's. The exception is the
node selector of a RuntimeClass, which the webhook records (see `runtime_classes`). Removed
tolerations are listed next to the spec, because the pod may need them (see `implied_tolerations`).
So are the values that belong to the pod's ServiceAccount (see `admitted_identity`), and its user
and group IDs (see `allocated_ids`).

The delegate does get what other webhooks add (see `injected_values`), except for the keys in
`platform_keys`. It also gets later changes by clients, such as those that Kueue makes while a pod
is gated.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

import msgspec

from mcs.errors import BadManifest
from mcs.kubernetes.json_data import Json, get_list
from mcs.kubernetes.kinds import LAST_APPLIED, OwnerReference, Pod, RawProxyFields
from mcs.kubernetes.objects.runtime_classes import remove_class_labels
from mcs.kubernetes.pod_state import has_waiting_mark
from mcs.kubernetes.pods.admitted_identity import ADMITTED_IDENTITY, find_admitted_identity
from mcs.kubernetes.pods.allocated_ids import (
    ADMITTED_IDS,
    find_admitted_ids,
    remove_admitted_selinux_level,
)
from mcs.kubernetes.pods.cloud_admission import remove_cloud_admission_values
from mcs.kubernetes.pods.delegate import compute_manifest_digest
from mcs.kubernetes.pods.delegate_sets import find_controller
from mcs.kubernetes.pods.implied_tolerations import (
    ADMITTED_TOLERATIONS,
    UserPodSentToTarget,
    is_portable_toleration,
)
from mcs.kubernetes.pods.injected_values import decode_injected_values, remove_limit_range_defaults
from mcs.kubernetes.pods.managed_fields import decode_written_fields
from mcs.kubernetes.pods.mirror_record import (
    get_unmirrored_annotations,
    get_unmirrored_labels,
    remove_mirrored_conditions,
)
from mcs.kubernetes.pods.platform_keys import remove_platform_values
from mcs.kubernetes.pods.proxy import restore_user_spec
from mcs.kubernetes.pods.scale_down import DELETION_COST, has_remote_deletion_cost
from mcs.kubernetes.pods.steering_mark import remove_steering_terms
from mcs.names import Keys

LIMIT_RANGER_ANNOTATION: Final = "kubernetes.io/limit-ranger"

_ADMISSION_FIELDS: Final = (
    "priorityClassName",
    "priority",
    "preemptionPolicy",
    "imagePullSecrets",
    "serviceAccountName",
    "serviceAccount",
    "nodeSelector",
    "tolerations",
)
_DECODE_ERRORS: Final = (msgspec.DecodeError, UnicodeError, RecursionError)


class UserPod(NamedTuple):
    """The pod as its user wrote it: as JSON text, as a decoded struct and as a spec dict.

    Attributes:
        text: The complete pod as JSON, which is sent to the target.
        pod: The decoded pod, with only the fields that mcs reads.
        spec: The complete spec as a dict.
    """

    text: str
    pod: UserPodSentToTarget
    spec: Json

    @property
    def digest(self) -> str:
        """The digest that identifies this version of the pod in the log."""
        return compute_manifest_digest(self.text)


_pods: Final = msgspec.json.Decoder(UserPodSentToTarget)
_specs: Final = msgspec.json.Decoder(Json)
_encoder: Final = msgspec.json.Encoder(order="deterministic")


def reconstruct_user_pod(proxy: Pod, keys: Keys) -> UserPod:
    """Return the pod that the user wrote, given its proxy.

    Raises:
        BadManifest: The proxy or its set-aside annotation cannot be decoded.
    """
    annotations = proxy.metadata.annotations or {}
    origin = proxy.origin or RawProxyFields()
    try:
        spec = _specs.decode(origin.spec)
        written, author_keys = decode_written_fields(origin.managed_fields)
        aside = annotations.get(keys.removed_fields_annotation, "")
        spec = restore_user_spec(spec, aside, ungated=has_waiting_mark(proxy, keys))
        spec.pop("nodeName", None)
        remove_steering_terms(spec)
        stored, identity = get_list(spec, "tolerations"), find_admitted_identity(spec, written)
        # `written` contains the fields that the user set, according to `managedFields`. If the pod
        # has no `managedFields`, defaults cannot be told apart from the user's values, so keep all
        # fields.
        if written:
            _remove_admission_defaults(spec, written, annotations, keys)
        remove_class_labels(spec, annotations.get(keys.runtime_class_labels_annotation, ""))
        metadata: Json = {"name": proxy.metadata.name, "namespace": proxy.metadata.namespace}
        labels = remove_platform_values(get_unmirrored_labels(proxy, keys), author_keys)
        labels.pop(keys.hold_label, None)
        labels.pop(keys.volume_cluster_label, None)
        remove_cloud_admission_values(spec, labels)
        if labels:
            metadata["labels"] = labels
        if owner := find_controller(proxy.metadata):
            metadata["ownerReferences"] = [_build_controller_reference(owner)]
        if kept := remove_platform_values(_select_user_annotations(proxy, keys), author_keys):
            metadata["annotations"] = kept
        manifest: Json = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
        if "tolerations" not in spec and (admitted := [*filter(is_portable_toleration, stored)]):
            manifest[ADMITTED_TOLERATIONS] = admitted
        if identity is not None:
            manifest[ADMITTED_IDENTITY] = identity
        if written and (ids := find_admitted_ids(spec, written)):
            manifest[ADMITTED_IDS] = ids
        if conditions := _get_readiness_conditions(proxy, keys):
            manifest["status"] = {"conditions": conditions}
        # The encoder sorts keys, so that an unchanged pod always has the same digest.
        text = _encoder.encode(manifest)
        return UserPod(text.decode(), _pods.decode(text), spec)
    except _DECODE_ERRORS as error:
        raise BadManifest(f"unreadable manifest: {error}") from error


def _select_user_annotations(proxy: Pod, keys: Keys) -> dict[str, str]:
    """Return the annotations that users set on a proxy, and those that name the pod's creator."""
    annotations = proxy.metadata.annotations or {}
    kept = get_unmirrored_annotations(proxy, keys)
    for key in LAST_APPLIED, LIMIT_RANGER_ANNOTATION:
        kept.pop(key, None)
    # mcs sets the deletion cost when it binds the proxy. If the cost were part of the user's pod,
    # each binding would change the digest and cause an update of the delegate.
    if has_remote_deletion_cost(kept):
        del kept[DELETION_COST]
    creator_keys = keys.get_creator_annotation_keys()
    return kept | {key: annotations[key] for key in creator_keys if key in annotations}


def _get_readiness_conditions(pod: Pod, keys: Keys) -> list[Json]:
    """Return the readiness gate conditions that were set in the pod's source cluster."""
    gates = {gate.condition_type for gate in pod.spec.readiness_gates or ()}
    return [
        {"type": item.type, "status": item.status, "reason": item.reason, "message": item.message}
        for item in (remove_mirrored_conditions(pod, keys).status.conditions or () if gates else ())
        if item.type in gates
    ]


def _build_controller_reference(owner: OwnerReference) -> Json:
    """Return a controller reference without its UID, which is meaningless in other clusters."""
    kind: Json = {"apiVersion": owner.api_version, "kind": owner.kind}
    return {**kind, "name": owner.name, "controller": True}


def _remove_admission_defaults(
    spec: Json, written: Json, annotations: Mapping[str, str], keys: Keys
) -> None:
    """Remove the values that admission plugins filled in from a pod spec, in place."""
    injected = decode_injected_values(annotations.get(keys.injected_annotation, ""))
    secrets, names = get_list(spec, "imagePullSecrets"), set(injected.pull_secrets)
    for field in _ADMISSION_FIELDS:
        if f"f:{field}" not in written:
            spec.pop(field, None)
    if kept := [item for item in secrets if item.get("name") in names]:
        spec.setdefault("imagePullSecrets", kept)
    remove_admitted_selinux_level(spec, written)
    if LIMIT_RANGER_ANNOTATION in annotations:
        remove_limit_range_defaults(spec, written, injected)
