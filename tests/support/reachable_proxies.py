"""A running proxy, and a Service that selects it."""

from mcs.kubernetes.kinds import PODS
from tests.support.members import settled

ADDRESS = {"podIPs": [{"ip": "10.0.0.7"}]}
OWNER = {
    "apiVersion": "apps/v1",
    "kind": "ReplicaSet",
    "name": "web",
    "uid": "web",
    "controller": True,
}


def service(**spec):
    spec = {"selector": {"app": "web"}} | spec
    return {"metadata": {"name": "web"}, "spec": spec}


async def running(source, target="c2", owners=(OWNER,), **spec):
    """Create a proxy with the label app=web whose delegate is running and ready."""
    proxy = await source.proxy(**spec)
    metadata = {"labels": {"app": "web"}, "ownerReferences": owners}
    await source.cluster.patch(
        PODS, proxy.names["name"], {"metadata": metadata}, namespace="default"
    )
    proxy.place(target)
    proxy.observe(target=target, **ADDRESS)
    await proxy.shows("Running")
    await settled()
    return proxy
