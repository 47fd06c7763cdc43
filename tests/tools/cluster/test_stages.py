"""Tests of the annotations that control the lifecycle of pods on KWOK nodes."""

from datetime import datetime

import pytest

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

PODS = "/api/v1/namespaces/default/pods"
FINISH_AT = "kwok.mcs/finish-at"


async def run(plane, name, annotations=None, **spec):
    body = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "annotations": annotations or {}},
        "spec": {"containers": [{"name": "main", "image": "none"}], **spec},
    }
    await plane.api.create(PODS, body)


def terminated(pod):
    return [status["state"]["terminated"] for status in pod["status"]["containerStatuses"]]


def seconds_between(earlier, later):
    """Subtract two timestamps of a pod, which are compared in whole seconds."""
    first, second = (int(datetime.fromisoformat(each).timestamp()) for each in (earlier, later))
    return second - first


async def test_a_plain_pod_runs_and_is_ready(plane):
    await run(plane, "plain")
    pod = await plane.api.wait_pod("plain", "Running")
    status = pod["status"]
    conditions = {item["type"]: item["status"] for item in status["conditions"]}
    assert set(conditions) >= {"PodScheduled", "Initialized", "ContainersReady", "Ready"}
    assert set(conditions.values()) == {"True"}
    assert status["containerStatuses"][0]["state"]["running"]["startedAt"] == status["startTime"]
    assert status["podIP"] == status["podIPs"][0]["ip"]
    assert "kwok.mcs/finish-at" not in pod["metadata"].get("annotations", {})


async def test_a_pod_succeeds_after_the_duration_in_its_run_for_annotation(plane):
    await run(plane, "timed", {"kwok.mcs/run-for": "4s"}, restartPolicy="Never")
    started = await plane.api.wait(f"{PODS}/timed", lambda pod: "startTime" in pod["status"])
    finish_at = started["metadata"]["annotations"][FINISH_AT]
    assert seconds_between(started["status"]["startTime"], finish_at) == 4
    await plane.api.merge(f"{PODS}/timed", {"metadata": {"labels": {"touched": "yes"}}})
    pod = await plane.api.wait_pod("timed", "Succeeded")
    # The annotation determines the end, and a change of the pod does not move it.
    assert pod["metadata"]["annotations"][FINISH_AT] == finish_at
    (end,) = terminated(pod)
    assert seconds_between(finish_at, end["finishedAt"]) >= 0
    assert (end["exitCode"], end["reason"]) == (0, "Completed")
    assert end["startedAt"] < end["finishedAt"]
    assert {"Ready": "False"}.items() <= {
        item["type"]: item["status"] for item in pod["status"]["conditions"]
    }.items()


async def test_a_pod_fails_with_the_annotated_exit_code_reason_and_message(plane):
    outcome = {
        "kwok.mcs/exit-code": "3",
        "kwok.mcs/reason": "OOMKilled",
        "kwok.mcs/message": 'no "space" left: 0 bytes',
    }
    await run(plane, "failing", outcome, restartPolicy="Never")
    (end,) = terminated(await plane.api.wait_pod("failing", "Failed"))
    assert (end["exitCode"], end["reason"]) == (3, "OOMKilled")
    assert end["message"] == 'no "space" left: 0 bytes'


async def test_the_exit_code_annotation_fails_only_the_default_container_of_a_pod(plane):
    outcome = {"kwok.mcs/exit-code": "1", "kubectl.kubernetes.io/default-container": "second"}
    await run(
        plane,
        "several",
        {**outcome, "kwok.mcs/run-for": "3s"},
        restartPolicy="Never",
        initContainers=[
            {"name": "first-of-all", "image": "none"},
            {"name": "sidecar", "image": "none", "restartPolicy": "Always"},
        ],
        containers=[{"name": "first", "image": "none"}, {"name": "second", "image": "none"}],
    )
    running = await plane.api.wait_pod("several", "Running")
    init, sidecar = running["status"]["initContainerStatuses"]
    assert init["state"]["terminated"]["exitCode"] == 0
    assert sidecar["state"].keys() == {"running"}
    assert sidecar["started"]
    failed = await plane.api.wait_pod("several", "Failed")
    assert [end["exitCode"] for end in terminated(failed)] == [0, 1]
    assert [end["reason"] for end in terminated(failed)] == ["Completed", "Error"]
    assert all("terminated" in item["state"] for item in failed["status"]["initContainerStatuses"])


