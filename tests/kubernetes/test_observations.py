import json

import msgspec
import pytest

from mcs.admission.elected_pods import RequestingUser
from mcs.events.constraints import Constraints, Dependency, Taint
from mcs.events.groups import Group
from mcs.events.observations import (
    NodeObserved,
    Phase,
    PodObserved,
    ProxyDeleting,
    ProxyObserved,
    VirtualNodeObserved,
)
from mcs.kubernetes.kinds import Node, Pod
from mcs.kubernetes.observations import (
    find_node_pool,
    observe_delegate,
    observe_node,
    observe_pod,
    observe_proxy,
    observe_proxy_deletion,
    observe_virtual_node,
)
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from tests.kubernetes.proxies import ELECTED, KEYS, admitted
from tests.kubernetes.proxies import as_read as as_read_proxy

READY = {"type": "Ready", "status": "True"}


def as_read(type, **fields):
    return msgspec.json.decode(msgspec.json.encode(fields), type=type)


def node(*, labels=None, conditions=(READY,), **spec):
    return as_read(
        Node,
        metadata={"name": "n1", "labels": labels},
        spec=spec,
        status={
            "allocatable": {"cpu": "940m", "memory": "2Gi", "pods": "110"},
            "conditions": conditions,
        },
    )


def test_a_node_observation_contains_the_resources_labels_and_taints_of_the_node():
    seen = node(
        labels={"b": "2", "a": "1"},
        unschedulable=True,
        taints=[{"key": "gpu", "effect": "NoSchedule"}, {"key": "x", "value": "y", "effect": "E"}],
    )

    observed = observe_node(seen, KEYS)

    assert observed == NodeObserved(
        name="n1",
        allocatable={"cpu": 940, "memory": 2 * 2**30, "pods": 110},
        labels={"a": "1", "b": "2"},
        taints=(Taint(key="gpu", effect="NoSchedule"), Taint(key="x", value="y", effect="E")),
        ready=True,
        cordoned=True,
        pool="default",
    )
    assert list(observed.labels) == ["a", "b"]


@pytest.mark.parametrize("status", ["False", "Unknown", None])
def test_a_node_is_ready_only_if_its_ready_condition_is_true(status):
    conditions = [{"type": "Ready", "status": status}] if status else []

    assert observe_node(node(conditions=conditions), KEYS).ready is False


@pytest.mark.parametrize(
    ("labels", "expected"),
    [
        ({}, "default"),
        ({"agentpool": ""}, "default"),
        ({"agentpool": "aks"}, "aks"),
        ({"cloud.google.com/gke-nodepool": "gke"}, "gke"),
        ({"eks.amazonaws.com/nodegroup": "eks"}, "eks"),
        ({"multicluster.admiralty.io/nodepool": "mine", "agentpool": "aks"}, "mine"),
    ],
)
def test_the_pool_of_a_node_is_read_from_its_labels(labels, expected):
    assert find_node_pool(labels, KEYS) == expected


def test_virtual_nodes_are_not_observed_as_capacity():
    virtual = {"virtual-kubelet.io/provider": "mcs", KEYS.target_label: "c2"}

    assert observe_node(node(labels=virtual), KEYS) is None
    assert observe_virtual_node(node(labels=virtual, unschedulable=True), KEYS) == (
        VirtualNodeObserved(target="c2", cordoned=True)
    )
    assert observe_virtual_node(node(labels={KEYS.target_label: "c2"}), KEYS) is None


CONTAINERS = [{"name": "c", "resources": {"requests": {"cpu": "200m"}}}]


def pod(*, labels=None, annotations=None, deleted=None, status=None, **spec):
    return as_read(
        Pod,
        metadata={
            "name": "a",
            "namespace": "default",
            "uid": "u-1",
            "labels": labels,
            "annotations": annotations,
            "creationTimestamp": "2026-01-01T00:00:00Z",
            **(deleted or {}),
        },
        spec={"containers": CONTAINERS, **spec},
        status=status or {},
    )


