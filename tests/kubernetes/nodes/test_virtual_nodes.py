import msgspec
import pytest

from mcs.kubernetes.kinds import Node, NodeStatus
from mcs.kubernetes.nodes.virtual_nodes import (
    KubeletAddress,
    build_lease_manifest,
    build_lease_patch,
    build_node_manifest,
    build_node_patch,
    build_node_status_patch,
)
from mcs.kubernetes.observations import observe_virtual_node
from mcs.names import Keys
from mcs.ports import Patch
from mcs.testing.api_server.patches import patched

KEYS = Keys()
AT = "2026-01-01T00:01:00Z"
VERSION = "v1.36.3"


def as_node(document):
    return msgspec.json.decode(msgspec.json.encode(document), type=Node)


def made():
    document = build_node_manifest("c2", KEYS)
    document["metadata"] |= {"uid": "u-9", "resourceVersion": "5"}
    return document


def settled(document):
    """Return the node after the agent's patch, and assert that no second patch is needed."""
    patch = build_node_patch(as_node(document), "c2", KEYS)
    after = patched(document, patch, Patch.MERGE) if patch else document
    assert build_node_patch(as_node(after), "c2", KEYS) is None
    return after


def shown(document, version=VERSION, **options):
    patch = build_node_status_patch(as_node(document), version, at=AT, **options)
    after = patched(document, patch, Patch.STRATEGIC) if patch else document
    assert build_node_status_patch(as_node(after), version, at="later", **options) is None
    return after["status"]


def test_a_virtual_node_has_the_name_labels_and_provider_id_for_its_target_cluster():
    document = made()

    assert document["metadata"]["name"] == "mcs-c2"
    assert document["spec"] == {
        "taints": [{"key": "virtual-kubelet.io/provider", "value": "mcs", "effect": "NoSchedule"}],
        "providerID": "mcs://multicluster.admiralty.io/targets/mcs-c2",
    }
    labels = document["metadata"]["labels"]
    assert labels["virtual-kubelet.io/provider"] == "mcs"
    assert labels["multicluster.admiralty.io/target"] == "c2"
    assert labels["node.kubernetes.io/exclude-from-external-load-balancers"] == "true"
    assert observe_virtual_node(as_node(document), KEYS).target == "c2"


def test_a_newly_created_virtual_node_needs_no_patch():
    assert build_node_patch(as_node(made()), "c2", KEYS) is None


def test_a_virtual_node_has_no_topology_hostname_os_or_arch_label():
    labels = made()["metadata"]["labels"]

    assert not [key for key in labels if "topology" in key or "failure-domain" in key]
    assert not labels.keys() & {"kubernetes.io/hostname", "kubernetes.io/os", "kubernetes.io/arch"}


def test_repairing_a_virtual_node_restores_the_mcs_labels_and_keeps_other_labels():
    document = made()
    document["metadata"]["labels"] |= {"mine": "x", "type": "broken"}

    labels = settled(document)["metadata"]["labels"]

    assert labels["mine"] == "x"
    assert labels["type"] == "virtual-kubelet"


def test_region_labels_set_by_older_mcs_versions_are_removed_from_a_virtual_node():
    document = made()
    old, copied = "failure-domain.beta.kubernetes.io/region", "topology.kubernetes.io/region"
    document["metadata"]["labels"] |= {old: "c2", copied: "c2"}

    assert settled(document) == made()


def test_a_region_label_that_an_operator_set_on_a_virtual_node_is_kept():
    document = made()
    document["metadata"]["labels"]["topology.kubernetes.io/region"] = "north"

    assert settled(document) == document


def test_a_missing_provider_id_is_added_and_an_existing_one_is_kept():
    document = made()
    del document["spec"]["providerID"]

    assert settled(document) == made()
    document["spec"]["providerID"] = "gce://null/null/null"
    assert settled(document) == document


def test_repairing_a_virtual_node_restores_the_mcs_taint_and_keeps_other_taints():
    document = made()
    lost = {"key": "node.kubernetes.io/not-ready", "effect": "NoExecute", "timeAdded": AT}
    document["spec"]["taints"] = [lost]

    patch = build_node_patch(as_node(document), "c2", KEYS)

    assert patch["metadata"]["resourceVersion"] == "5"
    assert settled(document)["spec"]["taints"] == [lost, *made()["spec"]["taints"]]


