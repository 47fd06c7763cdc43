"""A HorizontalPodAutoscaler scales remote pods, with a real metrics-server in each cluster."""

import asyncio

import pytest

from tests.containers.served_pods import (
    SOURCE,
    STAND_INS,
    TARGET,
    build_deployment,
    build_server,
    build_service,
    fetch,
    run_clusters,
    wait_for,
    wait_until_ready,
)
from tools.cluster.controlplane import NodeOptions, Options
from tools.cluster.metrics_server import start_metrics_server

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("containerd", "coredns", "metrics-server"),
]

SCALING_LIMIT_S = 240.0
# By default, the autoscaler ignores the CPU usage of pods during their first minutes.
_AUTOSCALER_FLAGS = {
    "horizontal-pod-autoscaler-sync-period": "5s",
    "horizontal-pod-autoscaler-cpu-initialization-period": "1s",
    "horizontal-pod-autoscaler-downscale-stabilization": "5s",
}
AUTOSCALER = """
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  minReplicas: 1
  maxReplicas: 3
  metrics:
  - type: Resource
    resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}
"""


@pytest.fixture(scope="module")
def federation():
    options = Options(flags={"controller-manager": _AUTOSCALER_FLAGS})
    with run_clusters(options=options, node=NodeOptions(pod_cgroups=True)) as started:
        yield started


async def test_an_autoscaler_scales_remote_pods_up_under_load_and_down_afterwards(federation):
    source = federation.planes[SOURCE]
    await source.apply([build_deployment("web", build_server("web")), build_service("web")])
    await asyncio.gather(*map(start_metrics_server, federation.planes.values()))
    await source.apply(AUTOSCALER)
    await wait_until_ready(federation, "web")
    await wait_for(
        federation,
        "a response",
        lambda: fetch(federation, "web"),
        accept=lambda lines: lines[0].startswith("web-"),
    )
    responders = set()

    async def generate_load():
        assert await fetch(federation, "web", 10, "/cgi-bin/work") == ["done"] * 10
        responders.update(await fetch(federation, "web", 5))
        return len(responders) == 3

    await wait_for(
        federation, "three pods that respond", generate_load, SCALING_LIMIT_S, interval_s=1
    )
    pods = await wait_until_ready(federation, "web", 3)
    assert {pod["metadata"]["name"] for pod in pods} == responders
    assert {pod["spec"]["nodeName"] for pod in pods} == {f"mcs-{TARGET}"}

    await wait_for(
        federation,
        "a single stand-in",
        lambda: source.api.items(STAND_INS),
        SCALING_LIMIT_S,
        accept=lambda stand_ins: len(stand_ins) == 1,
    )
    [pod] = await wait_until_ready(federation, "web")
    assert set(await fetch(federation, "web", 10)) == {pod["metadata"]["name"]}