def test_the_observation_of_a_bound_pod_contains_its_node_and_resource_requests():
    assert observe_pod(pod(nodeName="n1", status={"phase": "Running"})) == PodObserved(
        uid="u-1",
        namespace="default",
        name="a",
        node="n1",
        requests={"cpu": 200},
        is_permanent=True,
    )


def test_a_terminating_pod_still_counts_as_using_resources_on_its_node():
    seen = pod(nodeName="n1", deleted={"deletionTimestamp": "2026-01-01T00:00:00Z"})

    assert observe_pod(seen) is not None


DELEGATE = {KEYS.proxy_uid_label: "u-0", KEYS.attempt_label: "1", KEYS.source_label: "c1"}


@pytest.mark.parametrize(
    "unused",
    [
        pod(),
        pod(nodeName="n1", status={"phase": "Succeeded"}),
        pod(nodeName="n1", status={"phase": "Failed"}),
    ],
    ids=["unbound", "succeeded", "failed"],
)
def test_pods_that_use_no_node_capacity_are_not_observed(unused):
    assert observe_pod(unused) is None


def proxy(*, annotations=None, labels=None, status=None, **spec):
    metadata = {
        "name": "a",
        "namespace": "default",
        "uid": "u-1",
        "creationTimestamp": "2026-01-01T00:00:00Z",
        "annotations": ELECTED,
    }
    made = admitted({"metadata": metadata, "spec": {"containers": CONTAINERS, **spec}})
    made["metadata"]["annotations"] |= annotations or {}
    return as_read_proxy({**made, "status": status or {}})


def test_a_proxy_observation_contains_the_requests_and_constraints_of_the_original_pod():
    spec = {
        "containers": [
            {
                "name": "c",
                "resources": {"requests": {"cpu": "300m"}},
                "envFrom": [{"secretRef": {"name": "s"}}],
            }
        ],
        "overhead": {"cpu": "10m"},
        "nodeSelector": {"gpu": "yes"},
        "priority": 7,
        "schedulingGates": [{"name": "g"}],
    }

    observed = observe_proxy(proxy(annotations={KEYS.clustername_annotation: "c2"}, **spec), KEYS)

    assert observed == ProxyObserved(
        uid="u-1",
        namespace="default",
        name="a",
        created="2026-01-01T00:00:00Z",
        digest=reconstruct_user_pod(
            proxy(annotations={KEYS.clustername_annotation: "c2"}, **spec), KEYS
        ).digest,
        requests={"cpu": 310},
        constraints=Constraints(selector={"gpu": "yes"}, overhead={"cpu": 10}),
        priority=7,
        gates=("g",),
        dependencies=(Dependency(kind="Secret", name="s"),),
        pinned_to="c2",
    )


def test_a_proxy_is_observed_with_its_authenticated_creator():
    made = {"metadata": {"annotations": ELECTED}, "spec": {"containers": CONTAINERS}}
    for name in ("ann@example.com", "x" * 300):
        seen = as_read_proxy(admitted(made, creator=RequestingUser(username=name), home="c1"))
        assert observe_proxy(seen, KEYS).user == name[:256]


def test_whitespace_around_a_pinned_cluster_name_is_ignored():
    for typed in ("c2", " c2 ", "c2\n"):
        assert (
            observe_proxy(proxy(annotations={KEYS.clustername_annotation: typed}), KEYS).pinned_to
            == "c2"
        )


def test_a_proxy_observation_contains_no_env_values_container_arguments_or_annotations_i10():
    hidden = {"args": ["hunter2"], "env": [{"name": "A", "value": "hunter2"}]}
    shown = proxy(annotations={"note": "hunter2"}, containers=[{"name": "c", **hidden}])

    observed = observe_proxy(shown, KEYS)

    assert observed.digest
    assert b"hunter2" not in msgspec.json.encode(observed)


