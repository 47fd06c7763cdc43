"""A proxy shows its delegate's state, and is released only by a decision."""

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from mcs.events.decisions import Insufficient
from mcs.events.observations import DelegateObserved, End, Phase
from mcs.kubernetes.kinds import Gate, Metadata, Pod, PodSpec, PodStatus
from mcs.lifecycle.proxy_reconciler import (
    BindProxy,
    CollectWorkflowResults,
    DeleteProxy,
    FinishProxy,
    MarkDisrupted,
    ProxyView,
    ReleaseProxy,
    ShowDelegateStatus,
    ShowWaitReason,
    WorkflowResultsState,
    reconcile_proxy,
)
from mcs.lifecycle.user_messages import format_displacement, format_late_start
from mcs.names import Keys
from mcs.projections.ledger import Ledger
from mcs.projections.placement import PlacementDesiredState, PlacementStage
from tests.decisions.placements import (
    UID,
    deferred,
    gone,
    observed,
    placed,
    rejected,
    released,
    withdrawn,
)

KEYS = Keys()
NODE = "mcs-c2"
RUNNING = observed(phase=Phase.RUNNING, node="n1")
SUCCEEDED = observed(phase=Phase.SUCCEEDED, node="n1")
DISPLACED = MarkDisrupted("Displaced", format_displacement("c2"))
STARTED_LATE = MarkDisrupted("Withdrawn", format_late_start("c2"))


def proxy(node=None, phase="Pending", deleting=None, gates=(), held=True, others=()):
    return Pod(
        metadata=Metadata(
            name="a",
            namespace="default",
            uid=UID,
            finalizers=(*((KEYS.proxy_finalizer,) if held else ()), *others) or None,
            deletion_timestamp=None if deleting is None else "2026-01-01T00:00:00Z",
            deletion_grace_period_seconds=deleting,
        ),
        spec=PodSpec(
            node_name=node, scheduling_gates=tuple(Gate(name=gate) for gate in gates) or None
        ),
        status=PodStatus(phase=phase),
    )


def latest(*events):
    ledger = Ledger()
    for number, event in enumerate(events, start=1):
        ledger.apply(event, sequence=number)
    return ledger.get_latest_placement(UID)


def steps(pod, *events, **view):
    return reconcile_proxy(
        ProxyView(proxy=pod, latest=latest(*events) if events else None, **view), KEYS
    )


def test_a_proxy_is_unchanged_until_its_delegate_exists():
    assert steps(proxy()) == ()
    assert steps(proxy(), placed()) == ()


def test_a_proxy_is_bound_and_mirrors_the_status_once_its_delegate_has_started():
    assert steps(proxy(), placed(), RUNNING) == (
        BindProxy(NODE),
        ShowDelegateStatus(RUNNING, urgent=True),
    )


def test_a_proxy_stays_unbound_but_mirrors_the_status_until_its_delegate_starts():
    (step,) = steps(proxy(), placed(), observed(node="n1"))

    assert (step.delegate, step.urgent) == (observed(node="n1"), False)
    assert step.waits == "starts in cluster c2 as pod default/c1-default-a"


def test_a_proxy_shows_why_its_delegate_cannot_start():
    (step,) = steps(proxy(), placed(), observed(problem='FailedMount: configmap "x" not found'))

    assert step.waits.startswith("cannot start in cluster c2 as pod default/c1-default-a: ")
    assert step.waits.endswith('FailedMount: configmap "x" not found')


def test_a_proxy_does_not_fail_when_a_kubelet_refuses_to_admit_its_delegate():
    refused = observed(phase=Phase.FAILED, node="n1", started=False, problem="OutOfcpu")
    leaving = observed(phase=Phase.FAILED, node="n1", started=False, deleting=True)

    for events in (refused,), (refused, withdrawn(unstarted_only=True), leaving, gone(End.DELETED)):
        assert steps(proxy(), placed(), *events) == ()


def test_a_bound_proxy_is_not_bound_again():
    assert steps(proxy(NODE), placed(), RUNNING) == (ShowDelegateStatus(RUNNING, urgent=True),)


def test_a_proxy_is_still_bound_if_its_delegate_starts_before_a_withdrawal_takes_effect():
    events = placed(), withdrawn(unstarted_only=True), RUNNING

    assert steps(proxy(), *events) == (BindProxy(NODE), ShowDelegateStatus(RUNNING, urgent=True))


def test_a_proxy_is_not_bound_after_its_placement_was_withdrawn():
    assert BindProxy(NODE) not in steps(proxy(), placed(), observed(node="n1"), withdrawn())


