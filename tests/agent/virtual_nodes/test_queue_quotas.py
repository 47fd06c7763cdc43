"""Tests that Kueue quotas track the capacity of the targets that are not lost."""

import logging

import pytest

from mcs.agent.virtual_nodes import queue_quotas
from mcs.agent.virtual_nodes.queue_quotas import QueueQuotaController
from mcs.errors import Forbidden
from mcs.events.decisions import ClusterLost
from mcs.events.observations import ClusterHeartbeat, ClusterJoined
from mcs.kubernetes.objects.queue_quota import CLUSTER_QUEUES
from mcs.ports import Patch
from tests.support.members import KEYS, Log, Member, settled
from tools.polling import eventually


class Source(Member):
    """A source with Kueue, whose API server replaces lists atomically as Kueue's CRDs do."""

    def __init__(self, monkeypatch):
        super().__init__(Log(), "c1")
        monkeypatch.setattr(queue_quotas, "UPDATE_INTERVAL_S", 0.01)
        monkeypatch.setattr(queue_quotas, "POLL_WHEN_ABSENT_S", 0.01)
        self.quotas = QueueQuotaController(self.context(cluster=self), self.targets)
        self.refused, self.applied = False, 0
        # Kueue refuses all changes to these queues.
        self.fixed = set()

    async def list(self, kind):
        if self.refused:
            raise Forbidden("clusterqueues is forbidden")
        return await self.cluster.list(kind)

    async def read(self, kind, name):
        return await self.cluster.read(kind, name)

    async def patch(self, kind, name, patch, *, type):
        assert type is Patch.APPLY
        if name in self.fixed:
            raise Forbidden("lendingLimit must be less than or equal to the nominalQuota")
        self.applied += 1
        return await self.cluster.patch(kind, name, {"spec": patch["spec"]})

    async def queue(self, name, share, cpu="1"):
        quota = {"name": "any", "resources": [{"name": "cpu", "nominalQuota": cpu}]}
        spec = {"resourceGroups": [{"coveredResources": ["cpu"], "flavors": [quota]}]}
        metadata = {
            "name": name,
            "annotations": {KEYS.queue_quota_annotation: share} if share else {},
        }
        await self.cluster.create(CLUSTER_QUEUES, {"metadata": metadata, "spec": spec})

    async def cpu(self, name):
        found = await self.cluster.read(CLUSTER_QUEUES, name)
        return found["spec"]["resourceGroups"][0]["flavors"][0]["resources"][0]["nominalQuota"]

    def beat(self, name, cpu, **fields):
        epoch = self.log.join(name, ClusterJoined(id=name, uid=name, roles=("target",)))
        beat = ClusterHeartbeat(allocatable={"cpu": cpu} if cpu else {}, **fields)
        self.log.observe(name, "cluster", beat, epoch=epoch)


@pytest.fixture
def source(monkeypatch):
    return Source(monkeypatch)


async def test_a_kueue_cluster_queue_gets_its_percentage_of_the_capacity_of_all_available_targets(
    source,
):
    await source.queue("half", "50%")
    await source.queue("own", "")
    source.beat("c2", 4000)
    async with source.running(source.quotas):
        await eventually(lambda: _has(source, "half", "2"))
        source.beat("c3", 8000)
        await eventually(lambda: _has(source, "half", "6"))
        source.beat("c4", 0, growth={"cpu": 2000}, resyncs={"capacity": 1})
        await eventually(lambda: _has(source, "half", "7"))
        source.log.decide(ClusterLost(cluster="c2"), target="", source="")
        await eventually(lambda: _has(source, "half", "5"))
        assert await source.cpu("own") == "1"
        applied = source.applied
        await settled()
        assert source.applied == applied, "nothing is written twice"


async def test_the_quota_drops_to_zero_when_the_last_node_with_a_resource_is_gone(source):
    await source.queue("all", "100%")
    source.beat("c2", 4000)
    source.beat("c3", 0, growth={"memory": 1}, resyncs={"capacity": 1})
    async with source.running(source.quotas):
        await eventually(lambda: _has(source, "all", "4"))
        source.beat("c2", 0, resyncs={"capacity": 1})
        await eventually(lambda: _has(source, "all", "0"))


async def test_a_starting_agent_counts_the_resources_of_a_lost_cluster_as_zero(source):
    await source.queue("all", "100%")
    source.beat("c2", 4000)
    source.beat("c3", 0, growth={"memory": 1}, resyncs={"capacity": 1})
    source.log.decide(ClusterLost(cluster="c2"), target="", source="")
    async with source.running(source.quotas):
        await eventually(lambda: _has(source, "all", "0"))


async def test_a_missing_cluster_queue_permission_logs_no_warning(source, caplog):
    await source.queue("all", "100%")
    source.refused = True
    source.beat("c2", 4000)
    async with source.running(source.quotas):
        await settled()
        assert not [each for each in caplog.records if each.levelno >= logging.WARNING]
        source.refused = False
        await eventually(lambda: _has(source, "all", "4"))


async def test_an_invalid_quota_annotation_is_logged_once(source, caplog):
    await source.queue("odd", "half")
    source.beat("c2", 4000)
    async with source.running(source.quotas):
        await eventually(lambda: caplog.records)
        await settled()
        assert len([each for each in caplog.records if "ClusterQueue odd" in each.message]) == 1


async def test_a_cluster_queue_that_cannot_be_updated_does_not_block_other_queues(source, caplog):
    source.fixed = {"lends"}
    await source.queue("lends", "100%")
    await source.queue("odd", "100%", cpu="1e99")
    await source.queue("plain", "100%")
    source.beat("c2", 4000)
    async with source.running(source.quotas):
        await eventually(lambda: _has(source, "plain", "4"))
        await settled()
    [lends, odd] = [each.message for each in caplog.records]
    assert lends.startswith("cannot update ClusterQueue lends: lendingLimit must be")
    assert odd.startswith("cannot update ClusterQueue odd: '1e99' is out of range")


async def test_cluster_queue_quotas_do_not_shrink_while_a_starting_agent_lists_its_nodes(source):
    await source.queue("all", "100%", cpu="12")
    source.beat("c2", 4000)
    source.beat("c3", 0)
    async with source.running(source.quotas):
        await settled()
        assert await source.cpu("all") == "12"
        source.beat("c3", 0, resyncs={"capacity": 7})
        await eventually(lambda: _has(source, "all", "4"))


async def _has(source, name, cpu):
    return await source.cpu(name) == cpu