@pytest.mark.parametrize(
    ("annotations", "spec", "problem"),
    [
        ({KEYS.removed_fields_annotation: "{"}, {}, "unreadable annotation"),
        ({}, {"nodeSelector": {f"label-{number}": "x" * 60 for number in range(999)}}, "32768"),
        ({}, {"overhead": {"cpu": "much"}}, "'much' is not a valid quantity of cpu"),
    ],
)
def test_the_observation_of_an_invalid_proxy_says_why_no_cluster_can_run_it(
    annotations, spec, problem
):
    made = admitted({"metadata": {"annotations": ELECTED}, "spec": {"containers": CONTAINERS}})
    made["metadata"]["annotations"] |= annotations
    # This simulates a client that bypassed the webhook.
    made["spec"] |= spec

    observed = observe_proxy(as_read_proxy(made), KEYS)

    assert problem in observed.problem
    assert len(msgspec.json.encode(observed)) < 1000


def test_the_observed_annotations_of_a_delegate_are_limited_in_size():
    notes = {f"note-{number:02}": "x" * 1000 for number in range(99)}

    observed = observe_delegate(proxy(annotations=notes), "u.1", KEYS)

    assert 30 < len(observed.annotations) < 33


def test_a_proxys_group_is_observed_if_it_is_valid():
    stated = {
        KEYS.group_annotation: "g",
        KEYS.group_size_annotation: "3",
        KEYS.group_placement_annotation: "spread",
    }

    assert observe_proxy(proxy(annotations=stated), KEYS).group == Group(
        name="g", size=3, spread=True
    )
    assert (
        observe_proxy(proxy(annotations={KEYS.group_size_annotation: "none"}), KEYS).group is None
    )


def test_status_and_annotations_that_mcs_writes_do_not_change_a_proxy_observation():
    after = proxy(
        annotations={KEYS.delegate_ips_annotation: "10.0.0.1"},
        status={"phase": "Running", "conditions": [READY]},
    )

    assert observe_proxy(after, KEYS) == observe_proxy(proxy(), KEYS)


def test_the_observation_of_an_unbound_local_pod_has_its_pinned_cluster_and_volume_claims():
    notes = {**ELECTED, KEYS.placement_annotation: "u-1.1", KEYS.clustername_annotation: "c1"}
    claim = {"name": "v", "persistentVolumeClaim": {"claimName": "data"}}
    metadata = {"name": "a", "namespace": "default", "uid": "u-1", "annotations": notes}
    spec = {"containers": CONTAINERS, "volumes": [claim]}

    observed = observe_proxy(as_read_proxy({"metadata": metadata, "spec": spec}), KEYS)

    assert observed.pinned_to == "c1"
    assert observed.dependencies == (Dependency(kind="PersistentVolumeClaim", name="data"),)


def test_an_ended_proxy_is_observed_as_ended():
    assert observe_proxy(proxy(status={"phase": "Failed"}), KEYS).ended


def test_the_observation_of_a_proxy_deletion_contains_the_grace_period():
    deleted = {"deletionTimestamp": "2026-01-01T00:00:00Z", "deletionGracePeriodSeconds": 30}

    expected = ProxyDeleting(uid="u-1", namespace="default", name="a", grace_s=30)
    assert observe_proxy_deletion(pod(deleted=deleted, nodeName="mcs-c2")) == expected
    assert observe_proxy_deletion(pod()) is None


def test_a_delegate_observation_contains_the_placement_id_and_the_pod_status():
    seen = pod(
        labels=DELEGATE,
        annotations={"b": "2", "a": "1", KEYS.proxy_name_annotation: "a"},
        nodeName="n1",
        status={"phase": "Running", "podIP": "10.0.0.1", "qosClass": "Burstable"},
    )

    observed = observe_delegate(seen, "u-0.1", KEYS)

    assert (observed.placement, observed.uid, observed.node) == ("u-0.1", "u-1", "n1")
    assert (observed.phase, observed.requests) == (Phase.RUNNING, {"cpu": 200})
    assert list(observed.annotations.items()) == [("a", "1"), ("b", "2")]
    assert json.loads(bytes(observed.status)) == {
        "phase": "Running",
        "podIPs": [{"ip": "10.0.0.1"}],
    }
    assert not observed.deleting


