"""The next step for a proxy that its source could bind."""

import msgspec
import pytest

from mcs.events.decisions import Excluded, Exclusion, PodDeferred
from mcs.kubernetes.kinds import Pod
from mcs.lifecycle.local_wait import FOLLOW_GROUP_S, CheckAgain, WaitView, reconcile_local_wait
from mcs.lifecycle.proxy_reconciler import ProxyView
from mcs.names import GATE, Keys


@pytest.mark.parametrize(
    ("is_firm", "has_scheduler", "step"),
    [
        (True, True, None),
        (True, False, CheckAgain(FOLLOW_GROUP_S)),
        (False, True, CheckAgain(FOLLOW_GROUP_S)),
    ],
)
def test_a_member_stays_out_of_a_source_that_cannot_run_its_group(is_firm, has_scheduler, step):
    pod = msgspec.convert({"spec": {"schedulingGates": [{"name": GATE}]}}, Pod)
    reasons = {"c1": Excluded(reason=Exclusion.GROUP_ELSEWHERE, is_firm=is_firm)}
    deferred = PodDeferred(uid="u", source="c1", namespace="n", name="a", reasons=reasons)
    log = ProxyView(proxy=pod, deferred=deferred)
    view = WaitView(log=log, source="c1", has_scheduler=has_scheduler)

    assert reconcile_local_wait(view, Keys()) == step
