"""Runs the commands of docs/workloads/services.md with real kubelets, kube-proxy and CoreDNS."""

import asyncio

import pytest

from tests.docs.pages import commands
from tools.federation import Federation
from tools.polling import eventually

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak, pytest.mark.needs("containerd", "coredns")]

SOURCE, TARGET = "kind-c1", "kind-c2"
LABEL, RUN, WAIT, LOGS = (
    words[words.index(SOURCE) + 1 :] for words in commands("workloads/services.md")
)


@pytest.fixture(scope="module")
def federation():
    made = Federation(SOURCE, TARGET, relays=True)
    try:
        asyncio.run(made.start())
        yield made
    finally:
        made.close()


async def test_a_remote_pod_is_warned_about_a_closed_service_and_reaches_it_once_open(federation):
    source = federation.planes[SOURCE]
    await source.kubectl("run", "api", "--image=nginx", "--port=80", "--expose")
    await source.kubectl("wait", "pod/api", "--for=condition=Ready", "--timeout=2m")

    await source.kubectl(*RUN)
    await source.api.wait_pod("check", "Failed", timeout_s=120)
    assert "bad address 'api'" in await source.kubectl(*LOGS)
    await eventually(
        lambda: source.kubectl("events", "--for", "pod/check"),
        accept=lambda events: "kubectl label service api --namespace default" in events,
        interval_s=1,
    )
    await source.kubectl("delete", "pod/check")

    for words in (LABEL, RUN, WAIT):
        await source.kubectl(*words)
    assert await source.kubectl(*LOGS) == "it works\n"
