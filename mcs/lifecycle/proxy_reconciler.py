"""Computes the source agent's next steps for a proxy, from the proxy and the log.

A proxy shows the state of its delegate, with a delay. It is bound to a virtual node only once the
delegate has started, because another cluster can be tried until then. It is also bound when the
target is lost and may still run the pod, so that Kubernetes' own eviction reaches the proxy.

A step is taken only if the proxy differs from what it should show. A restart therefore writes
nothing, and a status that another writer changed is restored.

    situation                    step
    ---------------------------  -----------------------------------------------------------
    bound by its own cluster     nothing: the pod runs there, and its kubelet reports it
    released                     remove the finalizer, and set the delegate's end or Failed
    being deleted                show the delegate's last status
    displaced as a guest         keep its Job from counting it, and then continue below
    started while withdrawn      keep its Job from counting it, and then continue below
    evicted                      delete the proxy, so that its controller can replace it
    gated by other controllers   nothing
    placed locally               nothing: the pod runs once the executor has removed its gate
    bound to another node        fail the proxy
    ended, results pending       wait for the results, and fail the proxy if they are lost
    delegate vanished            fail the proxy, unless the end was observed or decided
    delegate has started         bind the proxy and show the status
    delegate has not started     show the status, and why the delegate cannot start
    delegate cannot be created   show the reason
    target is lost               bind the proxy, unless the target never got its manifest
    rejected, deferred, ignored  show why the pod waits
"""

from __future__ import annotations

from collections.abc import Set as AbstractSet

import msgspec

from mcs.events.decisions import PodDeferred, ProxyReleased
from mcs.events.observations import DelegateObserved, End, Phase
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pod_state import PodState, find_fixed_target, get_pod_state, has_finalizer
from mcs.kubernetes.pods.constraints import list_non_mcs_scheduling_gates
from mcs.kubernetes.status import scheduled_condition
from mcs.kubernetes.status.reachability import find_forced_deletion, is_ready
from mcs.lifecycle import user_messages
from mcs.lifecycle.reason_text import format_deferral, format_reason
from mcs.names import Keys, format_virtual_node_name, get_pool_of_prospective_node
from mcs.projections.placement import Placement, PlacementDesiredState, PlacementStage

BOUND_ELSEWHERE = "BoundElsewhere"
DELEGATE_VANISHED = "DelegateVanished"
RESULTS_LOST = "ResultsLost"


class WorkflowResultsState(msgspec.Struct, frozen=True):
    """The progress of copying a delegate's workflow results from the target to the source.

    Attributes:
        due: Whether the results still have to be copied to the source cluster.
        lost: The reason why they will never arrive, if there is one.
    """

    due: bool = False
    lost: str = ""


class ProxyView(msgspec.Struct, frozen=True, kw_only=True):
    """All facts about a proxy that its reconciliation needs.

    Attributes:
        proxy: The pod in the source cluster.
        latest: Its newest placement.
        deferred: The last deferral of its equivalence class, if it was deferred after `latest`.
        released: The decision that released it, if any.
        evicted: Whether the scheduler evicted it.
        lost: The lost clusters, never including the proxy's source.
        can_be_revoked: Whether its target is certain not to have received its manifest.
        results: The state of its delegate's workflow results.
        expected: The forecast of its start, as text, while it is deferred.
        ignored: Whether it has been without any decision for longer than a scheduler needs.
    """

    proxy: Pod
    latest: Placement | None = None
    deferred: PodDeferred | None = None
    released: ProxyReleased | None = None
    evicted: bool = False
    lost: AbstractSet[str] = frozenset()
    can_be_revoked: bool = False
    results: WorkflowResultsState = WorkflowResultsState()
    expected: str = ""
    ignored: bool = False


class BindProxy(msgspec.Struct, frozen=True):
    """The step that binds the proxy to a virtual node."""

    node: str


