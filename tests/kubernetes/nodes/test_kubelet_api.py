"""Requests to a virtual node's kubelet become requests for the delegate."""

import pytest

from mcs.kubernetes.nodes.kubelet_api import (
    PodStreamSubresource,
    find_required_node_subresource,
    parse_kubelet_request,
    select_upgrade_headers,
)

CASES = {
    "/containerLogs/ns/web/main?follow=true&tailLines=5&stream=Stdout": (
        "log?container=main&follow=true&tailLines=5&stream=Stdout"
    ),
    # API servers with split log streams send this default, and other API servers refuse it.
    "/containerLogs/ns/web/main?tailLines=5&stream=All": "log?container=main&tailLines=5",
    "/exec/ns/web/main?command=sh&command=-c&command=a%20b&input=1&output=1&tty=1&error=0": (
        "exec?container=main&command=sh&command=-c&command=a+b&stdin=true&stdout=true&tty=true"
        "&stderr=false"
    ),
    "/exec/ns/web/0a1b-uid/main?command=ls&output=1": "exec?container=main&command=ls&stdout=true",
    "/attach/ns/web/main?input=1": "attach?container=main&stdin=true",
    "/portForward/ns/web?port=80": "portforward?ports=80",
    "/containerLogs/ns/web/main?impersonate=admin": "log?container=main",
}


@pytest.mark.parametrize("target", CASES)
def test_a_kubelet_request_is_translated_to_an_api_request_for_the_delegate(target):
    request = parse_kubelet_request("GET", target, ())

    assert request is not None
    assert (request.namespace, request.pod) == ("ns", "web")
    assert request.build_path("other", "d") == f"/api/v1/namespaces/other/pods/d/{CASES[target]}"


@pytest.mark.parametrize(
    "target", ["/", "/pods", "/exec", "/exec/ns", "/exec/ns/web", "/portForward/a", "/exec//web/c"]
)
def test_the_kubelet_api_parser_ignores_paths_that_are_not_pod_subresources(target):
    assert parse_kubelet_request("GET", target, ()) is None


def test_only_the_headers_for_a_connection_upgrade_are_forwarded_from_a_kubelet_request():
    headers = (
        ("Upgrade", "SPDY/3.1"),
        ("connection", "Upgrade"),
        ("x-stream-protocol-version", "v4.channel.k8s.io"),
        ("sec-websocket-key", "x"),
        ("authorization", "Bearer secret"),
        ("impersonate-user", "admin"),
        ("x-remote-user", "admin"),
    )

    assert [name for name, _ in select_upgrade_headers(headers)] == [
        name for name, _ in headers[:4]
    ]


def test_path_traversal_in_a_pod_name_cannot_reach_another_object():
    request = parse_kubelet_request("GET", "/containerLogs/ns/web%2F..%2F..%2Fsecrets/main", ())

    assert request is None or "secrets" not in request.build_path("ns", "d")


def test_each_kubelet_api_path_requires_the_same_rbac_permission_as_on_a_real_kubelet():
    paths = {"/metrics/resource": "metrics", "/stats/summary": "stats", "/logs/a": "log"}
    paths |= {"/exec/a/b/c": "proxy", "/metricsx": "proxy", "/": "proxy"}

    assert {path: find_required_node_subresource(path) for path in paths} == paths
    assert PodStreamSubresource("exec") is PodStreamSubresource.EXEC
