"""The next step for a proxy that its source c1 could bind."""

import pytest

from mcs.events.decisions import (
    Excluded,
    Exclusion,
    GroupIncomplete,
    GroupTooLarge,
    Insufficient,
    PodDeferred,
    ProxyReleased,
    TerminationCause,
)
from mcs.events.observations import End, Phase
from mcs.kubernetes.status.delegate_status import DelegateStatus
from mcs.lifecycle.local_wait import (
    CheckAgain,
    EndHold,
    HoldPod,
    VerifyHold,
    WaitLocally,
    WaitView,
    exhausts_cluster,
    is_allowed_in_source,
    reconcile_local_wait,
)
from mcs.lifecycle.proxy_reconciler import FinishProxy, ProxyView
from mcs.lifecycle.rejections import NOT_SENT, QUOTA_EXCEEDED
from mcs.lifecycle.transitions import BOUND_LOCALLY, DELEGATING, GATED, HELD, REMOTE, WAITING
from mcs.names import Keys
from mcs.projections.placement import Placement, PlacementStage
from tests.log_builder import delegate
from tests.support.pod_states import build_pod_in_state

KEYS = Keys()
IDENTITY = {"uid": "u", "source": "c1", "namespace": "n", "name": "a"}
DELETED = {"deletionTimestamp": "2026-01-01T00:00:00Z"}
HOLD = {"labels": {KEYS.hold_label: "u.1"}}
FULL = Insufficient(resource="cpu")
NEVER = Excluded(reason=Exclusion.NODE_SELECTOR)
BACKOFF = Excluded(reason=Exclusion.BACKOFF)
LOST = Excluded(reason=Exclusion.CLUSTER_LOST)
CORDONED = Excluded(reason=Exclusion.CLUSTER_CORDONED)
FOLLOWS = Excluded(reason=Exclusion.GROUP_ELSEWHERE, detail="c2")
FIRM = Excluded(reason=Exclusion.GROUP_ELSEWHERE, is_firm=True)
RESERVED = Insufficient(resource="cpu", reserved=True)
FAILURE = FinishProxy(Phase.FAILED, "SysctlForbidden", "no")


def place(**fields):
    return Placement(id="u.1", attempt=1, **IDENTITY, **{"target": "c2", "decided": 1, **fields})


REJECTED = place(stage=PlacementStage.REJECTED)


def reconcile(state, pod=None, *, group=None, **facts):
    """Return the next step. `facts` are the verdicts `c1` and `c2`, and fields of both views."""
    reasons = {name: facts.pop(name) for name in ("c1", "c2") if name in facts}
    log = {name: facts.pop(name) for name in ProxyView.__struct_fields__ if name in facts}
    deferred = PodDeferred(**IDENTITY, reasons=reasons, group=group) if reasons or group else None
    view = ProxyView(proxy=build_pod_in_state(state, **pod or {}), deferred=deferred, **log)
    return reconcile_local_wait(WaitView(log=view, source="c1", **facts), KEYS)


def reconcile_refused(state=WAITING, **facts):
    refusal = DelegateStatus(reason="SysctlForbidden", message="no")
    defaults = {"c1": NEVER, "c2": BACKOFF, "exhausted": frozenset({"c1", "c2"}), "idle_s": 30}
    return reconcile(state, refusal=refusal, scale_up_in_s=-99, **defaults | facts)


@pytest.mark.parametrize("state", [GATED, HELD])
@pytest.mark.parametrize(
    ("facts", "limit_s"),
    [
        ({}, 20),
        ({"latest": REJECTED}, 20),
        ({"c1": LOST}, 20),
        ({"c1": FULL}, 10),
        ({"c1": NEVER, "falls_back": False}, 10),
        ({"c1": RESERVED, "has_scheduler": False}, 10),
        ({"c1": Excluded(reason=Exclusion.MISSING_AT_HOME)}, 30),
        ({"c1": FOLLOWS, "c2": NEVER}, 30),
        *(({"c1": FOLLOWS, "c2": verdict}, 600) for verdict in (FULL, BACKOFF, LOST)),
        ({"c1": Excluded(reason=Exclusion.GROUP_ELSEWHERE)}, 600),
        ({"c1": FIRM, "has_scheduler": False}, 600),
    ],
)
def test_a_gate_or_a_hold_ends_after_the_time_limit_of_its_reason(state, facts, limit_s):
    assert reconcile(state, **facts) == CheckAgain(limit_s)
    assert reconcile(state, idle_s=limit_s, **facts) == WaitLocally()


@pytest.mark.parametrize(
    "facts",
    [
        {"may_stay": False},
        {"may_stay": False, "c1": FULL},
        {"c2": FULL},
        *({"c1": each} for each in (CORDONED, FIRM, RESERVED, GroupTooLarge(reserved=True))),
        {"c1": RESERVED, "has_scheduler": False, "falls_back": False},
    ],
)
def test_a_pod_that_must_stay_out_of_its_source_is_gated_or_held(facts):
    steps = [reconcile(state, idle_s=9999, **facts) for state in (GATED, HELD, WAITING)]

    assert steps == [None, None, HoldPod()]


def test_a_waiting_pod_is_held_only_while_it_follows_its_group():
    assert reconcile(WAITING, c1=FULL) is None
    assert reconcile(WAITING, c1=FOLLOWS) == HoldPod()
    assert reconcile(WAITING, c1=FOLLOWS, idle_s=600) is None
    assert reconcile(WAITING, c1=FOLLOWS, latest=REJECTED, age_s=600) is None