def test_observations_of_a_delegate_from_an_earlier_placement_do_not_change_the_proxy():
    events = placed(), withdrawn(), gone(End.NEVER_CREATED), placed(2, "c3"), RUNNING

    assert steps(proxy(), *events) == ()


def test_a_gated_proxy_is_not_changed():
    assert steps(proxy(gates=["kueue"]), placed(), RUNNING) == ()


def test_a_proxy_bound_to_another_node_is_failed():
    (step,) = steps(proxy("mcs-c3"), placed(), RUNNING)

    assert (step.phase, step.reason) == (Phase.FAILED, "BoundElsewhere")
    assert "mcs-c3" in step.message


def test_a_rejection_is_shown_with_the_api_servers_message():
    (step,) = steps(proxy(), placed(), rejected(message="exceeded quota: small"))

    assert (type(step), step.reason) == (ShowWaitReason, "DelegateRejected")
    assert "c2" in step.message
    assert "exceeded quota: small" in step.message


def test_a_deferral_is_shown_with_its_reasons():
    (step,) = steps(proxy(), deferred=deferred(c2=Insufficient(resource="cpu")))

    assert step.reason == "WaitingForCluster"
    assert "c2: not enough cpu" in step.message


def test_an_eviction_deletes_the_proxy_once():
    assert steps(proxy(NODE, "Running"), placed(), RUNNING, evicted=True) == (DeleteProxy(),)
    assert DeleteProxy() not in steps(
        proxy(NODE, "Running", deleting=30), placed(), RUNNING, evicted=True
    )


def test_status_updates_for_a_terminating_proxy_are_not_marked_as_urgent():
    ended = observed(phase=Phase.FAILED, node="n1", deleting=True)

    assert steps(proxy(NODE, "Running", deleting=30), placed(), withdrawn(), ended) == (
        ShowDelegateStatus(ended, urgent=False),
    )


@pytest.mark.parametrize(
    ("events", "fails"),
    [
        ((RUNNING, gone(End.UNKNOWN)), True),
        ((gone(End.UNKNOWN),), True),
        ((observed(node="n1", deleting=True), gone(End.UNKNOWN)), False),
        ((RUNNING, withdrawn(), gone(End.UNKNOWN)), False),
        ((observed(), withdrawn(unstarted_only=True), gone(End.UNKNOWN)), False),
        ((RUNNING, withdrawn(unstarted_only=True), gone(End.UNKNOWN)), True),
        ((RUNNING, gone(End.DELETED)), False),
        ((withdrawn(), gone(End.NEVER_CREATED)), False),
    ],
)
def test_a_proxy_fails_if_its_delegate_disappears_unexpectedly(events, fails):
    found = steps(proxy(NODE, "Running"), placed(), *events)

    assert (
        any(isinstance(step, FinishProxy) and step.phase is Phase.FAILED for step in found) is fails
    )


def test_a_proxy_succeeds_if_its_delegate_succeeded_but_the_final_status_was_never_observed():
    (step,) = steps(proxy(NODE, "Running"), placed(), RUNNING, gone(End.SUCCEEDED))

    assert (type(step), step.phase) == (FinishProxy, Phase.SUCCEEDED)


def test_a_proxy_shows_the_final_status_of_a_delegate_that_was_deleted_after_it_ended():
    assert steps(proxy(), placed(), SUCCEEDED, gone(End.SUCCEEDED)) == (
        BindProxy(NODE),
        ShowDelegateStatus(SUCCEEDED, urgent=True),
    )


@pytest.mark.parametrize(
    "ended",
    [(SUCCEEDED,), (observed(phase=Phase.FAILED, node="n1"),), (RUNNING, gone(End.SUCCEEDED))],
)
def test_a_proxy_does_not_finish_until_its_workflow_results_have_reached_the_source(ended):
    due = WorkflowResultsState(due=True)

    assert steps(proxy(NODE, "Running"), placed(), *ended, results=due) == (
        CollectWorkflowResults(),
    )
    assert steps(proxy(NODE, "Running"), placed(), RUNNING, results=due) == (
        ShowDelegateStatus(RUNNING, urgent=True),
    )


def test_a_proxy_fails_if_its_delegate_succeeded_but_the_workflow_results_are_lost():
    lost = WorkflowResultsState(lost="the cluster is lost")
    failed = observed(phase=Phase.FAILED, node="n1")

    (step,) = steps(proxy(NODE, "Running"), placed(), SUCCEEDED, results=lost)

    assert (step.phase, step.reason) == (Phase.FAILED, "ResultsLost")
    assert "the cluster is lost" in step.message
    assert steps(proxy(NODE, "Running"), placed(), failed, results=lost) == (
        ShowDelegateStatus(failed, urgent=True),
    )


