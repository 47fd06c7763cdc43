"""A proxy stays a proxy if the API server merges its tolerations, as it does on AKS."""

import json

import pytest

from mcs.admission.elected_pods import admit_pod
from mcs.kubernetes.ownership import PodRole, classify_pod
from mcs.kubernetes.pods.tolerations import PROXY_TOLERATIONS
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from mcs.lifecycle.gate import (
    build_local_to_remote_patch,
    build_run_remote_patch,
    build_wait_locally_patch,
)
from mcs.names import VIRTUAL_NODE_TAINT, format_waiting_mark
from mcs.ports import Patch
from mcs.testing.api_server.patches import patched
from tests.kubernetes.daemon_pods import daemon_manifest
from tests.kubernetes.proxies import ELECTED, KEYS, admitted, as_read
from tests.support.pod_states import is_ungated

VIRTUAL, UNREACHABLE = PROXY_TOLERATIONS
LIMITED = {**UNREACHABLE, "tolerationSeconds": 20}
# The tolerations of a user, and the tolerations of mcs that PodTolerationRestriction then removes.
CASES = {
    "all taints": ([{"operator": "Exists"}], [VIRTUAL, UNREACHABLE]),
    "NoSchedule": ([{"operator": "Exists", "effect": "NoSchedule"}], [VIRTUAL]),
    "NoSchedule and a time limit": (
        [{"effect": "NoSchedule", "operator": "Exists"}, LIMITED],
        [VIRTUAL],
    ),
    "NoExecute": ([{"operator": "Exists", "effect": "NoExecute"}], [UNREACHABLE]),
    "any provider": ([{"key": VIRTUAL_NODE_TAINT, "operator": "Exists"}], [VIRTUAL]),
    "any effect": ([{"key": VIRTUAL_NODE_TAINT, "value": "mcs"}], [VIRTUAL]),
}


@pytest.fixture(params=CASES.values(), ids=CASES)
def case(request):
    return request.param


def build_pod(tolerations):
    metadata = {"name": "a", "namespace": "n", "uid": "u", "annotations": ELECTED}
    spec = {"containers": [{"name": "main"}], "tolerations": tolerations}
    return {"metadata": metadata, "spec": {**spec, "schedulerName": "default-scheduler"}}


def merge(pod, removed):
    kept = [item for item in pod["spec"]["tolerations"] if item not in removed]
    return {**pod, "spec": {**pod["spec"], "tolerations": kept}}


def apply(pod, build_patch, removed=()):
    return merge(patched(pod, build_patch(as_read(pod), KEYS), Patch.STRATEGIC), removed)


def bind(pod):
    return {**pod, "spec": {**pod["spec"], "nodeName": "mcs-c2"}}


def assert_is_remote_proxy(pod, declared):
    read = as_read(pod)
    user_spec = reconstruct_user_pod(read, KEYS).spec
    assert classify_pod(read, KEYS, virtual_nodes={"mcs-c2"}) is PodRole.PROXY
    assert not is_ungated(read, KEYS)
    assert len(user_spec["tolerations"]) == len(declared)
    assert all(item in user_spec["tolerations"] for item in declared)
    assert user_spec.get("schedulerName", "default-scheduler") == "default-scheduler"
    assert "nodeSelector" not in user_spec


def test_a_remote_only_proxy_survives_the_merge_and_the_second_webhook_call(case):
    declared, removed = case
    merged = merge(admitted(build_pod(declared)), removed)

    assert admitted(merged) == merged
    assert_is_remote_proxy(bind(merged), declared)


def test_a_gated_pod_stays_a_proxy_when_it_is_sent_to_another_cluster(case):
    declared, removed = case
    gated = admitted(build_pod(declared), home="c1")

    sent = apply(gated, build_run_remote_patch, removed)

    for pod in (sent, bind(sent)):
        assert_is_remote_proxy(pod, declared)


def test_a_pod_that_waited_locally_keeps_its_digest_even_if_its_patch_is_repeated(case):
    declared, removed = case
    waiting = apply(admitted(build_pod(declared), home="c1"), build_wait_locally_patch)

    once = apply(waiting, build_local_to_remote_patch, removed)
    twice = apply(once, build_local_to_remote_patch, removed)

    assert_is_remote_proxy(bind(twice), declared)
    pods = (waiting, once, twice, bind(twice))
    assert len({reconstruct_user_pod(as_read(pod), KEYS).digest for pod in pods}) == 1


@pytest.mark.parametrize("merges", [True, False])
def test_applying_the_original_manifest_again_restores_the_tolerations_of_the_proxy(case, merges):
    declared, removed = case[0], case[1] if merges else ()
    gated = admitted(build_pod(declared), home="c1")
    stored = bind(apply(gated, build_run_remote_patch, removed))

    update = {**stored, "spec": {**stored["spec"], "tolerations": declared}}
    result = merge(admitted(update, old=stored), removed)

    def get_tolerations(pod):
        return sorted(json.dumps(item, sort_keys=True) for item in pod["spec"]["tolerations"])

    assert get_tolerations(result) == get_tolerations(stored)
    assert_is_remote_proxy(result, declared)


def test_a_copy_of_a_proxy_with_merged_tolerations_is_elected_again():
    declared, removed = CASES["all taints"]
    gated = admitted(build_pod(declared), home="c1")
    stored = bind(apply(gated, build_run_remote_patch, removed))

    assert admitted(stored, home="c1")["spec"] == gated["spec"]


@pytest.mark.parametrize(
    "annotations",
    [
        {},
        {KEYS.placement_annotation: format_waiting_mark("another-uid")},
        {"example.com/placement": format_waiting_mark("u")},
    ],
)
@pytest.mark.parametrize("owner", ["DaemonSet", "ReplicaSet"])
def test_an_ordinary_pod_that_tolerates_all_taints_is_no_proxy_on_a_virtual_node(
    owner, annotations
):
    selector = {VIRTUAL_NODE_TAINT: "mcs"}
    pod = daemon_manifest("mcs-c2", owner=owner, nodeName="mcs-c2", nodeSelector=selector)
    pod["metadata"] |= {"uid": "u", "annotations": annotations}

    assert admit_pod(pod, KEYS).operations == ()
    assert classify_pod(as_read(pod), KEYS, virtual_nodes={"mcs-c2"}) is PodRole.FOREIGN
