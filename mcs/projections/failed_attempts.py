"""Records that a cluster failed to start a pod, which determines when the pod may return there."""

from __future__ import annotations

from mcs.kubernetes.status.delegate_start import find_permanent_refusal
from mcs.projections.backoff import TargetBackoffKey
from mcs.projections.placement import Placement
from mcs.projections.proxy import FOREVER_MS, Proxy
from mcs.projections.tables import ProjectionTables


def record_failed_attempt(state: ProjectionTables, placement: Placement, namespace: str) -> None:
    """Back off from the target of a placement whose delegate ended without running."""
    # The reason becomes part of decisions and of the state digest, so the text "never created" must
    # not be reworded.
    reason = placement.problem or placement.reason or "never created"
    proxy, policy = state.backlog.proxies.get(placement.uid), state.policy
    first_ms, longest_ms = policy.backoff_s * 1000, policy.backoff_max_s * 1000
    state.backlog.back_off_from_cluster(
        *(placement.uid, placement.target, reason, first_ms, longest_ms),
        known_objects=state.objects.get_last_change_sequence(placement.target, namespace),
    )
    if proxy is None or not state.features.retry_order:
        return
    backoff = proxy.backoff[placement.target]
    backoff.attempt = placement.attempt
    backoff.keeps_order = state.features.failover
    if _is_retry_useless(proxy, placement):
        backoff.until_ms = backoff.wait_ms = FOREVER_MS
    elif proxy.may_wait_locally:
        # The source cannot bind the pod while another cluster is being tried. Back off from all
        # failed clusters at the same time, so that the source gets a turn between two retries.
        turn_ms = min(backoff.wait_ms, policy.stuck_after_s * 1000 + first_ms)
        for cluster, other in proxy.backoff.items():
            changed = state.objects.get_last_change_sequence(cluster, namespace)
            if state.features.failover and changed > other.known_objects and not other.is_permanent:
                # An object change has already ended this back-off. Mark the change as seen, so that
                # it does not also end the back-off that is set below.
                other.until_ms, other.known_objects = 0, changed
            other.until_ms = max(other.until_ms, state.elapsed_ms + turn_ms)
    state.backlog.refresh_phase_and_indexes(placement.uid)


def record_revocation(state: ProjectionTables, placement: Placement) -> None:
    """Free the booking of a revoked placement, and count that placement as a failed attempt."""
    state.inventory.free_allocation(placement.id)
    if not state.is_silent(placement.target):
        # The target still sends heartbeats, so only a back-off keeps new pods away from it.
        back_off_from_target(state, placement)
    record_failed_attempt(state, placement, placement.namespace)


def back_off_from_target(state: ProjectionTables, placement: Placement) -> None:
    """Keep all pods of a failed placement's source and namespace out of its target for a while."""
    key = TargetBackoffKey(placement.target, placement.source, placement.namespace)
    state.back_off(key, placement.problem)


def reopen_source(state: ProjectionTables, uid: str) -> None:
    """End a group member's permanent back-off from its source, so the group can restart there."""
    proxy = state.backlog.proxies[uid]
    backoff = proxy.backoff.get(proxy.source)
    if backoff is not None and backoff.is_permanent and proxy.can_run_locally:
        backoff.until_ms, backoff.wait_ms = state.elapsed_ms, state.policy.backoff_s * 1000
        state.backlog.refresh_phase_and_indexes(uid)


def _is_retry_useless(proxy: Proxy, placement: Placement) -> bool:
    """Return whether another placement in the same cluster could not help the pod."""
    if placement.runs_locally:
        # The pod stays visible to the source's own scheduler, which keeps retrying it.
        return proxy.may_wait_locally and placement.seen is not None
    return not placement.started and find_permanent_refusal(placement.seen) is not None