def test_a_proxy_released_before_its_workflow_results_arrive_is_not_marked_succeeded():
    due = WorkflowResultsState(due=True)

    (step,) = steps(proxy(NODE, "Running"), placed(), SUCCEEDED, released=released(), results=due)
    assert (step.delegate, step.end) == (None, End.UNKNOWN)

    (step,) = steps(proxy(NODE, "Succeeded"), placed(), SUCCEEDED, released=released(), results=due)
    assert step.delegate == SUCCEEDED


def test_a_phase_never_returns_to_an_earlier_one():
    assert steps(proxy(NODE, "Failed"), placed(), RUNNING) == ()
    assert steps(proxy(NODE, "Succeeded"), placed(), SUCCEEDED) == (
        ShowDelegateStatus(SUCCEEDED, urgent=True),
    )


def test_proxies_placed_in_a_lost_cluster_are_bound_so_that_kubernetes_can_evict_them():
    for events in (placed(),), (placed(), observed()), (placed(), withdrawn(unstarted_only=True)):
        assert steps(proxy(), *events, lost={"c2"}) == (BindProxy(NODE),)
    assert steps(proxy(), placed(), lost={"c3"}) == ()


def test_proxies_placed_in_a_lost_cluster_show_the_last_observed_status():
    for seen in RUNNING, SUCCEEDED:
        assert steps(proxy(NODE, "Running"), placed(), seen, lost={"c2"}) == (
            ShowDelegateStatus(seen, urgent=True),
        )


@pytest.mark.parametrize(
    ("pod", "events", "end", "delete"),
    [
        (proxy(NODE, "Running", deleting=30), (RUNNING, gone(End.DELETED)), End.DELETED, True),
        (proxy(NODE, "Running", deleting=30), (SUCCEEDED,), End.UNKNOWN, True),
        (proxy(NODE, "Running", deleting=30), (gone(End.SUCCEEDED),), End.SUCCEEDED, True),
        (proxy(deleting=0), (), End.UNKNOWN, False),
        (proxy(deleting=0, held=False), (), End.UNKNOWN, True),  # its deletion was interrupted
        (proxy(NODE, "Running"), (RUNNING,), End.UNKNOWN, True),
        (proxy(NODE, "Succeeded"), (SUCCEEDED,), End.UNKNOWN, False),
    ],
)
def test_a_released_proxy_gets_the_final_status_of_its_delegate_and_its_deletion_completes(
    pod, events, end, delete
):
    (step,) = steps(pod, placed(), *events, released=released())

    seen = [event for event in events if isinstance(event, DelegateObserved)]
    assert step == ReleaseProxy(seen[0] if seen else None, end, "proxy deleted", delete)


def test_a_proxy_is_not_changed_again_after_the_mcs_finalizer_has_been_removed():
    pod = proxy(NODE, "Failed", deleting=0, held=False, others=("example.com/keep",))
    assert steps(pod, released=released()) == ()
    assert steps(proxy(NODE, "Succeeded", held=False), released=released()) == ()


pods = st.builds(
    proxy,
    node=st.sampled_from([None, NODE, "mcs-c3"]),
    phase=st.sampled_from(["Pending", "Running", "Succeeded", "Failed"]),
    deleting=st.sampled_from([None, 0, 30]),
    gates=st.sampled_from([(), ("kueue",)]),
    held=st.booleans(),
)
histories = st.lists(
    st.one_of(
        st.just(placed()),
        st.builds(withdrawn, unstarted_only=st.booleans()),
        st.just(released()),
        st.just(rejected()),
        st.builds(gone, st.sampled_from(End)),
        st.builds(
            observed,
            phase=st.sampled_from(Phase),
            started=st.booleans(),
            node=st.sampled_from(["", "n1"]),
            deleting=st.booleans(),
        ),
    ),
    max_size=6,
)
views = {
    "evicted": st.booleans(),
    "lost": st.sampled_from([frozenset(), frozenset({"c2"})]),
    "released": st.sampled_from([None, released()]),
    "deferred": st.sampled_from([None, deferred()]),
    "results": st.sampled_from([WorkflowResultsState(), WorkflowResultsState(due=True)]),
}


