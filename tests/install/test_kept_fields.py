"""An upgrade adds the egress rule of mcs, unless the administrator has written narrower rules."""

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.deployment.protection import build_network_policy
from mcs.deployment.workloads import DeploymentSettings
from mcs.install.kept_fields import keep_changed_fields
from mcs.install.sites import InstallationSite
from mcs.kubernetes.kinds import NETWORK_POLICIES
from mcs.kubernetes.status.rollout import DEPLOYMENTS
from mcs.testing.api_server.cluster import MemoryCluster


def build_policy(name, **options):
    settings = DeploymentSettings(image="", namespace="default", nats="", **options)
    return build_network_policy(name, settings)


@pytest.mark.parametrize("rules", [[], [{"ports": [{"port": 443}]}]])
async def test_an_upgrade_overrides_a_default_deny_policy_but_not_chosen_egress_rules(rules):
    site = InstallationSite("c1", "c1", MemoryCluster("c1", SystemClock()))
    old, new = build_policy("mcs-agent", foreign_egress_policy=True), build_policy("mcs-agent")
    other = build_policy("company")
    other["spec"]["egress"] = rules
    for each in (old, other):
        await site.api.create(NETWORK_POLICIES, each, namespace="default")

    for _ in range(2):
        (planned,), _ = await keep_changed_fields(site, [new])
        assert planned["spec"] == (old if rules else new)["spec"]
        await site.api.patch(NETWORK_POLICIES, "mcs-agent", planned, namespace="default")


@pytest.mark.parametrize("denied", ["Ingress", "Egress"])
async def test_an_upgrade_does_not_open_egress_for_pods_that_work_under_a_default_deny(denied):
    """Such pods work because of rules that mcs cannot see, such as a policy of Calico."""
    site = InstallationSite("c1", "c1", MemoryCluster("c1", SystemClock()))
    old, new = build_policy("mcs-agent", foreign_egress_policy=True), build_policy("mcs-agent")
    deny = build_policy("company") | {"spec": {"podSelector": {}, "policyTypes": [denied]}}
    for each in (old, deny):
        await site.api.create(NETWORK_POLICIES, each, namespace="default")
    agent = {"metadata": {"name": "mcs-agent"}, "spec": {}, "status": {"readyReplicas": 1}}
    await site.api.create(DEPLOYMENTS, agent, namespace="default")

    (planned,), _ = await keep_changed_fields(site, [new])

    assert planned["spec"] == (old if denied == "Egress" else new)["spec"]
