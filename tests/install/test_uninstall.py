"""Tests for the order in which mcs is uninstalled, and for the cleanup of what remains."""

from unittest.mock import Mock

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.errors import Unreachable
from mcs.install.sites import InstallationSite
from mcs.install.uninstall import (
    remove_created_namespaces,
    remove_from_cluster,
    remove_pod_finalizers,
)
from mcs.kubernetes.kinds import CLAIMS, NAMESPACES, PODS
from mcs.kubernetes.objects.tenancy import NamespaceTemplate, build_namespace_manifest
from mcs.names import Keys
from mcs.testing.api_server.cluster import MemoryCluster

FINALIZER = Keys().proxy_finalizer


async def test_uninstall_removes_the_mcs_finalizer_from_all_pods():
    """This includes a pod whose user removed its scheduling gate while no agent was running."""
    cluster = MemoryCluster("c1", SystemClock())
    spec = {"containers": [{"name": "main", "image": "busybox"}]}
    for name, finalizers in (("opened", ["x/y", FINALIZER]), ("plain", ["x/y"])):
        pod = {"metadata": {"name": name, "finalizers": finalizers}, "spec": spec}
        await cluster.create(PODS, pod, namespace="default")
    plain = await cluster.get(PODS, "plain", namespace="default")

    await remove_pod_finalizers(InstallationSite("c1", "kind-c1", cluster))

    opened = await cluster.get(PODS, "opened", namespace="default")
    assert opened.metadata.finalizers == ("x/y",)
    assert await cluster.get(PODS, "plain", namespace="default") == plain


async def test_uninstall_deletes_created_namespaces_unless_they_hold_data():
    cluster, progress = MemoryCluster("c2", SystemClock()), Mock()
    for name in "ci-empty", "ci-data":
        await cluster.create(NAMESPACES, build_namespace_manifest(name, "c1", NamespaceTemplate()))
    await cluster.create(CLAIMS, {"metadata": {"name": "data"}}, namespace="ci-data")

    await remove_created_namespaces(InstallationSite("c2", "kind-c2", cluster), progress)

    left = {each.metadata.name: each for each in (await cluster.list(NAMESPACES)).items}
    assert left.keys() == {"ci-data", "default", "kube-system", "kube-node-lease"}
    assert "multicluster-scheduler" not in str(left["ci-data"].metadata.labels)
    assert "Kept namespace ci-data" in progress.warn.call_args.args[0]


async def test_users_lose_the_permission_to_create_queries_before_the_policy_is_deleted():
    """Only the policy keeps users from storing PlacementQueries, and the command can be killed."""
    cluster, deleted = MemoryCluster("c1", SystemClock()), []

    async def fail_at_the_first_policy(request):
        if request.kind.name.startswith("ValidatingAdmissionPolicy"):
            raise Unreachable("interrupted")
        if request.verb == "delete":
            deleted.append((request.kind.name, request.name))

    cluster.before = fail_at_the_first_policy

    with pytest.raises(Unreachable):
        await remove_from_cluster(InstallationSite("c1", "kind-c1", cluster), Mock())
    assert ("ClusterRoleBinding", "mcs-queries") in deleted
