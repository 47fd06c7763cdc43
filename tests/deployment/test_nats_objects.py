"""The Kubernetes objects that run a single nats-server."""

from mcs.deployment.nats_objects import CHECKSUM_ANNOTATION, build_nats_objects


def found(kind, **options):
    (each,) = [each for each in build_nats_objects(**options) if each["kind"] == kind]
    return each


def test_the_nats_service_is_a_load_balancer_only_if_it_is_exposed():
    assert found("Service")["spec"].get("type", "ClusterIP") == "ClusterIP"
    assert found("Service", exposed=True)["spec"]["type"] == "LoadBalancer"


def test_nats_server_restarts_when_its_secret_changes():
    annotations = found("StatefulSet", checksum="a")["spec"]["template"]["metadata"]["annotations"]

    assert annotations == {CHECKSUM_ANNOTATION: "a"}
    assert "annotations" not in found("StatefulSet")["spec"]["template"]["metadata"]
