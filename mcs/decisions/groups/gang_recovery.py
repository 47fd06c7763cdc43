"""Withdraws or evicts a gang if its cluster can start only some of the members.

The scheduler books capacity for a whole gang, but the cluster can still stop a member for a
reason that mcs does not model.

    situation                                          decision
    -------------------------------------------------  -----------------------------------------
    a member was rejected, and no member has started   withdraw all members at once
    a member is stuck, and no member has started       none here (see `relocation`)
    some members have started, another is overdue,     withdraw the members that have not
    and an untried cluster has room for the gang       started, and then evict the others
    the same without such a cluster                    the same, but only after `grow_within_s`
    the gang has become complete after all             cancel the evictions that are still due

mcs evicts members only if their controllers would replace them. It does not evict a gang that has
used a remote volume, because the replacements could only return to the same cluster.

The table applies only to the pods with which a gang starts. For a replacement or an additional pod
that cannot start, see `group_lifecycle`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import msgspec

from mcs.decisions.capacity.scale_up import get_scale_up_timeout_s
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.groups.gang_capacity import FreeGangCapacity
from mcs.decisions.groups.gang_scheduling import (
    book_in_other_cluster,
    has_lost_member_before_start,
)
from mcs.decisions.groups.group_states import find_irreplaceable
from mcs.decisions.upkeep.withdrawals import build_withdrawal
from mcs.events.decisions import PlacementWithdrawn, TerminationCause
from mcs.events.groups import GangFailure, GangStart
from mcs.projections.equivalence import EquivalenceClass
from mcs.projections.groups import GroupMembers
from mcs.projections.placement import WANTED, WITHDRAWN, Placement
from mcs.projections.state import State

_MAX_DOUBLINGS: Final = 4
_MAX_PROBLEM_LENGTH: Final = 300


class StartingGang(NamedTuple):
    """A placed gang with a member that has trouble starting.

    Attributes:
        members: All members of this run of the gang (see `projections.group_runs`).
        start: The decision that placed the gang.
        active: The placements of the members that run or are about to run.
        founders: The newest placement of each member that `start` has placed.
        is_complete: Whether as many members have started as the gang's size requires.
    """

    members: GroupMembers
    start: GangStart
    active: list[Placement]
    founders: list[Placement]
    is_complete: bool

    @property
    def blocked(self) -> list[Placement]:
        """The original members that need a new placement, followed by those that are stuck."""
        failed = [each for each in self.founders if each.ended_without_running]
        return failed + [each for each in self.founders if each.is_delegate_stuck]


def end_failed_start(
    state: State, evaluator: Evaluator, members: GroupMembers
) -> list[PlacementWithdrawn]:
    """Return the withdrawals that are due if a gang cannot start as a whole."""
    gang = _inspect(state, members)
    if gang is None:
        return []
    if gang.is_complete:
        return cancel_evictions(gang.active)
    if any(each.started for each in gang.active):
        may_evict = _may_evict(state, gang) and not must_any_stay(evaluator, gang.active)
        return _end_partial_start(state, evaluator, gang) if may_evict else []
    return _end_incomplete_start(state, gang)


def must_any_stay(evaluator: Evaluator, placements: Sequence[Placement]) -> bool:
    """Return whether any of these pods is tied to its current cluster, for example by its data."""
    backlog = evaluator.state.backlog
    classes = (backlog.queue.compute_equivalence_class(backlog.proxies[e.uid]) for e in placements)
    clusters = map(evaluator.find_required_cluster, classes)
    return any(each.target == name for each, name in zip(placements, clusters, strict=True))


def is_start_pending(state: State, members: GroupMembers) -> bool:
    """Return whether a partly started gang is still within the time limits for its start."""
    gang = _inspect(state, members)
    if gang is None or gang.is_complete or not (gang.blocked and _may_evict(state, gang)):
        return False
    if all(each.is_due_for_eviction for each in gang.active if each.started):
        return False
    longest_s = max(state.policy.grow_within_s, state.policy.stuck_after_s)
    return _find_overdue(state, gang, longest_s, factor=2) is None


def _may_evict(state: State, gang: StartingGang) -> bool:
    """Return whether controllers would replace the members that can no longer be withdrawn."""
    groups = {e.uid: gang.members.declared[e.uid] for e in gang.active if e.is_immovable}
    # An older agent reports a pod's owner, but not whether that owner replaces the pod.
    known = [uid for uid, group in groups.items() if group.workload or not group.owner]
    return not (state.features.group_recovery and find_irreplaceable(gang.members, known))


def _inspect(state: State, members: GroupMembers) -> StartingGang | None:
    """Return the state of a gang's start, or None if the gang is not placed or is unreachable."""
    active, ledger = members.list_active_placements(state.ledger), state.ledger
    starts = [start for each in active if (start := _find_start(state, each.uid)) is not None]
    latest = [
        each for uid in sorted(members.declared) if (each := ledger.get_latest_placement(uid))
    ]
    if not starts or not all(_is_reachable(state, each.target) for each in active):
        return None
    # An older agent ignores the withdrawal of a local pod unless it names a virtual node, so such a
    # gang is left to `relocation`.
    if any(
        each.runs_locally and not state.backlog.proxies[each.uid].can_be_held for each in active
    ):
        return None
    start = max(starts, key=lambda each: (each.at_ms, each.id))
    founders = [each for each in latest if _find_start(state, each.uid) == start]
    is_complete = sum(each.started for each in latest) >= members.size
    if members.is_inferred:
        # Plain pods would not be evicted after a partial start. An inferred group therefore counts
        # as complete as soon as one member can no longer be withdrawn.
        is_complete = any(each.is_immovable for each in active)
    return StartingGang(members, start, active, founders, is_complete)


