"""Defects that break the placement rules, the queue order, or the handling of waiting classes."""

from mcs.agent.feedback.deferrals import DeferralIndex
from mcs.decisions.constraints import topology
from mcs.decisions.constraints.source_limits import SourceLimits
from mcs.decisions.groups import gang_scheduling, inferred_placement
from mcs.decisions.parking.changes import ChangeTracker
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
        Edit(SourceLimits._update_headroom, " - used[name]", ""),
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
        Edit(SourceLimits.count_allowed, "left // amount", "(left - 1) // amount"),
    ),
    build_defect(
        "a changed node wakes no parked class",
        "I4",
        Edit(
            ChangeTracker._follow_real_nodes, "_list_changed_rows(columns, self._seen_rows)", "()"
        ),
    ),
    build_defect(
        "a changed hint wakes no parked class",
        "I4",
        Edit(ChangeTracker._follow_hints, "if is_due:", "if False:"),
    ),
    build_defect(
        "an agent applies the deferral of a class only to the named pod",
        "I2",
        Edit(DeferralIndex.add, "if event.equivalence_class:", "if False:"),
    ),
    build_defect(
        "relocation ignores topology rules",
        "I14",
        Edit(gang_scheduling.book_in_other_cluster, "if len(classes) == 1:", "if False:"),
        Edit(
            gang_scheduling._list_member_clusters,
            "topology_everywhere",
            "topology_everywhere and not excluded",
        ),
    ),
)
