"""Start detection, with pod statuses as the kubelets of Kubernetes 1.36 report them."""

import msgspec
import pytest

from mcs.kubernetes.status.delegate_start import (
    MAX_PROBLEM_LENGTH,
    describe_pod_start_problem,
    has_delegate_started,
)
from mcs.kubernetes.status.delegate_status import DelegateStatus

AT = "2026-01-01T00:00:00Z"
WAITING = {"waiting": {"reason": "ContainerCreating"}}
RUNNING = {"running": {"startedAt": AT}}
EXITED = {"terminated": {"exitCode": 1, "startedAt": AT}}
UNKNOWN = {"terminated": {"exitCode": 137, "reason": "ContainerStatusUnknown", "startedAt": None}}


def status(*states, init=(), phase="Pending", **fields):
    groups = {
        "containerStatuses": [{"name": "c", "state": state} for state in states],
        "initContainerStatuses": [{"name": "i", "state": state} for state in init],
    }
    return msgspec.convert({"phase": phase, **groups, **fields}, DelegateStatus)


def config_error(message="x"):
    return {"waiting": {"reason": "CreateContainerConfigError", "message": message}}


@pytest.mark.parametrize(
    ("seen", "deleting", "started"),
    [
        (status(), False, False),
        (status(WAITING), False, False),
        (status(config_error()), False, False),
        (status(WAITING, init=[RUNNING]), False, True),
        (status(WAITING, init=[EXITED]), False, True),
        (status(WAITING, RUNNING), False, True),
        (status(phase="Running"), False, True),
        (status(phase="Succeeded"), False, True),
        (status(EXITED, phase="Failed"), True, True),
        # A failure without a reason is not a rejection by a kubelet.
        (status(phase="Failed"), False, True),
        (status(phase="Failed", reason="DeadlineExceeded"), False, True),
        (status(phase="Failed", reason="OutOfcpu"), False, False),
        (status(UNKNOWN, phase="Failed", reason="Evicted"), False, False),
        # This pod was deleted before it started.
        (status(UNKNOWN, phase="Failed"), True, False),
    ],
)
def test_a_pod_counts_as_started_once_any_of_its_containers_has_run(seen, deleting, started):
    assert has_delegate_started(seen, deleting=deleting) is started


def test_a_pod_counts_as_started_even_if_its_container_crashed():
    crashed = {"name": "c", "state": config_error(), "lastState": EXITED}

    assert has_delegate_started(status(containerStatuses=[crashed]), deleting=False)


@pytest.mark.parametrize(
    ("seen", "problem"),
    [
        (status(), ""),
        (status(WAITING), ""),
        (status({"waiting": {}}, init=[{"waiting": {"reason": "PodInitializing"}}]), ""),
        (status(WAITING, config_error()), "CreateContainerConfigError: x"),
        (status(WAITING, init=[{"waiting": {"reason": "ErrImagePull"}}]), "ErrImagePull"),
        (status(phase="Failed", reason="OutOfcpu", message="no cpu"), "OutOfcpu: no cpu"),
    ],
)
def test_any_waiting_reason_except_container_creation_is_a_start_problem(seen, problem):
    assert describe_pod_start_problem(seen) == problem


def test_the_kube_scheduler_message_is_reported_as_the_reason_why_an_unbound_pod_cannot_start():
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}

    seen = status(conditions=[condition | {"message": "0/3 nodes are available"}])

    assert describe_pod_start_problem(seen) == "0/3 nodes are available"


def test_a_long_message_about_why_a_pod_cannot_start_is_truncated():
    assert len(describe_pod_start_problem(status(config_error("x" * 1000)))) == MAX_PROBLEM_LENGTH
