"""Adds the claims in the input of a dry run to its state, as the source's agent would report them.

The scheduler's own volume constraint then decides where their pods can run.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import TypeVar

import msgspec
from msgspec.structs import replace

from mcs import quantities
from mcs.errors import BadManifest, BadQuantity
from mcs.events.observations import ObjectObserved
from mcs.events.volumes import STORAGE_CONSENT, ReportedClaim, StorageConsent
from mcs.kubernetes.consent import list_targets_of_storage
from mcs.kubernetes.kinds import NAMESPACES, Kind, Object
from mcs.kubernetes.volumes.classes import describe_storage_classes
from mcs.kubernetes.volumes.kinds import (
    VOLUME_CLAIMS,
    VOLUME_CLASSES,
    VOLUMES,
    PersistentVolume,
    PersistentVolumeClaim,
)
from mcs.kubernetes.volumes.source_claims import SourceStorage, classify_claim
from mcs.names import Keys
from mcs.planning.simulated_volumes import SimulatedVolumes
from mcs.planning.workloads.manifest_objects import ManifestObject
from mcs.planning.workloads.rules import ManifestIndex
from mcs.projections.claim_indexes import ClaimKey
from mcs.projections.state import State
from mcs.projections.volumes import get_claim, get_storage_targets, list_storage_profiles

_Object = TypeVar("_Object", bound=Object)


def add_input_claims(
    state: State, source: str, objects: ManifestIndex, namespaces: Collection[str] | None
) -> None:
    """Report the claims of the input that do not exist yet, and the consent of its Namespaces.

    Args:
        state: The state, which this function modifies.
        source: The cluster in which the objects would be created.
        objects: The objects of the input, including the claims that controllers would create.
        namespaces: The only namespaces that may change, or None for all. A change could start the
            waiting pods of another tenant, and so reveal them.

    Raises:
        BadManifest: A claim, a PersistentVolume or a StorageClass is invalid.
    """
    for item in objects.list_objects(("", NAMESPACES.name)):
        if namespaces is None or item.name in namespaces:
            _add_consent(state, source, item)
    classes = describe_storage_classes(_parse_objects(objects, VOLUME_CLASSES))
    volumes = {each.metadata.name: each for each in _parse_objects(objects, VOLUMES)}
    storage = SourceStorage(
        source, classes | list_storage_profiles(state, source), volumes.values()
    )
    for claim in _parse_objects(objects, VOLUME_CLAIMS):
        key = ClaimKey(source, claim.metadata.namespace, claim.metadata.name)
        if (namespaces is None or key.namespace in namespaces) and get_claim(state, key) is None:
            report = _classify(claim, volumes.get(claim.spec.volume_name), storage)
            SimulatedVolumes(state).report(key, report)


def _add_consent(state: State, source: str, namespace: ManifestObject) -> None:
    if targets := list_targets_of_storage(namespace.metadata.get_texts("labels")):
        targets = targets.union(get_storage_targets(state, source, namespace.name))
        value = msgspec.json.encode(StorageConsent(targets=tuple(sorted(targets)))).decode()
        event = ObjectObserved(kind=STORAGE_CONSENT, name=namespace.name, value=value)
        state.objects.observe(source, event, 0, 0)


def _classify(
    claim: PersistentVolumeClaim, volume: PersistentVolume | None, storage: SourceStorage
) -> ReportedClaim:
    try:
        quantities.parse("storage", str((claim.spec.resources.requests or {}).get("storage", 0)))
    except BadQuantity as error:
        raise BadManifest(f"{VOLUME_CLAIMS.name}/{claim.metadata.name}: {error}") from error
    chosen = claim.spec.storage_class_name
    if chosen is None:
        default = next((name for name, each in storage.classes.items() if each.is_default), None)
        claim = replace(claim, spec=replace(claim.spec, storage_class_name=default))
    return replace(classify_claim(claim, volume, storage, Keys()), storage_class=chosen or "")


def _parse_objects(objects: ManifestIndex, kind: Kind[_Object]) -> list[_Object]:
    parsed = []
    for item in objects.list_objects((kind.group, kind.name)):
        # Labels and the UID are left out, so that the input cannot claim an existing guest claim.
        annotations = item.metadata.get_texts("annotations")
        metadata = {"name": item.name, "namespace": item.namespace, "annotations": annotations}
        try:
            data = _normalize({**item.data, "metadata": metadata, "status": None})
            parsed.append(msgspec.convert(data, kind.type))
        except msgspec.ValidationError as error:
            raise BadManifest(f"{item.title} is invalid: {error}") from error
    return parsed


def _normalize(value: object) -> object:
    """Drop null fields and convert numeric quantities to strings, as the API server does."""
    if isinstance(value, dict):
        return {key: _normalize(each) for key, each in value.items() if each is not None}
    return str(value) if type(value) in {int, float} else value
