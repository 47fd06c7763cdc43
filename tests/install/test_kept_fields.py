"""An upgrade adds the egress rule of mcs, unless the administrator has written narrower rules."""

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.deployment.nats_objects import build_nats_objects
from mcs.deployment.protection import build_network_policy, build_stand_in_network_policy
from mcs.deployment.workloads import DeploymentSettings
from mcs.install.kept_fields import keep_changed_fields
from mcs.install.sites import InstallationSite
from mcs.kubernetes.kinds import NAMESPACES, NETWORK_POLICIES, PODS
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.members import USER_POD

SETTINGS = DeploymentSettings(image="", namespace="mcs-system", nats="")
POLICIES = {
    "agent": build_network_policy("mcs-agent", SETTINGS),
    "stand-in": build_stand_in_network_policy(SETTINGS),
    "nats": next(each for each in build_nats_objects() if each["kind"] == "NetworkPolicy"),
}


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


async def plan_upgrade(new, labels, denied="Egress", ready="True"):
    """Return the spec that replaces a policy without egress rules, next to a default deny."""
    site = InstallationSite("c1", "c1", MemoryCluster("c1", SystemClock()))
    namespace = new["metadata"]["namespace"]
    await site.api.create(NAMESPACES, {"metadata": {"name": namespace}})
    deny = {"metadata": {"name": "company"}, "spec": {"podSelector": {}, "policyTypes": [denied]}}
    for each in (new | {"spec": remove_egress(new["spec"])}, deny):
        await site.api.create(NETWORK_POLICIES, each, namespace=namespace)
    pod = USER_POD | {"metadata": {"name": "a", "labels": labels}}
    await site.api.create(PODS, pod, namespace=namespace)
    status = {"status": {"conditions": [{"type": "Ready", "status": ready}]}}
    await site.api.patch(PODS, "a", status, namespace=namespace, subresource="status")
    (planned,), _ = await keep_changed_fields(site, [new])
    return planned["spec"]


def remove_egress(spec):
    return {key: spec[key] for key in spec if key != "egress"} | {"policyTypes": ["Ingress"]}


@pytest.mark.parametrize("ready", ["True", "False"])
@pytest.mark.parametrize("denied", ["Ingress", "Egress"])
@pytest.mark.parametrize("workload", POLICIES)
async def test_an_upgrade_does_not_open_egress_for_pods_that_work_under_a_default_deny(
    workload, denied, ready
):
    """Such pods work because of rules that mcs cannot see, such as a policy of Calico."""
    spec = POLICIES[workload]["spec"]
    labels = spec["podSelector"].get("matchLabels", {})

    planned = await plan_upgrade(POLICIES[workload], labels, denied, ready)

    assert planned == (remove_egress(spec) if (denied, ready) == ("Egress", "True") else spec)


async def test_a_ready_pod_of_another_workload_does_not_keep_egress_closed():
    assert await plan_upgrade(POLICIES["agent"], {"app": "other"}) == POLICIES["agent"]["spec"]
