"""The agent derives a pod's group from the labels that well-known controllers set."""

import json

import pytest

from mcs.events.groups import Group
from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL
from mcs.kubernetes.observations import observe_proxy
from mcs.kubernetes.pods.pod_decoding import decode_pod
from mcs.kubernetes.pods.spark_executors import SparkConfigMap, estimate_spark_executors
from mcs.names import GATE, Keys

KEYS = Keys()
MIB = 1 << 20
RAY = {"ray.io/cluster": "ray"}
LWS = "leaderworkerset.sigs.k8s.io"
REPLICA = {f"{LWS}/name": "vllm", f"{LWS}/group-index": "1"}
OWNER = {"apiVersion": "v1", "kind": "Pod", "name": "driver", "uid": "d1"}


def observe_group(labels=None, annotations=None, owners=(), env=(), **spec):
    metadata = {
        "uid": "u1",
        "labels": labels,
        "annotations": {KEYS.elect_annotation: "", **(annotations or {})},
        "ownerReferences": owners,
    }
    spec |= {"containers": [{"name": "main", "env": env}], "schedulingGates": [{"name": GATE}]}
    pod = decode_pod(json.dumps({"metadata": metadata, "spec": spec}).encode())
    return observe_proxy(pod, KEYS, {"region": "eu"}).group


def inferred(name, **fields):
    elastic = name.startswith(("RayCluster/", "Spark/", "DaskCluster/", "Pod/"))
    return Group(name=name, size=1, inferred=True, elastic=elastic, **fields)


@pytest.mark.parametrize(
    ("labels", "name"),
    [
        (RAY, "RayCluster/ray"),
        ({"jobset.sigs.k8s.io/jobset-name": "train"}, "JobSet/train"),
        (REPLICA, "LeaderWorkerSet/vllm/1"),
        ({"spark-app-selector": "spark-1f"}, "Spark/spark-1f"),
        ({"training.kubeflow.org/job-name": "pi"}, "KubeflowJob/pi"),
        ({"dask.org/cluster-name": "squares"}, "DaskCluster/squares"),
    ],
)
def test_the_labels_of_a_known_controller_name_the_group(labels, name):
    job_set = labels.get("jobset.sigs.k8s.io/jobset-name", "")

    assert observe_group(labels) == inferred(name, job_set=job_set)


@pytest.mark.parametrize("labels", [None, {"app": "x"}, {"ray.io/cluster": ""}])
def test_other_pods_have_no_group(labels):
    assert observe_group(labels) is None


@pytest.mark.parametrize(("size", "expected"), [("4", 4), ("0", 0), ("x", 0), ("9" * 99, 0)])
def test_the_size_of_a_leader_worker_set_is_expected_but_not_required(size, expected):
    group = observe_group(REPLICA, {f"{LWS}/size": size})

    assert (group.size, group.expected) == (1, expected)


def test_the_submitter_of_a_ray_job_is_in_the_group_of_its_ray_cluster():
    address = {"name": "RAY_DASHBOARD_ADDRESS", "value": "ray-head-svc.ns.svc.cluster.local:8265"}

    assert observe_group(env=[address]) == observe_group(RAY)
    assert observe_group(env=[{**address, "value": "ray.example.com"}]) is None


def test_an_explicit_group_wins():
    explicit = {KEYS.group_annotation: "mine", KEYS.group_size_annotation: "3"}

    assert observe_group(RAY, explicit) == Group(name="mine", size=3, elastic=True)


def test_spread_opts_out():
    assert observe_group(RAY, {KEYS.group_placement_annotation: "spread"}) is None


@pytest.mark.parametrize(
    ("key", "is_grouped"),
    [(CLUSTER_NAME_LABEL, False), ("region", False), ("topology.kubernetes.io/zone", True)],
)
def test_a_topology_spread_over_clusters_opts_out(key, is_grouped):
    rule = {"topologyKey": key, "labelSelector": {"matchLabels": RAY}}

    assert (observe_group(RAY, topologySpreadConstraints=[rule]) is not None) == is_grouped


def test_members_that_repel_each_other_need_nodes_of_their_own():
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": RAY}}
    repel = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}

    assert observe_group(RAY, affinity=repel).conflict


def test_only_a_pod_that_its_owner_has_elected_follows_that_owner():
    by_owner = {KEYS.elect_annotation: "by-owner"}

    assert observe_group(None, by_owner, [OWNER]) == inferred("Pod/driver", parent="d1")
    assert observe_group(RAY, by_owner, [OWNER]) == inferred("RayCluster/ray", parent="d1")
    assert observe_group(None, None, [OWNER]) is None


def estimate(**settings):
    text = "".join(f"spark.{key.replace('_', '.')}={value}\n" for key, value in settings.items())
    found = estimate_spark_executors(SparkConfigMap(data={"spark.properties": f"#Java\n{text}"}))
    return found and (found.count, found.requests)


@pytest.mark.parametrize(
    ("settings", "count", "requests"),
    [
        ({}, 2, {}),
        ({"executor_instances": 5, "executor_cores": 4}, 5, {"cpu": 4000}),
        ({"executor_cores": 4, "kubernetes_executor_request_cores": "100m"}, 2, {"cpu": 100}),
        ({"executor_memory": "10G"}, 2, {"memory": 11264 * MIB}),
        ({"kubernetes_memoryOverheadFactor": 0.4}, 2, {"memory": 1433 * MIB}),
        ({"executor_memoryOverhead": 512}, 2, {"memory": 1536 * MIB}),
        ({"dynamicAllocation_enabled": "true"}, 1, {}),
        ({"dynamicAllocation_enabled": "true", "dynamicAllocation_minExecutors": 7}, 7, {}),
        ({"executor_instances": 10**30}, 10_000, {}),
        (
            {"executor_resource_gpu_amount": 2, "executor_resource_gpu_vendor": "nvidia.com"},
            2,
            {"nvidia.com/gpu": 2},
        ),
    ],
)
def test_the_settings_of_a_spark_driver_describe_its_executors(settings, count, requests):
    assert estimate(**settings) == (count, {"cpu": 1000, "memory": 1408 * MIB, **requests})


@pytest.mark.parametrize(
    "settings",
    [
        {"executor_instances": "many"},
        {"executor_memory": "1.5g"},
        {"executor_cores": "x"},
        {"executor_memoryOverheadFactor": "inf"},
    ],
)
def test_invalid_spark_settings_give_no_estimate(settings):
    assert estimate(**settings) is None


@pytest.mark.parametrize("leader", ["chief", "localhost"])
def test_a_running_local_pod_keeps_its_spec_and_its_group_only_if_it_is_a_member(leader):
    env = [{"name": "MASTER_ADDR", "value": leader}]
    metadata = {"uid": "u1", "annotations": {KEYS.placement_annotation: "u1.1"}}
    spec = {"nodeName": "n1", "containers": [{"name": "main", "env": env}]}

    pod = decode_pod(json.dumps({"metadata": metadata, "spec": spec}).encode())

    observed = observe_proxy(pod, KEYS)
    assert (observed.group, observed.problem, observed.digest) == (observe_group(env=env), "", "")
    assert (pod.origin is not None) == (leader == "chief")
