import msgspec
import pytest

from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.tolerations import PROXY_TOLERATIONS
from mcs.kubernetes.status.foreign_pods import (
    VIRTUAL_NODE_REASON,
    NonProxyPodAction,
    build_non_proxy_status_patch,
    choose_non_proxy_pod_action,
)
from mcs.ports import Patch
from mcs.testing.api_server.patches import patched
from tests.kubernetes.daemon_pods import daemon_manifest, daemon_pod

AT = "2026-01-01T00:01:00Z"
NODE = "mcs-c2"
DELETED = {"deletionTimestamp": AT, "deletionGracePeriodSeconds": 30}


def decoded(manifest):
    return msgspec.json.decode(msgspec.json.encode(manifest), type=Pod)


def after(manifest, at=AT):
    """Return the pod with the agent's status patch applied."""
    patch = build_non_proxy_status_patch(decoded(manifest), at=at)
    return patched(manifest, patch, Patch.STRATEGIC)


def test_a_daemon_set_pod_for_a_virtual_node_is_bound_before_its_status_is_written():
    assert choose_non_proxy_pod_action(daemon_pod(NODE)) is NonProxyPodAction.BIND
    assert (
        choose_non_proxy_pod_action(daemon_pod(NODE, nodeName=NODE))
        is NonProxyPodAction.WRITE_STATUS
    )


@pytest.mark.parametrize("spec", [{"schedulingGates": [{"name": "x"}]}, {"schedulerName": "mcs"}])
def test_a_gated_pod_or_a_pod_for_the_mcs_scheduler_is_not_bound(spec):
    assert choose_non_proxy_pod_action(daemon_pod(NODE, **spec)) is None


def test_a_daemon_set_pod_with_the_proxy_tolerations_is_not_bound_to_a_virtual_node():
    assert choose_non_proxy_pod_action(daemon_pod(NODE, tolerations=[*PROXY_TOLERATIONS])) is None


def test_a_daemon_set_pod_on_a_virtual_node_is_given_a_running_status_only_once():
    init = [{"name": "first", "image": "i"}, {"name": "side", "restartPolicy": "Always"}]
    manifest = daemon_manifest(NODE, nodeName=NODE, initContainers=init)

    made = after(manifest)

    status = made["status"]
    assert (status["phase"], status["startTime"]) == ("Running", AT)
    assert status["message"] == f"nothing runs here: node {NODE} stands for another cluster"
    assert [each["image"] for each in status["containerStatuses"]] == ["v1"]
    states = [list(each["state"]) for each in status["initContainerStatuses"]]
    assert states == [["terminated"], ["running"]]
    assert "podIP" not in status
    assert choose_non_proxy_pod_action(decoded(made)) is None


def test_a_daemon_set_pod_on_a_virtual_node_is_marked_ready_again_if_it_becomes_unready():
    manifest = daemon_manifest(NODE, nodeName=NODE)
    made = after(manifest)
    ready = next(item for item in made["status"]["conditions"] if item["type"] == "Ready")
    ready["status"] = "False"

    assert choose_non_proxy_pod_action(decoded(made)) is NonProxyPodAction.WRITE_STATUS
    again = after(made, at="2026-01-01T00:02:00Z")
    assert choose_non_proxy_pod_action(decoded(again)) is None
    assert again["status"]["startTime"] == AT


def test_a_terminating_pod_on_a_virtual_node_is_deleted_unless_it_only_waits_for_finalizers():
    assert (
        choose_non_proxy_pod_action(daemon_pod(NODE, nodeName=NODE, metadata=DELETED))
        is NonProxyPodAction.REMOVE
    )
    only_held = DELETED | {"deletionGracePeriodSeconds": 0, "finalizers": ["x/y"]}
    assert choose_non_proxy_pod_action(daemon_pod(NODE, nodeName=NODE, metadata=only_held)) is None


def test_a_pod_on_a_virtual_node_that_is_neither_a_proxy_nor_a_daemon_set_pod_is_rejected():
    pod = daemon_pod(NODE, nodeName=NODE, owner="ReplicaSet")
    assert choose_non_proxy_pod_action(pod) is NonProxyPodAction.WRITE_STATUS

    status = build_non_proxy_status_patch(pod, at=AT)["status"]

    assert (status["phase"], status["reason"]) == ("Failed", VIRTUAL_NODE_REASON)
    assert NODE in status["message"]
    failed = daemon_pod(NODE, nodeName=NODE, owner="ReplicaSet", status={"phase": "Failed"})
    assert choose_non_proxy_pod_action(failed) is None
