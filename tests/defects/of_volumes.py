"""Defects that lose or fork the data of a claim."""

from mcs.agent.volumes.claim_responder import ClaimResponder
from mcs.agent.volumes.placeholders import PlaceholderController
from mcs.kubernetes.volumes.source_records import is_due_for_deletion
from mcs.lifecycle.guest_claims import has_left_no_data
from simulator.plan_generator import FIRST_VOLUMES_SEED
from tests.defects.defect import Defect, Edit

_EDITS = {
    "a source gives a claim to a target without holding it": Edit(
        ClaimResponder._mount_new_claim,
        "await self._cluster.patch(VOLUME_CLAIMS, meta.name, patch, namespace=meta.namespace)",
        "pass",
    ),
    "a source holds a claim although its admission policy is missing": Edit(
        ClaimResponder._mount_new_claim, "await self._verify_hold(claim, patch)", '""'
    ),
    "a guest claim counts as empty if an earlier leader created its pod": Edit(
        has_left_no_data,
        "is None:\n        return False",
        "is None or format_guest_user(placement, leader) != user:\n        return True",
    ),
    "a guest claim counts as empty if no start was reported": Edit(
        has_left_no_data, "is_over = ", "return not placement.started\n    is_over = "
    ),
    "a source ends its hold if the target does not respond": Edit(
        PlaceholderController._bind_if_used,
        "raise\n",
        "return await self._patch(claim, build_release_patch(claim, location.uid, self._keys))\n",
    ),
    "a placeholder ignores the reclaim policy of the source's class": Edit(
        PlaceholderController._create_placeholder, '"Retain" if is_retained else ', ""
    ),
    "the data of a retained volume is deleted": Edit(
        is_due_for_deletion, ' and spec.persistent_volume_reclaim_policy == "Delete"', ""
    ),
}
OF_VOLUMES = tuple(
    Defect(what, ("I17",), (edit,), first_seed=FIRST_VOLUMES_SEED) for what, edit in _EDITS.items()
)
