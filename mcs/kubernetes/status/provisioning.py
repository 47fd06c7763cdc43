"""The progress of volume provisioning, which only the Events of a claim show.

A pod looks the same whether its provisioner is slow, failing or absent. kube-scheduler waits
silently for ten minutes, or reports "unbound immediate PersistentVolumeClaims". The Events come
from `provisionClaimOperation` in sig-storage-lib-external-provisioner.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from enum import IntEnum
from typing import Final, NamedTuple

from mcs.kubernetes.kinds import CoreEvent, Object
from mcs.kubernetes.status.delegate_start import MAX_PROBLEM_LENGTH
from mcs.kubernetes.volumes.locations import PROVISIONING_ANNOTATIONS
from mcs.names import Keys

_FAILED: Final = "ProvisioningFailed"
PROVISIONING_REASONS: Final = frozenset({"Provisioning", "ProvisioningSucceeded", _FAILED})
"""The reasons of the Events that a provisioner records."""
_PROVISIONER: Final = "volume.kubernetes.io/storage-provisioner"
_ONGOING: Final = re.compile(
    r"code = (DeadlineExceeded|Aborted|Canceled)|context deadline exceeded"
)
"""The errors of CSI calls whose operation continues in the background."""


class ProvisioningStage(IntEnum):
    """The state of a claim that needs a volume. A higher value is worse."""

    IN_PROGRESS = 1
    UNHANDLED = 2
    FAILED = 3


class ProvisioningStatus(NamedTuple):
    """The stage of a claim, and the problem that its pods report if the stage lasts too long."""

    stage: ProvisioningStage
    problem: str


def assess_provisioning(
    claim: Object, events: Sequence[CoreEvent], keys: Keys
) -> ProvisioningStatus | None:
    """Return the status of an unbound claim, or None if no volume has been requested for it.

    `events` are the claim's Events with `PROVISIONING_REASONS`, in the order of their last updates.
    """
    annotations = claim.metadata.annotations or {}
    name = f"claim {annotations.get(keys.copy_of_annotation, claim.metadata.name)}"
    # Each retry records `Provisioning` again, so that Event must not clear an earlier failure.
    last = next((each for each in reversed(events) if each.reason != "Provisioning"), None)
    if last is not None and last.reason == _FAILED and not _ONGOING.search(last.message or ""):
        stage, problem = ProvisioningStage.FAILED, f"{_FAILED}: {name}: {last.message}"
    elif events:
        stage, problem = ProvisioningStage.IN_PROGRESS, f"the provisioning of {name} takes too long"
    elif any(key in annotations for key in PROVISIONING_ANNOTATIONS):
        stage = ProvisioningStage.UNHANDLED
        provisioner = f"the provisioner {annotations.get(_PROVISIONER, '')}".rstrip()
        problem = f"{provisioner} has not handled {name}, and may not be running in that cluster"
    else:
        return None
    return ProvisioningStatus(stage, problem[:MAX_PROBLEM_LENGTH])
