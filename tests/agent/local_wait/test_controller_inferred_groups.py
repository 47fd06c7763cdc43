"""A member of an inferred group starts in its source if it cannot start with its group.

The tests use in-memory clusters. c1 is a source and a target without nodes, and c2 is a target
with 4 CPUs.
"""

import asyncio

import pytest

from mcs.kubernetes.kinds import CONFIG_MAPS, PODS
from mcs.lifecycle.local_wait import CANNOT_FOLLOW_S, FOLLOW_GROUP_S
from tests.support import local_wait_federation
from tests.support.members import KEYS
from tests.support.pod_states import is_gated
from tools.polling import eventually

RAY = {"ray.io/cluster": "ray"}


class Federation(local_wait_federation.Federation):
    def _scheduler(self):
        self.active_scheduler = super()._scheduler()
        return self.active_scheduler


async def create_member(world, name, cpu, labels=RAY, **spec):
    metadata = {"name": name, "labels": labels, "annotations": {KEYS.elect_annotation: ""}}
    container = {"name": "main", "image": "busybox", "resources": {"requests": {"cpu": cpu}}}
    manifest = {"metadata": metadata, "spec": {"containers": [container], **spec}}
    await world.source.create(PODS, manifest, namespace="default")


async def start_head(world):
    async def has_node():
        return (await world.source.get(PODS, "head", namespace="default")).spec.node_name

    await create_member(world, "head", "2")
    assert await eventually(has_node) == "mcs-c2"


async def test_a_group_that_fits_in_no_cluster_waits_in_its_source():
    async with Federation().running() as world:
        await create_member(world, "a", "1")
        await create_member(world, "b", "5")

        await world.wait_for(lambda pod: not is_gated(pod), timeout_s=20)

        assert not await world.delegate()


async def test_the_members_wait_in_their_source_while_no_scheduler_is_active():
    async with Federation().running() as world:
        await world.kill_scheduler()
        await create_member(world, "a", "1")

        await world.wait_until_ungated()


@pytest.mark.parametrize(("cpu", "wait_s"), [("3", FOLLOW_GROUP_S), ("5", CANNOT_FOLLOW_S)])
async def test_a_follower_waits_for_its_groups_cluster_for_a_limited_time(cpu, wait_s):
    async with Federation().running() as world:
        await start_head(world)
        await create_member(world, "a", cpu)

        await asyncio.sleep(wait_s - 1)
        assert is_gated(await world.proxy())
        await asyncio.sleep(3)
        assert not is_gated(await world.proxy())


async def test_the_agent_reports_the_executors_of_a_spark_driver():
    async with Federation().running() as world:
        name, data = "spark-drv-1f-conf-map", {"spark.properties": "spark.executor.instances=3\n"}
        volume = {"name": "conf", "configMap": {"name": name}}
        await create_member(world, "a", "9", {"spark-app-selector": "s"}, volumes=[volume])
        await asyncio.sleep(1)
        await world.source.create(
            CONFIG_MAPS, {"metadata": {"name": name}, "data": data}, namespace="default"
        )
        await asyncio.sleep(5)

        [driver] = world.active_scheduler.state.backlog.proxies.values()
        assert (driver.group.expected, driver.group.expected_requests["cpu"]) == (4, 1000)
