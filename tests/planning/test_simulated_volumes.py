"""In forecasts and what-if simulations, a claim stays where its first simulated pod ran."""

import pytest

from mcs.events.observations import ObjectGone
from mcs.planning.forecast import forecast
from mcs.planning.what_if.recording_simulation import WhatIfChange, simulate_recording
from tests.log_builder import GIB, node, proxy
from tests.planning.histories import RunningPodsWorld
from tests.support.recordings import record
from tests.support.volume_reports import claim, consent, guest, mounts, offer_storage, store


@pytest.fixture
def world():
    world = RunningPodsWorld()
    world.join("c1", node(cpu=100), consent("ALL"))
    for name, cpu in (("c2", 2000), ("c3", 1000)):
        world.join(name, node(cpu=cpu))
        offer_storage(world, name, storage_limit=GIB)
    return world


def start(world, uid, name, seconds=10, cpu=1000, **fields):
    world.lasts[uid] = seconds
    world.proxies("c1", proxy(uid, cpu=cpu, dependencies=mounts(name), **fields))
    world.settle()


@pytest.mark.parametrize(("without", "cluster"), [((), "c2"), (("c2",), "c3")])
async def test_what_if_stores_new_claims_where_its_own_pods_run(world, without, cluster):
    for name in "ab":
        world.capacity("c1", claim(name))
        start(world, f"{name}1", name)
        world.wait(1)
        store(world, name)
        # In c3, this pod delays the next one until after the recorded deletion of the claim.
        start(world, f"{name}2", name)
        world.wait(12)
        start(world, f"{name}3", name, seconds=1)
        world.wait(3)
        for at, each in (("c1", claim(name)), ("c2", guest(name))):
            world.capacity(at, ObjectGone(kind=each.kind, name=each.name, namespace=each.namespace))
        world.wait(15)

    outcome = simulate_recording(await record(world), WhatIfChange(without=without))

    assert [run.target for run in outcome.runs] == [cluster] * 6


async def test_what_if_does_not_move_existing_data(world):
    store(world, "a")
    start(world, "u1", "a")
    world.wait(15)

    outcome = simulate_recording(await record(world), WhatIfChange(without=("c2",)))

    assert list(outcome.waiting) == ["u1"]


@pytest.mark.parametrize("is_remote", [True, False])
def test_a_forecast_does_not_count_on_a_cluster_that_lacks_the_volume(world, is_remote):
    world.capacity("c1", claim("a"))
    start(world, "u1", "a", seconds=10**6, cpu=2000)
    if is_remote:
        store(world, "a")
    start(world, "u2", "a")

    assert world.state.backlog.proxies["u2"].is_awaiting_placement
    assert forecast(world.state, ["u2"])["u2"].likely_s is None


async def test_a_simulated_volume_outlives_its_first_pod(world):
    world.capacity("c1", claim("a"))
    start(world, "u1", "a", pinned_to="c3")
    store(world, "a", "c3")
    world.wait(15)
    start(world, "u2", "a")
    world.wait(15)

    outcome = simulate_recording(await record(world), WhatIfChange())

    assert [run.target for run in outcome.runs] == ["c3", "c3"]
