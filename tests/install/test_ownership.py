"""Tests that mcs neither takes over nor deletes objects that it does not own."""

import json

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.deployment.kinds import get_kind_of_manifest
from mcs.errors import BadSettings, NotReady
from mcs.install.nats import find_cluster_hosting_nats, install_nats_server
from mcs.install.ownership import (
    check_namespaces_safe_to_delete,
    check_no_foreign_owners,
    create_namespaces,
    is_empty_namespace_created_by_install,
)
from mcs.install.sites import InstallationSite
from mcs.kubernetes.kinds import CONFIG_MAPS, NAMESPACES, SERVICES
from mcs.testing.api_server.cluster import MemoryCluster

OWNER = {"apiVersion": "apps.example.com/v1", "kind": "Platform", "name": "prod", "uid": "1"}


def manifest(kind, name, namespace, **metadata):
    api = "v1" if kind in {"Service", "ConfigMap"} else "apps/v1"
    named = {"name": name, "namespace": namespace, **metadata}
    return {"apiVersion": api, "kind": kind, "metadata": named}


class Cluster(MemoryCluster):
    """An in-memory cluster that also serves API discovery."""

    async def fetch(self, path, *, accept):
        assert "APIGroupDiscoveryList" in accept
        verbs = ["get", "list"]
        kinds = ("configmaps", "services", "events") if path == "/api" else ()
        each = [{"resource": kind, "scope": "Namespaced", "verbs": verbs} for kind in kinds]
        version = {"version": "v1", "resources": each}
        return json.dumps({"items": [{"metadata": {}, "versions": [version]}]})


@pytest.fixture
def site():
    return InstallationSite("c1", "kind-c1", Cluster("c1", SystemClock()))


async def namespace(site, name):
    return (await site.api.get(NAMESPACES, name)).metadata


async def test_an_existing_object_that_another_controller_owns_stops_the_installation(site):
    mine = manifest("ConfigMap", "settings", "default")
    theirs = manifest("Service", "mcs-agent", "default", ownerReferences=[OWNER])
    for each in (mine, theirs):
        await site.api.create(get_kind_of_manifest(each), each, namespace="default")

    await check_no_foreign_owners(site, [mine, manifest("ConfigMap", "new", "default")])
    with pytest.raises(NotReady, match="Service default/mcs-agent of Platform prod"):
        await check_no_foreign_owners(site, [mine, theirs])


async def test_nats_from_the_official_helm_chart_is_not_managed_by_mcs(site):
    await create_namespaces(site, ["mcs-nats"])
    helm = {"app.kubernetes.io/managed-by": "Helm"}
    made = manifest("Service", "nats", "mcs-nats", labels=helm)
    await site.api.create(SERVICES, made, namespace="mcs-nats")

    assert await find_cluster_hosting_nats([site]) is None
    with pytest.raises(BadSettings, match="has NATS in mcs-nats already, from Helm"):
        await install_nats_server(site, None, ["c1"], None)


async def test_a_namespace_is_removable_if_mcs_created_it_and_it_is_empty(site):
    await create_namespaces(site, ["default", "ml"])
    for name in ("default", "ml"):
        root = manifest("ConfigMap", "kube-root-ca.crt", name)
        await site.api.create(CONFIG_MAPS, root, namespace=name)

    assert not await is_empty_namespace_created_by_install(site, await namespace(site, "default"))
    assert await is_empty_namespace_created_by_install(site, await namespace(site, "ml"))
    await site.api.create(CONFIG_MAPS, manifest("ConfigMap", "mine", "ml"), namespace="ml")
    assert not await is_empty_namespace_created_by_install(site, await namespace(site, "ml"))


async def test_uninstall_does_not_delete_unrelated_workloads_in_the_mcs_namespace(site):
    await create_namespaces(site, ["mcs-system"])
    for name in ("mcs-agent", "grafana"):
        made = manifest("Deployment", name, "mcs-system")
        await site.api.create(get_kind_of_manifest(made), made, namespace="mcs-system")

    with pytest.raises(BadSettings, match="has Deployment mcs-system/grafana, which"):
        await check_namespaces_safe_to_delete(site, ["mcs-system"])