async def test_the_start_after_annotation_delays_the_start_of_a_pod(plane):
    await run(plane, "late", {"kwok.mcs/start-after": "2s"})
    pod = await plane.api.wait_pod("late", "Running")
    assert seconds_between(pod["metadata"]["creationTimestamp"], pod["status"]["startTime"]) >= 2


async def test_setting_the_finish_at_annotation_terminates_a_running_pod(plane):
    await run(plane, "ended", restartPolicy="Never")
    await plane.api.wait_pod("ended", "Running")
    end = {"kwok.mcs/finish-at": "2020-01-01T00:00:00Z", "kwok.mcs/exit-code": "7"}
    await plane.api.merge(f"{PODS}/ended", {"metadata": {"annotations": end}})
    assert terminated(await plane.api.wait_pod("ended", "Failed"))[0]["exitCode"] == 7


async def test_a_deleted_pod_terminates_before_it_is_removed(plane):
    await run(plane, "deleted")
    await plane.api.wait_pod("deleted", "Running")
    keep = {"metadata": {"finalizers": ["example.com/keep"]}}
    await plane.api.merge(f"{PODS}/deleted", keep)
    await plane.api.delete(f"{PODS}/deleted")
    pod = await plane.api.wait_pod("deleted", "Failed")
    assert terminated(pod)[0]["exitCode"] == 143
    over = lambda item: item["metadata"]["deletionGracePeriodSeconds"] == 0  # noqa: E731
    await plane.api.wait(f"{PODS}/deleted", over)
    await plane.api.merge(f"{PODS}/deleted", {"metadata": {"finalizers": []}})
    await plane.api.wait_gone(f"{PODS}/deleted")


@pytest.mark.parametrize(("stop_after_s", "grace_s"), [(2, 3600), (3600, 2)])
async def test_the_stop_after_annotation_delays_termination_by_at_most_the_grace_period(
    plane, stop_after_s, grace_s
):
    """If the longer of the two times applied, the pod would not end during this test."""
    name = f"stops-after-{stop_after_s}"
    annotations = {"kwok.mcs/stop-after": f"{stop_after_s}s", "kwok.mcs/stop-code": "0"}
    await run(plane, name, annotations, terminationGracePeriodSeconds=3600)
    await plane.api.wait_pod(name, "Running")
    await plane.api.merge(f"{PODS}/{name}", {"metadata": {"finalizers": ["example.com/keep"]}})
    deleted = await plane.api.delete(f"{PODS}/{name}", {"gracePeriodSeconds": grace_s})
    (end,) = terminated(await plane.api.wait_pod(name, "Succeeded"))
    # The deletion timestamp is the end of the grace period.
    assert (
        grace_s + seconds_between(deleted["metadata"]["deletionTimestamp"], end["finishedAt"]) >= 2
    )
    await plane.api.merge(f"{PODS}/{name}", {"metadata": {"finalizers": []}})
    await plane.api.wait_gone(f"{PODS}/{name}")


async def test_a_job_completes_only_if_its_pods_have_the_run_for_annotation(plane):
    def job(name, annotations):
        template = {
            "metadata": {"annotations": annotations},
            "spec": {
                "restartPolicy": "Never",
                "containers": [{"name": "main", "image": "none"}],
            },
        }
        return {
            "apiVersion": "batch/v1",
            "kind": "Job",
            "metadata": {"name": name},
            "spec": {"template": template},
        }

    await plane.apply([job("endless", {}), job("brief", {"kwok.mcs/run-for": "200ms"})])
    jobs = "/apis/batch/v1/namespaces/default/jobs"
    await plane.api.wait(f"{jobs}/brief", lambda item: item["status"].get("succeeded") == 1)
    await plane.api.wait(f"{jobs}/endless", lambda item: item["status"].get("active") == 1)
    await plane.api.delete(f"{jobs}/endless", {"propagationPolicy": "Foreground"})
    await plane.api.wait_gone(f"{jobs}/endless")
