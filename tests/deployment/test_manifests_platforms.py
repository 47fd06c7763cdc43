"""The components of mcs can run under the restrictions of managed and hardened clusters."""

import re
from pathlib import Path

import msgspec
import pytest

from mcs.deployment.manifests import build_agent_objects, build_scheduler_objects, build_ui_objects
from mcs.deployment.workloads import DeploymentSettings

SETTINGS = DeploymentSettings(image="mcs", namespace="mcs-system", nats="n", service_monitor=True)
BUILDERS = {
    "agent": lambda settings: build_agent_objects(settings, cluster="c1", relay=True),
    "scheduler": build_scheduler_objects,
    "ui": build_ui_objects,
}
for_each_component = pytest.mark.parametrize("component", BUILDERS)


def list_objects(component, kind, settings=SETTINGS):
    found = [each for each in BUILDERS[component](settings) if each["kind"] == kind]
    assert found
    return found


def list_pod_specs(component):
    return [each["spec"]["template"]["spec"] for each in list_objects(component, "Deployment")]


@for_each_component
def test_pods_avoid_windows_nodes(component):
    for pod in list_pod_specs(component):
        assert pod["nodeSelector"] == {"kubernetes.io/os": "linux"}


@for_each_component
def test_pods_have_a_priority_class_and_the_quota_that_gke_requires_for_it(component):
    (quota,) = list_objects(component, "ResourceQuota")
    (scope,) = quota["spec"]["scopeSelector"]["matchExpressions"]

    for pod in list_pod_specs(component):
        assert [pod["priorityClassName"]] == scope["values"] == ["system-cluster-critical"]


@for_each_component
def test_pods_leave_their_user_id_to_openshift_or_to_the_image(component):
    for pod in list_pod_specs(component):
        assert not re.search("runAsUser|runAsGroup|fsGroup", str(pod))
    # With `runAsNonRoot`, the kubelet accepts only an image with a numeric user.
    assert "\nUSER 65532:65532\n" in (Path(__file__).parents[2] / "Dockerfile").read_text()


@for_each_component
def test_network_policies_allow_egress_unless_the_administrator_manages_it(component):
    foreign = msgspec.structs.replace(SETTINGS, foreign_egress_policy=True)

    for policy in list_objects(component, "NetworkPolicy"):
        assert "Egress" in policy["spec"]["policyTypes"]
        assert policy["spec"]["egress"] == [{}]
    for policy in list_objects(component, "NetworkPolicy", foreign):
        assert policy["spec"]["policyTypes"] == ["Ingress"]


def test_stand_ins_accept_clients_in_a_default_deny_namespace():
    policies = list_objects("agent", "NetworkPolicy")
    (policy,) = [each for each in policies if each["metadata"]["namespace"] != "mcs-system"]

    assert policy["metadata"]["namespace"] == "mcs-system-stand-ins"
    assert (policy["spec"]["podSelector"], policy["spec"]["ingress"]) == ({}, [{}])


def test_services_have_the_unique_selectors_that_aks_automatic_requires():
    services = list_objects("agent", "Service")

    assert len({frozenset(each["spec"]["selector"].items()) for each in services}) == len(services)
