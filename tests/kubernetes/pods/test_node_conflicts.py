"""Detection of gang members that cannot share a node."""

import pytest

from mcs.kubernetes.pods.node_conflicts import find_node_conflict
from mcs.names import Keys
from mcs.planning.workloads.templates import PodTemplate

KEYS = Keys()
LABELS = {"app": "train", "run": "1"}
OWN = {"matchLabels": {"app": "train"}}


def repel(labels=LABELS, **fields):
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": OWN, **fields}
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    return find_node_conflict({"affinity": affinity}, "team", labels)


def listen(**port):
    return find_node_conflict({"containers": [{"ports": [port]}]}, "team", LABELS)


@pytest.mark.parametrize(
    "fields",
    [
        {},
        {"labelSelector": {}},
        {"labelSelector": {"matchExpressions": [{"key": "app", "operator": "Exists"}]}},
        {"namespaces": ["other", "team"]},
        {"namespaces": ["other"], "namespaceSelector": {}},
    ],
)
def test_anti_affinity_by_host_to_the_pods_own_labels_is_a_conflict(fields):
    assert repel(**fields)


@pytest.mark.parametrize(
    "fields",
    [
        {"labelSelector": None},
        {"labelSelector": {"matchLabels": {"app": "web"}}},
        {"labelSelector": {"matchExpressions": [{"key": "app", "operator": "DoesNotExist"}]}},
        {"topologyKey": "topology.kubernetes.io/zone"},
        {"namespaces": ["other"]},
        {"namespaceSelector": {"matchLabels": {"tier": "web"}}},
        {"mismatchLabelKeys": ["run"]},
        {"labelSelector": {"matchExpressions": ["malformed"]}},
    ],
)
def test_anti_affinity_that_may_not_select_the_other_members_is_no_conflict(fields):
    assert not repel(**fields)


def test_pods_conflict_only_if_the_values_of_their_match_label_keys_are_equal():
    other = {**LABELS, "run": "2"}

    assert repel() == repel(other)
    assert repel(matchLabelKeys=["run"]) != repel(other, matchLabelKeys=["run"])


def test_pods_with_the_same_host_port_and_protocol_conflict():
    assert listen(hostPort=80) == listen(hostPort=80, protocol="TCP") != ""
    assert listen(hostPort=80) not in {listen(hostPort=81), listen(hostPort=80, protocol="UDP")}
    assert listen(containerPort=80) == ""


def test_mcs_ask_sees_the_conflict_in_a_pod_template():
    annotations = {KEYS.group_annotation: "train", KEYS.group_size_annotation: "2"}
    spec = {"containers": [{"name": "main", "ports": [{"hostPort": 80}]}]}
    template = PodTemplate(name="Job/a", pods=2, metadata={"annotations": annotations}, spec=spec)

    proxy = template.observe_proxies(KEYS, numbers=[0], source="c1", created="")[0]

    assert proxy.group.conflict == listen(hostPort=80)


@pytest.mark.parametrize(
    ("fields", "expected"), [({"restartPolicy": "Always"}, ":80/TCP"), ({}, "")]
)
def test_the_host_port_of_an_init_container_counts_only_for_a_sidecar(fields, expected):
    spec = {"initContainers": [{"ports": [{"hostPort": 80}], **fields}], "containers": [{}]}

    assert find_node_conflict(spec, "team", LABELS) == expected
