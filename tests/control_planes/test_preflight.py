"""The preflight checks find obstacles to an installation, and change nothing in the cluster."""

import asyncio

import pytest

from mcs.adapters.kubernetes.cluster import connect
from mcs.adapters.process.clock import SystemClock
from mcs.deployment.manifests import build_agent_objects
from mcs.deployment.workloads import DeploymentSettings
from mcs.install.checks.check import CheckSeverity
from mcs.install.checks.collectors.preflight import run_preflight_checks
from tools.cluster.controlplane import ControlPlane

pytestmark = pytest.mark.kubernetes

SETTINGS = DeploymentSettings(image="r/mcs:1", namespace="mcs-system", nats="")
OBJECTS = build_agent_objects(SETTINGS, cluster="c1")


class SlowClock(SystemClock):
    """The clock of a machine that is a minute and a half behind."""

    def now(self):
        return super().now() - 90


@pytest.fixture(scope="module")
def plane():
    made = ControlPlane("preflight")
    try:
        asyncio.run(made.start())
        yield made
    finally:
        made.close()


async def problems(kubeconfig, clock=None):
    cluster = await connect(str(kubeconfig))
    try:
        results = await run_preflight_checks(cluster, clock or SystemClock(), OBJECTS)
    finally:
        await cluster.close()
    return {
        each.check: each.problems[0].text for each in results if each.level is not CheckSeverity.OK
    }


async def test_an_administrator_can_install_mcs_in_a_new_cluster(plane):
    assert await problems(plane.kubeconfig) == {}


async def test_a_user_without_permissions_cannot_install_mcs(plane):
    found = await problems(await plane.kubeconfig_for("default/default"))

    assert list(found) == ["rights"]
    assert found["rights"].startswith("system:serviceaccount:default:default may not create")


async def test_clock_skew_is_reported(plane):
    found = await problems(plane.kubeconfig, SlowClock())

    assert list(found) == ["clock"]
    assert "90 s ahead" in found["clock"]


async def test_a_terminating_namespace_blocks_the_installation(plane):
    finalizers = ["example.org/slow"]
    metadata = {"name": "mcs-system", "finalizers": finalizers}
    await plane.apply([{"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}])
    await plane.kubectl("delete", "namespace", "mcs-system", "--wait=false")

    assert list(await problems(plane.kubeconfig)) == ["namespaces"]
