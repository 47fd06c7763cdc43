"""The executor's step for a placement that is withdrawn unless its pod has started."""

from mcs.lifecycle.delegate_reconciler import (
    BindToVirtualNode,
    DelegateView,
    NoActionNeeded,
    ReturnToQueue,
    WaitForChange,
    reconcile_delegate,
)
from mcs.lifecycle.transitions import LOCAL, ORDINARY, PLACED_LOCALLY
from mcs.projections.placement import GONE, WANTED, WITHDRAWN_IF_UNSTARTED, Placement
from tests.support.pod_states import build_pod_in_state

DELETED = {"deletionTimestamp": "2026-01-01T00:00:00Z"}


def reconcile(pod, intent=WITHDRAWN_IF_UNSTARTED, **fields):
    placement = Placement(id="u.1", uid="u", attempt=1, intent=intent, **fields)
    return reconcile_delegate(placement, DelegateView(pod=pod))


def test_a_local_pod_moves_only_if_it_is_withdrawn_and_still_needs_a_node():
    pod = build_pod_in_state(PLACED_LOCALLY)

    assert reconcile(pod) == ReturnToQueue()
    assert reconcile(pod, node="mcs-c2") == BindToVirtualNode("mcs-c2")
    assert reconcile(pod, WANTED) == NoActionNeeded()
    assert reconcile(build_pod_in_state(LOCAL)) == NoActionNeeded()
    assert reconcile(build_pod_in_state(PLACED_LOCALLY, **DELETED)) == NoActionNeeded()


def test_a_delegate_that_has_started_or_is_terminating_is_not_deleted():
    pod = build_pod_in_state(ORDINARY, uid="d")

    assert reconcile(pod, started=True, stage=GONE) == NoActionNeeded()
    assert isinstance(reconcile(build_pod_in_state(ORDINARY, uid="d", **DELETED)), WaitForChange)


def test_a_placement_that_has_ended_or_is_not_in_the_log_causes_no_request():
    assert reconcile(None, stage=GONE) == NoActionNeeded()
    assert reconcile(None, WANTED) == NoActionNeeded()
    assert isinstance(reconcile(None), WaitForChange)
