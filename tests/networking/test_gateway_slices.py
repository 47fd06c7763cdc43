"""The EndpointSlice that routes the connections of a Service to the gateway."""

import msgspec
import pytest

from mcs.kubernetes.container_ports import get_named_ports
from mcs.kubernetes.kinds import ServicePort, ServiceSpec
from mcs.kubernetes.pods.pod_decoding import decode_pod
from mcs.networking.gateway_slices import (
    build_endpoint_slice_manifest,
    build_endpoint_slice_spec,
    list_forwardable_ports,
)

HTTP = ServicePort(name="http", port=80, target_port="web", protocol="TCP")
DNS = ServicePort(name="dns", port=53, protocol="UDP")


def test_the_gateway_endpoint_slice_lists_all_ports_and_is_owned_by_the_service():
    plain = ServicePort(port=8888, app_protocol="kubernetes.io/ws")

    manifest = build_endpoint_slice_manifest(
        "lab", "u1", build_endpoint_slice_spec("10.0.0.9", {HTTP: 11249, plain: 11248})
    )

    assert msgspec.json.decode(msgspec.json.encode(manifest)) == {
        "metadata": {
            "name": "lab-mcs-gateway",
            "labels": {
                "kubernetes.io/service-name": "lab",
                "velero.io/exclude-from-backup": "true",
                "endpointslice.kubernetes.io/managed-by": "mcs-gateway",
            },
            "ownerReferences": [
                {"apiVersion": "v1", "kind": "Service", "name": "lab", "uid": "u1"}
            ],
        },
        "addressType": "IPv4",
        "endpoints": [{"addresses": ["10.0.0.9"], "conditions": {"ready": True}}],
        "ports": [
            {"name": "http", "protocol": "TCP", "port": 11249},
            {"name": "", "protocol": "TCP", "port": 11248, "appProtocol": "kubernetes.io/ws"},
        ],
    }
    assert build_endpoint_slice_spec("fd00::9", {HTTP: 1}).address_type == "IPv6"


@pytest.mark.parametrize(
    ("spec", "ports"),
    [
        (ServiceSpec(ports=(HTTP, DNS)), (HTTP,)),
        (ServiceSpec(ports=(DNS,)), ()),
        (ServiceSpec(cluster_ip="None", ports=(HTTP,)), ()),
        (ServiceSpec(), ()),
    ],
)
def test_the_gateway_serves_only_tcp_ports_of_services_that_are_not_headless(spec, ports):
    assert list_forwardable_ports(spec) == ports


def test_named_ports_are_read_from_all_containers_of_a_proxy():
    pod = b"""{"metadata": {"name": "a"}, "spec": {
        "schedulingGates": [{"name": "multicluster-scheduler/placement"}],
        "initContainers": [{"ports": [{"name": "proxy", "containerPort": 15001}]}],
        "containers": [{"name": "main"}, {"ports": [{"containerPort": 80},
        {"name": "web", "containerPort": 8080}]}]}}"""
    assert get_named_ports(decode_pod(pod)) == {"proxy": 15001, "web": 8080}