class ShowDelegateStatus(msgspec.Struct, frozen=True):
    """The step that copies the delegate's status to the proxy, where the two differ.

    Attributes:
        delegate: The last observation of the delegate.
        urgent: If false, the write may wait for the next observation, which usually supersedes it.
        waits: The reason why the proxy is not bound yet.
    """

    delegate: DelegateObserved
    urgent: bool
    waits: str = ""


class ShowWaitReason(msgspec.Struct, frozen=True):
    """The step that shows in the `PodScheduled` condition why the proxy waits."""

    reason: str
    message: str


class FinishProxy(msgspec.Struct, frozen=True):
    """The step that marks the proxy as Succeeded or Failed without a final delegate status."""

    phase: Phase
    reason: str
    message: str


class CollectWorkflowResults(msgspec.Struct, frozen=True):
    """The step that fetches the delegate's workflow results before the proxy may end."""


class MarkDisrupted(msgspec.Struct, frozen=True):
    """The step that marks the proxy as disrupted, so that its Job uses up no retry."""

    reason: str
    message: str


class DeleteProxy(msgspec.Struct, frozen=True):
    """The step that deletes the proxy with its own grace period."""


class ReleaseProxy(msgspec.Struct, frozen=True):
    """The step that removes the finalizer and sets a terminal phase, in one patch.

    The phase is taken from `delegate` or from `end`, and is Failed otherwise. If `delete` is true,
    the proxy is then deleted with a grace period of 0.
    """

    delegate: DelegateObserved | None
    end: End
    why: str
    delete: bool


ProxyStep = (
    BindProxy
    | ShowDelegateStatus
    | ShowWaitReason
    | FinishProxy
    | CollectWorkflowResults
    | MarkDisrupted
    | DeleteProxy
    | ReleaseProxy
)


def reconcile_proxy(view: ProxyView, keys: Keys) -> tuple[ProxyStep, ...]:
    """Return the next steps for a proxy, in order."""
    steps, mark = _list_steps(view, keys), _find_disruption(view)
    if mark is None:
        return steps
    # A Job counts a pod as soon as the pod ends or is deleted, so the mark must come first.
    is_counted = view.proxy.metadata.deletion_timestamp or _has_ended(view.proxy)
    return steps if is_counted else (mark, *steps)


def _find_disruption(view: ProxyView) -> MarkDisrupted | None:
    """Return the step that sets `DisruptionTarget`, if mcs or the target has stopped the pod."""
    latest = view.latest
    if latest is None:
        return None
    if latest.has_started_during_withdrawal and (view.evicted or not latest.has_succeeded):
        message = user_messages.format_late_start(latest.target)
        return MarkDisrupted(user_messages.WITHDRAWN, message)
    if latest.is_guest and (view.evicted or latest.is_displaced):
        message = user_messages.format_displacement(latest.target)
        return MarkDisrupted(user_messages.DISPLACED, message)
    return None


def _list_steps(view: ProxyView, keys: Keys) -> tuple[ProxyStep, ...]:
    proxy, latest = view.proxy, view.latest
    is_local = get_pod_state(proxy, keys) is PodState.BOUND_LOCALLY
    if view.released is not None and not is_local:
        return _release(view, view.released, keys)
    if is_local or (latest is not None and latest.live and latest.runs_locally):
        return ()
    if proxy.metadata.deletion_timestamp:
        return _show(view, latest)
    if view.evicted:
        return (DeleteProxy(),)
    if _has_ended(proxy):
        return _show(view, latest)
    if list_non_mcs_scheduling_gates(proxy.spec):
        return ()
    if latest is None or not latest.decided or latest.is_revoked:
        return _explain(view, keys)
    return _follow(view, latest, keys)


