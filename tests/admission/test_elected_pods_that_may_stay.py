"""Admission of elected pods in a cluster that may run them itself."""

import pytest

from mcs.admission.elected_pods import PodRefusal, RequestingUser, admit_pod
from mcs.kubernetes.pods.proxy import has_gate
from mcs.ports import Patch
from mcs.testing.api_server.patches import patched
from tests.admission.reviewed_pods import pod
from tests.kubernetes.proxies import ELECTED, KEYS

LABELS = {"country": "fr"}


def admit(manifest, **options):
    creator = RequestingUser(username="ann")
    answer = admit_pod(manifest, KEYS, home="c1", labels=LABELS, creator=creator, **options)
    return patched(manifest, list(answer.operations), Patch.JSON)


def requiring(operator, *values):
    expression = {"key": "country", "operator": operator, "values": list(values)}
    required = {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}
    return pod(
        affinity={"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}
    )


def test_a_pod_that_falls_back_keeps_its_creator_for_a_later_adoption():
    ordinary = admit(pod(), away="NATS is down")

    assert not has_gate(ordinary["spec"])
    assert ordinary["metadata"]["annotations"][KEYS.creator_annotation] == "ann"


def test_a_gang_member_does_not_fall_back():
    gang = {**ELECTED, KEYS.group_annotation: "g", KEYS.group_size_annotation: "2"}

    assert has_gate(admit(pod(annotations=gang), away="NATS is down")["spec"])


@pytest.mark.parametrize(
    ("manifest", "is_gated"),
    [
        (requiring("NotIn", "de"), True),
        (requiring("NotIn", "fr"), False),
        (requiring("In", "fr"), False),
        (requiring("DoesNotExist"), False),
    ],
)
def test_a_pod_may_stay_only_if_its_cluster_rule_means_the_same_on_real_nodes(manifest, is_gated):
    assert has_gate(admit(manifest)["spec"]) is is_gated


def test_a_pod_loses_its_gate_and_finalizer_if_a_later_webhook_sets_its_node():
    gated = admit(pod())
    gated["spec"]["nodeName"] = "n1"

    ordinary = admit(gated)

    assert not (has_gate(ordinary["spec"]) or ordinary["metadata"]["finalizers"])


@pytest.mark.parametrize(
    "manifest",
    [
        pod(annotations=ELECTED | {KEYS.clustername_annotation: "c2"}),
        pod(nodeSelector={"country": "de"}),
        requiring("NotIn", "fr"),
        requiring("DoesNotExist"),
    ],
)
@pytest.mark.parametrize("by_later_webhook", [False, True])
def test_a_pod_with_a_node_in_a_cluster_that_its_rules_exclude_is_refused(
    manifest, by_later_webhook
):
    manifest = admit(manifest) if by_later_webhook else manifest
    bound = {**manifest, "spec": {**manifest["spec"], "nodeName": "n1"}}

    answer = admit_pod(bound, KEYS, home="c1", labels=LABELS)

    assert isinstance(answer, PodRefusal)
    assert "node n1 of cluster c1" in answer.message


@pytest.mark.parametrize("manifest", [requiring("NotIn", "de"), requiring("In", "fr")])
def test_a_pod_with_a_node_in_a_cluster_that_its_rules_allow_is_an_ordinary_pod(manifest):
    bound = {**manifest, "spec": {**manifest["spec"], "nodeName": "n1"}}

    assert admit(bound) == bound
