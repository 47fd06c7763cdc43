"""The preflight checks and the dry runs find obstacles, and change nothing in the cluster."""

import asyncio
import contextlib

import pytest

from mcs.adapters.kubernetes.cluster import connect
from mcs.adapters.process.clock import SystemClock
from mcs.admission.policies import (
    build_admission_policy,
    build_policy_binding,
    build_refusing_validation,
    build_resource_rule,
)
from mcs.deployment.manifests import build_agent_objects
from mcs.deployment.shared_namespaces import build_open_namespace
from mcs.deployment.workloads import DeploymentSettings
from mcs.install.checks.check import CheckSeverity
from mcs.install.checks.cluster_facts import ClusterFacts
from mcs.install.checks.collectors.preflight import run_preflight_checks
from mcs.install.diagnosis import read_cluster_facts
from tools.cluster.controlplane import ControlPlane
from tools.polling import eventually

pytestmark = [pytest.mark.kubernetes, pytest.mark.in_order]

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


@contextlib.asynccontextmanager
async def refusing(plane, rules, condition):
    """Refuse the requests that match a CEL condition, inside the block."""
    validations = [build_refusing_validation("against the house rules", unless=f"!({condition})")]
    policy = build_admission_policy("house", rules=rules, conditions={}, validations=validations)
    await plane.apply([policy, build_policy_binding("house")])
    try:
        yield
    finally:
        await plane.kubectl("delete", "validatingadmissionpolicybinding", "house")


@pytest.mark.parametrize(
    ("rule", "subject", "level"),
    [
        (build_resource_rule(["CREATE"], ["pods"]), "Pod mcs-", CheckSeverity.WARNING),
        (
            build_resource_rule(["CREATE"], ["namespaces"], scope="Cluster"),
            "Namespace mcs-system",
            CheckSeverity.ERROR,
        ),
    ],
)
async def test_an_unknown_policy_is_found_before_the_installation(plane, rule, subject, level):
    async def find():
        results = await run_preflight_checks(cluster, SystemClock(), OBJECTS)
        return [each for each in results if each.problems and subject in each.problems[0].text]

    cluster = await connect(str(plane.kubeconfig))
    try:
        async with refusing(plane, [rule], "true"):
            (result,) = await eventually(find, what="the refusal")
    finally:
        await cluster.close()

    assert (result.check, result.level) == ("dry-runs", level)
    assert "against the house rules" in result.problems[0].text
    assert "mcs-" not in str(await plane.api.get("/apis/rbac.authorization.k8s.io/v1/clusterroles"))

    async def is_lifted():
        return not await problems(plane.kubeconfig)

    await eventually(is_lifted, what="the end of the policy")


async def read_facts(kubeconfig):
    cluster = await connect(str(kubeconfig))
    try:
        facts = await read_cluster_facts(cluster, ClusterFacts(), str(kubeconfig))
    finally:
        await cluster.close()
    assert not facts.error
    return facts


async def test_a_policy_against_the_objects_of_the_agent_is_found(plane):
    installed = build_agent_objects(SETTINGS, cluster="c1", relay=True)
    await plane.apply([*installed, build_open_namespace("ml", ["c2"])])
    seen = []

    async def is_refused(*subjects):
        facts = await read_facts(plane.kubeconfig)
        seen.append((facts.refusals, facts.dry_run_error, facts.refused_objects))
        refused = tuple(each.subject for each in facts.refused_objects)
        return not facts.refusals and not facts.dry_run_error and refused == subjects

    rule = build_resource_rule(["CREATE"], ["pods", "services", "nodes"], scope="*")
    expected = (
        "virtual nodes",
        "stand-in pods in namespace mcs-system-stand-ins",
        "delegates in namespace ml",
        "alias Services in namespace mcs-system",
    )
    async with refusing(plane, [rule], "request.userInfo.username.endsWith(':mcs-agent')"):
        await eventually(
            lambda: is_refused(*expected), what="refusals", details=lambda: str(seen[-1])
        )
    await eventually(is_refused, what="no refusal", details=lambda: str(seen[-1]))

    for plural in ("pods", "services", "nodes"):
        assert "mcs-check" not in str(await plane.api.get(f"/api/v1/{plural}"))


async def test_a_user_who_may_not_impersonate_the_agent_gets_no_false_refusals(plane):
    await plane.kubectl("create", "clusterrole", "reader", "--verb=get,list", "--resource=*.*")
    binding = ("--clusterrole=reader", "--serviceaccount=ml:default")
    await plane.kubectl("create", "clusterrolebinding", "reader", *binding)

    facts = await read_facts(await plane.kubeconfig_for("ml/default"))

    assert "cannot impersonate" in facts.dry_run_error
    assert facts.refused_objects == ()


async def test_a_terminating_namespace_blocks_the_installation(plane):
    finalizers = ["example.org/slow"]
    metadata = {"name": "mcs-system", "finalizers": finalizers}
    await plane.apply([{"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}])
    await plane.kubectl("delete", "namespace", "mcs-system", "--wait=false")

    assert list(await problems(plane.kubeconfig)) == ["namespaces"]
