"""The form in which agents report claims, volumes and the consent to store data.

All reports are `ObjectObserved` events with a JSON value, which even older schedulers can store:

    kind             reporter   namespace             name          value
    SourceClaim      source     `<namespace>/<name>`  the claim     `ReportedClaim`
    GuestClaim       target     `<namespace>/<name>`  the claim     `ReportedGuestClaim`
    StorageConsent   source                           a namespace   `StorageConsent`
    StorageProfile   both                             a class       `StorageProfile`

A *guest claim* is the claim in a target that holds the data for a claim of a source. Each claim is
reported under its own `namespace` value, so that a change to the claim makes the scheduler retry
only the pods that mount it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from enum import StrEnum
from functools import lru_cache
from typing import Final, TypeVar, cast

import msgspec

from mcs.events.constraints import NodeSelectorTerm
from mcs.events.event import Count, EventPart

SOURCE_CLAIM: Final = "SourceClaim"
GUEST_CLAIM: Final = "GuestClaim"
STORAGE_CONSENT: Final = "StorageConsent"
STORAGE_PROFILE: Final = "StorageProfile"
ANY_CLASS: Final = "*"
"""The entry in a TenancyPolicy that allows every StorageClass with a provisioner."""

_Report = TypeVar("_Report", bound=EventPart)


class ClaimState(StrEnum):
    """The location of the data of a claim in a source.

    Attributes:
        NEW: The claim has no volume yet, and may follow its first pod.
        HELD: A target has a guest claim, but no pod is known to have used it.
        REMOTE: The claim is bound to a placeholder, so its data stays in the target.
        LOCAL: The claim has its volume in the source, or will get it there.
    """

    NEW = "new"
    HELD = "held"
    REMOTE = "remote"
    LOCAL = "local"


class GuestState(StrEnum):
    """Whether a guest claim can contain data. `USED` and `ABANDONED` are final.

    Attributes:
        CREATED: No delegate may mount the claim yet.
        OPEN: Delegates may mount the claim, because the source has blocked local provisioning.
        USED: A container has started with the volume, or may have started.
        ABANDONED: No container has started with the volume, and none ever will.
    """

    CREATED = "created"
    OPEN = "open"
    USED = "used"
    ABANDONED = "abandoned"


class ReportedClaim(EventPart, frozen=True, kw_only=True):
    """A claim of a source. A claim without a report counts as local.

    Attributes:
        state: The location of its data.
        uid: The UID of the claim.
        size: The requested storage, in bytes.
        storage_class: The class that the user chose, or "" if any default class will do.
        cluster: The target of a held or remote claim.
        guest: The name of the guest claim in that target.
        guest_uid: The UID of the guest claim. A claim with another UID does not have the data.
        affinity: The nodes that can mount the volume of a local claim, or None for all nodes.
        problem: For an unbound local claim, the reason why its volume must be in the source. For a
            remote claim, the reason why no pod can mount it.
    """

    state: ClaimState
    size: Count = 0
    storage_class: str = ""
    cluster: str = ""
    guest: str = ""
    guest_uid: str = ""
    affinity: tuple[NodeSelectorTerm, ...] | None = None
    problem: str = ""
    uid: str = ""


class ReportedGuestClaim(EventPart, frozen=True, kw_only=True):
    """A guest claim in a target. A guest claim that is being deleted is not reported.

    Attributes:
        source: The cluster that owns the data.
        claim: The name of the claim in the source for which the guest claim was created.
        uid: The UID of the guest claim.
        state: Whether it can contain data.
        size: The requested storage, in bytes.
        capacity: The size of its volume in bytes, or 0 if it has no volume yet.
        storage_class: Its class in the target.
        affinity: The nodes that can mount its volume, or None for all nodes.
    """

    source: str
    claim: str
    uid: str
    state: GuestState
    size: Count = 0
    capacity: Count = 0
    storage_class: str = ""
    affinity: tuple[NodeSelectorTerm, ...] | None = None


class StorageConsent(EventPart, frozen=True, kw_only=True):
    """The targets that may store the new claims of a namespace. `ALL` stands for every target."""

    targets: tuple[str, ...] = ()


class StorageProfile(EventPart, frozen=True, kw_only=True):
    """The properties of a StorageClass that matter for placement.

    Attributes:
        is_default: Whether claims without a class get this class. At most one class has this set.
        is_static: Whether the class has no provisioner.
        is_immediate: Whether its claims get a volume without waiting for a pod.
        affinity: The nodes for which it can provision volumes, or None for all nodes.
    """

    is_default: bool = False
    is_static: bool = False
    is_immediate: bool = False
    affinity: tuple[NodeSelectorTerm, ...] | None = None


def format_claim_scope(namespace: str, name: str) -> str:
    """Return the `ObjectObserved.namespace` under which a claim is reported."""
    return f"{namespace}/{name}"


def parse_report(value: str | None, kind: type[_Report]) -> _Report | None:
    """Decode the value of a report. The result is None if the value is missing or malformed."""
    return None if value is None else cast("_Report | None", _decode(value, cast("type", kind)))


@lru_cache(maxsize=4096)
def _decode(value: str, kind: type) -> object:
    try:
        return msgspec.json.decode(value, type=kind)
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return None


def choose_storage_class(
    requested: str, allowed: Sequence[str], classes: Mapping[str, StorageProfile]
) -> str | None:
    """Return the class that a new guest claim gets, or None if the target offers no such class.

    Args:
        requested: The class that the user chose. If it is "", the claim gets the target's default
            class, or the first allowed class if the default is not allowed.
        allowed: The classes that the target's TenancyPolicy allows for the source.
        classes: The classes of the target, by name.
    """
    defaults = sorted(name for name, profile in classes.items() if profile.is_default)
    for name in (requested,) if requested else (*defaults, *allowed):
        is_allowed = name in allowed or ANY_CLASS in allowed
        # A class without a provisioner would give the source an existing volume of the target.
        if is_allowed and name in classes and not classes[name].is_static:
            return name
    return None
