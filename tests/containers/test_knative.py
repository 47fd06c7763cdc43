"""Knative Serving in the source scales remote pods from zero replicas and back.

No ingress is installed. The client uses the Service of the revision, to which an ingress forwards.
"""

import asyncio

import pytest

from tests.containers.served_pods import (
    REMOTE,
    SOURCE,
    STAND_INS,
    TARGET,
    fetch,
    list_pods,
    run_clusters,
    run_in_client,
    wait_for,
)
from tools.cluster.controlplane import NodeOptions
from tools.installation import parts
from tools.third_party.in_cluster import install_knative

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("containerd", "coredns", "knative"),
    pytest.mark.in_order,
]

REVISION = "hello-00001"
HOST = f"{REVISION}.default.svc.cluster.local"
SERVER = """
mkdir -p /tmp/cgi-bin && cd /tmp && hostname >index.html
printf '#!/bin/sh\\nsleep 1; echo; hostname\\n' >cgi-bin/slow && chmod +x cgi-bin/slow
trap exit TERM
httpd -f -p $PORT & wait
"""
SCALING = {"window": "10s", "target": "2", "max-scale": "3", "target-burst-capacity": "0"}
ANNOTATIONS = REMOTE | {f"autoscaling.knative.dev/{key}": value for key, value in SCALING.items()}
# Knative does not contact the registry dev.local to resolve a tag.
CONTAINER = {"image": "dev.local/shell", "command": ["sh", "-c", SERVER]}
SERVICE = {
    "apiVersion": "serving.knative.dev/v1",
    "kind": "Service",
    "metadata": {"name": "hello"},
    "spec": {
        "template": {"metadata": {"annotations": ANNOTATIONS}, "spec": {"containers": [CONTAINER]}}
    },
}


@pytest.fixture(scope="module")
def federation():
    with run_clusters(node=NodeOptions(programs=parts.locate("knative"))) as started:
        asyncio.run(install_knative(started.planes[SOURCE]))
        yield started


async def wait_for_zero_replicas(federation):
    async def is_empty():
        stand_ins = await federation.planes[SOURCE].api.items(STAND_INS)
        return not stand_ins and not await list_pods(federation, REVISION)

    await wait_for(federation, "no pods and no stand-ins", is_empty, 240, interval_s=2)


async def test_a_new_revision_becomes_ready_and_scales_to_zero(federation):
    source = federation.planes[SOURCE]
    await source.apply(SERVICE)

    ready = "--for=condition=ConfigurationsReady"
    await source.kubectl("wait", "ksvc/hello", ready, "--timeout=2m")

    await wait_for_zero_replicas(federation)


async def test_the_first_request_waits_for_a_new_remote_pod(federation):
    responses = await fetch(federation, HOST)

    pods = await list_pods(federation, REVISION)
    assert responses in [[pod["metadata"]["name"]] for pod in pods]
    assert {pod["spec"]["nodeName"] for pod in pods} == {f"mcs-{TARGET}"}


async def test_load_adds_replicas_without_a_failed_request_and_they_end_afterwards(federation):
    responders = set()
    requests = f"for j in 1 2 3 4 5; do wget -qO- http://{HOST}/cgi-bin/slow; done"

    async def generate_load():
        output = await run_in_client(federation, f"for i in $(seq 8); do {requests} & done; wait")
        assert [line[: len(REVISION)] for line in output.splitlines()] == [REVISION] * 40, output
        responders.update(output.splitlines())
        return len(responders) >= 3

    await wait_for(federation, "three pods that respond", generate_load)
    await wait_for_zero_replicas(federation)