def test_after_a_failed_attempt_only_scale_ups_and_reservations_delay_the_source():
    assert reconcile(HELD, c1=FULL, latest=REJECTED) == WaitLocally()
    assert reconcile(HELD, c1=FULL, latest=REJECTED, scale_up_in_s=5) == CheckAgain(15)
    assert reconcile(HELD, c1=FULL, latest=REJECTED, readmitted_s=4) == CheckAgain(6)


def test_a_pod_that_may_have_run_does_not_fall_back_without_a_deferral():
    vanished = place(stage=PlacementStage.GONE, end=End.UNKNOWN, started=True)

    assert reconcile(HELD, latest=vanished) is None
    assert reconcile(HELD, latest=vanished, c1=FULL) == WaitLocally()


def test_some_pods_never_fall_back():
    released = ProxyReleased(**IDENTITY, reason=TerminationCause.PROXY_DELETED)

    assert reconcile(GATED, released=released) is None
    assert reconcile(GATED, evicted=True) is None
    assert reconcile(GATED, falls_back=False) is None
    assert reconcile(DELEGATING) is None


def test_a_remote_placement_needs_its_own_hold_unless_the_spec_keeps_the_pod_out():
    assert reconcile(WAITING, latest=place()) == HoldPod("u.1")
    assert reconcile(HELD, latest=place()) == HoldPod("u.1")
    assert reconcile(HELD, HOLD, latest=place()) == VerifyHold("u.1")
    assert reconcile(GATED, latest=place(), trusts_gate=False) == HoldPod("u.1")
    assert reconcile(GATED, latest=place()) is None
    assert reconcile(DELEGATING, latest=place()) is None


def test_a_pod_that_will_get_no_delegate_is_not_held():
    assert reconcile(WAITING, latest=place(target="c1", delegate="a")) is None
    assert reconcile(WAITING, DELETED, latest=place()) is None
    assert reconcile(WAITING, latest=place(decided=0)) is None


def test_the_hold_ends_when_a_pod_needs_no_node_anymore():
    assert reconcile(REMOTE, HOLD) == EndHold(keep_finalizer=True)
    assert reconcile(HELD, {"phase": "Failed"}) == EndHold(keep_finalizer=True)
    assert reconcile(REMOTE) is None
    assert reconcile(BOUND_LOCALLY) is None
    assert reconcile(HELD, {"spec": {"nodeName": "n"}}) == EndHold(keep_finalizer=False)


def test_a_deleted_pod_loses_its_finalizer_if_no_scheduler_reacts():
    assert reconcile(GATED, DELETED) == CheckAgain(20)
    assert reconcile(GATED, DELETED, idle_s=20) == EndHold(keep_finalizer=False)
    assert reconcile(WAITING, DELETED) is None


def test_a_hold_replaces_the_gate_if_another_gate_may_wait_for_it():
    assert reconcile(GATED, {"gates": ["x"]}) == CheckAgain(10)
    assert reconcile(GATED, {"gates": ["x"]}, idle_s=10) == HoldPod(replace_gate=True)
    assert reconcile(GATED, {"gates": ["kueue.x-k8s.io/admission"]}) is None
    assert reconcile(HELD, {"gates": ["x"]}) is None


def test_a_refused_pod_fails_after_the_autoscaler_of_its_source_has_seen_it():
    assert reconcile_refused(GATED) == WaitLocally()
    assert reconcile_refused(idle_s=0) == CheckAgain(30)
    assert reconcile_refused() == FAILURE


@pytest.mark.parametrize("verdict", [FOLLOWS, BACKOFF])
def test_a_refused_pod_fails_at_once_if_it_cannot_wait_in_its_source(verdict):
    assert reconcile_refused(GATED, c1=verdict, may_stay=False, idle_s=0) == FAILURE


@pytest.mark.parametrize(
    "facts",
    [
        {"c1": BACKOFF},
        {"c1": FOLLOWS, "idle_s": 600},
        {"c2": FULL},
        {"c2": LOST},
        {"exhausted": frozenset()},
        {"awaits_node": True},
        {"group": GroupIncomplete(size=2)},
    ],
)
def test_a_refused_pod_keeps_waiting_while_a_cluster_is_left(facts):
    assert reconcile_refused(**facts) is None


def test_a_refused_pod_does_not_fail_before_the_scheduler_has_deferred_it():
    assert reconcile(WAITING, refusal=DelegateStatus()) is None


def test_a_full_or_unreachable_cluster_is_not_exhausted():
    assert exhausts_cluster(REJECTED)
    assert exhausts_cluster(place(seen=delegate("u.1", node="n")))
    assert not exhausts_cluster(place(seen=delegate("u.1", node="")))
    assert not exhausts_cluster(place(stage=PlacementStage.GONE))
    for reason in (QUOTA_EXCEEDED, NOT_SENT):
        assert not exhausts_cluster(place(stage=PlacementStage.REJECTED, reason=reason))


@pytest.mark.parametrize(
    ("fields", "is_allowed"),
    [
        ({}, True),
        ({"annotations": {KEYS.clustername_annotation: "c1"}}, True),
        ({"annotations": {KEYS.clustername_annotation: "c2"}}, False),
        ({"annotations": {KEYS.group_annotation: "g", KEYS.group_size_annotation: "1"}}, False),
        ({"spec": {"schedulerName": "mcs"}}, False),
    ],
)
def test_the_rules_of_a_pod_can_keep_it_from_waiting_in_its_source(fields, is_allowed):
    assert is_allowed_in_source(build_pod_in_state(GATED, **fields), KEYS, "c1", {}) is is_allowed
