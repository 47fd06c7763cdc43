"""Tests for the ClusterProfiles that list the targets in a labeled namespace."""

from mcs.agent.virtual_nodes import cluster_profiles
from mcs.agent.virtual_nodes.cluster_profiles import ClusterProfileController
from mcs.events.decisions import ClusterLost, ClusterRemoved
from mcs.events.observations import ClusterHeartbeat, ClusterJoined
from mcs.kubernetes.kinds import NAMESPACES
from mcs.kubernetes.objects.cluster_profiles import CLUSTER_PROFILES, CLUSTER_SET_LABEL
from tests.support.members import Log, Member, settled
from tools.polling import eventually

HOME = "mcs-system"


class Source(Member):
    """A source, and the profiles in it."""

    def __init__(self):
        super().__init__(Log(), "c1")
        self.profiles = ClusterProfileController(self.context(), self.targets)

    def beat(self, name, free):
        epoch = self.log.join(name, ClusterJoined(id=name, uid=name, roles=("target",)))
        amounts = {"allocatable": {"cpu": 4000}, "free": {"cpu": free}}
        beat = ClusterHeartbeat(kubernetes="v1.36.3", nodes=2, **amounts)
        self.log.observe(name, "cluster", beat, epoch=epoch)

    async def shown(self):
        """Return the names of the ClusterProfiles."""
        listed = await self.cluster.list(CLUSTER_PROFILES, namespace=HOME)
        return [item.metadata.name for item in listed.items]

    async def is_empty(self):
        return not await self.shown()

    async def status(self, name, healthy="True"):
        """Return a profile's status if its health condition has this value, else None."""
        if name not in await self.shown():
            return None
        found = await self.cluster.read(CLUSTER_PROFILES, name, namespace=HOME)
        status = found.get("status")
        return status if status and status["conditions"][0]["status"] == healthy else None


async def test_each_target_gets_a_cluster_profile_if_the_mcs_namespace_has_the_inventory_label(
    monkeypatch,
):
    monkeypatch.setattr(cluster_profiles, "UPDATE_INTERVAL_S", 0.01)
    source = Source()
    await source.cluster.create(NAMESPACES, {"metadata": {"name": HOME}})
    source.beat("c2", 500)
    async with source.running(source.profiles):
        await settled()
        assert not await source.shown(), "no administrator wants an inventory"
        stated = {"metadata": {"labels": {CLUSTER_SET_LABEL: "ours"}}}
        await source.cluster.patch(NAMESPACES, HOME, stated)

        status = await eventually(lambda: source.status("c2"))
        assert status["version"] == {"kubernetes": "v1.36.3"}
        assert {each["name"]: each["value"] for each in status["properties"]} == {
            "cluster.clusterset.k8s.io": "c2",
            "nodes": "2",
            "allocatable.cpu": "4",
            "free.cpu": "500m",
        }

        source.log.decide(ClusterLost(cluster="c2"), target="", source="")
        await eventually(lambda: source.status("c2", "Unknown"))
        removal = ClusterRemoved(cluster="c2")
        source.log.decide(removal, target="", source="", based_on=10**6)
        await eventually(source.is_empty)


async def test_a_cluster_profile_of_another_cluster_manager_is_kept_and_blocks_no_other_profile():
    source = Source()
    stated = {"name": HOME, "labels": {CLUSTER_SET_LABEL: "ours"}}
    await source.cluster.create(NAMESPACES, {"metadata": stated})
    await source.cluster.create(CLUSTER_PROFILES, {"metadata": {"name": "c2"}}, namespace=HOME)
    for name in ("c2", "c3"):
        source.beat(name, 500)
    async with source.running(source.profiles):
        assert await eventually(lambda: source.status("c3"))
        assert "status" not in await source.cluster.read(CLUSTER_PROFILES, "c2", namespace=HOME)
