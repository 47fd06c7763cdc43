"""A reported status gives the READY, STATUS and RESTARTS of `kubectl get pods`."""

import msgspec
import pytest

from mcs.events.observations import Phase
from mcs.kubernetes.status.pod_health import compute_pod_health
from tests.log_builder import delegate

EARLY, MIDDLE, LATE = (f"2026-01-01T00:0{minute}:00Z" for minute in range(3))


def running(*, ready=True, **fields):
    return {"state": {"running": {"startedAt": MIDDLE}}, "ready": ready, "started": True, **fields}


def waiting(reason, **fields):
    return {"state": {"waiting": {"reason": reason}}, **fields}


def ended(code, reason="", at=EARLY, **fields):
    end = {"exitCode": code, "reason": reason, "startedAt": MIDDLE, "finishedAt": at, **fields}
    return {"state": {"terminated": end}}


def observe(phase, main, init=(), true="", reason=""):
    status = {
        "reason": reason,
        "conditions": [{"type": name, "status": "True"} for name in true.split()],
        "containerStatuses": [{"name": f"c{n}", **each} for n, each in enumerate(main)],
        "initContainerStatuses": [{"name": f"i{n}", **each} for n, each in enumerate(init)],
    }
    return delegate("u.1", phase=Phase(phase), status=msgspec.Raw(msgspec.json.encode(status)))


DONE, UNSTARTED = ended(0, "Completed"), waiting("PodInitializing")
CRASHING = waiting("CrashLoopBackOff", restartCount=4, lastState=ended(137, "OOMKilled")["state"])
CASES = {
    "2/2 Running 0": observe("Running", [running(), running()]),
    "0/1 Running 2": observe("Running", [running(ready=False, restartCount=2)]),
    "1/2 CrashLoopBackOff 4": observe("Running", [running(), CRASHING]),
    "1/2 NotReady 0": observe("Running", [DONE, running()]),
    "1/2 Running 0": observe("Running", [DONE, running()], true="Ready"),
    "0/2 Error 0": observe("Failed", [DONE, ended(1, "Error")]),
    "0/1 Signal:9 0": observe("Failed", [ended(137, signal=9)]),
    "0/1 ExitCode:3 0": observe("Failed", [ended(3)]),
    "0/0 Evicted 0": observe("Failed", [], reason="Evicted"),
    "0/1 ImagePullBackOff 0": observe("Pending", [waiting("ImagePullBackOff")]),
    "0/1 Init:1/2 0": observe("Pending", [UNSTARTED], [DONE, running(ready=False)]),
    "1/2 Init:1/2 0": observe("Pending", [UNSTARTED], [running(), running(ready=False)]),
    "0/1 Init:CrashLoopBackOff 4": observe("Pending", [UNSTARTED], [CRASHING]),
    "1/2 Init:CrashLoopBackOff 4": observe("Running", [running()], [CRASHING], "Initialized"),
    "1/1 Running 0": observe("Running", [running()], [DONE | {"restartCount": 5}], "Initialized"),
    "2/2 Running 5": observe("Running", [running()], [running(restartCount=5)], "Initialized"),
    "0/2 Completed 0": observe("Succeeded", [DONE], [ended(0, at=LATE)], "Initialized"),
    "0/1 Completed 0": observe("Succeeded", [DONE], [DONE], "Initialized"),
}


@pytest.mark.parametrize("expected", CASES)
def test_the_columns_are_those_of_kubectl(expected):
    health = compute_pod_health(CASES[expected])

    assert f"{health.ready}/{health.containers} {health.status} {health.restarts}" == expected


def test_a_deleted_pod_is_terminating_unless_it_has_ended():
    assert compute_pod_health(CASES["2/2 Running 0"], is_deleting=True).status == "Terminating"
    assert compute_pod_health(CASES["0/1 Completed 0"], is_deleting=True).status == "Completed"


def test_the_last_failure_is_not_that_of_a_sidecar_that_the_kubelet_stopped():
    stopped = observe("Failed", [ended(3)], [ended(137, "Error", LATE)], "Initialized")
    crashing = compute_pod_health(CASES["1/2 CrashLoopBackOff 4"])

    assert compute_pod_health(stopped).last_failure == "container c0 exited with code 3"
    assert crashing.last_failure == "container c1 exited with code 137 (OOMKilled)"
    assert crashing.last_restart == EARLY


@pytest.mark.parametrize("text", [b"null", b"[]", b'{"containerStatuses":[{"ready":7}]}'])
def test_an_invalid_status_gives_the_phase(text):
    seen = delegate("u.1", phase=Phase.RUNNING, status=msgspec.Raw(text))

    assert compute_pod_health(seen).status == "Running"
