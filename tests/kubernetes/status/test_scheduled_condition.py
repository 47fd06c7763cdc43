import msgspec
import pytest

from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.status.scheduled_condition import (
    WAITING_FOR_CLUSTER,
    build_waiting_condition_patch,
)
from mcs.names import SCHEDULER_NAME
from mcs.ports import Patch
from mcs.testing.api_server.patches import patched

AT = "2026-01-01T00:01:00Z"


def as_pod(document):
    return msgspec.json.decode(msgspec.json.encode(document), type=Pod)


def proxy(*, status=None, **spec):
    spec = {"schedulerName": SCHEDULER_NAME, **spec}
    return {"metadata": {"uid": "u-1"}, "spec": spec, "status": status or {}}


def waiting(document, message="no room", at=AT):
    return build_waiting_condition_patch(
        as_pod(document), reason=WAITING_FOR_CLUSTER, message=message, at=at
    )


def scheduled(document, patch):
    assert patch["metadata"] == {"uid": "u-1"}
    [found] = patched(document, patch, Patch.STRATEGIC)["status"]["conditions"]
    return found


def test_the_pod_scheduled_condition_of_a_waiting_proxy_says_why_it_is_waiting():
    assert scheduled(proxy(), waiting(proxy())) == {
        "type": "PodScheduled",
        "status": "False",
        "reason": "WaitingForCluster",
        "message": "no room",
        "lastTransitionTime": AT,
    }


def test_a_proxy_is_not_patched_if_its_pod_scheduled_condition_is_up_to_date():
    after = patched(proxy(), waiting(proxy()), Patch.STRATEGIC)

    assert waiting(after, at="later") is None
    changed = waiting(after, "another reason", at="later")
    assert scheduled(after, changed)["lastTransitionTime"] == AT


def test_a_bound_proxy_shows_why_it_waits_in_its_ready_condition():
    bound = proxy(nodeName="mcs-c2")

    found = scheduled(bound, waiting(bound))

    assert (found["type"], found["status"], found["message"]) == ("Ready", "False", "no room")


def test_a_long_message_in_the_pod_scheduled_condition_is_truncated():
    assert len(scheduled(proxy(), waiting(proxy(), "x" * 9999))["message"]) == 1000


@pytest.mark.parametrize(
    "placed",
    [
        proxy(schedulingGates=[{"name": "g"}]),
        proxy(status={"phase": "Failed"}),
    ],
)
def test_a_proxy_that_is_no_longer_waiting_gets_no_waiting_condition(placed):
    assert waiting(placed) is None


def test_a_proxy_without_a_gate_leaves_pod_scheduled_to_its_own_scheduler():
    """Autoscalers add a node only while that condition has the reason `Unschedulable`."""
    ungated = proxy(schedulerName="default-scheduler")

    assert scheduled(ungated, waiting(ungated))["type"] == "Ready"
