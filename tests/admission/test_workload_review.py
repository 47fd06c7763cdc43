import json

import msgspec
import pytest

from mcs.admission.workload_review import (
    WorkloadReview,
    decode_workload_review,
    list_service_warnings,
)
from mcs.kubernetes.kinds import Metadata, Service, ServicePort, ServiceSpec
from mcs.names import Keys

KEYS = Keys()
PORTS = (ServicePort(port=80),)
WEB = Service(metadata=Metadata(name="web"), spec=ServiceSpec(selector={"app": "web"}, ports=PORTS))
OTHER = Service(metadata=Metadata(name="other"), spec=ServiceSpec(selector={"app": "other"}))

PEERS = Service(
    metadata=Metadata(name="peers"), spec=ServiceSpec(selector={"app": "web"}, cluster_ip="None")
)


def warned(patterns=(), target="", **fields):
    annotations = {KEYS.elect_annotation: ""} | (
        {KEYS.clustername_annotation: target} if target else {}
    )
    pods = Metadata(labels={"app": "web", "tier": "a"}, annotations=annotations)
    review = WorkloadReview(uid="u", namespace="n", pods=pods, **fields)
    return list_service_warnings(review, [OTHER, WEB, PEERS], "c1", patterns, KEYS)


def test_an_elected_workload_behind_a_service_gets_a_warning():
    words, headless = warned()
    assert words.startswith("Service web selects these pods. Pods that run in other clusters")
    assert "get traffic through the agent" in words
    assert "get no traffic" in headless
    words, _ = warned(("c3",), "c2")
    assert "in cluster c2" in words


def test_the_governing_service_of_a_stateful_set_causes_no_warning():
    (words,) = warned(subdomain="peers")
    assert "Service web" in words


def test_a_service_causes_no_warning_if_the_pods_are_local_or_cluster_networks_are_connected():
    assert warned(("*",)) == warned(("c2",), "c2") == warned((), "c1") == []


def test_the_workload_webhook_reads_the_pod_template_labels_and_admits_the_workload():
    template = {"metadata": {"labels": {"app": "web"}}}
    request = {"uid": "u", "namespace": "n", "object": {"spec": {"template": template}}}
    request["object"]["spec"]["serviceName"] = "peers"
    review = decode_workload_review(json.dumps({"request": request}).encode())

    assert (review.namespace, review.pods.labels) == ("n", {"app": "web"})
    assert review.subdomain == "peers"
    response = json.loads(review.encode_response(["careful"]))["response"]
    assert response == {"uid": "u", "allowed": True, "warnings": ["careful"]}


@pytest.mark.parametrize("body", [b"", b"[]", b"{}", b'{"request": {"uid": "u", "object": []}}'])
def test_an_invalid_review_body_raises_a_decode_error(body):
    with pytest.raises(msgspec.DecodeError):
        decode_workload_review(body)