def _find_start(state: State, uid: str) -> GangStart | None:
    """Return the last gang start that included a pod, even if the pod was placed again since."""
    return next((each.gang for each in state.ledger.list_attempts(uid)[::-1] if each.gang), None)


def _is_reachable(state: State, cluster: str) -> bool:
    """Return whether a cluster is neither lost nor removed."""
    member = state.membership.members.get(cluster)
    return member is not None and not (member.lost or member.removed)


def cancel_evictions(active: Sequence[Placement]) -> list[PlacementWithdrawn]:
    """Cancel the evictions that are still due, because their group can stay where it is."""
    kept = GangFailure(problem="its gang has started after all")
    return [withdraw_member(each, kept) for each in active if each.is_due_for_eviction]


def _end_incomplete_start(state: State, gang: StartingGang) -> list[PlacementWithdrawn]:
    """Withdraw a gang that has lost a member before any member has started."""
    if gang.members.may_span_clusters or not has_lost_member_before_start(state, gang.active):
        return []
    failed = (each for each in gang.founders if each.ended_without_running)
    culprit = next((each for each in failed if each.gang_failure is None), None)
    failure = GangFailure(problem=_describe(culprit) if culprit else "its gang has lost a pod")
    return [withdraw_member(each, failure) for each in gang.active if each.intent is WANTED]


