"""The virtual node of a lost target stays Ready while one of its pods serves clients."""

import asyncio
import contextlib

import pytest

from mcs.agent.virtual_nodes import controller
from mcs.events.decisions import ClusterLost, ClusterRecovered
from mcs.events.observations import ClusterHeartbeat
from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.nodes.virtual_nodes import LEASE_RENEWAL_S
from mcs.kubernetes.pods.tolerations import DEFAULT_SECONDS, NOT_READY_TAINT
from mcs.runtime.informers.nodes import NodeInformer
from mcs.settings import AgentSettings
from tests.support.feedback_source import condition
from tests.support.members import KEYS, Member
from tests.support.stand_in_source import run_source, show

SERVING = ("Running", "10.1.0.1", None)
LOST = ("Running", "10.1.0.1", "ClusterLost")


@contextlib.asynccontextmanager
async def run_with_virtual_nodes(monkeypatch):
    """Run a source with a ready pod behind a stand-in, and yield both."""
    monkeypatch.setattr(controller, "RENEW_S", LEASE_RENEWAL_S)
    async with run_source() as source:
        nodes = NodeInformer(source.cluster, KEYS, source.clock)
        settings = AgentSettings(cluster="c1", relay=True)
        context = Member.context(source, nodes=nodes, settings=settings)
        virtual = controller.VirtualNodeController(context, source.targets)
        source.log.observe("c2", "cluster", ClusterHeartbeat(relay=True, allocatable={"pods": 9}))
        tasks = [asyncio.create_task(each.run()) for each in (nodes, virtual)]
        try:
            proxy = await source.add_pod()
            await source.start_stand_in()
            yield source, proxy
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)


async def decide(source, kind):
    source.log.decide(kind(cluster="c2"))
    await asyncio.sleep(1)


async def get_node_readiness(source):
    return condition(await source.node("mcs-c2"), "Ready").status


async def test_a_pod_and_its_node_follow_the_stand_in_while_the_target_is_lost(monkeypatch):
    async with run_with_virtual_nodes(monkeypatch) as (source, proxy):
        await decide(source, ClusterLost)
        [stand_in] = await source.list_stand_ins()
        assert stand_in.route.is_target_lost
        assert (await show(proxy), await get_node_readiness(source)) == (SERVING, "True")

        await source.start_stand_in(ready="False")
        assert (await show(proxy), await get_node_readiness(source)) == (LOST, "False")
        await source.start_stand_in()
        assert (await show(proxy), await get_node_readiness(source)) == (SERVING, "True")

        await decide(source, ClusterRecovered)
        [stand_in] = await source.list_stand_ins()
        assert not stand_in.route.is_target_lost


@pytest.mark.parametrize(("limit", "is_evicted"), [({"tolerationSeconds": 300}, True), ({}, False)])
async def test_the_other_pods_of_a_lost_target_are_evicted_after_their_toleration(
    monkeypatch, limit, is_evicted
):
    toleration = {"key": NOT_READY_TAINT, "operator": "Exists", "effect": "NoExecute", **limit}
    async with run_with_virtual_nodes(monkeypatch) as (source, served):
        other = await source.add_pod("b", annotation="false", tolerations=[toleration])
        await decide(source, ClusterLost)

        await asyncio.sleep(DEFAULT_SECONDS - 5)
        assert not (await other.pod()).metadata.deletion_timestamp
        await asyncio.sleep(LEASE_RENEWAL_S + 5)

        pod = await other.pod()
        assert bool(pod.metadata.deletion_timestamp) == is_evicted
        assert ("DisruptionTarget" in {each.type for each in pod.status.conditions}) == is_evicted
        assert not (await served.pod()).metadata.deletion_timestamp


async def test_a_terminating_pod_does_not_keep_the_node_of_a_lost_target_ready(monkeypatch):
    async with run_with_virtual_nodes(monkeypatch) as (source, _):
        await source.cluster.delete(PODS, "a", namespace="default")
        await decide(source, ClusterLost)

        assert await get_node_readiness(source) == "False"
