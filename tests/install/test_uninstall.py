"""Tests for the cleanup of pods that keep running after mcs is uninstalled."""

from mcs.adapters.process.clock import SystemClock
from mcs.install.sites import InstallationSite
from mcs.install.uninstall import remove_pod_finalizers
from mcs.kubernetes.kinds import PODS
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
