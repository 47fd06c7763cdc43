"""Each stage of a bound delegate's start has a time limit."""

from types import SimpleNamespace

import pytest

from mcs.agent.observer.unhandled_pods import UnhandledPodTimer
from tests.kubernetes.proxies import as_read
from tests.log_builder import delegate, node

BOUND = {"metadata": {"name": "a"}, "spec": {"nodeName": "n1"}}
ACCEPTED = {**BOUND, "status": {"startTime": "2026-01-01T00:00:00Z"}}


def find_limit_s(*steps, placement="u.1", ready=True):
    """Apply versions of a pod and reasons of Events, and return when a problem is reported."""
    now_s, pod = 0, None
    clock = SimpleNamespace(monotonic=lambda: now_s)
    timer = UnhandledPodTimer(clock, {"n1": node(ready=ready)}, lambda _: None)
    observed = delegate(placement, node="n1")
    for step in steps:
        if isinstance(step, str):
            timer.record_event(placement, step)
        else:
            pod = as_read(step)
        timer.find_problem(pod, observed)
    for now_s in range(0, 10_000, 30):
        if timer.find_problem(pod, observed):
            return now_s
    return None


@pytest.mark.parametrize(
    ("steps", "limit_s"),
    [
        ([BOUND], 60),
        ([BOUND, ACCEPTED], 300),
        ([BOUND, ACCEPTED, "Pulling"], 1800),
        ([BOUND, ACCEPTED, "Pulling", "Pulled"], 300),
        pytest.param([ACCEPTED], 1800, id="Events missed before a restart"),
        pytest.param([BOUND, ACCEPTED, "Started", "Pulled"], None, id="postStart hook"),
        pytest.param([BOUND, "Started"], None, id="status updates fail"),
    ],
)
async def test_the_time_limit_depends_on_the_step_of_the_kubelet(steps, limit_s):
    assert find_limit_s(*steps) == limit_s


async def test_each_attempt_gets_twice_as_much_time_for_an_image_pull():
    assert find_limit_s(BOUND, ACCEPTED, "Pulling", placement="u.3") == 7200


async def test_a_delegate_on_an_unreachable_node_is_not_stuck_because_it_may_be_running():
    assert find_limit_s(BOUND, ready=False) is None
