"""A proxy and its delegate, for tests of deletion."""

from tests.control_planes.pods import path, pod
from tools.cluster.api import ApiError

OURS = "multicluster.admiralty.io/delegate"
THEIRS = "example.org/kept"


class Pair:
    """A proxy in c1 and its delegate in c2."""

    def __init__(self, federation, namespace, name="p"):
        self.federation = federation
        self.source, self.target = federation.planes["c1"], federation.planes["c2"]
        self.namespace, self.name = namespace, name
        self.proxy = path(namespace, name)
        self.delegate_name = f"c1-{namespace}-{name}"
        self.delegate = path(namespace, self.delegate_name)

    async def start(self, *, phase="Running", kept=False, stop_after="", **fields):
        """Create the proxy, and wait for its phase.

        With `kept`, a foreign finalizer keeps the deleted proxy so that the test can read it.
        `stop_after` is the time that its containers take to stop.
        """
        notes = fields.pop("annotations", {})
        if stop_after:
            notes["kwok.mcs/stop-after"] = stop_after
        made = pod(self.name, namespace=self.namespace, cluster="c2", annotations=notes, **fields)
        if kept:
            made["metadata"]["finalizers"] = [THEIRS]
        await self.source.apply([made])
        await self.source.api.wait_pod(self.name, phase, namespace=self.namespace)
        return self

    async def delete(self, *flags):
        """Delete the proxy."""
        await self._delete(self.source, self.name, flags)

    async def delete_delegate(self, *flags):
        await self._delete(self.target, self.delegate_name, flags)

    async def _delete(self, plane, name, flags):
        wait = () if "--force" in flags else ("--wait=false",)
        await plane.kubectl("delete", "pod", name, "-n", self.namespace, *wait, *flags)

    async def gone(self):
        """Wait until both are gone; the proxy must keep our finalizer until the delegate is."""

        async def both():
            held = await find(self.source, self.proxy)
            # The delegate must be read after the proxy, or the check would be racy.
            delegate = await find(self.target, self.delegate)
            if held is None or OURS not in held["metadata"].get("finalizers", ()):
                assert delegate is None, "the finalizer goes last"
            return held is None and delegate is None

        await self.federation.wait("proxy and delegate are gone", both)

    async def released(self):
        """Wait until only the foreign finalizer is left, and return the proxy, and releases it."""

        async def ours_is_gone():
            held = await self.source.api.get(self.proxy)
            delegate = await find(self.target, self.delegate)
            if OURS in held["metadata"]["finalizers"]:
                return None
            assert delegate is None, "the finalizer goes last"
            return held

        held = await self.federation.wait("our finalizer is gone", ours_is_gone)
        await self.source.api.merge(self.proxy, {"metadata": {"finalizers": None}})
        await self.source.api.wait_gone(self.proxy)
        return held


async def find(plane, place):
    """The object, or None if it does not exist."""
    try:
        return await plane.api.get(place)
    except ApiError as error:
        if error.status != 404:
            raise
        return None


def deleting(item):
    return "deletionTimestamp" in item["metadata"]


def list_container_statuses(item, key="containerStatuses"):
    """Return a pod's container statuses without the volume mounts, which KWOK does not report."""
    statuses = item["status"].get(key, ())
    return [{name: each[name] for name in each if name != "volumeMounts"} for each in statuses]
