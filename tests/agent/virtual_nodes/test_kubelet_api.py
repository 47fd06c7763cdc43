"""Tests that the kubelet API selects the right target, and reports if it is unreachable."""

from types import SimpleNamespace

import pytest

from mcs.agent.virtual_nodes.kubelet_api import KubeletApi
from mcs.errors import NoAnswer, Refused, Unavailable
from mcs.kubernetes.kinds import Metadata, Pod, PodSpec
from mcs.kubernetes.nodes.virtual_nodes import build_node_manifest
from mcs.names import Keys
from mcs.ports import HttpRequest

NODES = SimpleNamespace(virtual={"mcs-c1", "mcs-c2"})
ERRORS = {
    NoAnswer(
        "no reply"
    ): "cluster c2, where the pod runs, does not respond. Its last heartbeat was at 12:00",
    Refused("cluster c2 already serves 512 logs"): "cluster c2 already serves 512 logs",
    Unavailable("not connected"): "the agent of this cluster cannot reach NATS: not connected",
}


class Target:
    """A fake target that raises the same error for every request."""

    def __init__(self, error):
        self.error = error

    async def find_denial(self, node, _request, _certificate):
        self.authorized_node = node

    async def ask(self, *_question):
        raise self.error

    open = ask


@pytest.mark.parametrize("error", ERRORS, ids=lambda error: type(error).__name__)
@pytest.mark.parametrize("path", ["/metrics/resource", "/containerLogs/default/a/main"])
async def test_the_kubelet_api_of_a_virtual_node_returns_500_if_the_target_is_unreachable(
    path, error
):
    target = Target(error)
    proxy = Pod(metadata=Metadata(name="a", namespace="default"), spec=PodSpec(node_name="mcs-c2"))
    pods = SimpleNamespace(proxies={"u": proxy})
    context = SimpleNamespace(pods=pods, nodes=NODES, sealed=target, streams=target)
    api = KubeletApi(context, target, lambda _: "12:00")

    answer = await api.handle_request("mcs-c2", HttpRequest("GET", path), None)

    assert (answer.response.status, (await answer.read()).decode()) == (500, ERRORS[error])


async def test_a_metrics_server_that_uses_one_port_for_all_nodes_reaches_each_target():
    target = Target(NoAnswer("no reply"))
    context = SimpleNamespace(pods=None, nodes=NODES, sealed=target, streams=target)
    api = KubeletApi(context, target, lambda _: "12:00")

    async def scrape(cluster):
        annotations = build_node_manifest(cluster, Keys())["metadata"]["annotations"]
        request = HttpRequest("GET", annotations["metrics.k8s.io/resource-metrics-path"])
        return await (await api.handle_request("mcs-c1", request, None)).read()

    assert (await scrape("c2")).startswith(b"cluster c2,")
    assert target.authorized_node == "mcs-c2"
    assert await scrape("unknown") == b"404 page not found"
