"""The feedback controller's steps for pods that are local, ending or not yet started."""

import pytest

from mcs.events.decisions import PodDeferred, ProxyReleased, TerminationCause
from mcs.events.observations import End
from mcs.lifecycle.proxy_reconciler import (
    CollectWorkflowResults,
    ProxyView,
    WorkflowResultsState,
    reconcile_proxy,
)
from mcs.lifecycle.transitions import BOUND_LOCALLY, GATED, REMOTE, WAITING
from mcs.lifecycle.user_messages import NO_DECISION_MESSAGE
from mcs.names import Keys
from mcs.projections.placement import GONE, PENDING, REJECTED, WITHDRAWN, Placement
from tests.log_builder import delegate
from tests.support.pod_states import build_pod_in_state

IDENTITY = {"uid": "u", "source": "c1", "namespace": "n", "name": "a"}
DELETED = {"deletionTimestamp": "2026-01-01T00:00:00Z", "deletionGracePeriodSeconds": 30}
RELEASED = ProxyReleased(**IDENTITY, reason=TerminationCause.PROXY_DELETED)
HERE = {"target": "c1", "delegate": "a"}
UNSTARTED = {"stage": PENDING, "seen": delegate("u.1")}
DUE = WorkflowResultsState(due=True)


def reconcile(state, placement=None, pod=None, **facts):
    fields = {"id": "u.1", "attempt": 1, "target": "c2", "decided": 1, **IDENTITY}
    latest = Placement(**fields | placement) if placement else None
    view = ProxyView(proxy=build_pod_in_state(state, **pod or {}), latest=latest, **facts)
    return reconcile_proxy(view, Keys())


def test_a_pod_that_runs_in_its_source_is_left_alone():
    assert reconcile(BOUND_LOCALLY, released=RELEASED, evicted=True) == ()
    assert reconcile(GATED, HERE | UNSTARTED) == ()


def test_a_local_pod_that_has_returned_to_the_queue_shows_why_it_waits():
    returned = HERE | {"stage": GONE, "end": End.UNKNOWN}
    [step] = reconcile(
        WAITING, returned, deferred=PodDeferred(**IDENTITY, reasons={}), expected="soon"
    )

    assert step.message.startswith("soon; ")


def test_only_a_pending_pod_reports_that_no_scheduler_reacts():
    assert reconcile(GATED, ignored=True)[0].message == NO_DECISION_MESSAGE
    assert reconcile(GATED, pod={"phase": "Failed"}, ignored=True) == ()


@pytest.mark.parametrize("placement", [{"decided": 0}, {"intent": WITHDRAWN}])
def test_a_pod_is_bound_only_for_a_placement_that_the_log_wants(placement):
    assert reconcile(GATED, {"started": True, **placement}) == ()


def test_an_earlier_attempt_in_another_cluster_does_not_fail_a_bound_pod():
    assert reconcile(REMOTE, {"stage": GONE, "target": "c3"}) == ()


def test_a_failed_delegate_delivers_its_results_without_a_binding_to_a_lost_cluster():
    steps = reconcile(GATED, {"stage": GONE, "end": End.FAILED}, results=DUE, lost={"c2"})

    assert steps == (CollectWorkflowResults(),)


def test_the_release_of_a_deleted_pod_does_not_wait_for_results():
    facts = {"released": RELEASED, "results": DUE}

    assert reconcile(REMOTE, {"end": End.SUCCEEDED}, DELETED, **facts)[0].end is End.SUCCEEDED
    assert reconcile(REMOTE, pod=DELETED | {"phase": "Failed"}, **facts)[0].delete


def test_the_status_of_a_pending_delegate_is_not_urgent_and_not_shown_once_it_ends():
    assert not reconcile(REMOTE, UNSTARTED | {"started": True})[0].urgent
    assert reconcile(GATED, UNSTARTED, DELETED) == ()
    assert reconcile(GATED, UNSTARTED | {"seen": delegate("u.1", deleting=True)}) == ()
    assert reconcile(GATED, UNSTARTED | {"stage": REJECTED})[0].reason == "DelegateRejected"
