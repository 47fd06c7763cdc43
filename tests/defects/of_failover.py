"""Defects that let a target start a pod whose placement was revoked."""

from mcs.agent.peers.unsent_manifests import UnsentManifestTracker
from simulator.plan_generator import FIRST_FAILOVER_SEED
from tests.defects.defect import Defect, Edit

_EDITS = {
    "a late request for a revoked placement gets the manifest": Edit(
        UnsentManifestTracker.admit_request, "each.is_revoked and", "False and"
    ),
    "a new leader assumes that its predecessor has sent no manifest": Edit(
        UnsentManifestTracker.on_event, "if is_known and", "if"
    ),
}
OF_FAILOVER = tuple(
    Defect(what, ("I1",), (edit,), first_seed=FIRST_FAILOVER_SEED) for what, edit in _EDITS.items()
)
