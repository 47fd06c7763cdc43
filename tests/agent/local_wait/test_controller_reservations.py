"""A waiting pod cannot be bound in its source while another pod has reserved a node there.

The source has one node with 8 CPUs, of which a running pod uses 4. The pod `large` needs the whole
node and reserves it. The pod `a` needs 6 CPUs, so it fits in neither cluster.
"""

import asyncio
import contextlib

import pytest

from mcs.agent.local_wait.scheduler_activity import POLL_S
from mcs.events.decisions import Policy
from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.nodes.virtual_nodes import build_binding
from mcs.kubernetes.pod_state import find_hold
from mcs.lifecycle.local_wait import NO_DECISION_S, UNGATE_AFTER_S
from mcs.testing.nodes import add_node
from tests.support.local_wait_federation import Federation
from tests.support.members import KEYS
from tests.support.pod_states import is_gated
from tools.polling import eventually


async def create_pinned_pod(world, name, cpu):
    container = {"name": "main", "image": "i", "resources": {"requests": {"cpu": cpu}}}
    annotations = {KEYS.elect_annotation: "", KEYS.clustername_annotation: "c1"}
    metadata = {"name": name, "annotations": annotations}
    manifest = {"metadata": metadata, "spec": {"containers": [container]}}
    pod = await world.source.create(PODS, manifest, namespace="default")
    await asyncio.sleep(3)
    return pod


@contextlib.asynccontextmanager
async def run_with_large_pod(*, reserve_after_s=1, **settings):
    async with Federation(Policy(reserve_after_s=reserve_after_s), **settings).running() as world:
        room = {"cpu": "8", "memory": "8Gi", "pods": "110"}
        await add_node(world.source, "home", room, clock=world.clock)
        binding = build_binding(await create_pinned_pod(world, "running", "4"), "home")
        await world.source.create(
            PODS, binding, namespace="default", name="running", subresource="binding"
        )
        await create_pinned_pod(world, "large", "8")
        yield world


async def test_a_pod_keeps_its_gate_until_shortly_after_the_reservation_has_ended():
    async with run_with_large_pod() as world:
        await world.create()
        await asyncio.sleep(2 * NO_DECISION_S)
        assert is_gated(await world.proxy())

        await world.source.delete(PODS, "large", namespace="default")
        await eventually(lambda: "nodes.released" in world.log())
        await asyncio.sleep(UNGATE_AFTER_S - 2)
        assert is_gated(await world.proxy())

        await world.wait_until_ungated()


async def test_a_pod_that_lost_its_gate_before_the_reservation_is_held():
    async with run_with_large_pod(reserve_after_s=20) as world:
        await world.create()
        await world.wait_until_ungated()

        await world.wait_for(lambda pod: find_hold(pod, KEYS))

        assert "nodes.reserved" in world.log()


async def test_a_pod_is_released_while_no_scheduler_is_active_and_is_held_again_afterwards():
    async with run_with_large_pod() as world:
        await world.create()
        await world.kill_scheduler()

        await world.wait_until_ungated()
        world.start("scheduler")

        await world.wait_for(lambda pod: find_hold(pod, KEYS))


async def test_a_pod_keeps_its_gate_without_a_scheduler_if_the_fallback_is_turned_off():
    async with run_with_large_pod(falls_back=False) as world:
        await world.create()
        await world.kill_scheduler()

        await asyncio.sleep(NO_DECISION_S + 3 * POLL_S)

        assert is_gated(await world.proxy())


async def test_a_pod_keeps_its_gate_when_the_agent_restarts():
    async with run_with_large_pod() as world:
        await world.create()
        await asyncio.sleep(1)

        await world.kill("c1")
        world.start("c1")
        await asyncio.sleep(2 * NO_DECISION_S)

        assert is_gated(await world.proxy())


@pytest.mark.parametrize(("percent", "is_reserved"), [(0, False), (100, True)])
async def test_the_agent_can_forbid_reservations_in_its_cluster(percent, is_reserved):
    async with run_with_large_pod(reservable_percent=percent) as world:
        await asyncio.sleep(10)

        assert ("nodes.reserved" in world.log()) == is_reserved