@given(pods, histories, st.fixed_dictionaries(views))
def test_a_proxy_is_bound_only_if_its_delegate_has_started_or_its_target_is_lost(
    pod, history, view
):
    found = steps(pod, placed(), *history, **view)
    record = latest(placed(), *history)

    if any(isinstance(step, BindProxy) for step in found):
        assert not pod.spec.node_name
        assert not pod.spec.scheduling_gates
        assert not pod.metadata.deletion_timestamp
        assert record.intent < PlacementDesiredState.WITHDRAWN
        assert record.started or "c2" in view["lost"]


@given(pods, histories, st.fixed_dictionaries(views))
def test_a_proxy_is_released_or_deleted_only_by_a_decision(pod, history, view):
    for step in steps(pod, placed(), *history, **view):
        if isinstance(step, ReleaseProxy):
            assert view["released"] is not None
        if isinstance(step, DeleteProxy):
            assert view["evicted"]
            assert not pod.metadata.deletion_timestamp


@given(pods, histories, st.fixed_dictionaries(views))
def test_a_proxy_never_runs_or_ends_before_its_delegate(pod, history, view):
    record = latest(placed(), *history)
    ended_before = pod.status.phase in {Phase.SUCCEEDED, Phase.FAILED}

    for step in steps(pod, placed(), *history, **view):
        if isinstance(step, ShowDelegateStatus):
            assert isinstance(step.delegate, DelegateObserved)
            assert not ended_before or step.delegate.phase == pod.status.phase
        if isinstance(step, FinishProxy):
            assert not ended_before
            assert record.stage is PlacementStage.GONE or step.reason == "BoundElsewhere"


def observe_guest(phase, reason="", **fields):
    conditions = [{"type": "DisruptionTarget", "status": "True", "reason": reason}] * bool(reason)
    status = msgspec.Raw(msgspec.json.encode({"conditions": conditions}))
    return msgspec.structs.replace(RUNNING, phase=phase, is_guest=True, status=status, **fields)


@pytest.mark.parametrize(
    ("events", "is_displaced"),
    [
        ([observe_guest(Phase.RUNNING, deleting=True)], True),
        ([observe_guest(Phase.RUNNING), gone(End.UNKNOWN)], True),
        ([observe_guest(Phase.SUCCEEDED, "PreemptionByScheduler", deleting=True)], True),
        ([observe_guest(Phase.FAILED, "EvictionByEvictionAPI", deleting=True)], True),
        ([observe_guest(Phase.SUCCEEDED, "EvictionByEvictionAPI", deleting=True)], False),
        ([observe_guest(Phase.FAILED, deleting=True)], False),
        ([observe_guest(Phase.RUNNING), gone(End.SUCCEEDED)], False),
        ([observe_guest(Phase.RUNNING, "PreemptionByScheduler")], False),
        ([RUNNING, gone(End.UNKNOWN)], False),
    ],
)
def test_only_an_interrupted_guest_is_marked_as_displaced_before_its_end(events, is_displaced):
    first, *_ = steps(proxy(NODE, "Running"), placed(), *events)

    assert (first == DISPLACED) is is_displaced
    placement = latest(placed(), *events)
    assert placement.needs_proxy_eviction is (is_displaced and placement.deleting)


def test_a_guest_is_marked_even_if_its_eviction_is_read_before_its_deletion():
    found = steps(proxy(NODE, "Running"), placed(), observe_guest(Phase.RUNNING), evicted=True)

    assert found == (DISPLACED, DeleteProxy())


DRAINED = {"conditions": [{"type": "DisruptionTarget", "status": "True", "reason": "Eviction"}]}


@pytest.mark.parametrize(
    ("seen", "evicted", "is_marked"),
    [
        (observed(phase=Phase.RUNNING, deleting=True), False, True),
        (observed(phase=Phase.FAILED, deleting=True), False, True),
        (observed(phase=Phase.SUCCEEDED, deleting=True), True, True),
        (observed(phase=Phase.SUCCEEDED, deleting=True), False, False),
        (observed(phase=Phase.FAILED), False, False),
        (observed(phase=Phase.FAILED, deleting=True, started=False), False, False),
        (observed(phase=Phase.RUNNING, deleting=True, status=DRAINED), False, False),
    ],
)
def test_a_pod_is_marked_first_if_its_own_withdrawal_has_stopped_it(seen, evicted, is_marked):
    found = steps(proxy(), placed(), withdrawn(unstarted_only=True), seen, evicted=evicted)

    assert (found[:1] == (STARTED_LATE,)) is is_marked