def _end_partial_start(
    state: State, evaluator: Evaluator, gang: StartingGang
) -> list[PlacementWithdrawn]:
    """Withdraw or evict a partly started gang if a member takes too long to start."""
    # If the evictions were already decided, a PodDisruptionBudget may be delaying them. The other
    # members may then keep trying to start.
    if all(each.is_due_for_eviction for each in gang.active if each.started):
        return []
    policy = state.policy
    longest_s = max(policy.grow_within_s, policy.stuck_after_s)
    # If a member is long overdue and no failure was recorded, leave the gang running. A partly
    # started gang would have been withdrawn by now, so this gang must have reached its size with
    # additional pods that were deleted later.
    long_overdue = _find_overdue(state, gang, longest_s, factor=2)
    if long_overdue is not None and not any(each.gang_failure for each in gang.founders):
        return []
    overdue = _find_overdue(state, gang, longest_s)
    if overdue is None:
        overdue = _find_overdue(state, gang, policy.stuck_after_s)
        if overdue is None or not _can_restart_elsewhere(state, evaluator, gang, overdue):
            return []
    # An eviction makes room for a stuck member, which would then start alone. The evictions must
    # therefore wait until the members that can still be withdrawn have left.
    unstarted = [each for each in gang.active if not each.is_immovable]
    if unstarted:
        failure = GangFailure(problem=_describe(overdue))
        return [withdraw_member(each, failure) for each in unstarted if each.intent is WANTED]
    failure = GangFailure(problem=_describe(overdue), evicts=True)
    staying = (each for each in gang.active if each.intent < WITHDRAWN)
    return [withdraw_member(each, failure) for each in staying if not each.is_due_for_eviction]


def _find_overdue(
    state: State, gang: StartingGang, timeout_s: int, *, factor: int = 1
) -> Placement | None:
    """Return an original member that has failed to start within `factor` times its timeout."""
    for placement in gang.blocked:
        since_ms, limit_s = gang.start.at_ms, timeout_s
        if placement.is_delegate_stuck:
            limit_s = max(limit_s, get_scale_up_timeout_s(state, placement))
            if placement.gang is not None:
                since_ms = max(since_ms, placement.since_ms)
        # Each further start in the same cluster gets twice as much time, because each eviction
        # counts toward the retry limit of a Job.
        attempts = state.ledger.list_attempts(placement.uid)
        starts = sum(each.gang is not None and each.target == placement.target for each in attempts)
        limit_ms = factor * limit_s * 1000 << min(max(starts - 1, 0), _MAX_DOUBLINGS)
        if state.elapsed_ms - since_ms > limit_ms:
            return placement
    return None


def _can_restart_elsewhere(
    state: State, evaluator: Evaluator, gang: StartingGang, overdue: Placement
) -> bool:
    """Book capacity for a gang in an untried cluster, and return whether the gang fits."""
    declared = gang.members.declared
    # Every started member needs an owner, because no controller recreates an evicted bare pod.
    if gang.members.may_span_clusters or not all(
        declared[each.uid].owner for each in gang.active if each.started
    ):
        return False
    failed = {overdue.target, *state.backlog.proxies[overdue.uid].backoff}
    classes = list(_list_restarted_classes(state, gang.founders))
    capacities = (FreeGangCapacity(evaluator, grows=grows) for grows in (False, True))
    with evaluator.ignore_placed(gang.active if state.features.volumes else ()):
        return any(book_in_other_cluster(evaluator, classes, failed, each) for each in capacities)


def _list_restarted_classes(
    state: State, placements: Sequence[Placement]
) -> Iterator[EquivalenceClass]:
    """Yield the equivalence class that each member or its replacement would have."""
    for placement in placements:
        pods = state.backlog.queue.compute_equivalence_class(state.backlog.proxies[placement.uid])
        # A started member can be pinned to its cluster only because its proxy is already bound.
        # Remove the pin, because the replacement pod will not be bound yet.
        key = msgspec.structs.replace(pods.key, pin="") if placement.started else pods.key
        yield EquivalenceClass(key, pods.requests, pods.constraints)


def _describe(culprit: Placement) -> str:
    if culprit.gang_failure is not None:
        return culprit.gang_failure.problem
    problem = culprit.problem or culprit.message or culprit.reason
    return f"pod {culprit.name} of its gang cannot start: {problem}"[:_MAX_PROBLEM_LENGTH]


def withdraw_member(placement: Placement, failure: GangFailure) -> PlacementWithdrawn:
    """Build the decision to withdraw or evict a pod together with its group."""
    event = build_withdrawal(placement, TerminationCause.CANNOT_START, unstarted_only=True)
    return msgspec.structs.replace(event, gang_failure=failure)
