import msgspec
import pytest

from mcs.kubernetes.kinds import Node, Pod
from mcs.kubernetes.ownership import (
    DelegateOwner,
    PodRole,
    classify_pod,
    find_delegate_owner,
    find_node_name,
    is_virtual_node,
)
from mcs.kubernetes.pods.tolerations import PROXY_TOLERATIONS
from mcs.names import Keys
from tests.kubernetes.daemon_pods import REQUIRED, daemon_pod

KEYS = Keys()
LABELS = {KEYS.proxy_uid_label: "u-1", KEYS.attempt_label: "2", KEYS.source_label: "c1"}


def pod(labels=None, annotations=None, **spec):
    return msgspec.convert(
        {"metadata": {"labels": labels, "annotations": annotations}, "spec": spec}, Pod
    )


def test_a_delegates_labels_give_its_source_and_placement():
    assert find_delegate_owner(pod(LABELS), KEYS) == DelegateOwner(source="c1", placement="u-1.2")


@pytest.mark.parametrize(
    "labels",
    [
        None,
        {},
        {**LABELS, KEYS.attempt_label: "x"},
        {**LABELS, KEYS.attempt_label: ""},
        {**LABELS, KEYS.source_label: ""},
        # The source name becomes part of a NATS subject.
        {**LABELS, KEYS.source_label: "a..b"},
        {**LABELS, KEYS.source_label: "_operator"},
        {**LABELS, KEYS.proxy_uid_label: ""},
        {KEYS.proxy_uid_label: "u-1"},
    ],
)
def test_a_pod_without_three_valid_ownership_labels_is_not_a_delegate(labels):
    assert find_delegate_owner(pod(labels), KEYS) is None
    assert classify_pod(pod(labels), KEYS) is PodRole.OTHER


def test_a_pod_with_the_mcs_scheduler_name_and_the_proxy_tolerations_is_classified_as_a_proxy():
    ours = list(PROXY_TOLERATIONS)

    assert classify_pod(pod(schedulerName="mcs", tolerations=ours), KEYS) is PodRole.PROXY
    assert (
        classify_pod(pod(schedulerName="mcs", tolerations=ours, nodeName="n"), KEYS)
        is PodRole.PROXY
    )
    assert classify_pod(pod(schedulerName="other", tolerations=ours), KEYS) is PodRole.OTHER


def test_a_pod_with_a_delegates_labels_is_never_a_proxy():
    assert (
        classify_pod(pod(LABELS, schedulerName="mcs", tolerations=list(PROXY_TOLERATIONS)), KEYS)
        is PodRole.DELEGATE
    )


def test_a_non_proxy_pod_on_a_virtual_node_is_classified_as_foreign():
    here = frozenset({"mcs-c2"})

    assert classify_pod(pod(nodeName="mcs-c2"), KEYS, virtual_nodes=here) is PodRole.FOREIGN
    assert classify_pod(pod(nodeName="mcs-real"), KEYS, virtual_nodes=here) is PodRole.OTHER
    assert classify_pod(pod(), KEYS, virtual_nodes=here) is PodRole.OTHER


def test_the_node_of_an_unbound_daemon_set_pod_is_read_from_its_node_affinity():
    unbound = daemon_pod("mcs-c2")

    assert find_node_name(unbound) == "mcs-c2"
    assert find_node_name(daemon_pod("mcs-c2", nodeName="n1")) == "n1"
    assert find_node_name(daemon_pod("mcs-c2", owner="ReplicaSet")) == ""
    # The pod can be observed before its virtual node.
    assert classify_pod(unbound, KEYS) is PodRole.FOREIGN
    assert classify_pod(daemon_pod("n1", nodeName="n1"), KEYS) is PodRole.OTHER


@pytest.mark.parametrize(
    "affinity",
    [
        None,
        {},
        {"nodeAffinity": {}},
        {"nodeAffinity": {REQUIRED: {}}},
        {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [{}]}}},
        {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [{"matchFields": [{"key": "x"}]}]}}},
    ],
)
def test_a_daemon_set_pod_without_a_node_in_its_affinity_has_no_node(affinity):
    assert find_node_name(daemon_pod("mcs-c2", affinity=affinity)) == ""


def test_virtual_nodes_are_recognised_by_their_provider_label():
    label = {"virtual-kubelet.io/provider": "mcs"}

    assert is_virtual_node(msgspec.convert({"metadata": {"labels": label}}, Node))
    assert not is_virtual_node(
        msgspec.convert({"metadata": {"labels": {"virtual-kubelet.io/provider": "azure"}}}, Node)
    )
    assert not is_virtual_node(Node())
