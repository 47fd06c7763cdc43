"""Tests for the annotations that Cluster Autoscaler and ReplicaSets read when they scale down."""

import pytest

from mcs.kubernetes.pods.delegate import build_delegate_manifest
from mcs.kubernetes.pods.scale_down import (
    DELETION_COST,
    SAFE_TO_EVICT,
    SAFE_TO_EVICT_VOLUMES,
    build_deletion_cost_annotation,
)
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from mcs.names import PodKey
from tests.kubernetes.proxies import ELECTED, KEYS, admitted, as_read

SCRATCH = {"name": "scratch", "emptyDir": {}}
HOST = {"name": "host", "hostPath": {"path": "/data"}}


def build_proxy(kind="ReplicaSet", annotations=None, volumes=()):
    owner = {"apiVersion": "apps/v1", "kind": kind, "name": "web", "uid": "o", "controller": True}
    metadata = {
        "name": "a",
        "namespace": "n",
        "annotations": {**ELECTED, **(annotations or {})},
        "ownerReferences": [owner] if kind else [],
    }
    spec = {"containers": [{"name": "main"}], "volumes": list(volumes)}
    return as_read(admitted({"metadata": metadata, "spec": spec}))


def get_safe_to_evict(proxy, namespace="n"):
    delegate = build_delegate_manifest(
        reconstruct_user_pod(proxy, KEYS).text,
        keys=KEYS,
        source="c1",
        target="c2",
        pod=PodKey(namespace, "a"),
        uid="u",
        attempt=1,
        name="d",
    )
    return delegate["metadata"]["annotations"].get(SAFE_TO_EVICT)


@pytest.mark.parametrize("kind", ["ReplicaSet", "ReplicationController", "Job", "StatefulSet"])
def test_the_delegate_of_a_replicated_pod_is_safe_to_evict(kind):
    assert get_safe_to_evict(build_proxy(kind)) == "true"


@pytest.mark.parametrize("kind", ["", "Workflow", "RayCluster"])
def test_the_delegate_of_a_bare_pod_or_of_a_custom_controller_keeps_its_node(kind):
    assert get_safe_to_evict(build_proxy(kind)) is None


def test_a_delegate_in_kube_system_keeps_its_node():
    assert get_safe_to_evict(build_proxy(), "kube-system") is None


@pytest.mark.parametrize("value", ["false", "on-completion"])
def test_a_delegate_keeps_the_safe_to_evict_value_that_the_user_set(value):
    assert get_safe_to_evict(build_proxy(annotations={SAFE_TO_EVICT: value})) == value


@pytest.mark.parametrize(
    ("volumes", "disposable", "expected"),
    [
        ([SCRATCH], "", None),
        ([HOST], "", None),
        ([SCRATCH, HOST], "scratch", None),
        ([SCRATCH, HOST], "scratch,host", "true"),
        ([{"name": "shm", "emptyDir": {"medium": "Memory"}}], "", "true"),
        ([{"name": "settings", "configMap": {"name": "a"}}], "", "true"),
    ],
)
def test_a_delegate_with_data_on_its_node_keeps_that_node(volumes, disposable, expected):
    annotations = {SAFE_TO_EVICT_VOLUMES: disposable} if disposable else {}

    assert get_safe_to_evict(build_proxy(annotations=annotations, volumes=volumes)) == expected


@pytest.mark.parametrize(
    ("kind", "annotations", "expected"),
    [
        ("ReplicaSet", {}, {DELETION_COST: "-1"}),
        ("ReplicationController", {}, {DELETION_COST: "-1"}),
        ("ReplicaSet", {DELETION_COST: "0"}, {}),
        ("Job", {}, {}),
        ("", {}, {}),
    ],
)
def test_only_a_replica_without_a_deletion_cost_gets_the_remote_cost(kind, annotations, expected):
    assert build_deletion_cost_annotation(build_proxy(kind, annotations)) == expected


def test_only_a_deletion_cost_that_the_user_set_changes_the_digest_of_a_pod():
    def compute_digest(annotations):
        return reconstruct_user_pod(build_proxy(annotations=annotations), KEYS).digest

    assert compute_digest(build_deletion_cost_annotation(build_proxy())) == compute_digest({})
    assert compute_digest({DELETION_COST: "100"}) != compute_digest({})
