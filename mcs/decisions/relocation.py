"""Moves pods that cannot start in their target, if they currently fit in another cluster.

The scheduler withdraws the delegate. Once that is gone, the pod is placed like any waiting pod. A
local pod is first bound to the virtual node of the other cluster, so that kube-scheduler in its
source can no longer start it.

- A pod that fits in no other cluster stays, because its kubelet or kube-scheduler notices within
  seconds when the cause is fixed.
- Each attempt gets twice as much time as the previous one, so a pod that can start nowhere moves
  less and less often.
- A group that must share one cluster moves as a whole or not at all.
- A pod that has no node can also move to a cluster where it preempts other pods.
- A pod that waits for a new node gets more time, unless an autoscaler refuses to add the node. Only
  such a pod can move to a cluster that must scale up, because other pods might fail there too.

Relocation runs after the waiting pods were placed, and uses the capacity that they left.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from mcs.decisions.capacity.selection import ClusterSelector
from mcs.decisions.cycle_budget import CycleBudget
from mcs.decisions.gang_placement import GangCapacity
from mcs.decisions.gang_scheduling import FreeGangCapacity, reserve_in_other_cluster
from mcs.decisions.preemption import PreemptionPlanner
from mcs.decisions.scale_up import waits_for_node
from mcs.decisions.withdrawals import build_withdrawal
from mcs.events.decisions import TerminationCause
from mcs.names import format_virtual_node_name, is_virtual_node_name
from mcs.projections.equivalence import EquivalenceClass
from mcs.projections.placement import Placement, PlacementDesiredState
from mcs.projections.proxy import Proxy
from mcs.projections.state import State

MAX_PODS: Final = 256
"""The most overdue pods that a cycle examines. The next cycle continues with the following ones."""
_MAX_DOUBLINGS: Final = 20


def relocate_stuck_pods(
    state: State, selection: ClusterSelector, preemption: PreemptionPlanner, budget: CycleBudget
) -> bool:
    """Withdraw stuck delegates that fit in another cluster. Return False if the cycle is full."""
    proxies, queue = state.backlog.proxies, state.backlog.queue
    done: set[str] = set()
    # The kinds of stuck pods for which this cycle found no capacity in another cluster. Further
    # pods of the same equivalence class in the same target are skipped without a new search.
    unmovable: set[object] = set()
    for placement in _find_candidates(state):
        grows = bool(state.inventory.get_pool_to_scale_up(placement.id))
        lacks_node = placement.seen is not None and not placement.seen.node
        key = (
            queue.compute_equivalence_class(proxies[placement.uid]).key,
            placement.target,
            grows,
            lacks_node,
        )
        if placement.uid in done or key in unmovable:
            continue
        moving = _list_moving_together(state, placement)
        done.update(each.uid for each in moving)
        classes = [queue.compute_equivalence_class(proxies[each.uid]) for each in moving]
        capacities: list[GangCapacity[EquivalenceClass]] = [
            FreeGangCapacity(selection, grows=False)
        ]
        if lacks_node and not preemption.is_search_limit_reached:
            capacities.append(preemption)
        if grows:
            capacities.append(FreeGangCapacity(selection, grows=True))
        destinations = (
            reserve_in_other_cluster(selection, classes, placement.target, each)
            for each in capacities
        )
        destination = next(filter(None, destinations), "") if moving else ""
        if not destination:
            unmovable.add(key)
            continue
        # The withdrawal of a local pod names the virtual node to which the pod must be bound. Older
        # versions of the scheduler did not include that name. A pod that an older version withdrew
        # therefore gets a second withdrawal, which includes the name.
        events = [
            build_withdrawal(
                *(each, TerminationCause.CANNOT_START),
                unstarted_only=True,
                node=format_virtual_node_name(destination) if each.runs_locally else "",
            )
            for each in moving
            if each.intent is PlacementDesiredState.WANTED
            or (each.runs_locally and not is_virtual_node_name(each.node))
        ]
        if events and not budget.try_add_all_decisions(events):
            return False
    return True


def _find_candidates(state: State) -> Iterator[Placement]:
    """Yield the placements whose delegate has been unable to start for too long.

    Placements that are already withdrawn come first, because they still need capacity elsewhere.
    """
    late: list[Placement] = []
    for id in sorted(state.ledger.attention):
        placement = state.ledger.placements[id]
        # Skip placements that are not overdue yet. This check is cheap and runs before the others,
        # because thousands of pods can be waiting for an autoscaler to add nodes.
        if placement.intent is PlacementDesiredState.WANTED and not _is_late(state, placement):
            continue
        proxy = state.backlog.proxies.get(placement.uid)
        if not placement.is_delegate_stuck or proxy is None or _is_leaving(state, proxy, placement):
            continue
        if _is_bound_locally(placement):
            continue
        if placement.intent is PlacementDesiredState.WITHDRAWN_IF_UNSTARTED:
            yield placement
        elif placement.intent is PlacementDesiredState.WANTED:
            late.append(placement)
    begin = state.cycle * MAX_PODS % len(late) if len(late) > MAX_PODS else 0
    yield from (late[begin:] + late[:begin])[:MAX_PODS]


def _is_bound_locally(placement: Placement) -> bool:
    """Return whether a local pod is bound to a real node, from which it cannot be moved."""
    return placement.runs_locally and placement.seen is not None and bool(placement.seen.node)


def _is_late(state: State, placement: Placement) -> bool:
    policy = state.policy
    timeout_s = policy.grow_within_s if waits_for_node(state, placement) else policy.stuck_after_s
    timeout_ms = timeout_s * 1000 << min(placement.attempt - 1, _MAX_DOUBLINGS)
    return state.elapsed_ms - placement.since_ms > timeout_ms


def _is_leaving(state: State, proxy: Proxy, placement: Placement) -> bool:
    """Return whether a pod is not worth moving because it is ending or its target is lost."""
    target = state.membership.members.get(placement.target)
    if target is None or target.lost:
        return True
    return proxy.may_need_cleanup or placement.deleting or placement.is_rejected_by_kubelet


def _list_moving_together(state: State, placement: Placement) -> list[Placement]:
    """Return the placements to move with this one, including itself.

    The list is empty if a member of the pod's group cannot move.
    """
    proxy = state.backlog.proxies[placement.uid]
    if proxy.group is None or state.backlog.queue.groups[proxy.group_key].may_span_clusters:
        return [placement]
    members = sorted(state.backlog.queue.groups[proxy.group_key].declared)
    placements = [
        live for uid in members if (live := state.ledger.get_live_placement(uid)) is not None
    ]
    return [] if any(each.started or _is_bound_locally(each) for each in placements) else placements