def _follow(view: ProxyView, latest: Placement, keys: Keys) -> tuple[ProxyStep, ...]:
    """Return the steps for a proxy that has a placement and is not being deleted."""
    if latest.live and view.proxy.spec.node_name not in {
        None,
        "",
        format_virtual_node_name(latest.target),
    }:
        return (_fail_bound_elsewhere(view.proxy, latest),)
    succeeded = latest.phase is Phase.SUCCEEDED or latest.end is End.SUCCEEDED
    failed = latest.phase is Phase.FAILED or latest.end is End.FAILED
    if view.results.due and (succeeded or failed):
        return (*_bind(view, latest, keys), CollectWorkflowResults())
    if view.results.lost and succeeded:
        return (_fail_results_lost(latest, view.results.lost),)
    if finish := _finish(latest):
        return (finish,)
    if latest.stage is PlacementStage.DECIDED and latest.problem:
        why = ShowWaitReason(
            scheduled_condition.WAITING_FOR_DELEGATE, user_messages.format_delayed_creation(latest)
        )
        return (*_bind(view, latest, keys), why)
    shown = _show(view, latest)
    if shown or not latest.stage.is_final:
        return (*_bind(view, latest, keys), *shown)
    return _explain(view, keys)


def _release(view: ProxyView, released: ProxyReleased, keys: Keys) -> tuple[ProxyStep, ...]:
    proxy, latest = view.proxy, view.latest
    meta = proxy.metadata
    deleting = meta.deletion_timestamp is not None
    # Decide whether to delete the released proxy. A finished proxy is kept, like any finished pod,
    # unless its deletion has already begun. When the grace period is over, removing the last
    # finalizer normally makes the API server remove the proxy. If the proxy still exists without
    # finalizers, the API server was interrupted, and the delete request must be repeated.
    delete = not _has_ended(proxy) or deleting
    if deleting and not meta.deletion_grace_period_seconds and meta.finalizers:
        delete = False
    if not has_finalizer(proxy, keys) and not delete:
        return ()
    if view.results.due and not deleting and not _has_ended(proxy):
        # The pod's Argo Workflows results have not arrived in the source cluster yet. The proxy
        # must not show the phase Succeeded without them, so ignore the delegate's status.
        latest = None
    return (
        ReleaseProxy(
            delegate=latest.seen if latest else None,
            end=(latest.end if latest else None) or End.UNKNOWN,
            why=format_reason(released.reason),
            delete=delete,
        ),
    )


def _fail_bound_elsewhere(proxy: Pod, latest: Placement) -> FinishProxy:
    node, wanted = proxy.spec.node_name, format_virtual_node_name(latest.target)
    message = f"bound to node {node}, while its delegate is placed in {latest.target} ({wanted})"
    return FinishProxy(phase=Phase.FAILED, reason=BOUND_ELSEWHERE, message=message)


def _fail_results_lost(latest: Placement, why: str) -> FinishProxy:
    message = f"it succeeded in cluster {latest.target}, but its results are lost: {why}"
    return FinishProxy(phase=Phase.FAILED, reason=RESULTS_LOST, message=message)


def _finish(latest: Placement) -> FinishProxy | None:
    """Return the step that sets a terminal phase if the delegate's end was never observed."""
    # A local placement that ends while its pod still exists has returned the pod to the queue.
    if latest.stage is not PlacementStage.GONE or latest.phase.ended or latest.runs_locally:
        return None
    where = f"{latest.target}: {latest.namespace}/{latest.delegate}"
    match latest.end:
        case End.SUCCEEDED:
            return FinishProxy(
                phase=Phase.SUCCEEDED, reason="", message=f"its delegate ended: {where}"
            )
        case End.FAILED:
            return FinishProxy(
                phase=Phase.FAILED, reason="", message=f"its delegate ended: {where}"
            )
        case End.UNKNOWN if latest.should_delegate_run and not latest.deleting:
            message = f"its delegate ({where}) vanished, and its end was not seen"
            return FinishProxy(phase=Phase.FAILED, reason=DELEGATE_VANISHED, message=message)
        case _:
            return None


