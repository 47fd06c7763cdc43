import json
import math

import msgspec
import pytest

from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.ownership import PodRole, classify_pod
from mcs.kubernetes.pod_state import find_local_placement
from mcs.kubernetes.pods.proxy import add_gate, restore_user_spec
from mcs.lifecycle.gate import (
    build_local_to_remote_patch,
    build_run_local_patch,
    build_run_remote_patch,
    build_undo_local_to_remote_patch,
)
from mcs.names import Keys, format_placement_id
from mcs.ports import Patch
from mcs.testing.api_server import pod_rules
from mcs.testing.api_server.patches import patched
from tests.support.pod_states import is_proxy

KEYS = Keys()
GPU = {"key": "gpu", "operator": "Exists", "effect": "NoSchedule"}
UNREACHABLE = {
    "key": "node.kubernetes.io/unreachable",
    "operator": "Exists",
    "effect": "NoExecute",
}
SOON = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 60}


def waiting(**spec):
    """Build a gated elected pod, as the API server stores it."""
    spec = add_gate({"containers": [{"name": "c", "image": "i"}], **spec})
    metadata = {"name": "a", "uid": "u", "finalizers": ["x/y", KEYS.proxy_finalizer]}
    return pod_rules.with_defaults({"metadata": metadata, "spec": spec})


def changed(pod, patch):
    """Return the patched pod, and assert that an API server would accept the update."""
    after = patched(pod, patch, Patch.STRATEGIC)
    pod_rules.check_update(pod, after)
    return after


def read(pod):
    return msgspec.convert(pod, Pod)


def test_a_local_pod_keeps_the_spec_that_its_user_wrote():
    plain = waiting()
    del plain["spec"]["schedulingGates"]

    after = changed(
        waiting(), build_run_local_patch(read(waiting()), format_placement_id("u", 2), KEYS)
    )

    assert after["spec"] == plain["spec"]
    assert after["metadata"]["finalizers"] == ["x/y"]
    assert classify_pod(read(after), KEYS) is PodRole.LOCAL
    assert find_local_placement(read(after), KEYS) == "u.2"


def test_a_local_pod_has_its_own_name_in_the_delegate_name_annotation():
    after = changed(
        waiting(), build_run_local_patch(read(waiting()), format_placement_id("u", 1), KEYS)
    )

    assert (
        after["metadata"]["annotations"][KEYS.delegate_name_annotation] == after["metadata"]["name"]
    )


def test_a_pod_cloned_from_a_local_pod_is_not_treated_as_a_local_pod():
    after = changed(
        waiting(), build_run_local_patch(read(waiting()), format_placement_id("u", 1), KEYS)
    )
    after["metadata"]["uid"] = "other"

    assert classify_pod(read(after), KEYS) is PodRole.OTHER


specs = pytest.mark.parametrize(
    "stated",
    [
        {},
        {"nodeSelector": {"disk": "ssd"}, "tolerations": [GPU]},
        {"tolerations": [{**UNREACHABLE, "tolerationSeconds": 5}]},
        {"tolerations": [UNREACHABLE]},
        {"tolerations": [SOON]},
        {"tolerations": [{"operator": "Exists"}]},
        {"schedulerName": "volcano"},
    ],
    ids=[
        *("nothing", "constraints", "unreachable for 5 s", "unreachable", "all for 60 s"),
        *("everything", "volcano"),
    ],
)


@specs
def test_a_remote_pod_fits_only_virtual_nodes_and_its_user_spec_can_be_restored(stated):
    before = waiting(**stated)

    after = changed(before, build_run_remote_patch(read(before), KEYS))

    assert is_proxy(read(after))
    assert after["spec"]["nodeSelector"]["virtual-kubelet.io/provider"] == "mcs"
    limits = [
        item["tolerationSeconds"]
        for item in after["spec"]["tolerations"]
        if item.get("key") in {None, UNREACHABLE["key"]} and "tolerationSeconds" in item
    ]
    assert not limits, "an unavailable agent would cause the pod's eviction"
    aside = (after["metadata"].get("annotations") or {}).get(KEYS.removed_fields_annotation, "")
    assert restore_user_spec(after["spec"], aside) == restore_user_spec(before["spec"], "")
    assert restore_user_spec(after["spec"], aside).get("tolerations", []) == stated.get(
        "tolerations", []
    )


@pytest.mark.parametrize(
    ("field", "change", "free"),
    [
        ("spec", {}, False),
        ("spec", {"nodeName": "n1"}, True),
        ("metadata", {"deletionTimestamp": "2026-01-01T00:00:00Z"}, True),
    ],
    ids=["may still move", "bound to a local node first", "deleted before it was bound"],
)
def test_canceling_the_move_of_a_local_pod_to_another_cluster_removes_the_mcs_finalizer(
    field, change, free
):
    here = changed(
        waiting(), build_run_local_patch(read(waiting()), format_placement_id("u", 1), KEYS)
    )
    leaving = changed(here, build_local_to_remote_patch(read(here), KEYS))
    assert KEYS.proxy_finalizer in leaving["metadata"]["finalizers"]

    leaving[field] = {**leaving[field], **change}
    patch = build_undo_local_to_remote_patch(read(leaving), KEYS)

    assert (patch is not None) == free
    if patch is not None:
        assert patched(leaving, patch, Patch.STRATEGIC)["metadata"]["finalizers"] == ["x/y"]


def compute_toleration_seconds(pod):
    """Return how long the pod tolerates an unreachable node (`getMinTolerationTime`)."""
    limits = [
        item.get("tolerationSeconds", math.inf)
        for item in pod["spec"]["tolerations"]
        if item.get("key") in {None, UNREACHABLE["key"]} and item.get("effect") != "NoSchedule"
    ]
    return min(limits)


@specs
def test_canceling_the_move_of_a_local_pod_restores_its_toleration_seconds_for_unreachable_nodes(
    stated,
):
    here = changed(
        waiting(**stated), build_run_local_patch(read(waiting()), format_placement_id("u", 1), KEYS)
    )
    leaving = changed(here, build_local_to_remote_patch(read(here), KEYS))
    leaving["spec"]["nodeName"] = "n1"

    stays = changed(leaving, build_undo_local_to_remote_patch(read(leaving), KEYS))

    assert compute_toleration_seconds(stays) == compute_toleration_seconds(here)


def test_a_forged_annotation_cannot_add_tolerations_or_a_node_selector_to_the_restored_pod_spec():
    after = changed(waiting(), build_run_remote_patch(read(waiting()), KEYS))

    forged = json.dumps({"tolerations": [GPU], "nodeSelector": {"a": "b"}})

    assert "tolerations" not in restore_user_spec(after["spec"], forged)
    assert "nodeSelector" not in restore_user_spec(after["spec"], forged)
