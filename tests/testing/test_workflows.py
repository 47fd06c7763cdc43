"""Workflows run steps in parallel, in order of their dependencies."""

import asyncio

from mcs.kubernetes.kinds import PODS
from mcs.testing.kubelet import EXIT_CODE
from mcs.testing.workflows import Step, run_steps
from tests.testing.small_cluster import SmallCluster
from tools.polling import eventually


async def run(world, steps, **options):
    return await run_steps(world.cluster, world.clock, steps, run="w", **options)


async def test_steps_run_in_parallel_as_capacity_allows():
    world = SmallCluster(nodes=1, cpu="600m")  # three of 200m at once
    steps = [Step(name=f"s{number}", run_for_s=10) for number in range(7)]
    async with world.running():
        outcomes = await run(world, steps)

    assert [outcome.phase for outcome in outcomes] == ["Succeeded"] * 7
    assert 30 <= max(outcome.ended_s for outcome in outcomes) <= 32


async def test_the_number_of_parallel_steps_is_limited():
    world = SmallCluster()
    steps = [Step(name=f"s{number}", run_for_s=10) for number in range(4)]
    async with world.running():
        outcomes = await run(world, steps, parallel=2)

    assert 20 <= max(outcome.ended_s for outcome in outcomes) <= 21


async def test_a_step_waits_for_its_dependencies():
    world = SmallCluster()
    steps = [
        Step(name="c", run_for_s=5, after=("a", "b")),
        Step(name="a", run_for_s=10),
        Step(name="b", run_for_s=20, annotations={"k": "v"}),
    ]
    async with world.running():
        c, a, b = await run(world, steps)
        made = await world.get("w-b")

    assert (c.step, a.step, b.step) == ("c", "a", "b")
    assert a.begun_s == b.begun_s == 0.0
    assert b.ended_s <= c.begun_s < c.ended_s
    assert made.metadata.annotations["k"] == "v"


async def test_workflow_steps_that_depend_on_a_failed_step_are_omitted():
    world = SmallCluster()
    steps = [
        Step(name="a", run_for_s=1, annotations={EXIT_CODE: "1"}),
        Step(name="b", after=("a",)),
        Step(name="c", after=("b",)),
        Step(name="d", run_for_s=1),
    ]
    async with world.running():
        outcomes = await run(world, steps)

    assert [outcome.phase for outcome in outcomes] == ["Failed", "Omitted", "Omitted", "Succeeded"]
    assert {pod.metadata.name for pod in await world.pods()} == {"w-a", "w-d"}


async def test_a_workflow_step_is_reported_as_gone_if_its_pod_is_deleted():
    world = SmallCluster(nodes=0)
    async with world.running():
        running = asyncio.create_task(run(world, [Step(name="a")]))
        await eventually(world.pods)
        await world.cluster.delete(PODS, "w-a", namespace="default")
        (outcome,) = await running

    assert outcome.phase == "Gone"
