"""Detection of copies that a user or tool in the target has taken over from mcs.

The label and annotation of mcs cannot show this, because most tools keep metadata that they did not
write.
"""

from __future__ import annotations

from typing import Final

from mcs.kubernetes.kinds import ManagedFields, ManagedMetadata

# The API server derives the agent's field manager name from its User-Agent header.
_FIELD_MANAGER: Final = "mcs"
_HELM_RELEASE: Final = "meta.helm.sh/release-name"
_NOT_CONTENT: Final = frozenset({"f:metadata", "f:status"})


def is_adopted_by_other_owner(metadata: ManagedMetadata) -> bool:
    """Return whether a Helm release or a controller has declared itself the owner of an object."""
    has_controller = any(owner.controller for owner in metadata.owner_references or ())
    return has_controller or _HELM_RELEASE in (metadata.annotations or {})


def find_other_field_managers(metadata: ManagedMetadata) -> list[ManagedFields]:
    """Return the field managers, except mcs, that wrote more than metadata and status."""
    return [
        entry
        for entry in metadata.managed_fields or ()
        if entry.manager != _FIELD_MANAGER and not entry.fields.keys() <= _NOT_CONTENT
    ]
