"""The processes of a simulated federation start, connect, and recover from faults."""

import asyncio

from mcs.testing.virtual_time import run_virtually
from simulator.cluster_plan import ClusterPlan
from simulator.world import World
from tests.simulator.plans import FAULT_FREE_PLAN


def test_all_processes_of_the_simulated_federation_start():
    async def main():
        late = ClusterPlan(name="c3", nodes=(500,), agents=2, begins_s=10)
        world = World(FAULT_FREE_PLAN.replace(clusters=(*FAULT_FREE_PLAN.clusters, late)))
        assert world.find_processes("c3") == ["agent-c3-1", "agent-c3-2"]
        assert world.find_processes("scheduler-1") == ["scheduler-1"]
        running = asyncio.create_task(world.run())
        await asyncio.sleep(5)
        assert world.list_missing_leaders() == ["the agent of c3"]
        await asyncio.sleep(10)
        assert world.list_missing_leaders() == []
        members = world.schedulers["scheduler-1"].state.membership.members
        assert sorted(members) == ["c1", "c2", "c3"]
        leading = [name for name, agent in world.agents.items() if agent.context is not None]
        assert len([name for name in leading if "c3" in name]) == 1
        running.cancel()
        await asyncio.wait({running})

    run_virtually(main())


def test_clearing_all_simulated_faults_reconnects_and_resumes_the_processes():
    async def main():
        world = World(FAULT_FREE_PLAN)
        running = asyncio.create_task(world.run())
        await asyncio.sleep(5)
        world.disconnect("")
        world.disconnect("c1")
        world.pause("agent-c2-1")
        world.processes["scheduler-1"].kill(calls=0, down_s=2)
        await asyncio.sleep(20)
        assert "the scheduler" in world.list_missing_leaders()
        world.heal()
        await asyncio.sleep(60)
        assert world.list_missing_leaders() == []
        running.cancel()
        await asyncio.wait({running})

    run_virtually(main())
