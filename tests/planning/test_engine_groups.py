"""Simulations of a federation in which a pod group runs only in part."""

import pytest

from mcs.planning.engine import decide_until_stable
from mcs.planning.what_if.recording_simulation import WhatIfChange, simulate_recording
from tests.log_builder import node
from tests.support.partial_groups import JOB, RAY, REPLICAS, lose_node, wait_for_evictions
from tests.support.recordings import record


@pytest.mark.parametrize("steps", range(3), ids=["degraded", "restarting", "denied"])
async def test_a_what_if_keeps_the_members_whose_eviction_never_happened(steps):
    world = lose_node(JOB)
    for _ in range(steps):
        wait_for_evictions(world, 61)
    begin = f"dec:{world.state.decided.sequence}"
    for number in range(4):
        wait_for_evictions(world, 61)
        world.capacity("c1", node(cpu=number))

    outcome = simulate_recording(await record(world, begin), WhatIfChange())

    assert [run.end_ms for run in outcome.runs] == [outcome.length_ms] * 3


@pytest.mark.parametrize("kind", [JOB, RAY, REPLICAS], ids=["restart", "blocked", "move"])
def test_a_dry_run_comes_to_an_end_in_each_state(kind):
    world = lose_node(kind)
    for _ in range(4):
        world.wait(61)
        copy = world.replay()
        decide_until_stable(copy)
        assert not decide_until_stable(copy)
        world.settle()