def test_repairing_a_virtual_node_does_not_uncordon_it():
    document = made()
    document["spec"]["unschedulable"] = True

    assert settled(document)["spec"]["unschedulable"] is True


def test_a_virtual_node_adds_nothing_to_the_clusters_capacity():
    status = shown(made())

    assert status["capacity"] == {"pods": "1"}
    assert status["allocatable"] == {"pods": "0"}
    assert status["nodeInfo"] == {"kubeletVersion": VERSION}


def test_capacity_that_another_client_added_to_a_virtual_node_is_removed():
    document = made()
    document["status"] = shown(document)
    document["status"]["allocatable"] = {"cpu": "4", "pods": "110"}

    assert shown(document)["allocatable"] == {"pods": "0"}


def test_a_node_with_a_kubelet_endpoint_declares_websocket_support():
    """Otherwise API servers from 1.36 on report a broken `kubectl exec` as a success."""
    served = {"endpoint": KubeletAddress("10.0.0.1", 10250), "declare": True}

    assert "ExtendWebSocketsToKubelet" in shown(made(), **served)["declaredFeatures"]
    assert "declaredFeatures" not in shown(made(), declare=True)


LARGEST = {"cpu": 4000, "memory": 8 << 30}


def allocatable_patch(version, current, largest=LARGEST):
    node = Node(status=NodeStatus(allocatable={"pods": "0", **current}))
    patch = build_node_status_patch(node, version, largest_node=largest, at="t")
    return patch["status"].get("allocatable")


def test_a_virtual_node_has_allocatable_cpu_and_memory_only_where_a_resize_needs_them():
    wanted = {"pods": "0", "cpu": "4000m", "memory": str(8 << 30)}

    assert allocatable_patch("v1.36.0-gke.1", {}) == wanted
    assert allocatable_patch("v1.36.0", {"cpu": "4", "memory": "8Gi"}) is None
    assert allocatable_patch("v1.35.9", {}) is None


def test_a_target_cannot_give_its_virtual_node_any_size_or_any_allocatable_pods():
    claimed = {"cpu": 10**12, "pods": 110, "nvidia.com/gpu": 8}

    assert allocatable_patch("v1.36.0", {}, claimed) == {"pods": "0", "cpu": "512000m"}


def conditions(status):
    return {item["type"]: item["status"] for item in status["conditions"]}


def test_a_virtual_node_is_ready_unless_its_target_cluster_is_lost():
    assert conditions(shown(made())) == {
        "Ready": "True",
        "MemoryPressure": "False",
        "DiskPressure": "False",
        "PIDPressure": "False",
    }
    assert conditions(shown(made(), lost=True))["Ready"] == "False"


def test_virtual_node_conditions_that_kubernetes_set_to_unknown_are_restored():
    document = made()
    document["status"] = shown(document)
    for condition in document["status"]["conditions"]:
        condition |= {"status": "Unknown", "reason": "NodeStatusUnknown"}

    assert set(conditions(shown(document)).values()) == {"True", "False"}


def test_a_virtual_node_is_the_owner_of_its_node_lease():
    lease = build_lease_manifest(
        as_node(made()), holder="agent-1", at="2026-01-01T00:00:00.000000Z"
    )

    assert (lease["metadata"]["name"], lease["metadata"]["namespace"]) == (
        "mcs-c2",
        "kube-node-lease",
    )
    assert lease["metadata"]["ownerReferences"][0]["uid"] == "u-9"
    assert lease["spec"]["leaseDurationSeconds"] == 40
    renewed = patched(lease, build_lease_patch(holder="agent-2", at="later"), Patch.MERGE)
    assert renewed["spec"] == lease["spec"] | {"holderIdentity": "agent-2", "renewTime": "later"}


@pytest.mark.parametrize("before", [{}, {"country": "fr", "old": "1"}])
def test_the_virtual_node_of_the_local_cluster_is_annotated_with_the_cluster_labels(before):
    labels, document = {"price": "3", "country": "de"}, build_node_manifest("c1", KEYS, before)

    after = patched(document, build_node_patch(as_node(document), "c1", KEYS, labels), Patch.MERGE)

    assert after["metadata"]["annotations"] == {
        "metrics.k8s.io/resource-metrics-path": "/metrics/resource/mcs-c1",
        KEYS.cluster_labels_annotation: "country=de,price=3",
    }
    assert after == build_node_manifest("c1", KEYS, labels)
    assert build_node_patch(as_node(after), "c1", KEYS, labels) is None
