"""The pods of one namespace cannot fill the log."""

import json

from mcs.admission.pod_review import review_pod
from mcs.agent.webhook.log_budget import HOUR_S, EventLogRateLimiter
from mcs.names import Keys
from tests.support.clocks import HandClock

KEYS = Keys()
MIB = 1 << 20


def create(budget, namespace, *, operation="CREATE", **fields):
    """Review a new elected pod, and return the denial status or None if it is admitted."""
    pod = {
        "metadata": {"name": "a", "annotations": {KEYS.elect_annotation: ""}},
        "spec": {"containers": [{"name": "main"}]},
    }
    request = {"uid": "r", "namespace": namespace, "operation": operation, "object": pod, **fields}
    _, body = review_pod(
        json.dumps({"request": request}).encode(), KEYS, budget.charge_or_get_denial
    )
    return json.loads(body)["response"].get("status")


def flood(budget, namespace):
    """Create pods until one is refused; returns how many were admitted."""
    count = 0
    while create(budget, namespace) is None:
        count += 1
    return count


def test_only_the_namespace_that_exceeds_its_log_write_budget_is_throttled():
    clock = HandClock()
    budget = EventLogRateLimiter(clock, MIB)

    assert 200 < flood(budget, "eve") < 400
    refused = create(budget, "eve")
    assert refused["code"] == 429
    assert "namespace eve" in refused["message"]
    assert "--log-budget" in refused["message"]
    assert create(budget, "ann") is None

    clock.elapsed_s += HOUR_S / 2
    assert 100 < flood(budget, "eve") < 200


def test_dry_run_admission_requests_do_not_count_against_the_log_write_budget():
    budget = EventLogRateLimiter(HandClock(), 1)
    for _ in range(3):
        assert create(budget, "eve", dryRun=True) is None
    assert create(budget, "eve") is None
    assert create(budget, "eve") is not None


def test_the_webhook_refuses_no_pod_if_the_log_write_budget_is_unlimited():
    budget = EventLogRateLimiter(HandClock(), 0)
    assert all(create(budget, "eve") is None for _ in range(1000))
