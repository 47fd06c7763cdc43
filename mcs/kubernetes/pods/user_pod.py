"""Derives the pod that its user wrote from its proxy: what the source's admission let in.

Targets get it from the source when they create its delegate; the log has its digest only. It has
the conditions of readiness gates that were set in its own cluster, and no other status.

Left out is what built-in admission plugins of the source filled in: the default PriorityClass, the
account's pull secrets, a RuntimeClass's node selector, default tolerations and requests. The
target's plugins fill in their own. The API server lists in ``managedFields`` which fields clients
wrote, before its plugins run. It lists selectors and tolerations as a whole: where the user stated
one, those that were added to it count as the user's. Tolerations that are left out are listed
beside the spec, because the pod may need them (see ``implied_tolerations``).

What other webhooks add (containers, volumes, annotations) follows to the delegate, and so does what
clients change later, as Kueue does while a pod is gated.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple, cast

import msgspec

from mcs.errors import BadManifest
from mcs.kubernetes.json_data import Json, items
from mcs.kubernetes.kinds import LAST_APPLIED, Origin, OwnerReference, Pod
from mcs.kubernetes.pods.delegate import manifest_digest
from mcs.kubernetes.pods.delegate_sets import controller
from mcs.kubernetes.pods.implied_tolerations import ADMITTED_TOLERATIONS, SentPod, is_portable
from mcs.kubernetes.pods.mirror_record import own_annotations, without_mirrored
from mcs.kubernetes.pods.proxy import restored
from mcs.names import Keys

LIMIT_RANGER: Final = "kubernetes.io/limit-ranger"

_FILLED_IN: Final = (
    "priorityClassName",
    "priority",
    "preemptionPolicy",
    "imagePullSecrets",
    "serviceAccountName",
    "serviceAccount",
    "nodeSelector",
    "tolerations",
)
_ADDED: Final = ("nodeName", "ephemeralContainers")  # since the pod's creation
_CONTAINERS: Final = ("containers", "initContainers")
_UNREADABLE: Final = (msgspec.DecodeError, UnicodeError, RecursionError)


class UserPod(NamedTuple):
    """The user's pod: as JSON, decoded, and its whole ``spec``."""

    text: str
    pod: SentPod
    spec: Json

    @property
    def digest(self) -> str:
        """Identifies the pod in the log."""
        return manifest_digest(self.text)


class _Fields(msgspec.Struct):
    spec: Json = msgspec.field(name="f:spec", default_factory=dict)


class _Managed(msgspec.Struct):
    fields: _Fields = msgspec.field(name="fieldsV1", default_factory=_Fields)


_pods: Final = msgspec.json.Decoder(SentPod)
_specs: Final = msgspec.json.Decoder(Json)
_managed: Final = msgspec.json.Decoder(list[_Managed] | None)
_encoder: Final = msgspec.json.Encoder(order="deterministic")


def user_pod(proxy: Pod, keys: Keys) -> UserPod:
    """The user's pod of a proxy.

    Raises:
        BadManifest: what was set aside, or the proxy itself, cannot be read.
    """
    annotations = proxy.metadata.annotations or {}
    origin = proxy.origin or Origin()
    try:
        spec = _specs.decode(origin.spec)
        managed = _managed.decode(origin.managed_fields) or []
        spec = restored(spec, annotations.get(keys.set_aside, ""))
        for field in _ADDED:
            spec.pop(field, None)
        written: Json = {}
        for entry in managed:
            _add(written, entry.fields.spec)
        stored = items(spec, "tolerations")
        if written:
            _leave_out(spec, written, limits=LIMIT_RANGER in annotations)
        metadata: Json = {"name": proxy.metadata.name, "namespace": proxy.metadata.namespace}
        if labels := proxy.metadata.labels:
            metadata["labels"] = labels
        if found := controller(proxy.metadata):
            metadata["ownerReferences"] = [_named(found)]
        kept = own_annotations(proxy, keys)
        for key in LAST_APPLIED, LIMIT_RANGER:
            kept.pop(key, None)
        kept |= {key: annotations[key] for key in keys.creators() if key in annotations}
        if kept:
            metadata["annotations"] = kept
        made: Json = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
        if "tolerations" not in spec and (admitted := [*filter(is_portable, stored)]):
            made[ADMITTED_TOLERATIONS] = admitted
        if conditions := _gate_conditions(proxy, keys):
            made["status"] = {"conditions": conditions}
        text = _encoder.encode(made)
        return UserPod(text.decode(), _pods.decode(text), spec)
    except _UNREADABLE as error:
        raise BadManifest(f"unreadable manifest: {error}") from error


def _gate_conditions(pod: Pod, keys: Keys) -> list[Json]:
    """The conditions of the pod's readiness gates that were set in its own cluster."""
    gates = {gate.condition_type for gate in pod.spec.readiness_gates or ()}
    return [
        {"type": item.type, "status": item.status, "reason": item.reason, "message": item.message}
        for item in (without_mirrored(pod, keys).status.conditions or () if gates else ())
        if item.type in gates
    ]


def _named(owner: OwnerReference) -> Json:
    """A controller without its uid, which no other cluster knows."""
    kind: Json = {"apiVersion": owner.api_version, "kind": owner.kind}
    return {**kind, "name": owner.name, "controller": True}


def _add(written: Json, more: Json) -> None:
    """Add the fields of another client to those ``written``: hundreds may apply the same pod."""
    if not written:
        written.update(more)
        return
    for key, below in more.items():
        _add(cast(Json, written.setdefault(key, {})), cast(Json, below))


def _leave_out(spec: Json, written: Json, *, limits: bool) -> None:
    """Remove what no client wrote. ``limits``: LimitRanger filled in requests or limits."""
    for field in _FILLED_IN:
        if f"f:{field}" not in written:
            spec.pop(field, None)
    if not limits:
        return
    for kind in _CONTAINERS:
        for container in items(spec, kind):
            entry = f"k:{msgspec.json.encode({'name': container.get('name')}).decode()}"
            if found := _at(written, f"f:{kind}", entry):
                container["resources"] = dict(_stated(container, _at(found, "f:resources")))


def _stated(container: Json, written: Json) -> Iterator[tuple[str, object]]:
    """The resources of a container that clients wrote.

    A request that defaults to a written limit counts too. Server-side apply does not list it.
    """
    for kind, value in cast(Json, container.get("resources") or {}).items():
        if kind not in {"requests", "limits"}:
            yield kind, value
        elif kept := {
            name: amount
            for name, amount in cast(Json, value).items()
            if f"f:{name}" in _at(written, f"f:{kind}") | _at(written, "f:limits")
        }:
            yield kind, kept


def _at(place: Json, *path: str) -> Json:
    """What is nested there; empty if nothing is."""
    for key in path:
        place = cast(Json, place.get(key) or {})
    return place
