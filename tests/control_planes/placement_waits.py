"""Waits until an elected pod runs in a target, or shows why it cannot run."""

from tests.control_planes.pod_messages import condition
from tests.control_planes.pods import path


async def wait_for_real_node(federation, namespace, name, source, target):
    """Wait until an elected pod runs in the target, and return the name of its node there."""
    running = await federation.planes[source].api.wait_pod(name, "Running", namespace=namespace)
    if target != source:
        delegate = path(namespace, f"{source}-{namespace}-{name}")
        running = await federation.planes[target].api.get(delegate)
    return running["spec"]["nodeName"]


async def waits(federation, namespace, words, name="p"):
    """Wait until both the pod and `mcs why` show why the pod waits."""
    await federation.planes["c1"].api.wait(
        path(namespace, name), lambda item: words in (condition(item) or {}).get("message", "")
    )
    explained = await federation.mcs("why", f"{namespace}/{name}")
    assert words in " ".join(explained.split())


async def runs(federation, namespace, target, name="p"):
    """Wait until a pod of c1 runs in another cluster, `target`."""
    proxy = await federation.planes["c1"].api.wait_pod(name, "Running", namespace=namespace)
    assert proxy["spec"]["nodeName"] == f"mcs-{target}"
