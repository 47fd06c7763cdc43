"""Defects that give a team more than its share, or that starve a team."""

from mcs.agent.local_wait.backlog import SourceBacklog
from mcs.decisions.evaluation.preemption_shares import PreemptionShares
from mcs.decisions.placement.fair_cycle import FairCycle
from mcs.decisions.placement.fair_reservations import FairReservations
from mcs.decisions.queue.fair_order import FairQueue
from mcs.projections import team_shares
from mcs.projections.team_usage import TeamUsage
from simulator.plan_generator import FIRST_FAIR_SHARING_SEED
from tests.defects.defect import Defect, Edit


def build_defect(what, invariant, *edits):
    return Defect(what, (invariant,), edits, first_seed=FIRST_FAIR_SHARING_SEED)


OF_FAIR_SHARING = (
    build_defect(
        "fair sharing ignores the weights",
        "I15",
        Edit(
            team_shares.get_weight, "policy.weights.get(format_team(team)) or DEFAULT_WEIGHT", "1"
        ),
    ),
    build_defect(
        "fair sharing compares priorities across sources",
        "I15",
        Edit(FairQueue._add_source_share, "return share,", "return (in_source[:1], share),"),
    ),
    build_defect(
        "fair sharing ignores the shares of namespaces",
        "I15",
        Edit(FairQueue._add_namespace_share, ".get_share(sort_key)", ".get_share(sort_key) * 0"),
    ),
    build_defect(
        "fair sharing gives a source more for each of its namespaces",
        "I15",
        Edit(
            FairQueue._add_source_share,
            "return share,",
            "return share // sum(s == source for s, _ in self.state.backlog.queue.namespaces),",
        ),
    ),
    build_defect(
        "fair sharing lets a source above its share preempt other sources",
        "I15",
        Edit(PreemptionShares.may_preempt_others, "if not policy.fair_sharing:", "if True:"),
    ),
    build_defect(
        "fair sharing counts only CPU",
        "I15",
        Edit(TeamUsage.compute_share, "if name in capacity ", 'if name == "cpu" in capacity '),
    ),
    build_defect(
        "fair sharing ignores the placements of the current cycle",
        "I15",
        Edit(FairQueue.count_placement, "add_pod_slot(requests)", "{}"),
    ),
    build_defect(
        "fair sharing sends guests to nodes for which their owner waits",
        "I15",
        Edit(FairCycle.take_turns, ".is_needed():", ".is_needed() and False:"),
    ),
    build_defect(
        "fair sharing holds no pods while namespaces compete",
        "I15",
        Edit(SourceBacklog.must_wait_for_share, "return entry", "return False and entry"),
    ),
    build_defect(
        "fair sharing lets a team above its share reserve at any time",
        "I15",
        Edit(FairReservations._may_begin, "if rivals.find(", "if False and rivals.find("),
    ),
    build_defect(
        "fair sharing never lets a team above its share reserve",
        "I13",
        Edit(FairReservations._list_oldest, "self.list_exempt_sources()", "()"),
    ),
    build_defect(
        "fair sharing ignores the reservations of other sources",
        "I13",
        Edit(FairQueue._precedes, "return False", "return True"),
    ),
)
