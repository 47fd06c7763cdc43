"""The list of held pods that the agent keeps on a Namespace with many such pods.

The annotation `Keys.hold_list` has an entry for each held pod. The label with the same key selects
the admission policies that check the Bindings of the namespace (see `mcs.admission.hold_policy`).
"""

from __future__ import annotations

from enum import StrEnum
from typing import Final, NamedTuple

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Metadata, Pod
from mcs.kubernetes.pod_state import find_hold
from mcs.names import Keys

UID_PREFIX_LENGTH: Final = 8
"""The length of the UID prefix that distinguishes a held pod from a later pod of the same name."""


class HoldListStage(StrEnum):
    """The value of the label, which says where the API server looks for holds.

    Attributes:
        ABSENT: The API server reads the labels of the pods.
        PARTIAL: The API server reads both the labels of the pods and the list.
        COMPLETE: The API server reads only the list.
    """

    ABSENT = ""
    PARTIAL = "partial"
    COMPLETE = "complete"


class HoldList(NamedTuple):
    """The label and the entries of one namespace."""

    stage: str = HoldListStage.ABSENT
    entries: frozenset[str] = frozenset()


def format_hold_entry(pod: Metadata, keys: Keys) -> str:
    """Return a pod's entry, such as `web-0/1f0c93ab.2`, or "" if the pod is not held.

    The entry ends with the attempt number, so that each new hold changes the Namespace's
    resourceVersion.
    """
    uid, dot, attempt = find_hold(Pod(metadata=pod), keys).partition(".")
    return f"{pod.name}/{uid[:UID_PREFIX_LENGTH]}.{attempt}" if dot else ""


def parse_hold_list(namespace: Metadata, keys: Keys) -> HoldList:
    """Return the hold list of a namespace."""
    entries = (namespace.annotations or {}).get(keys.hold_list, "").split()
    return HoldList((namespace.labels or {}).get(keys.hold_list, ""), frozenset(entries))


def build_hold_list_patch(namespace: Metadata, wanted: HoldList, keys: Keys) -> Json:
    """Build the merge patch that replaces a hold list, unless the Namespace has changed."""
    # The admission policy finds the beginning of each name by the space before it.
    text = "".join(f" {entry}" for entry in sorted(wanted.entries))
    return {
        "metadata": {
            "resourceVersion": namespace.resource_version,
            "labels": {keys.hold_list: str(wanted.stage) or None},
            "annotations": {keys.hold_list: text or None},
        }
    }
