"""Builds and reads guest claims, which hold the data of a source's claims in a target."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Literal

import msgspec

from mcs.events.event import Count
from mcs.events.volumes import GuestState, ReportedGuestClaim
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Object
from mcs.kubernetes.node_selectors import convert_node_selector
from mcs.kubernetes.volumes.kinds import PersistentVolume, PersistentVolumeClaim
from mcs.kubernetes.volumes.locations import format_guest_name
from mcs.kubernetes.volumes.sizes import format_size, get_requested_size, parse_storage
from mcs.names import Keys

_STATES: Final = {state.value: state for state in GuestState}


class VolumeRequirements(msgspec.Struct, frozen=True, kw_only=True):
    """The only properties of a new claim that a source passes to a target.

    Labels, annotations and other fields could select an existing volume of the target.
    """

    size: Count
    access_modes: tuple[str, ...]
    volume_mode: Literal["Filesystem", "Block"] = "Filesystem"
    storage_class: str = ""


def get_guest_state(claim: Object, keys: Keys) -> GuestState:
    """Return the state of a guest claim. An unknown state counts as `USED`, to protect the data."""
    label = (claim.metadata.labels or {}).get(keys.guest_state_label, "")
    return _STATES.get(label, GuestState.USED)


def find_guest_source(claim: Object, keys: Keys) -> str:
    """Return the source that owns a guest claim, or "" for any other claim."""
    labels = claim.metadata.labels or {}
    source = labels.get(keys.source_label, "") if keys.guest_state_label in labels else ""
    return source if claim.metadata.name.startswith(format_guest_name(source, "")) else ""


def get_source_claim_name(guest: Object, keys: Keys) -> str:
    """Return the name of the claim in the source for which a guest claim was created."""
    return (guest.metadata.annotations or {}).get(keys.copy_of_annotation, "")


def list_guest_users(guest: Object, keys: Keys) -> list[str]:
    """Return the placements that a guest claim lists (see `mcs.lifecycle.guest_claims`)."""
    return (guest.metadata.annotations or {}).get(keys.guest_users_annotation, "").split()


def describe_guest_claim(
    guest: PersistentVolumeClaim, volume: PersistentVolume | None, keys: Keys
) -> ReportedGuestClaim:
    """Return the report of a guest claim. `volume` is its volume, if it has one."""
    return ReportedGuestClaim(
        source=find_guest_source(guest, keys),
        claim=get_source_claim_name(guest, keys),
        uid=guest.metadata.uid,
        state=get_guest_state(guest, keys),
        size=get_requested_size(guest),
        capacity=parse_storage(guest.status.capacity),
        storage_class=guest.spec.storage_class_name or "",
        affinity=convert_node_selector(volume.spec.node_affinity.required) if volume else None,
    )


def build_guest_spec(wanted: VolumeRequirements, storage_class: str) -> Json:
    """Build the `spec` of a new guest claim."""
    return {
        "accessModes": list(wanted.access_modes),
        "resources": {"requests": {"storage": format_size(wanted.size)}},
        "storageClassName": storage_class,
        "volumeMode": wanted.volume_mode,
    }


def build_state_patch(
    guest: Object, state: GuestState, keys: Keys, users: Iterable[str] = ()
) -> Json:
    """Build a patch that changes a guest claim's state, unless the claim has changed since."""
    metadata: Json = {
        "resourceVersion": guest.metadata.resource_version,
        "labels": {keys.guest_state_label: state.value},
    }
    if state is GuestState.OPEN:
        metadata["annotations"] = {keys.guest_users_annotation: " ".join(users)}
    return {"metadata": metadata}
