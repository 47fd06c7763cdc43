import msgspec
import pytest

from mcs.events.observations import KubernetesEvent
from mcs.kubernetes.kinds import CoreEvent
from mcs.kubernetes.status.delegate_events import (
    MAX_MESSAGE_LENGTH,
    describe_start_failure_event,
    sanitize_event,
)


def event(message="m", **fields):
    return msgspec.convert({"reason": "Pulled", "message": message, **fields}, CoreEvent)


def test_a_sanitized_kubernetes_event_keeps_its_reason_message_count_and_component():
    legacy = event(type="Normal", count=3, source={"component": "kubelet", "host": "n1"})
    newer = event(type="Warning", series={"count": 7}, reportingComponent="default-scheduler")

    assert sanitize_event(legacy) == KubernetesEvent(
        reason="Pulled", message="m", count=3, component="kubelet"
    )
    assert sanitize_event(newer) == KubernetesEvent(
        reason="Pulled", message="m", warning=True, count=7, component="default-scheduler"
    )


@pytest.mark.parametrize(
    ("message", "shown"),
    [
        ("Readiness probe failed: password=hunter2\nmore", "Readiness probe failed"),
        (
            "Readiness probe failed: HTTP probe failed with statuscode: 503",
            "Readiness probe failed: HTTP probe failed with statuscode: 503",
        ),
        (
            'Liveness probe failed: Get "http://10.0.0.1/?token=hunter2": connection refused',
            "Liveness probe failed: connection refused",
        ),
        ("Startup probe errored and resulted in unknown state: hunter2", "Startup probe errored"),
        ("Readiness probe warning: Response body: hunter2", "Readiness probe warning"),
        (
            'Exec lifecycle hook ([sh]) failed - error: exited with 1: , message: "hunter2"',
            "Exec lifecycle hook ([sh]) failed - error: exited with 1: ",
        ),
        ('secret "x" not found', 'secret "x" not found'),
    ],
)
def test_the_output_of_probes_and_hooks_is_not_reported(message, shown):
    assert sanitize_event(event(message)).message == shown


def test_sanitizing_a_kubernetes_event_truncates_long_fields_and_corrects_an_invalid_count():
    strange = sanitize_event(event("x" * 5000, reason="R" * 500, count=-5))

    assert (len(strange.message), len(strange.reason), strange.count) == (MAX_MESSAGE_LENGTH, 64, 1)
    assert sanitize_event(CoreEvent()) == KubernetesEvent(reason="", component="")


def test_only_warning_events_about_mounts_sandboxes_or_devices_count_as_pod_start_failures():
    mount = KubernetesEvent(reason="FailedMount", message="no x", warning=True)

    assert describe_start_failure_event(mount) == "FailedMount: no x"
    assert (
        describe_start_failure_event(KubernetesEvent(reason="DNSConfigForming", warning=True)) == ""
    )
    assert describe_start_failure_event(KubernetesEvent(reason="FailedMount")) == ""
