"""What uninstalling leaves of pods that go on without mcs."""

from mcs.adapters.process.clock import SystemClock
from mcs.install.sites import Site
from mcs.install.uninstall import let_go
from mcs.kubernetes.kinds import PODS
from mcs.names import Keys
from mcs.testing.api_server.cluster import MemoryCluster

FINALIZER = Keys().finalizer


async def test_no_pod_keeps_the_finalizer_that_nobody_else_removes():
    """Such as one whose user opened its gate while no agent ran."""
    cluster = MemoryCluster("c1", SystemClock())
    spec = {"containers": [{"name": "main", "image": "busybox"}]}
    for name, finalizers in (("opened", ["x/y", FINALIZER]), ("plain", ["x/y"])):
        pod = {"metadata": {"name": name, "finalizers": finalizers}, "spec": spec}
        await cluster.create(PODS, pod, namespace="default")
    plain = await cluster.get(PODS, "plain", namespace="default")

    await let_go(Site("c1", "kind-c1", cluster))

    opened = await cluster.get(PODS, "opened", namespace="default")
    assert opened.metadata.finalizers == ("x/y",)
    assert await cluster.get(PODS, "plain", namespace="default") == plain