def _bind(view: ProxyView, latest: Placement, keys: Keys) -> tuple[ProxyStep, ...]:
    if view.proxy.spec.node_name or latest.intent >= PlacementDesiredState.WITHDRAWN:
        return ()
    unseen = latest.target in view.lost and latest.live and not view.can_be_revoked
    # A pod without a gate or a hold has no delegate, for example after `mcs cluster off`.
    unseen = unseen and get_pod_state(view.proxy, keys) is not PodState.WAITING
    return (BindProxy(format_virtual_node_name(latest.target)),) if latest.started or unseen else ()


def _show(view: ProxyView, latest: Placement | None) -> tuple[ProxyStep, ...]:
    """Return the step that shows the delegate's status, if the proxy should show it.

    This includes the last status from a lost target, which the feedback controller shows as not
    Ready.
    """
    if latest is None or latest.seen is None:
        return ()
    seen = latest.seen
    if latest.stage is PlacementStage.GONE and not seen.phase.ended:
        return ()
    phase = view.proxy.status.phase
    # A terminal phase never changes.
    if _has_ended(view.proxy) and phase != seen.phase:
        return ()
    leaving = view.proxy.metadata.deletion_timestamp is not None
    if not latest.started:
        return () if leaving or latest.target in view.lost else _show_unstarted(latest, seen)
    if find_forced_deletion(view.proxy) and is_ready(view.proxy):
        return (ShowDelegateStatus(seen, urgent=True),)
    return (ShowDelegateStatus(seen, urgent=seen.phase is not Phase.PENDING and not leaving),)


def _show_unstarted(latest: Placement, seen: DelegateObserved) -> tuple[ProxyStep, ...]:
    """Return the step that copies a pending delegate's status, unless the delegate is ending."""
    if seen.phase.ended or seen.deleting or latest.stage is not PlacementStage.PENDING:
        return ()
    where = f"{latest.target} as pod {latest.namespace}/{latest.delegate}"
    waits = f"cannot start in cluster {where}: {seen.problem}" if seen.problem else ""
    if (
        get_pool_of_prospective_node(latest.node)
        and seen.problem
        and not (seen.node or seen.refused)
    ):
        waits = f"{seen.problem} in cluster {where}"
    return (ShowDelegateStatus(seen, urgent=False, waits=waits or f"starts in cluster {where}"),)


def _explain(view: ProxyView, keys: Keys) -> tuple[ProxyStep, ...]:
    """Return the step that shows why the proxy waits, such as a rejection or a deferral."""
    reason, parts = scheduled_condition.WAITING_FOR_CLUSTER, []
    if view.latest is not None and view.latest.stage is PlacementStage.REJECTED:
        latest = view.latest
        reason = scheduled_condition.DELEGATE_REJECTED
        parts.append(user_messages.format_rejection(latest.reason, latest.message, latest))
    if view.deferred is not None:
        # Put the forecast of the start time before the reasons why the pod is waiting. A long
        # message is truncated at its end, and the forecast must remain visible.
        parts += [view.expected] if view.expected else []
        is_pinned_by_user = keys.clustername_annotation in (view.proxy.metadata.annotations or {})
        if (target := find_fixed_target(view.proxy, keys)) and not is_pinned_by_user:
            parts.append(user_messages.format_fixed_target(target))
        parts.append(format_deferral(view.deferred, view.proxy.metadata.name))
        # Only a group restart or manual action ends this wait, so omit the forecast. Omit an
        # earlier rejection too, because the command would be cut off if the message were too long.
        if view.deferred.recovery is not None and view.deferred.recovery.target:
            del parts[:-1]
    if view.ignored:
        parts.append(user_messages.NO_DECISION_MESSAGE)
    return (ShowWaitReason(reason, "; ".join(parts)),) if parts else ()


def _has_ended(proxy: Pod) -> bool:
    return proxy.status.phase in {Phase.SUCCEEDED, Phase.FAILED}
