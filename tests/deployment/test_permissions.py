"""The table of permissions matches the manifests."""

import json

import yaml

from mcs.deployment.agent_permissions import list_agent_permissions
from mcs.deployment.manifests import render_agent_manifests
from mcs.deployment.permissions import PermissionScope
from mcs.deployment.rbac import build_agent_rbac
from mcs.deployment.relay_permissions import RELAY_PERMISSIONS
from mcs.deployment.workloads import DeploymentSettings
from mcs.names import Keys
from mcs.settings import RELAY, SOURCE, TARGET

KEYS = Keys()
PERMISSIONS = list_agent_permissions(KEYS)
ALL_ROLES = (SOURCE, TARGET, RELAY)
READS = {"get", "list", "watch"}


def test_the_relay_has_only_two_limited_writes():
    writes = {
        (*each.resources, *sorted({*each.verbs} - READS)): each.limited_by
        for each in RELAY_PERMISSIONS
        if not READS.issuperset(each.verbs)
    }
    assert writes == {
        ("pods/status", "patch"): "mcs-relay-pods",
        ("leases", "patch"): "mcs-relay-leases",
    }
    assert not any("secrets" in each.resources for each in RELAY_PERMISSIONS)


def test_the_manifests_grant_exactly_the_permissions_in_the_table():
    granted = {
        (group, resource, verb, tuple(rule.get("resourceNames", ())))
        for role in build_agent_rbac("mcs-system", KEYS, ALL_ROLES)
        for rule in role.get("rules", ())
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }
    assert granted == {
        (permission.group, resource, verb, tuple(permission.names))
        for permission in PERMISSIONS
        for resource in permission.resources
        for verb in permission.verbs
    }
    assert "*" not in json.dumps(build_agent_rbac("mcs-system", KEYS, ALL_ROLES))


def test_admission_policies_limit_the_cluster_wide_write_permissions_of_mcs():
    settings = DeploymentSettings(image="i", namespace="mcs-system", nats="n")
    manifests = yaml.safe_load_all(render_agent_manifests(settings, cluster="c1", relay=True))
    policies = {
        each["metadata"]["name"]: each["spec"]["matchConstraints"]["resourceRules"]
        for each in manifests
        if each["kind"] == "ValidatingAdmissionPolicy"
    }
    for permission in (*PERMISSIONS, *RELAY_PERMISSIONS):
        stores = not all(each.endswith("reviews") for each in permission.resources)
        limited = permission.scope in {
            PermissionScope.OPTED_IN,
            PermissionScope.ADMIN_BOUND,
            PermissionScope.OWN_NAMESPACE,
        }
        if limited or READS.issuperset(permission.verbs) or not stores:
            continue
        assert permission.names or permission.limited_by or permission.group == KEYS.domain, (
            permission
        )
        for name in filter(None, permission.limited_by.split(", ")):
            covered = {resource for rule in policies[name] for resource in rule["resources"]}
            assert covered.issuperset(permission.resources)
