"""Collects the reasons why a pod cannot be placed, for the event log and for `mcs why`."""

from __future__ import annotations

from typing import Final

from mcs.decisions.constraints.constraint import FleetView, Hint
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.evaluation.reserved import get_reservation_time_s
from mcs.decisions.evaluation.small_clusters import exclude_too_small_clusters
from mcs.decisions.groups.gang_scheduling import mark_group_too_large
from mcs.decisions.groups.inferred_placement import refine_member_verdicts
from mcs.decisions.parking.refusal import Refusal, SourceSignal
from mcs.events.decisions import Excluded, Exclusion, GroupTooLarge, Insufficient
from mcs.projections.equivalence import VerdictsByCluster, WaitingReasons
from mcs.projections.state import State

_DEPENDING_ON_NODES: Final = frozenset(
    {
        Exclusion.NO_NODES,
        Exclusion.NODE_NOT_READY,
        Exclusion.NODE_CORDONED,
        Exclusion.TAINT,
        Exclusion.NODE_SELECTOR,
        Exclusion.NODE_AFFINITY,
        Exclusion.POD_TOPOLOGY,
        Exclusion.BACKOFF,
    }
)
"""The exclusions that the source's agent treats like a lack of capacity."""


def compute_verdicts(evaluator: Evaluator, refusal: Refusal) -> VerdictsByCluster:
    """Return each cluster's verdict on a refused pod, without the flag `reserved`."""
    verdicts = compute_own_verdicts(evaluator, refusal)
    if refusal.pods.key.group:
        first = evaluator.state.backlog.proxies[refusal.pods.orders[0][2]]
        verdicts = mark_group_too_large(evaluator.limits.add_group_verdicts(first, verdicts))
    return verdicts


def compute_own_verdicts(evaluator: Evaluator, refusal: Refusal) -> VerdictsByCluster:
    """Return each cluster's verdict on a pod, regardless of the room for the rest of its group."""
    state, pods = evaluator.state, refusal.pods
    evaluator.reserved.honor_reservations_ahead_of(refusal.proxy)
    verdicts = _refine(evaluator, refusal, evaluator.get_verdicts(refusal.variant))
    first = state.backlog.proxies[pods.orders[0][2]]
    if pods.key.blocked:
        verdicts = exclude_too_small_clusters(state, first, verdicts)
    return verdicts


def set_source_signal(evaluator: Evaluator, refusal: Refusal) -> None:
    """Compute `Refusal.source_signal` during the pod's turn, and add the hints on which it depends.

    The signal does not depend on the free capacity, so it stays valid while the class is parked.
    """
    source = refusal.pods.key.source
    if (reasons := refusal.group_reasons) is not None:
        refusal.source_signal = _extract_signal(reasons, source)
        return
    verdicts: VerdictsByCluster = {}
    if (number := evaluator.scores.columns.numbers.get(source)) is not None:
        exclusion = evaluator.filter_clusters(refusal.variant).exclusions[number]
        verdicts[source] = exclusion or Insufficient(resource="")
    verdicts = _refine(evaluator, refusal, evaluator.explain(refusal.variant, verdicts))
    refusal.source_signal = _extract_signal(WaitingReasons(verdicts), source)
    if refusal.pods.key.deadline_s:
        refusal.hints.add(Hint(_get_backfill_time, (source,)))


def lacks_current_signal(state: State, refusal: Refusal) -> bool:
    """Return whether a pod has no deferral, or the reasons on which its agent acts have changed."""
    pods, current = refusal.pods, refusal.source_signal
    if current is None:
        return False
    if pods.has_pods_without_reasons:
        return True
    shared = state.backlog.class_reasons.by_class.get(pods.id)
    for reasons in [shared] if shared else pods.list_distinct_reasons():
        verdict = reasons.reasons.get(pods.key.source)
        if isinstance(verdict, Insufficient | GroupTooLarge) and verdict.reserved != bool(
            refusal.blocking_holder
        ):
            return True
        if _extract_signal(reasons, pods.key.source) != current:
            return True
    return False


def _extract_signal(reasons: WaitingReasons, source: str) -> SourceSignal:
    verdict = reasons.reasons.get(source)
    exclusion = verdict if isinstance(verdict, Excluded) else None
    if exclusion is not None and exclusion.reason is not Exclusion.GROUP_ELSEWHERE:
        # The agent reads no other detail, and a deferral may have shortened it.
        exclusion = Excluded(reason=exclusion.reason)
    return SourceSignal(
        group=reasons.group,
        is_target=verdict is not None,
        exclusion=exclusion if exclusion and exclusion.reason not in _DEPENDING_ON_NODES else None,
    )


def _refine(
    evaluator: Evaluator, refusal: Refusal, verdicts: VerdictsByCluster
) -> VerdictsByCluster:
    state, pods = evaluator.state, refusal.pods
    if refusal.group is None or not state.backlog.proxies[pods.orders[0][2]].is_in_inferred_group:
        return verdicts
    return refine_member_verdicts(state, evaluator, pods, verdicts, refusal.group)


def _get_backfill_time(fleet: FleetView, cluster: str) -> int:
    """Return the time if a reservation in the cluster has a known start, and otherwise 0."""
    known = (each for each in fleet.state.node_reservations.values() if each.start_by_s)
    matters = any(node.cluster == cluster for each in known for node in each.nodes)
    return get_reservation_time_s(fleet.state) if matters else 0