def test_the_observation_of_an_unschedulable_delegate_has_the_message_of_kube_scheduler():
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    seen = pod(labels=DELEGATE, status={"conditions": [{**condition, "message": "0/3 nodes"}]})

    observed = observe_delegate(seen, "u-0.1", KEYS)

    assert (observed.problem, observed.phase, observed.requests) == (
        "0/3 nodes",
        Phase.PENDING,
        {"cpu": 200},
    )
    assert observe_delegate(pod(labels=DELEGATE), "u-0.1", KEYS).problem == ""


def test_a_delegate_with_a_nominated_node_has_no_start_problem():
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    status = {"conditions": [{**condition, "message": "0/3 nodes"}], "nominatedNodeName": "n1"}

    assert observe_delegate(pod(labels=DELEGATE, status=status), "u-0.1", KEYS).problem == ""


@pytest.mark.parametrize(
    ("status", "problem"),
    [
        ({"phase": "Failed", "reason": "OutOfcpu"}, "OutOfcpu"),
        (
            {
                "containerStatuses": [
                    {"name": "a", "state": {"waiting": {"reason": "ErrImagePull"}}}
                ]
            },
            "ErrImagePull",
        ),
    ],
)
def test_a_nomination_does_not_hide_the_problem_of_a_bound_delegate(status, problem):
    bound = pod(labels=DELEGATE, nodeName="n1", status={**status, "nominatedNodeName": "n1"})

    assert observe_delegate(bound, "u-0.1", KEYS).problem == problem


def test_a_delegate_with_a_foreign_scheduling_gate_has_a_start_problem():
    gated = {"schedulingGates": [{"name": "kueue.x-k8s.io/admission"}]}

    observed = observe_delegate(pod(labels=DELEGATE, **gated), "u-0.1", KEYS)

    assert observed.problem == "held there by scheduling gate kueue.x-k8s.io/admission"


def test_the_observation_of_a_completed_delegate_has_no_resource_requests():
    observed = observe_delegate(
        pod(labels=DELEGATE, nodeName="n1", status={"phase": "Succeeded"}), "u-0.1", KEYS
    )

    assert (observed.phase, observed.requests) == (Phase.SUCCEEDED, {})


def test_an_unrecognized_pod_phase_is_observed_as_unknown():
    seen = pod(labels=DELEGATE, status={"phase": "New"})
    assert observe_delegate(seen, "u-0.1", KEYS).phase is Phase.UNKNOWN


@pytest.mark.parametrize(
    ("kind", "name", "workload"),
    [("Job", "train", "Job/train"), ("ReplicaSet", "web-7d9f8b6c5d", "Deployment/web")],
)
def test_the_observation_of_a_proxy_names_its_workload(kind, name, workload):
    owner = {"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": "o1", "controller": True}
    metadata = {"ownerReferences": [owner], "labels": {"pod-template-hash": "7d9f8b6c5d"}}

    observed = observe_proxy(msgspec.convert({"metadata": metadata}, Pod), KEYS)

    assert observed.workload == workload


@pytest.mark.parametrize(
    ("spec", "is_permanent"),
    [
        ({"restartPolicy": "Always"}, True),
        ({"restartPolicy": "Always", "activeDeadlineSeconds": 60}, False),
        ({"restartPolicy": "OnFailure"}, False),
        ({"restartPolicy": "Never"}, False),
    ],
)
def test_a_pod_is_permanent_if_it_cannot_finish(spec, is_permanent):
    assert observe_pod(pod(nodeName="n1", **spec)).is_permanent is is_permanent


@pytest.mark.parametrize(
    ("kind", "is_permanent"), [("ReplicaSet", True), ("StatefulSet", True), ("RayCluster", False)]
)
def test_an_elected_pod_is_permanent_only_if_its_controller_never_finishes(kind, is_permanent):
    owner = {"apiVersion": "v1", "kind": kind, "name": "web", "uid": "o", "controller": True}
    data = msgspec.json.decode(msgspec.json.encode(pod(restartPolicy="Always")))
    data["metadata"]["ownerReferences"] = [owner]
    owned = msgspec.json.decode(msgspec.json.encode(data), type=Pod)

    assert observe_proxy(owned, KEYS).is_permanent is is_permanent
