"""Tests for collecting the facts of the preflight checks."""

import pytest

from mcs.adapters.kubernetes.cluster import connect
from mcs.adapters.process.clock import SystemClock
from mcs.deployment.manifests import build_agent_objects
from mcs.deployment.workloads import DeploymentSettings
from mcs.install.checks.check import CheckSeverity
from mcs.install.checks.collectors.preflight import run_preflight_checks
from tests.adapters.kubernetes.api_servers import FakeServer

SETTINGS = DeploymentSettings(image="r/mcs:1", namespace="mcs-system", nats="", nats_secret="")
OBJECTS = build_agent_objects(SETTINGS, cluster="c1")
DELETED = {
    "apiVersion": "v1",
    "kind": "Namespace",
    "metadata": {"name": "mcs-system", "finalizers": ["example.org/slow"]},
}


def troubles(results):
    return {
        each.check: each.problems[0].text for each in results if each.level is not CheckSeverity.OK
    }


@pytest.mark.real_time
async def test_an_unreachable_cluster_is_reported_as_a_failed_check(tmp_path):
    async def never(*_):
        raise AssertionError

    server = FakeServer(tmp_path, never)
    async with server.connected():
        # The server is stopped on exit, which leaves an unreachable address.
        pass
    cluster = await connect(str(server.kubeconfig))
    try:
        found = await run_preflight_checks(cluster, SystemClock(), OBJECTS, context="c")
    finally:
        await cluster.close()

    assert list(troubles(found)) == ["api-server"]
