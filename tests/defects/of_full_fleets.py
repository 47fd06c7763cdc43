"""Defects that break the placement rules or the queue order."""

from mcs.decisions.constraints import topology
from mcs.decisions.constraints.source_limits import SourceLimits
from mcs.decisions.groups import inferred_placement
from mcs.projections.proxy import Proxy
from simulator.plan_generator import FIRST_FULL_FLEET_SEED
from tests.defects.defect import Defect, Edit


def build_defect(what, invariant, *edits):
    return Defect(what, (invariant,), edits, first_seed=FIRST_FULL_FLEET_SEED)


OF_FULL_FLEETS = (
    build_defect(
        "a spread constraint does not prefer the emptiest domains",
        "I14",
        Edit(topology._list_spread_scopes, "[*scopes, widest]", "[widest]"),
    ),
    build_defect(
        "anti-affinity ignores the domains of other replicas",
        "I14",
        Edit(topology._build_anti_affinity_scope, "counts.by_domain.keys()", "set()"),
    ),
    build_defect(
        "pod affinity ignores the cluster of other replicas",
        "I14",
        Edit(topology._list_scopes, "allowed & clusters", "allowed"),
    ),
    build_defect(
        "a source limit ignores the pods that already run",
        "I14",
        Edit(SourceLimits.count_replicas, " - self.get_used(source, target)[name]", ""),
    ),
    build_defect(
        "a later member does not follow its inferred group",
        "I14",
        Edit(inferred_placement.find_inferred_cluster, "if candidates else", "if False else"),
    ),
    build_defect(
        "the queue ignores priorities",
        "I15",
        Edit(Proxy.queue_sort_key, "-self.priority", "0"),
    ),
    build_defect(
        "a pod waits although it would just reach its source limit",
        "I15",
        Edit(SourceLimits.count_replicas, "left // amount", "max(0, left - 1) // amount"),
    ),
)
