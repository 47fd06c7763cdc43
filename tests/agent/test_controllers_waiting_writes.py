"""Counts the API writes of a source's agent for waiting pods, with a real scheduler and agents.

The source's only node is full, the pods are too large for the target, and the oldest pod reserves
the source's node after `RESERVE_AFTER_S`.
"""

import asyncio
from collections import Counter

import pytest

from mcs.agent.feedback import deferrals, wait_messages
from mcs.events.decisions import Policy
from mcs.kubernetes.kinds import EVENTS, PODS
from mcs.kubernetes.nodes.virtual_nodes import build_binding
from mcs.kubernetes.pod_state import find_hold
from mcs.testing.nodes import add_node
from tests.support.local_wait_federation import Federation
from tests.support.members import KEYS

COUNT, STEP_S, RESERVE_AFTER_S = 12, 40, 180


class StoppableFederation(Federation):
    def __init__(self):
        super().__init__(Policy(reserve_after_s=RESERVE_AFTER_S))
        self.agents, self.writes = {}, Counter()

    def agent(self, cluster, *roles):
        self.agents[cluster.name] = super().agent(cluster, *roles)
        return self.agents[cluster.name]

    async def restart(self, name):
        self.agents[name].stop()
        await self.tasks[name]
        await asyncio.sleep(3)
        self.start(name)

    async def add_pod(self, name, cpu):
        container = {"name": "main", "image": "i", "resources": {"requests": {"cpu": cpu}}}
        metadata = {"name": name, "annotations": {KEYS.elect_annotation: ""}}
        manifest = {"metadata": metadata, "spec": {"containers": [container]}}
        return await self.source.create(PODS, manifest, namespace="default")

    async def count(self, request):
        if (request.verb, request.kind) == ("patch", PODS):
            self.writes[request.subresource or "pod"] += 1
        elif (request.verb, request.kind) == ("create", EVENTS):
            self.writes["event"] += 1

    async def collect_writes(self, seconds=STEP_S):
        await asyncio.sleep(seconds)
        writes, self.writes = self.writes, Counter()
        return writes


@pytest.fixture(autouse=True)
def small_limits(monkeypatch):
    monkeypatch.setattr(wait_messages, "FEW_PODS", 3)
    monkeypatch.setattr(deferrals, "BATCH_SIZE", 3)


async def test_waiting_pods_are_written_only_when_they_begin_to_wait_and_when_they_are_held():
    async with StoppableFederation().running() as world:
        room = {"cpu": "8", "memory": "8Gi", "pods": "110"}
        await add_node(world.source, "home", room, clock=world.clock)
        binding = build_binding(await world.add_pod("running", "5"), "home")
        await asyncio.sleep(5)
        await world.source.create(
            PODS, binding, namespace="default", name="running", subresource="binding"
        )
        await world.add_pod("large", "8")
        await asyncio.sleep(15)
        world.source.before = world.count

        for number in range(COUNT):
            await world.add_pod(f"p{number}", "6")
        assert await world.collect_writes() == {"status": 2 * COUNT, "event": COUNT, "pod": COUNT}

        for name in "c2", "c1":
            await world.restart(name)
            assert await world.collect_writes() == {}

        assert await world.collect_writes(2 * STEP_S) == {"pod": COUNT}
        pods = (await world.source.list(PODS)).items
        assert sum(bool(find_hold(pod, KEYS)) for pod in pods) == COUNT

        await world.restart("c1")
        assert await world.collect_writes() == {}
