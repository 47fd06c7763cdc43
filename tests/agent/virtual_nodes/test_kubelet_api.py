"""Tests that the kubelet API reports an unreachable target as an error."""

from types import SimpleNamespace

import pytest

from mcs.agent.virtual_nodes.kubelet_api import KubeletApi
from mcs.errors import NoAnswer, Refused, Unavailable
from mcs.kubernetes.kinds import Metadata, Pod, PodSpec
from mcs.ports import HttpRequest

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

    async def find_denial(self, _node, _request, _certificate):
        return None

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
    context = SimpleNamespace(pods=pods, sealed=target, streams=target)
    api = KubeletApi(context, target, lambda _: "12:00")

    answer = await api.handle_request("mcs-c2", HttpRequest("GET", path), None)

    assert (answer.response.status, (await answer.read()).decode()) == (500, ERRORS[error])
