"""A cluster whose observer reports the objects that a test creates."""

from mcs.events.observations import ObjectGone, ObjectObserved
from tests.support.observer_target import Target

ENABLED = {"multicluster-scheduler": "enabled"}


class Cluster(Target):
    """A target in which objects of any kind are created and changed."""

    async def create(self, kind, name, namespace="", fields=(), **metadata):
        manifest = {"metadata": {"name": name, **metadata}, **dict(fields)}
        await self.cluster.create(kind, manifest, namespace=namespace)

    async def change(self, kind, name, namespace="", **metadata):
        await self.cluster.patch(kind, name, {"metadata": metadata}, namespace=namespace)

    def reported(self):
        """Return the objects that the log shows, each as `kind namespace/name=value`."""
        found = {}
        for event in self.published("capacity", ObjectObserved, ObjectGone):
            key = (event.kind, event.namespace, event.name)
            if isinstance(event, ObjectObserved):
                found[key] = event.value
            elif event.kind == "Namespace":
                found = {known: found[known] for known in found if known[1] != event.namespace}
            else:
                del found[key]
        return {f"{kind} {space}/{name}={found[kind, space, name]}" for kind, space, name in found}
