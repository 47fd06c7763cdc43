"""One scheduling cycle, which computes decisions from a state.

The steps are:

1. Mark clusters as lost, recovered or removed.
2. Withdraw placements, and evict or release proxies (`withdrawals`).
3. Update the delegates whose proxies changed (`delegate_updates`).
4. Record the waiting pods that their source has bound to a node (`local_bindings`).
5. End the node reservations of pods that no longer wait (`reservations`).
6. Place or defer waiting pods in queue order, and reserve nodes for the oldest (`placement`).
7. Move pods that cannot start in their target (`relocation`).
8. Compact and summarize the log (`compaction`, `summaries`).

The same state always gives the same decisions. Once those decisions are applied, another cycle has
nothing more to decide. Decisions that exceed the cycle's budget are left to the next cycle.
"""

from __future__ import annotations

from typing import NamedTuple

from mcs.decisions.cycle_budget import CycleBudget
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.older_rules.rotating_cycle import RotatingCycle
from mcs.decisions.placement.fair_cycle import FairCycle
from mcs.decisions.placement.local_bindings import record_local_bindings
from mcs.decisions.placement.placement_cycle import PlacementCycle
from mcs.decisions.queue.fair_order import FairQueue
from mcs.decisions.reservations.releases import release_finished_reservations
from mcs.decisions.upkeep.compaction import advance_compaction
from mcs.decisions.upkeep.delegate_updates import update_delegates
from mcs.decisions.upkeep.withdrawals import decide_withdrawals
from mcs.events.decisions import ClusterLost, ClusterRecovered, ClusterRemoved, Decision
from mcs.projections.membership import ClusterMember
from mcs.projections.node_limits import list_oversized_nodes
from mcs.projections.state import State


class CycleResult(NamedTuple):
    """The result of a cycle.

    Attributes:
        events: The decisions, in order.
        is_complete: Whether all due decisions fit into the cycle's budget.
    """

    events: tuple[Decision, ...]
    is_complete: bool


def decide(state: State, *, defers: bool = True) -> CycleResult:
    """Return all decisions that are due, up to the policy's size limit for one cycle.

    If `defers` is false, the cycle does not record why pods wait. Only simulations use this.
    """
    budget = CycleBudget(state.policy, limits_decisions=state.features.size_limits)
    finished = decide_upkeep(state, budget)
    finished = finished and create_placement_cycle(state, budget, defers=defers).run()
    changes = budget.accepted_decisions
    finished = finished and advance_compaction(state, budget)
    if not state.features.start_summaries:
        return CycleResult(budget.accepted_decisions, finished)
    # A restatement describes the state before this cycle. If it came last, it would undo the
    # cycle's changes for the agents that read it.
    restatements = budget.accepted_decisions[len(changes) :]
    return CycleResult(restatements + changes, finished)


def decide_upkeep(state: State, budget: CycleBudget) -> bool:
    """Add the decisions that precede the placements. Return False if the budget runs out."""
    for name in sorted(state.membership.members):
        event = _decide_cluster(state, state.membership.members[name])
        if event is not None and not budget.try_add_decision(event):
            return False
    return (
        decide_withdrawals(state, budget)
        and update_delegates(state, budget)
        and record_local_bindings(state, budget)
        and release_finished_reservations(state, budget)
    )


def create_placement_cycle(
    state: State, budget: CycleBudget, *, is_private: bool = False, defers: bool = True
) -> PlacementCycle:
    """Create the step that places pods, with the rules of the event log's active schema.

    If `is_private` is true, the step uses its own caches instead of the scheduler's.
    """
    evaluator = Evaluator(state, is_private=is_private)
    if not state.features.whole_queue:
        return RotatingCycle(evaluator, budget)
    create = FairCycle if isinstance(evaluator.queue, FairQueue) else PlacementCycle
    return create(evaluator, budget, defers=defers)


def compute_cycle_decisions(state: State) -> tuple[Decision, ...]:
    """Run one cycle and return only its events."""
    return decide(state).events


def warm_up_caches(state: State) -> None:
    """Build the caches that the first cycle needs, without deciding anything."""
    # Older log schemas do not limit the size of a node's report. Skip the warm-up if such a log has
    # an oversized node, because the arrays for that node could exhaust a standby's memory.
    if (
        state.features.size_limits
        or state.inventory.cache
        or not list_oversized_nodes(state.inventory)
    ):
        Evaluator(state)


def _decide_cluster(
    state: State, member: ClusterMember
) -> ClusterLost | ClusterRecovered | ClusterRemoved | None:
    if member.removed:
        return None
    if member.removing:
        return ClusterRemoved(cluster=member.name)
    is_unresponsive = state.elapsed_ms - member.last_seen_ms > state.policy.lost_after_s * 1000
    if is_unresponsive and not member.lost:
        return ClusterLost(cluster=member.name)
    if member.lost and not is_unresponsive:
        return ClusterRecovered(cluster=member.name)
    return None
